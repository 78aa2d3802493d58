/** Shows what is left to do in a migration, and what comes next. Every screen of a migration ends with these lines. */

import type { SessionOptions } from '../../operations/caller.ts';
import { knownRuns } from '../../operations/project/read-ledger.ts';
import { type NamedPlaces, namedPlaces } from '../../operations/project/read-migration.ts';
import type { OpenWorkDocument } from '../../operations/report/documents.ts';
import { openWorkJson } from '../../operations/report/open-work-json.ts';
import { findMigration } from '../../operations/status/followed-migration.ts';
import { nextArguments, type Standing, type StandingOptions, standingOf } from '../../operations/status/standing.ts';
import type { MigrationEdit } from '../../playbook/migration-edit.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { escapeControls, wrapLines } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';

type Options = NamedPlaces & { readonly migration?: string | undefined };

export interface Verbosity {
  readonly verbose?: boolean | undefined;
}

/** A terminal shows what has happened and what is due. Files and pipes always get everything. */
export const isShort = ({ width }: Screen, { verbose }: Verbosity): boolean => width !== null && verbose !== true;

/** Reads the state directory as the command has left it. `name` is the migration to which its run belongs. */
export async function findStanding(
  options: Options,
  { name, keys }: Pick<StandingOptions, 'keys'> & { readonly name?: string | undefined } = {},
): Promise<Standing | undefined> {
  const file = options.migration ?? options.namedMigration;
  const known = await knownRuns(options.home, undefined, { ...namedPlaces(options), migrationFile: file });
  const migration = findMigration(known.ledger, { name, file });
  return migration && standingOf(known, migration, { ...(keys && { keys }) });
}

/** Ends the screen of a command that has no open work of its own. */
export async function showStanding(
  screen: Screen,
  standing: Standing | undefined,
  options: Verbosity = {},
): Promise<void> {
  if (standing === undefined) return;
  await showWorkForPeople(screen, openWorkJson(standing.tasks, standing.migration), options);
  await showNext(screen, standing);
}

/** Shows nothing if the next command alone does all that is due. */
export async function showWorkForPeople(
  screen: Screen,
  work: OpenWorkDocument,
  options: Verbosity & { readonly isWaiting?: boolean },
): Promise<void> {
  const { isWaiting = false } = options;
  const { styles } = screen;
  if (!work.openWork?.some(({ isDue, who }) => isDue && who !== 'keyferry')) return;
  const heading = isWaiting
    ? `${styles.yellow('Waiting:')} this is left to do, in this order`
    : styles.bold('Left to do, in this order');
  const due = isShort(screen, options) ? work.openWork.filter(({ brief }) => brief === undefined) : work.openWork;
  const later = work.openWork.length - due.length;
  const rest = later === 0 ? '' : ` (${quantity(later, 'more task')} will follow; see keyferry overview)`;
  await screen.result(`${heading}${rest}${isWaiting ? '.' : ':'}`);
  await showOpenWork(screen, { ...work, openWork: due });
}

/** Prints one numbered list, and one block of YAML. */
export async function showOpenWork(screen: Screen, { openWork = [], edit }: OpenWorkDocument): Promise<void> {
  await showNumbered(screen, openWork);
  await showEdit(screen, edit);
}

export async function showEdit(screen: Screen, edit: MigrationEdit | undefined): Promise<void> {
  if (edit === undefined) return;
  await screen.result(escapeControls(placeOf(edit)));
  // The lines are neither indented nor folded, so that people can copy them.
  await resultLines(screen, ['', ...edit.lines.map(escapeControls), '']);
}

export async function showNumbered(screen: Screen, tasks: readonly { readonly text: string }[]): Promise<void> {
  const { width } = screen;
  for (const [index, { text }] of tasks.entries()) {
    const number = `${String(index + 1).padStart(3)}. `;
    const whole = screen.withOptions(escapeControls(text));
    const lines = width === null ? [whole] : wrapLines(whole, Math.max(1, width - number.length));
    await resultLines(
      screen,
      lines.map((line, at) => (at === 0 ? number : ' '.repeat(number.length)) + line),
    );
  }
}

function placeOf({ file, afterLine, replacedLines, isAtEnd, lines }: MigrationEdit): string {
  const first = afterLine + 1;
  const replaced = replacedLines === 1 ? `line ${first}` : `lines ${first} to ${afterLine + replacedLines}`;
  const added = isAtEnd ? `Add this to the end of ${file}` : `Insert this after line ${afterLine} of ${file}`;
  const start = replacedLines > 0 ? `Replace ${replaced} of ${file} with this` : added;
  const hasChoice = lines.some((line) => /^ *#/.test(line));
  const spaces = lines[0]?.startsWith(' ') ? ', with its indentation' : '';
  return `${start}${spaces}, ${hasChoice ? 'fill it in, and uncomment what you choose' : 'and fill it in'}:`;
}

/** For a command that may have stopped for signatures. The commands that only read write no texts. */
export async function showRoundAndNext(screen: Screen, standing: Standing, options: SessionOptions): Promise<void> {
  const { toSign } = standing.next;
  if (toSign !== undefined) await (await import('./round-view.ts')).beginRound(screen, toSign, options);
  await showNext(screen, standing);
}

export async function showNext(screen: Screen, standing: Standing): Promise<void> {
  const command = nextArguments(standing);
  if (command === null) return;
  for (const line of standing.next.before) await screen.result(escapeControls(line));
  await screen.next(escapeControls(command), standing.next.purpose);
}
