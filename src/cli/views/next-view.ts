/** Shows what comes next in a migration. Every screen of a migration ends with these lines. */
import { resolve } from 'node:path';
import type { MigrateOptions } from '../../migration/migrate.ts';
import type { MigrationDocument, Wait } from '../../report/documents.ts';
import type { SessionOptions } from '../../session/caller.ts';
import { knownRuns } from '../../session/project/read-ledger.ts';
import { USUAL_MIGRATION } from '../../session/project/read-migration.ts';
import { type MigrateConsent, nextOfMigration, type Sighting } from '../../standing/next-command.ts';
import type { NextCommand } from '../../standing/overview.ts';
import { quoted } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';

type Options = Pick<SessionOptions, 'home' | 'folder'> & { readonly migration?: string | undefined };

/** Reads the state directory as the command has left it. */
export async function findNext(options: Options, seen?: Sighting): Promise<NextCommand | undefined> {
  return nextOfMigration(await knownRuns(options.home, undefined, { migrationFile: options.migration }), {
    ...seen,
    file: options.migration,
  });
}

/** Returns the arguments of `keyferry`, with the file of the migration if the command would not find it. */
export function nextArguments(
  { command, file }: NextCommand,
  { folder = '.' }: Pick<Options, 'folder'>,
): string | null {
  const isFound = resolve(file) === resolve(folder, USUAL_MIGRATION);
  const takesFile = command?.startsWith('migrate') || command?.startsWith('retire');
  return takesFile && !isFound ? `${command} -m ${quoted(file)}` : command;
}

/** `hasWaits`: the screen has said already what people must do. */
export async function showNext(
  screen: Screen,
  next: NextCommand | undefined,
  options: Pick<Options, 'folder'> & { readonly hasWaits?: boolean },
): Promise<void> {
  const command = next && nextArguments(next, options);
  if (next === undefined || !command) return;
  const { before = [], acts = [] } = next;
  for (const line of [...before, ...(options.hasWaits ? [] : acts)]) await screen.result(escapeControls(line));
  await screen.next(escapeControls(command));
}

const CONSENTS: Readonly<Partial<Record<Wait['what'], MigrateConsent>>> = {
  plaintext: 'allow-plaintext',
  'cut-over': 'cut-over',
};

/** Ends the screen of `migrate`, or of its plan. */
export async function showNextAfter(
  screen: Screen,
  { state, stages, waitingFor, wave, appeared = [] }: MigrationDocument,
  options: MigrateOptions,
): Promise<void> {
  const { plan: path, dryRun } = options;
  const hasWork = dryRun ? stages.some(({ summary }) => summary.move + summary.block > 0) : appeared.length > 0;
  const isUnfinished = dryRun ? hasWork && (wave !== null || path !== undefined) : state !== 'done';
  const consents = waitingFor.flatMap(({ what }) => CONSENTS[what] ?? []);
  // A run that has stopped goes on with the consents that it has had.
  const hasStopped = state === 'paused' || state === 'failed' || waitingFor.some(({ what }) => what === 'signatures');
  if (hasStopped && options.allowPlaintext) consents.push('allow-plaintext');
  if (hasStopped && options.cutOver) consents.push('cut-over');
  const next = await findNext(options, {
    hasWork,
    unfinished: isUnfinished ? { wave: wave ?? undefined, consents: dryRun ? undefined : consents } : undefined,
    plan: path === undefined ? undefined : { path, isOpen: dryRun ? hasWork : hasStopped || consents.length > 0 },
  });
  await showNext(screen, next, { ...options, hasWaits: waitingFor.length > 0 });
}
