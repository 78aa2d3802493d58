/** Finds the programs and libraries that scripts/test-programs.mjs lists. */
import { existsSync } from 'node:fs';
import { APPLICATION_PROGRAMS, describeProgram, MODULE_PROGRAMS, PROGRAMS } from '../../../scripts/test-programs.mjs';

/** Returns the path of the file that the package brings. If it is missing, the error says how to install it. */
export function installed(debianPackage: string): string {
  const program = [...PROGRAMS, ...MODULE_PROGRAMS, ...APPLICATION_PROGRAMS].find(
    (each) => each.debianPackage === debianPackage,
  );
  if (program === undefined) throw new Error(`scripts/test-programs.mjs does not list ${debianPackage}.`);
  const place = program.places.find((path) => existsSync(path));
  if (place === undefined) throw new Error(describeProgram(program).join('\n'));
  return place;
}
