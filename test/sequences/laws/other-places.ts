/** Law 2 for ways that change the place of each command: a fresh copy of the folder, or the other computer. */

import { rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { snapshotOf } from '../../support/files/listed-data.ts';
import { sized } from '../../support/runner/sizes.ts';
import type { CommandLine, Fixture } from '../fixture.ts';
import { restoreFolder } from '../snapshots.ts';
import { differences, readEnd } from './end.ts';
import { retireKeys } from './retirement.ts';
import { keysOf } from './row-theme.ts';
import { CONSENTS, PLAIN, Way, type WayFeatures } from './way.ts';
import type { WholeMigration } from './whole-migration.ts';

type Place = (fixture: Fixture, args: readonly string[]) => ReturnType<CommandLine>;

const inPlace: Place = ({ dir }, args) => runCli(args, { cwd: dir });

/** No command may change the folder from which it was copied, or create an earlier one again. */
export function freshCopies(): Place {
  let count = 0;
  return async (fixture, args) => {
    const former = fixture.dir;
    const outside = () =>
      Object.entries(snapshotOf(dirname(former))).filter(([name]) => name.split('/')[0] !== `copy-${count}`);
    count += 1;
    fixture.dir = join(dirname(former), `copy-${count}`);
    restoreFolder(former, fixture.dir);
    const before = outside();
    const said = await inPlace(fixture, args);
    expect(outside(), `keyferry ${args.join(' ')}`).toEqual(before);
    rmSync(former, { recursive: true });

    const [, planned] = /The plan was made in (\S+) and would write/.exec(said.stderr) ?? [];
    if (planned === undefined) return said;
    restoreFolder(fixture.dir, planned);
    rmSync(fixture.dir, { recursive: true });
    fixture.dir = planned;
    return await inPlace(fixture, args);
  };
}

/** The computers see the same devices and files. Each has its own state directory. */
export function twoComputers(database: string): Place {
  const counts = new Map<string | undefined, number>();
  return (fixture, args) => {
    // Each command alternates by itself, because otherwise one computer would get all checks.
    const count = counts.get(args[0]) ?? counts.size;
    counts.set(args[0], count + 1);
    return inPlace(fixture, [...args, '--journal', database, ...(count % 2 === 0 ? [] : ['--home', 'second-home'])]);
  };
}

/** Migrates the keys, and retires them at full size. Requires the end of the row, and returns each new verdict. */
export async function verdictsOf(
  { player, row, beginning, end }: WholeMigration,
  place = inPlace,
  features: WayFeatures = PLAIN,
): Promise<readonly string[]> {
  const verdicts: string[] = [];
  const referee = player.restore(beginning, async (args) => {
    const said = await (args.at(-1) === 'home' ? place : inPlace)(referee.fixture, args);
    const [verdict] = /^source can(not)? go.*/m.exec(said.stdout) ?? [];
    if (verdict !== undefined && verdict !== verdicts.at(-1)) verdicts.push(verdict);
    return said;
  });
  await player.continue(referee, ['edit approval remove']);
  await new Way(referee, features, { consents: CONSENTS }).finish();
  referee.require('broken-law', differences(end, await readEnd(referee)));
  if (sized(false, true)) await retireKeys(player, referee, { victim: keysOf(row)[0] });
  expect(verdicts).not.toEqual([]);
  return verdicts;
}
