/**
 * Compares what the run of a trial says about its keys with the keys on the devices, and with what the undisturbed run
 * said.
 */
import { FINGERPRINT_METHODS } from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type Locator, locatorName, readable } from '../../primitives/keys/key-record.ts';
import { outcomeWord } from '../../records/plans/work.ts';
import { readRun } from '../project/read-run.ts';
import { outcomeOf, type RunRecord, readRunRecord, targetOf } from '../status/run-record.ts';
import type { DeviceKeys } from './end-state.ts';

interface Result {
  readonly label: string;
  /** In the words of the report, such as `moved`. */
  readonly outcome: string;
  readonly source: Locator | null;
  readonly target: Locator | null;
}

export interface RunResults {
  /** Its journal is closed, so its functions do not work. */
  readonly record: RunRecord;
  /** In the order of the plan. */
  readonly results: readonly Result[];
}

export const readResults = (home: string, run: string): Promise<RunResults> =>
  readRun(home, run, async (journal, isOwned) => {
    const record = readRunRecord(journal, isOwned);
    const results: Result[] = [];
    for await (const stored of record.items()) {
      const { label, source } = stored.item;
      results.push({
        label,
        outcome: outcomeOf(stored, outcomeWord(record.plan)),
        source: source.kind === 'key' ? source.record.locator : null,
        target: (targetOf(stored)?.locator as Locator | undefined) ?? null,
      });
    }
    return { record, results };
  });

/**
 * Returns a sentence for each key that the run calls moved or already there, although the devices show something else.
 */
export function falseResults({ results }: RunResults, before: DeviceKeys, after: DeviceKeys): readonly string[] {
  const sources = byName(before);
  const arrived = byName(after);
  const isElsewhere = searchIn(after);
  return results.flatMap(({ label, outcome, source, target }) => {
    const key = source === null ? undefined : sources.get(locatorName(source));
    const print = key?.locator.fingerprint ?? null;
    if (key === undefined || print === null) return [];
    const name = readable(key.label) || readable(label);
    if (outcome === 'already there' && !isElsewhere(key.locator))
      return [`${name} was reported as already there, but no other device has this key`];
    if (outcome !== 'moved' || target === null) return [];
    const copy = arrived.get(locatorName(target))?.locator;
    if (copy === undefined) return [`${name} was reported as moved, but it is not on the target`];
    const isOther = copy.fingerprint?.method === print.method && copy.fingerprint.value !== print.value;
    return isOther ? [`${name} was reported as moved, but the target has another key with its name`] : [];
  });
}

/**
 * Returns a function that is false if no other device has a key. It is true if some keys of the same type cannot be
 * compared with it.
 */
function searchIn(keys: DeviceKeys): (key: Locator) => boolean {
  const values = new Map<string, Set<string>>();
  const kindOf = ({ serial, class: keyClass, type }: Locator): string => `${serial}/${keyClass}/${type}`;
  for (const { locator } of [...keys.values()].flat()) {
    const kind = kindOf(locator);
    const { method = 'none', value = '' } = locator.fingerprint ?? {};
    values.set(kind, (values.get(kind) ?? new Set()).add(method).add(value));
  }
  const serials = new Set([...keys.values()].flat().map(({ locator }) => locator.serial));
  return (key) =>
    [...serials].some((serial) => {
      const there = serial === key.serial ? undefined : values.get(kindOf({ ...key, serial }));
      const isComparable = ![...FINGERPRINT_METHODS, 'none'].some(
        (method) => method !== key.fingerprint?.method && there?.has(method),
      );
      return there !== undefined && (!isComparable || there.has(key.fingerprint?.value ?? ''));
    });
}

const byName = (keys: DeviceKeys): ReadonlyMap<string, KeyRecord> =>
  new Map([...keys.values()].flat().map((key) => [locatorName(key.locator), key]));

/** Returns a sentence for each key with another result than in the undisturbed run. */
export function changedResults(expected: RunResults | null, actual: RunResults | null): readonly string[] {
  const outcomes = actual?.results ?? [];
  return (expected?.results ?? []).flatMap(({ label, outcome }, index) => {
    const now = outcomes[index]?.outcome ?? 'unknown';
    return now === outcome ? [] : [`${readable(label)} was reported as ${now}, and without kills as ${outcome}`];
  });
}
