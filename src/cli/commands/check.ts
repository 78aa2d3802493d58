/** The command `check`: says whether the old device can go, and records the result. */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { checkWithFilter } from '../../operations/migration/check/filtered-check.ts';
import { verdictOf } from '../../operations/migration/verdict.ts';
import { usualMigration } from '../../operations/project/find-project.ts';
import { recordMigration } from '../../operations/project/read-migration.ts';
import type { FilteredView } from '../../operations/status/filtered-view.ts';
import { findMigration } from '../../operations/status/followed-migration.ts';
import type { FilterOptions } from '../../operations/status/view-filter.ts';
import { type Migration, readMigration } from '../../playbook/migration-file.ts';
import { keys } from '../../primitives/encoding/quantities.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { fileError } from '../../primitives/storage/write-file.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { createScreen, type Screen } from '../terminal/screen.ts';
import { showCheck } from '../views/check-view.ts';
import { findStanding, showStanding } from '../views/next-view.ts';

export interface CheckOptions extends FilterOptions {
  readonly leave?: string;
  readonly writeLeave?: string;
  readonly explain?: string;
  readonly withoutComputer?: string;
  readonly items: boolean;
  readonly verbose?: boolean;
  /** The file that names the devices if the command line does not. */
  readonly migration: string;
}

export async function check(
  shell: Shell,
  old: string | undefined,
  others: readonly string[],
  options: CommonOptions & CheckOptions,
): Promise<number> {
  if (old !== undefined && others.length === 0) throw new KeyferryError('usage', "Missing required argument 'NEW'");
  const { writeLeave } = options;
  // The file may have decisions that people have written.
  if (writeLeave !== undefined && existsSync(writeLeave))
    throw new KeyferryError('usage', `${writeLeave} exists already; nothing was checked.`, {
      hint: 'Name a new file, and copy its rows into your list.',
    });
  const isNamed = old === undefined || options.namedMigration !== undefined;
  const migration = isNamed ? readMigration(options.migration) : null;
  const names = old === undefined ? { old: migration?.from ?? '', others: [migration?.to ?? ''] } : { old, others };
  const screen = createScreen(shell.io);
  const own = migration ?? usualMigration(options);
  const isOfMigration = own?.from === names.old && names.others.includes(own.to);
  const { canGo, view } = await checkAndShow(shell, screen, { names, migration }, { ...options, isOfMigration });
  if (isOfMigration && !options.json) {
    const followed = view && findMigration(view.ledger, { file: options.migration });
    const standing = view === undefined ? await findStanding(options) : followed && view.standing(followed);
    await showStanding(screen, standing, options);
  }
  return verdictOf({ canGo }).exitCode;
}

interface Subject {
  readonly names: { readonly old: string; readonly others: readonly string[] };
  readonly migration: Migration | null;
}

/** The checked objects are local to this function, so that their memory is free for the ledger afterwards. */
async function checkAndShow(
  shell: Shell,
  screen: Screen,
  { names, migration }: Subject,
  options: CommonOptions & CheckOptions & { readonly isOfMigration: boolean },
): Promise<{ readonly canGo: boolean; readonly view: FilteredView | undefined }> {
  const { writeLeave } = options;
  const { report, objects, unusedRows, explained, view } = await checkWithFilter(shell, names, {
    ...options,
    migrationFile: migration?.file,
    obstacleOf: 'read',
  });
  if (migration !== null) await recordMigration(options.home, migration);
  await showCheck(screen, { report, unusedRows, explained }, options);
  if (writeLeave !== undefined) {
    const { candidatesToLeave, leaveCsv } = await import('../../operations/migration/check/leave-csv.ts');
    const { readOwners } = await import('../../operations/project/read-owners.ts');
    const { ownership } = await readOwners({ ...options, migrationFile: migration?.file });
    const candidates = candidatesToLeave(objects, ownership, report.head.device.serial);
    await writeFile(writeLeave, leaveCsv(candidates), { flag: 'wx' }).catch((error: unknown) => {
      throw fileError(error, `${writeLeave} cannot be written`);
    });
    const waiting = (report.filter?.open ?? report.open) - candidates.length;
    const others = waiting === 0 ? '' : `, and leaves out ${keys(waiting, 'object')} that a wave will bring`;
    const rows = `${writeLeave} lists ${keys(candidates.length, 'object')}${others}.`;
    if (!options.json)
      await screen.note(
        escapeControls(`${rows} Fill in by and reason for those that stay behind, and delete the other rows.`),
      );
  }
  return { canGo: report.canGo, view };
}
