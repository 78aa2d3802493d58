import { expect, test } from 'vitest';
import { placesIn } from '../../../../src/gate/assessment/places.ts';
import { nextStepOf } from '../../../../src/gate/assessment/retirement.ts';
import { openDataOf } from '../../../../src/gate/needs/unlisted-data.ts';
import { judgeRetirement } from '../../../../src/gate/retirement/waiting-time.ts';
import type { RecordedRun } from '../../../../src/records/ledger/run-facts.ts';
import type { PlanStepLine } from '../../../../src/records/plans/model.ts';
import { upgradeHead } from '../../../../src/records/upgrade/plans.ts';
import {
  arrived,
  aStepLine,
  found,
  ledgerAfter,
  listedFile,
  recordedRun,
  stored,
} from '../../../support/journal/ledger-runs.ts';
import { aPlanHead, aPlanItem, aRecord } from '../../../support/journal/report-journal.ts';

const plain = aRecord('payments-1', { attributes: { encrypt: true, decrypt: true } });
const key = { ...plain, locator: { ...plain.locator, fingerprint: { method: 'digest', value: 'ab' } } } as const;
const NOTHING = { inputs: { elsewhere: 'nothing' } };

const moved = recordedRun(1, 'copy', [arrived(key)]);
const replaced = recordedRun(2, 'successor', [arrived(key, 'replaced')]);
const foundAgain = recordedRun(2, 'copy', [found(key)]);
const retired = recordedRun(3, 'encryption-off', [stored(key, 'migrated')]);
const destroyed = recordedRun(4, 'destroyed', [stored(key, 'migrated')]);
/** The first run, after something has changed its item when all other runs had ended. */
const changedLater = (state: 'rolled-back' | 'needs-attention') =>
  recordedRun(1, 'copy', [{ ...arrived(key), state, at: 9000, wasMigrated: state === 'needs-attention' }]);
const refuting = stored(key, 'skipped', { item: aPlanItem(0, key, { action: 'block', refutes: true }) });

async function placeAfter(runs: readonly RecordedRun[]): Promise<string> {
  const { keys } = placesIn(await ledgerAfter(...runs));
  return keys.map(({ place, arrival }) => `${place}/${arrival}`).join();
}

test.each([
  ['moved', [moved], 'moved/moved'],
  ['processed by steps that establish nothing', [recordedRun(1, null, [arrived(key)])], 'toDo/null'],
  ['finished without the step that copies it', [recordedRun(1, 'copy', [stored(key, 'migrated')])], 'toDo/null'],
  ['copied on its own device', [recordedRun(1, 'copy', [arrived(key, 'migrated', 'S1')])], 'toDo/null'],
  ['written to a package', [recordedRun(1, 'package', [stored(key, 'migrated')])], 'packed/null'],
  ['left out', [recordedRun(1, 'copy', [stored(key, 'skipped')])], 'leftOut/null'],
  ['replaced', [replaced], 'openData/replaced'],
  ['moved, then retired', [moved, retired], 'retired/moved'],
  ['retired without a copy', [retired], 'retired/null'],
  ['destroyed', [moved, retired, destroyed], 'destroyed/moved'],
  ['rolled back after a later run had found it', [changedLater('rolled-back'), foundAgain], 'toDo/null'],
  ['rolled back after its retirement', [changedLater('rolled-back'), retired], 'retired/null'],
  ['missed by verify after its retirement', [changedLater('needs-attention'), retired], 'needsAttention/null'],
  ['missed by verify after its destruction', [changedLater('needs-attention'), destroyed], 'needsAttention/null'],
  ['missed by the plan of a retirement', [moved, recordedRun(3, 'encryption-off', [refuting])], 'needsAttention/null'],
  ['missed by a later plan', [moved, recordedRun(2, 'copy', [stored(key, 'pending')])], 'needsAttention/null'],
  [
    'moved again',
    [moved, recordedRun(3, 'encryption-off', [refuting]), recordedRun(4, 'copy', [arrived(key)])],
    'moved/moved',
  ],
  [
    'exchanged under its name',
    [moved, recordedRun(2, null, [stored({ ...key, kcv: 'ffffff' }, 'migrated')])],
    'toDo/null',
  ],
  [
    'twice in a plan, whose run failed',
    [recordedRun(1, 'copy', [stored(key, 'failed'), found(key)])],
    'needsAttention/null',
  ],
])('a key that was %s', async (_, runs, expected) => {
  expect(await placeAfter(runs)).toBe(expected);
});

test('a key that was seen without uses gets them back with the rollback of its retirement', async () => {
  const rolledBack = (number: number, fact: 'encryption-off' | 'decryption-off') =>
    recordedRun(number, fact, [{ ...stored(key, 'rolled-back'), at: 9000 }]);
  const switchedOff = { ...key, attributes: { ...key.attributes, encrypt: false, decrypt: false } };
  const seen = recordedRun(5, null, [stored(switchedOff, 'skipped')]);
  const runs = [replaced, rolledBack(3, 'encryption-off'), rolledBack(4, 'decryption-off'), seen];
  const entry = (await ledgerAfter(...runs)).find(key);
  expect(entry?.uses).toEqual(['encrypt', 'decrypt']);
  expect(entry && nextStepOf({ view: entry, ledgerEntry: entry })).toBe(1);
  expect(await placeAfter(runs)).toBe('openData/replaced');
});

test('a rollback that leaves a copy does not prove it again', async () => {
  const rollback = { ...recordedRun(1, 'copy', [{ ...arrived(key), at: 9000 }]), isRollback: true };
  const ledger = await ledgerAfter(rollback, recordedRun(3, 'encryption-off', [refuting]));
  expect(ledger.find(key)?.arrival).toBeUndefined();
});

test('two keys with the same name have a place each', async () => {
  const other = {
    ...key,
    kcv: '000001',
    locator: { ...key.locator, fingerprint: { method: 'digest', value: 'cd' } },
  } as const;
  const first = recordedRun(1, 'copy', [arrived(key), stored(other, 'skipped')]);
  expect(await placeAfter([first])).toBe('moved/moved,leftOut/null');
  expect(await placeAfter([first, recordedRun(2, 'copy', [arrived(other), found(key)])])).toBe(
    'moved/moved,moved/moved',
  );
});

test.each([
  [['target.unwrap-key'], 'moved/moved'],
  [['target.import-key-material'], 'moved/moved'],
  [['source.export-public-key', 'file.write'], 'toDo/null'],
  [['source.wrap-key', 'file.write'], 'packed/null'],
  [['source.wrap-key', 'file.write-package'], 'packed/null'],
])('the steps %j of an earlier release are converted', async (actions, expected) => {
  const { establishes: _fact, ...line } = aStepLine(null);
  const { each } = upgradeHead(aPlanHead({ each: actions.map((action) => ({ ...line, do: action }) as PlanStepLine) }));
  expect(await placeAfter([recordedRun(1, null, [arrived(key)], { each })])).toBe(expected);
});

test('the newest run over a list says which files it names', async () => {
  const inputs = { manifest: '/data/files.csv' };
  const first = ['/data/a', '/data/b'].map((path) => listedFile(path, 'payments-1', 'migrated'));
  const { files } = await ledgerAfter(
    recordedRun(1, 'result', first, { inputs }),
    recordedRun(2, 'result-in-place', [listedFile('/data/a', '0A', 'migrated')], { inputs }),
    recordedRun(3, 'result', [listedFile('/other/c', 'payments-1', 'failed')], { inputs: { manifest: '/o' } }),
  );
  expect(
    files
      .of(key.locator)
      .map(({ path }) => path)
      .sort(),
  ).toEqual(['/data/a', '/other/c']);
  expect(files.writersOf(['/data/a'])).toEqual(['r-2', 'r-1']);
  expect(files.writersOf(['/other/c'])).toEqual([]);
});

test('a list may name a key in another spelling', async () => {
  const locator = { ...aRecord('caf\u00e9').locator, id: 'c68b' };
  const names = ['0xC68B', 'c6:8b', 'C6 8b', 'c6-8b', 'cafe\u0301', 'c68c', 'cafe'];
  const listed = names.map((name) => listedFile(name, name, 'migrated'));
  const { files } = await ledgerAfter(recordedRun(1, 'result', listed, { inputs: { manifest: '/m' } }));
  expect(
    files
      .of(locator)
      .map(({ path }) => path)
      .sort(),
  ).toEqual(names.slice(0, 5).sort());
  expect(files.of({ ...locator, id: '', label: '' })).toEqual([]);
});

test('data needs a replaced key until its files are in place and somebody has said that nothing else needs it', async () => {
  const inputs = { manifest: '/data/files.csv' };
  const file = (state: 'migrated' | 'failed' | 'rolled-back') => [listedFile('/data/a', 'payments-1', state)];
  const encrypted = recordedRun(3, 'result', file('migrated'), { inputs });
  const committed = recordedRun(4, 'result-in-place', file('migrated'), { inputs });
  const returned = recordedRun(4, 'result-in-place', file('rolled-back'), { inputs });
  const confirmed = recordedRun(5, 'encryption-off', [stored(key, 'migrated')], NOTHING);
  const open = async (...runs: readonly RecordedRun[]) => {
    const ledger = await ledgerAfter(replaced, ...runs);
    const [data] = placesIn(ledger).keys.map(openDataOf);
    return data && [data.files.map(({ place }) => place), data.elsewhere];
  };
  expect(await open()).toEqual([[], null]);
  expect(await open(recordedRun(3, 'result', file('failed'), { inputs }))).toEqual([['old'], null]);
  expect(await open(encrypted)).toEqual([['ready'], null]);
  expect(await open(encrypted, committed)).toEqual([['in-place'], null]);
  expect(await open(encrypted, confirmed)).toEqual([['ready'], 'nothing']);
  expect(await open(encrypted, committed, confirmed)).toBeNull();
  expect(await open(encrypted, returned, confirmed)).toEqual([['ready'], 'nothing']);
  const takenBack = recordedRun(5, 'encryption-off', [stored(key, 'rolled-back')], NOTHING);
  expect(await open(encrypted, committed, takenBack)).toEqual([['in-place'], null]);
  // Earlier releases accepted the placeholder of their own suggestion.
  const pasted = recordedRun(5, 'encryption-off', [stored(key, 'migrated')], {
    inputs: { elsewhere: 'nothing, says NAME' },
  });
  expect(await open(encrypted, committed, pasted)).toEqual([['in-place'], null]);
});

test('without an inventory, the keys that a plan has counted belong to the total', async () => {
  const counting = (run: RecordedRun, keys: number) => ({
    ...run,
    plan: { ...run.plan, inventory: { serial: 'S1', keys } },
  });
  const unnamed = async (...runs: RecordedRun[]) =>
    placesIn(await ledgerAfter(...runs)).unnamed.map(({ count }) => count);
  expect(await unnamed(counting(moved, 3))).toEqual([2]);
  expect(await unnamed(counting(moved, 3), counting(destroyed, 3))).toEqual([2]);
  const others = recordedRun(
    5,
    'copy',
    ['b', 'c'].map((label) => arrived(aRecord(label))),
  );
  expect(await unnamed(counting(moved, 3), counting(destroyed, 3), counting(others, 2))).toEqual([]);
});

test('a service may need the material of a key, and of every copy of it', async () => {
  const imported = recordedRun(1, 'service-copy', [arrived(key)]);
  const devices = [moved.plan.devices[0], { ...moved.plan.devices[1], serial: 'T2' }] as typeof moved.plan.devices;
  const ledger = await ledgerAfter(imported, recordedRun(2, 'copy', [arrived(key, 'migrated', 'T2')], { devices }));
  expect(ledger.serviceOf(key)).toMatchObject({ name: 'target', by: { run: 'r-1' } });
  expect(ledger.serviceOf({ locator: { ...key.locator, serial: 'T2' }, kcv: null })).toMatchObject({ name: 'target' });
  const rolledBack = await ledgerAfter(recordedRun(1, 'service-copy', [stored(key, 'rolled-back')]));
  expect(rolledBack.serviceOf(key)).toBeUndefined();
});

test('runs without which a key would be forgotten are needed', async () => {
  const neededAfter = async (...runs: RecordedRun[]) => [...(await ledgerAfter(...runs)).neededRuns].sort();
  const again = [5, 6].map((n) => recordedRun(n, 'copy', [found(key)]));
  expect(await neededAfter(moved, retired, ...again)).toEqual(['r-1', 'r-3', 'r-6']);
  // A newer backup of the same key replaces an older one.
  expect(await neededAfter(...[6, 7].map((n) => recordedRun(n, 'packed', [stored(key, 'migrated')])))).toEqual(['r-7']);
});

const DAY_MS = 86_400_000;
const now = Date.parse('2026-12-21T12:00:00Z');
const unused = { ...key, attributes: { encrypt: false, decrypt: false } };

async function judge(daysAgo: number | null, record = unused, isOver = true) {
  const run = recordedRun(1, 'decryption-off', [stored(key, 'migrated', { at: now - (daysAgo ?? 0) * DAY_MS })]);
  const ledger = await ledgerAfter(...(daysAgo === null ? [] : [{ ...run, isOver }]));
  return judgeRetirement(record, { ledger, days: 30, now });
}

test('a key may be destroyed after the waiting time, to the millisecond', async () => {
  expect(await judge(30)).toEqual({ isReady: true, reason: 'unused since 2026-11-21 (run r-1)', end: now });
  expect(await judge(30 - 1 / DAY_MS)).toEqual({
    isReady: false,
    reason: 'unused since 2026-11-21 (run r-1), and may be destroyed after 2026-12-21T12:00Z',
    end: now + 1,
  });
});

test.each([
  [
    'without a run that retired it',
    () => judge(null),
    /^no run in this state directory has retired it; use the state directory/,
  ],
  [
    'that has the name of a retired one',
    () => judge(90, { ...unused, kcv: 'ffffff' }),
    /^no run in this state directory/,
  ],
  ['whose run has not ended', () => judge(90, unused, false), /^run r-1, which retires it, has not ended; resume/],
  ['that was retired in the future', () => judge(-1), /^run r-1 retired it on 2026-12-22, which is in the future/],
  [
    'that has a use again',
    () => judge(90, { ...unused, attributes: { encrypt: false, decrypt: true } }),
    /^can still decrypt; run/,
  ],
])('a key %s stays', async (_, verdict, expected) => {
  expect(await verdict()).toMatchObject({ isReady: false, reason: expect.stringMatching(expected) });
});
