/** Shows what `keyferry rollback` will delete, what stays, and why. */

import { jsonListLines } from '../../operations/report/json.ts';
import { rollbackJson } from '../../operations/runs/roll-back-run.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import type { RollbackItem } from '../../workflows/cleanup/rollback-judgement.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Cell } from '../terminal/table.ts';
import { LABEL, paintedCell, showTable } from './item-table.ts';

/**
 * The words for each kind of rollback: copies of keys are deleted, their usage is enabled again, results of files
 * are deleted, old files come back.
 */
const KINDS = {
  copies: { heading: 'COPY', undone: 'will be deleted', before: 'is no longer there', stays: 'stays', isDeleted: true },
  usage: {
    heading: 'USAGE',
    undone: 'will be enabled',
    before: 'is on already',
    stays: 'stays off',
    isDeleted: false,
  },
  results: {
    heading: 'RESULT',
    undone: 'will be deleted',
    before: 'is no longer there',
    stays: 'stays',
    isDeleted: true,
  },
  files: { heading: 'FILE', undone: 'will be put back', before: 'is back already', stays: 'stays', isDeleted: false },
} as const;

const SCHEDULED = { undone: 'will be scheduled for deletion', before: 'is scheduled for deletion or gone' } as const;

const PAUSED = { now: 'will be disabled', before: 'stays disabled', resumed: 'stays, and is enabled again' } as const;

const ATTRIBUTES = { undone: 'attributes are restored', stays: 'attributes stay' } as const;

const STATEMENT = { undone: 'statement is withdrawn', before: 'is withdrawn already' } as const;

interface ViewOptions {
  readonly run: string;
  readonly isJson: boolean;
  /** If false, the JSON document is not printed. Text is always printed. */
  readonly isShown: boolean;
  readonly allItems: boolean;
  readonly kind: keyof typeof KINDS;
  readonly noun: string;
  /** True if an earlier rollback could not write the new manifest. */
  readonly owesManifest?: boolean;
}

/** Reads and counts all items, even if it does not print them. */
export const showRollback = (
  screen: Screen,
  items: AsyncIterable<RollbackItem>,
  options: ViewOptions,
): Promise<Tally> => (options.isJson ? showJson(screen, items, options) : showText(screen, items, options));

class Tally {
  /** Plan indexes of the keys that can be rolled back. */
  readonly keys: number[] = [];
  /** Number of keys that stay. */
  staying = 0;
  /** True if a device only schedules the deletion of its copies. */
  isScheduled = false;
  /** The number of `keys` for which only a statement is withdrawn. */
  statements = 0;
  /** The number of `keys` whose copies are from an earlier run. */
  additions = 0;

  /** The number of `keys` whose copies are only disabled for now. */
  paused = 0;
  /** The indexes of the keys that stay, and whose copies are enabled again. */
  readonly resumed: number[] = [];

  /** The indexes of the keys that get attributes back. They are not among `keys`. */
  readonly restorations: number[] = [];
  /** The number of keys that keep a changed attribute. */
  unrestored = 0;
  readonly #names = new Set<string>();

  /** Counts a key once, also if it gets attributes back and loses its copy. */
  get undone(): number {
    return this.restorations.length === 0 ? this.keys.length : this.#names.size;
  }

  add(item: RollbackItem): void {
    const { index, key, stays, isScheduled, isStatement, isAddition, isRestoration } = item;
    if (item.pausedUntil !== undefined) this.paused += 1;
    if (item.isResumed && index !== null) this.resumed.push(index);
    // The restorations come first, so a rollback without them keeps no names.
    if (stays === null && (isRestoration || this.#names.size > 0)) this.#names.add(key);
    if (isRestoration) {
      if (stays !== null) this.unrestored += 1;
      else if (index !== null) this.restorations.push(index);
      return;
    }
    if (isAddition && stays === null) this.additions += 1;
    if (isStatement && stays === null) this.statements += 1;
    if (isScheduled) this.isScheduled = true;
    if (stays !== null) this.staying += 1;
    else if (index !== null) this.keys.push(index);
  }
}

async function showJson(
  screen: Screen,
  items: AsyncIterable<RollbackItem>,
  { run, kind, isShown }: ViewOptions,
): Promise<Tally> {
  const tally = new Tally();
  async function* lines(): AsyncIterable<string> {
    yield `{"run":${JSON.stringify(run)},"items":[`;
    yield* jsonListLines(items, (item) => {
      tally.add(item);
      return rollbackJson(item, kind);
    });
    yield `],"summary":${JSON.stringify({ delete: tally.keys.length + tally.restorations.length, stay: tally.staying + tally.unrestored })}}`;
  }
  if (isShown) await resultLines(screen, lines());
  else for await (const item of items) tally.add(item);
  return tally;
}

/** The source key can decrypt what a copy has encrypted, except on key services: no other device reads their format. */
const IN_USE = [
  'First make sure that no application uses the copies.',
  'Data that a key service has encrypted with its copy cannot be decrypted afterwards.',
];

const ONLY_MANIFEST = 'The last rollback could not write the new manifest, so it will be brought up to date.';

/** Number of keys of each kind that are shown without `--items`. */
const SHOWN = 20;

async function showText(
  screen: Screen,
  items: AsyncIterable<RollbackItem>,
  { run, kind, noun, allItems, owesManifest }: ViewOptions,
): Promise<Tally> {
  const { styles } = screen;
  const { heading, stays: stayed, isDeleted } = KINDS[kind];
  const tally = new Tally();
  const limit = allItems ? Number.POSITIVE_INFINITY : SHOWN;
  const staying: (readonly Cell[])[] = [];
  const leaving: (readonly Cell[])[] = [];
  let rows = 0;
  for await (const item of items) {
    tally.add(item);
    const { objects, stays, overridden } = item;
    const label = item.name ?? item.label;
    const usual = item.isStatement ? STATEMENT : KINDS[kind];
    const { undone, before } = item.isScheduled ? SCHEDULED : usual;
    const names = objects.map(({ device, object }) => `${device}: ${object}`).join('; ') || before;
    const what = overridden === undefined ? names : `OVERRIDDEN: ${overridden}; ${names}`;
    const usualWords = {
      stays: item.isStatement ? 'stays' : item.isResumed ? PAUSED.resumed : stayed,
      undone: item.isAddition ? 'stays, but loses' : (pausedWords(item) ?? undone),
    };
    // Between rows about attributes, the column has no title that says what stays.
    const isAmongAttributes = kind === 'copies' && tally.restorations.length + tally.unrestored > 0;
    const copyWords = isAmongAttributes ? { stays: `copy ${stayed}`, undone: `copy ${usualWords.undone}` } : usualWords;
    const words = item.isRestoration ? ATTRIBUTES : copyWords;
    const paint = isDeleted && !item.isRestoration ? styles.red : styles.green;
    rows += 1;
    if (stays !== null && staying.length < limit)
      staying.push([label, paintedCell(words.stays, styles.yellow), screen.withOptions(stays)]);
    if (stays === null && leaving.length < limit) leaving.push([label, paintedCell(words.undone, paint), what]);
  }
  const hasAttributes = tally.restorations.length + tally.unrestored > 0;
  const columns = [
    LABEL,
    { title: hasAttributes ? 'ROLLBACK' : heading },
    { title: 'REASON, OR OBJECTS', wraps: true },
  ];
  await showTable(screen, columns, [...staying, ...leaving]);
  const hidden = rows - staying.length - leaving.length;
  if (hidden > 0) await screen.result(styles.dim(`… and ${count(hidden)} more; --items shows all`));
  const sentence = owesManifest && tally.keys.length === 0 ? ONLY_MANIFEST : SUMMARIES[kind](tally, noun);
  const sentences = hasAttributes && tally.keys.length + tally.staying === 0 ? [] : [sentence];
  await screen.result(`${[...sentences, ...attributeSentences(tally)].join(' ')}  ${styles.dim(`run ${run}`)}`);
  if (tally.keys.length > tally.additions && kind === 'copies')
    await screen.result(IN_USE.map(styles.yellow).join('\n'));
  return tally;
}

function pausedWords({ pausedUntil }: RollbackItem): string | undefined {
  if (pausedUntil === undefined) return undefined;
  return pausedUntil === null ? PAUSED.now : PAUSED.before;
}

function attributeSentences({ restorations: { length }, unrestored }: Tally): readonly string[] {
  return [
    ...(length === 0 ? [] : [`${quantity(length, 'key')} will get attributes back that the run has changed.`]),
    ...(unrestored === 0 ? [] : [`${quantity(unrestored, 'key keeps', 'keys keep')} a changed attribute.`]),
  ];
}

function restoredSummary({ keys, staying, statements }: Tally): string {
  if (keys.length + staying === 0) return 'No key is still retired by this run, so there is nothing to roll back.';
  const restored = keys.length - statements;
  return [
    ...(restored === 0 && statements > 0 ? [] : [`${quantity(restored, 'key')} can be used again as before the run.`]),
    ...(statements === 0 ? [] : [`${quantity(statements, 'key')} will no longer count as unused.`]),
    ...(staying === 0 ? [] : [`${quantity(staying, 'key stays as it is', 'keys stay as they are')}.`]),
  ].join(' ');
}

function summary({ keys, staying, isScheduled, additions, paused, restorations }: Tally, noun: string): string {
  if (keys.length + staying === 0) return 'Nothing that this run created is left, so there is nothing to roll back.';
  const left = staying === 0 ? '' : ` ${quantity(staying, `${noun} stays`, `${noun}s stay`)} on the target.`;
  if (keys.length === 0) return `Nothing will be deleted.${left}`;
  const { undone } = isScheduled ? SCHEDULED : KINDS.copies;
  const sentences: string[] = [];
  const deleted = keys.length - additions - paused;
  if (deleted > 0) sentences.push(`The copies of ${quantity(deleted, noun)} ${undone}.`);
  if (paused > 0)
    sentences.push(
      `The copies of ${quantity(paused, noun)} will only be disabled for now, because a use can be reported an hour late.`,
    );
  if (additions > 0)
    sentences.push(
      `The copies of ${quantity(additions, noun)} are from an earlier run, and lose only what this run has added.`,
    );
  return `${sentences.join(' ')}${left}${restorations.length === 0 ? ` The source ${noun}s are not changed.` : ''}`;
}

function resultsSummary({ keys, staying }: Tally): string {
  if (keys.length + staying === 0) return 'No result of this run is left, so there is nothing to roll back.';
  const left = staying === 0 ? '' : ` ${quantity(staying, 'result stays', 'results stay')}.`;
  return `The results for ${quantity(keys.length, 'file')} will be deleted.${left} The files themselves are not changed.`;
}

function filesSummary({ keys, staying }: Tally): string {
  if (keys.length + staying === 0) return 'No file is still replaced by this run, so there is nothing to roll back.';
  const left = staying === 0 ? '' : ` ${quantity(staying, 'file stays as it is', 'files stay as they are')}.`;
  return `${quantity(keys.length, 'file')} will have the old content again, under the old key.${left} First stop the applications that use them.`;
}

const SUMMARIES: Readonly<Record<keyof typeof KINDS, (counts: Tally, noun: string) => string>> = {
  copies: summary,
  usage: restoredSummary,
  results: resultsSummary,
  files: filesSummary,
};
