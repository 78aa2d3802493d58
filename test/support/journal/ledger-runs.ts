/** Creates the records of runs from which the ledger gets its facts. */

import type { Fact } from '../../../src/device/action-spec.ts';
import type { KeyRecord } from '../../../src/primitives/keys/key-record.ts';
import type { StoredEntry, StoredItem } from '../../../src/records/journal/journal.ts';
import { Ledger } from '../../../src/records/ledger/ledger.ts';
import { addRun, type RecordedRun } from '../../../src/records/ledger/run-facts.ts';
import { EARLIER_RELEASE } from '../../../src/records/order/moment.ts';
import type { PlanDevice, PlanHead, PlanStepLine } from '../../../src/records/plans/model.ts';
import { aPlanHead, aPlanItem } from './report-journal.ts';

const aDevice = (name: string, serial: string): PlanDevice => {
  return { role: name, name, serial, adapter: 'pkcs11', driver: 'simulated', trust: 'simulated', label: name };
};
export const [SOURCE, TARGET] = [aDevice('source', 'S1'), aDevice('target', 'T1')];

export const stored = (key: KeyRecord, state: StoredItem['state'], more: Partial<StoredItem> = {}): StoredItem => ({
  ...{ item: aPlanItem(0, key), state, reason: null, at: null, target: null },
  ...{ verification: null, error: null, wasMigrated: false, isRetried: false },
  ...more,
});

/** The run has brought the key or its successor to the device with this serial number. */
export const arrived = (key: KeyRecord, state: 'migrated' | 'replaced' = 'migrated', serial = 'T1'): StoredItem =>
  stored(key, state, {
    target: { device: 'target', locator: { ...key.locator, serial }, isReplaced: state === 'replaced' },
  });

/** The plan has found the result of the run, so that nothing was left to do. */
export const found = (key: KeyRecord): StoredItem =>
  stored(key, 'skipped', { item: aPlanItem(0, key, { action: 'duplicate' }) });

/** A file that a manifest lists as encrypted with this key. */
export const listedFile = (path: string, key: string, state: StoredItem['state']): StoredItem =>
  stored({} as KeyRecord, state, {
    item: {
      ...aPlanItem(0, { label: path } as KeyRecord),
      source: { kind: 'file', path, size: 1, row: { modified: '', values: { key } } },
    },
  });

const WORK: Readonly<Partial<Record<Fact, PlanStepLine['work']>>> = {
  successor: 'replace',
  'encryption-off': 'retire',
  'decryption-off': 'retire',
  destroyed: 'destroy',
  'service-material': 'rotate',
  packed: 'pack',
  result: 'reencrypt',
  'result-in-place': 'commit',
};

export function aStepLine(establishes: Fact | null, device = 'target'): PlanStepLine {
  const work = establishes === null ? undefined : WORK[establishes];
  const line = { id: establishes ?? 'step', do: `${device}.step`, summary: '', device, effect: 'create' };
  return { ...line, pointOfNoReturn: false, establishes, ...(work === undefined ? {} : { work }) };
}

/** Run number `n` starts after `n` seconds, and is called `r-n`. Its only step establishes this fact. */
export function recordedRun(
  n: number,
  fact: Fact | null,
  items: readonly StoredItem[],
  plan: Partial<PlanHead> = {},
): RecordedRun {
  const startedAt = n * 1000;
  const started = { at: startedAt, position: EARLIER_RELEASE };
  const numbered = items.map((each, index) => ({ ...each, item: { ...each.item, index } }));
  const createdAt = new Date(startedAt).toISOString();
  return {
    ...{ run: `r-${n}`, state: 'done', isOver: true, isRollback: false },
    moments: { planned: started, started, work: [started], confirmations: [], positionAt: () => EARLIER_RELEASE },
    plan: aPlanHead({ devices: [SOURCE, TARGET], each: [aStepLine(fact)], createdAt, ...plan }),
    items: async function* () {
      yield* numbered;
    },
    entries: ({ kinds = [], steps = [] } = {}) =>
      numbered
        .filter(({ state }) => state === 'migrated' && kinds.includes('outcome') && steps.includes('destroyed'))
        .map(
          ({ item }) =>
            ({
              at: startedAt + 1,
              entry: { kind: 'outcome', result: 'applied', call: { item: item.index } },
            }) as StoredEntry,
        ),
  };
}

export async function ledgerAfter(...runs: readonly RecordedRun[]): Promise<Ledger> {
  const ledger = new Ledger();
  for (const run of runs) await addRun(ledger, run);
  return ledger;
}
