/** Shows what `keyferry rollback` will delete, what stays, and why. */

import { jsonListLines } from '../../operations/report/json.ts';
import { rollbackJson } from '../../operations/runs/roll-back-run.ts';
import type { RollbackItem } from '../../workflows/cleanup/rollback-judgement.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Cell } from '../terminal/table.ts';
import { groupLines } from './components/groups.ts';
import { Reasons } from './components/reasons.ts';
import { paragraph, showSections } from './components/sections.ts';
import { LABEL, paintedCell, showTable } from './item-table.ts';

/** A rollback deletes copies of keys, enables their usage again, deletes results of files, or puts old files back. */
const KINDS = {
  copies: { verb: 'delete', what: 'the copies', idle: 'Nothing that this run created is left' },
  usage: { verb: 'enable', what: 'they work as before the run', idle: 'No key is still retired by this run' },
  results: {
    verb: 'delete',
    what: 'the results; the files themselves are not changed',
    idle: 'No result of this run is left',
  },
  files: {
    verb: 'put back',
    what: 'the old content, under the old key',
    idle: 'No file is still replaced by this run',
  },
} as const;

interface ViewOptions {
  readonly run: string;
  readonly isJson: boolean;
  /** If false, the JSON document is not printed. Text is always printed. */
  readonly isShown: boolean;
  readonly allItems: boolean;
  readonly kind: keyof typeof KINDS;
  readonly noun: string;
  /** Items name a device by its role in the playbook, which may be the name of another device. */
  readonly nameOf: (role: string) => string;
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
  /** The number of `keys` whose copies are from an earlier run. */
  additions = 0;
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
    const { index, key, stays, isAddition, isRestoration } = item;
    if (item.isResumed && index !== null) this.resumed.push(index);
    // The restorations come first, so a rollback without them keeps no names.
    if (stays === null && (isRestoration || this.#names.size > 0)) this.#names.add(key);
    if (isRestoration) {
      if (stays !== null) this.unrestored += 1;
      else if (index !== null) this.restorations.push(index);
      return;
    }
    if (isAddition && stays === null) this.additions += 1;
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

const STOP_FIRST = ['First stop the applications that use these files.'];

/** Returns a verb for the row of the item, and what it applies to or why. */
function wordsOf(item: RollbackItem, { kind, nameOf }: ViewOptions): readonly [verb: string, remark: string] {
  const { stays, objects, pausedUntil } = item;
  if (stays !== null) return [item.isResumed ? 'enable again' : item.isRestoration ? 'keep changed' : 'keep', stays];
  if (item.isRestoration) return ['restore', objects.map(({ object }) => object).join('; ')];
  if (item.isStatement) return ['withdraw', 'the statement that they are unused'];
  if (item.isAddition) return ['trim', 'the copies are from an earlier run, and lose only what this run has added'];
  if (pausedUntil !== undefined)
    return ['disable', 'the copies are only disabled for now, because a use can be reported an hour late'];
  if (objects.length === 0) return ['record', 'this is undone already'];
  const { verb, what } = KINDS[kind];
  if (kind !== 'copies') return [verb, what];
  const devices = [...new Set(objects.map(({ device }) => nameOf(device)))].join(' and ');
  return [verb, `${what} on ${devices}${item.isScheduled ? ' will be scheduled for deletion' : ''}`];
}

async function showText(screen: Screen, items: AsyncIterable<RollbackItem>, options: ViewOptions): Promise<Tally> {
  const [{ styles }, { kind, noun, allItems, nameOf }] = [screen, options];
  const tally = new Tally();
  const byVerb = new Map<string, Reasons>();
  const rows: (readonly Cell[])[] = [];
  for await (const item of items) {
    tally.add(item);
    const { objects, stays, overridden, name = item.label } = item;
    const [title, remark] = wordsOf(item, options);
    const paint = stays !== null ? styles.yellow : title === 'delete' ? styles.red : styles.green;
    const overriding = overridden === undefined ? '' : `OVERRIDDEN: ${overridden}; `;
    const reasons = byVerb.get(title) ?? new Reasons({ title, paint, noun });
    byVerb.set(title, reasons);
    reasons.add(name, overriding + remark);
    if (!allItems) continue;
    const details = stays ?? (objects.map(({ device, object }) => `${nameOf(device)}: ${object}`).join('; ') || remark);
    rows.push([name, paintedCell(title, paint), screen.withOptions(overriding + details)]);
  }
  await showTable(screen, [LABEL, { title: 'ROLLBACK' }, { title: 'REASON, OR OBJECTS', wraps: true }], rows);
  const isChanging = tally.keys.length > tally.additions;
  const cautions = isChanging && kind === 'copies' ? IN_USE : isChanging && kind === 'files' ? STOP_FIRST : [];
  const groups = [...byVerb.values()].flatMap((reasons) => reasons.groups);
  await showSections(
    screen,
    [
      paragraph(screen, headline(tally, options)).map(styles.bold),
      groupLines(screen, groups),
      cautions.flatMap((text) => paragraph(screen, text)).map(styles.yellow),
    ],
    rows.length === 0 ? undefined : 'below',
  );
  return tally;
}

function headline({ undone, staying, unrestored }: Tally, { run, kind, owesManifest }: ViewOptions): string {
  if (undone > 0) return `Run ${run} can be rolled back${staying + unrestored > 0 ? ' only in part' : ''}.`;
  if (owesManifest) return 'The last rollback could not write the new manifest, so it will be brought up to date.';
  if (staying + unrestored > 0) return `Nothing of run ${run} can be rolled back now.`;
  return `${KINDS[kind].idle}, so there is nothing to roll back.`;
}
