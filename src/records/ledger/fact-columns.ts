/**
 * Stores the facts about all keys of a ledger, with one column for each kind of fact and one row for each key. The
 * facts that one run has established about thousands of keys differ only in their time and in one text. So a row has
 * only these two, and shares the rest. Reading a fact builds a new object, which is equal to the one that was stored.
 */
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import type { Arrival, Dated, Mark, Outcome, UnusedStatement } from './facts.ts';

/** `key` is the locator of the key to which the row belongs. */
export interface Column<Value> {
  get(row: number, key: Locator): Value;
  set(row: number, key: Locator, value: Value): void;
}

/** Takes a fact apart, and puts it together again. */
interface Form<Fact, Shared extends object, Own> {
  split(fact: Fact, key: Locator): readonly [Shared, Own];
  join(shared: Shared, own: Own, at: number, key: Locator): Fact;
}

/** The keys of a run have only a few different results. */
const RECENT = 8;

function hasSameFields(a: object, b: object): boolean {
  const [one, other] = [a, b] as [Record<string, unknown>, Record<string, unknown>];
  for (const name in one) if (one[name] !== other[name]) return false;
  for (const name in other) if (!(name in one)) return false;
  return true;
}

function column<Fact extends Dated, Shared extends object, Own>(
  form: Form<Fact, Shared, Own>,
): Column<Fact | undefined> {
  const shared: (Shared | undefined)[] = [];
  const own: Own[] = [];
  const times: number[] = [];
  const recent: Shared[] = [];
  return {
    get(row, key) {
      const part = shared[row];
      return part && form.join(part, own[row] as Own, times[row] as number, key);
    },
    set(row, key, fact) {
      if (fact === undefined) {
        if (row < shared.length) shared[row] = undefined;
        return;
      }
      const [part, rest] = form.split(fact, key);
      const known = recent.find((each) => hasSameFields(each, part));
      if (known === undefined && recent.unshift(part) > RECENT) recent.pop();
      shared[row] = known ?? part;
      times[row] = fact.at;
      if (rest !== undefined || row < own.length) own[row] = rest;
    },
  };
}

const NONE: readonly never[] = [];

/**
 * Stores a list of facts per row. One inner column has the first fact of every row, the next the second, and so on.
 */
function lists<Fact>(newColumn: () => Column<Fact | undefined>): Column<readonly Fact[]> {
  const positions: Column<Fact | undefined>[] = [];
  return {
    get(row, key) {
      let facts: readonly Fact[] = NONE;
      for (const position of positions) {
        const fact = position.get(row, key);
        if (fact === undefined) break;
        facts = facts === NONE ? [fact] : [...facts, fact];
      }
      return facts;
    },
    set(row, key, facts) {
      while (positions.length < facts.length) positions.push(newColumn());
      for (const [at, position] of positions.entries()) position.set(row, key, facts[at]);
    },
  };
}

/** For facts without a text that differs from key to key. */
export const plainColumn = <Fact extends Dated>(): Column<Fact | undefined> =>
  column<Fact, Fact, undefined>({
    split: (fact) => [{ ...fact, at: 0 }, undefined],
    join: (shared, _, at) => ({ ...shared, at }),
  });

export const unusedColumn = (): Column<UnusedStatement | undefined> =>
  column({
    split: ({
      by,
      position,
      text,
      isWithdrawn,
      isRemoved,
      isOver,
      logStart,
      fingerprint,
      logPosition,
    }: UnusedStatement) => [
      { by, position, text, isWithdrawn, isRemoved, isOver, logStart },
      { fingerprint, logPosition },
    ],
    join: (shared, own, at) => ({ ...shared, ...own, at }),
  });

export const markColumn = (): Column<Mark | undefined> =>
  column({
    split: ({ by, position, fingerprint }: Mark) => [
      { by, position, method: fingerprint.method },
      fingerprint.sample === undefined ? fingerprint.value : fingerprint,
    ],
    join: ({ by, position, method }, own, at) => ({
      by,
      at,
      position,
      fingerprint: typeof own === 'string' ? { method, value: own } : own,
    }),
  });

export const outcomesColumn = (): Column<readonly Outcome[]> =>
  lists(() =>
    column({
      split: ({ by, position, item, state, reason }: Outcome) => [{ by, position, state, reason }, item],
      join: ({ by, position, state, reason }, item, at) => ({ by, at, position, item, state, reason }),
    }),
  );

/** Returns the fingerprint of a copy that differs from its source in nothing but its device, and else undefined. */
function commonFingerprint({ locator, source }: Arrival, key: Locator): Fingerprint | undefined {
  const { class: keyClass, type, id, label, fingerprint, uniqueId } = locator;
  const isNamesake = keyClass === key.class && type === key.type && id === key.id && label === key.label;
  if (!isNamesake || uniqueId !== undefined || fingerprint === null || source === null) return undefined;
  return source.sample === undefined && hasSameFields(fingerprint, source) ? source : undefined;
}

export const arrivalsColumn = (): Column<readonly Arrival[]> =>
  lists(() =>
    column({
      split: (arrival: Arrival, key) => {
        const { by, position, kind, locator, source, isCompared, state } = arrival;
        const common = commonFingerprint(arrival, key);
        const shared = { by, position, kind, isCompared, state, serial: locator.serial, method: common?.method };
        return [shared, common?.value ?? { locator, source }];
      },
      join: ({ by, position, kind, isCompared, state, serial, method }, own, at, key) => {
        if (typeof own !== 'string')
          return { by, at, position, kind, locator: own.locator, source: own.source, isCompared, state };
        const fingerprint = { method, value: own } as Fingerprint;
        const locator = { serial, class: key.class, type: key.type, id: key.id, label: key.label, fingerprint };
        return { by, at, position, kind, locator, source: fingerprint, isCompared, state };
      },
    }),
  );
