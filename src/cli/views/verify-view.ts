/** Shows the result of `keyferry verify`. */

import { jsonListLines } from '../../operations/report/json.ts';
import { comparedJson } from '../../operations/runs/compare-run.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { VerifiedCounts } from '../../records/journal/entry.ts';
import { countVerdict, NONE_VERIFIED, type VerifiedItem, verdictOf } from '../../workflows/checks/verify-run.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import { LABEL, paintedCell, REASON_COLUMN, showTable } from './item-table.ts';

type Noun = 'key' | 'file' | 'object';

interface ComparedRun {
  readonly run: string;
  readonly items: AsyncIterable<VerifiedItem>;
  readonly noun?: Noun;
  /** The runs with keys or files that were not compared. */
  readonly otherRuns?: readonly string[];
}

/** A run whose keys were not compared to the end. */
export interface UnverifiedRun {
  readonly run: string;
  readonly error: KeyferryError;
}

/** Shows the result of `verify --all`. */
export interface VerifyAllView {
  add(run: string, items: AsyncIterable<VerifiedItem>, noun: Noun): Promise<void>;
  /** Returns the sum of all runs. */
  end(unverified: readonly UnverifiedRun[]): Promise<VerifiedCounts>;
}

export const verifyAllView = (screen: Screen, isJson: boolean): VerifyAllView =>
  isJson ? new VerifyAllJson(screen) : new VerifyAllHuman(screen);

function sumOf(one: VerifiedCounts, other: VerifiedCounts): VerifiedCounts {
  const sum = { ...one };
  for (const name of Object.keys(other) as (keyof VerifiedCounts)[]) sum[name] = (one[name] ?? 0) + (other[name] ?? 0);
  return sum;
}

export const showVerified = (screen: Screen, compared: ComparedRun, isJson: boolean): Promise<VerifiedCounts> =>
  isJson ? showJson(screen, compared) : showText(screen, compared);

/** Counts the results and calls `failed` for each failure. Stores no items, because there may be a million. */
export async function countVerified(
  items: AsyncIterable<VerifiedItem>,
  failed: (item: VerifiedItem) => void = () => undefined,
): Promise<VerifiedCounts> {
  let counts = NONE_VERIFIED;
  for await (const item of items) {
    counts = countVerdict(counts, item);
    if (verdictOf(item) === 'different') failed(item);
  }
  return counts;
}

async function showJson(screen: Screen, { run, items, otherRuns = [] }: ComparedRun): Promise<VerifiedCounts> {
  let counts = NONE_VERIFIED;
  async function* lines(): AsyncIterable<string> {
    yield `{"run":${JSON.stringify(run)},"items":[`;
    yield* jsonListLines(items, (item) => {
      counts = countVerdict(counts, item);
      return comparedJson(item);
    });
    yield `],${JSON.stringify({ summary: counts, otherRuns: otherRuns.length === 0 ? undefined : otherRuns }).slice(1)}`;
  }
  await resultLines(screen, lines());
  return counts;
}

/** Each element of `runs` is the document of `verify RUN`. */
class VerifyAllJson implements VerifyAllView {
  readonly #screen: Screen;
  #counts: VerifiedCounts | null = null;

  constructor(screen: Screen) {
    this.#screen = screen;
  }

  async add(run: string, items: AsyncIterable<VerifiedItem>): Promise<void> {
    await this.#screen.text(this.#counts === null ? '{"runs":[' : ',');
    this.#counts = sumOf(this.#counts ?? NONE_VERIFIED, await showJson(this.#screen, { run, items }));
  }

  async end(runs: readonly UnverifiedRun[]): Promise<VerifiedCounts> {
    const summary = this.#counts ?? NONE_VERIFIED;
    const unverified = runs.map(({ run, error }) => ({ run, error: error.toRecord() }));
    const start = this.#counts === null ? '{"runs":[' : '';
    await this.#screen.text(`${start}],${JSON.stringify({ unverified, summary }).slice(1)}\n`);
    return summary;
  }
}

/** Number of failures shown. */
const SHOWN = 40;

async function showText(
  screen: Screen,
  { run, items, noun = 'key', otherRuns = [] }: ComparedRun,
): Promise<VerifiedCounts> {
  const { styles } = screen;
  const first: VerifiedItem[] = [];
  const counts = await countVerified(items, (item) => {
    if (first.length < SHOWN) first.push(item);
  });
  await showFailures(screen, first, counts.different);
  await screen.result(`${verdict(counts, styles, noun)}  ${styles.dim(`run ${run}`)}`);
  if (otherRuns.length === 0) return counts;
  const others = quantity(otherRuns.length, 'other run has', 'other runs have');
  await screen.result(styles.yellow(`${others} keys or files that were not compared.`));
  await screen.next('verify --all', 'compare them too');
  return counts;
}

type Failure = VerifiedItem & { readonly run?: string };

class VerifyAllHuman implements VerifyAllView {
  readonly #screen: Screen;
  readonly #first: Failure[] = [];
  readonly #counts = new Map<Noun, VerifiedCounts>();
  #runs = 0;

  constructor(screen: Screen) {
    this.#screen = screen;
  }

  async add(run: string, items: AsyncIterable<VerifiedItem>, noun: Noun): Promise<void> {
    const counts = await countVerified(items, (item) => {
      if (this.#first.length < SHOWN) this.#first.push({ ...item, run });
    });
    this.#counts.set(noun, sumOf(this.#counts.get(noun) ?? NONE_VERIFIED, counts));
    this.#runs += 1;
  }

  async end(unverified: readonly UnverifiedRun[]): Promise<VerifiedCounts> {
    const screen = this.#screen;
    const { styles } = screen;
    const sum = [...this.#counts.values()].reduce(sumOf, NONE_VERIFIED);
    await showFailures(screen, this.#first, sum.different);
    const verdicts = [...this.#counts].flatMap(([noun, counts]) =>
      totalOf(counts) === 0 ? [] : verdict(counts, styles, noun),
    );
    if (verdicts.length > 0) await screen.result(`${verdicts.join(' ')}  ${styles.dim(quantity(this.#runs, 'run'))}`);
    else if (unverified.length === 0)
      await screen.result('No run has brought a key or file to a target, so there is nothing to compare.');
    for (const { run, error } of unverified)
      await screen.result(styles.red(escapeControls(`Run ${run} was not verified: ${error.message}`)));
    for (const hint of new Set(unverified.flatMap(({ error }) => error.hint ?? [])))
      await screen.result(escapeControls(hint));
    return sum;
  }
}

function resultWord({ verification, error }: Pick<VerifiedItem, 'verification' | 'error'>): string {
  if (error?.code === 'key-not-found') return 'missing';
  return verification?.result.replace('same', 'same material') ?? 'not compared';
}

async function showFailures(screen: Screen, first: readonly Failure[], total: number): Promise<void> {
  const { styles } = screen;
  const rows = first.map(({ label, name, verification, error, run }) => [
    name ?? label,
    paintedCell(resultWord({ verification, error }), styles.red),
    ...(run === undefined ? [] : [run]),
    error?.message ?? '',
  ]);
  const columns = [
    LABEL,
    { title: 'RESULT' },
    ...(first[0]?.run === undefined ? [] : [{ title: 'RUN' }]),
    REASON_COLUMN,
  ];
  await showTable(screen, columns, rows);
  if (total > SHOWN) await screen.result(styles.dim(`… and ${count(total - SHOWN)} more; --json lists all`));
}

const totalOf = ({ same, different, notCompared, replaced = 0 }: VerifiedCounts): number =>
  same + different + notCompared + replaced;

function verdict(counts: VerifiedCounts, styles: Styles, noun: Noun): string {
  const { same, different, notCompared, replaced = 0, byRecord = 0 } = counts;
  if (different > 0) {
    const faults = `are missing, differ from their sources, ${noun === 'key' ? 'have lost a key usage or restriction, ' : ''}or exist twice`;
    return styles.red(`${count(different)} of ${quantity(totalOf(counts), noun)} ${faults}. Do not use them.`);
  }
  if (replaced > 0) {
    const successors = `${quantity(replaced, 'key has', 'keys have')} a successor on the target. A successor has new material, so there is nothing to compare.`;
    return same + notCompared === 0 ? successors : `${verdict({ ...counts, replaced: 0 }, styles, noun)} ${successors}`;
  }
  if (same + notCompared === 0) return `No ${noun} of this run has arrived, so there is nothing to compare.`;
  const compared = styles.green(`${quantity(same, noun)} compared again: ${matches(same, byRecord, noun)}.`);
  if (notCompared === 0) return compared;
  const rest = `${quantity(notCompared, noun)} cannot be compared from outside the device. The report says what the run proved about them.`;
  return same === 0 ? rest : `${compared} ${rest}`;
}

function matches(same: number, byRecord: number, noun: Noun): string {
  if (byRecord === 0) return `all match ${noun === 'key' ? 'their sources' : 'the old ones'}`;
  const recorded = 'the fingerprints that the run recorded';
  return byRecord === same
    ? `all match ${recorded}`
    : `${count(same - byRecord)} with their sources and ${count(byRecord)} with ${recorded}, and none differs`;
}
