import { describe, expect, test } from 'vitest';
import { otherHalves } from '../../../../src/primitives/keys/halves.ts';
import { type KeyRecord, type Locator, labelHex, labelText } from '../../../../src/primitives/keys/key-record.ts';
import { Names, type Rename } from '../../../../src/records/identity/names.ts';
import type { Choices, CurrentMigration } from '../../../../src/records/ledger/current-migration.ts';
import { Ledger } from '../../../../src/records/ledger/ledger.ts';
import { NO_PROJECT } from '../../../../src/records/ledger/project.ts';
import { addRun, type RecordedRun } from '../../../../src/records/ledger/run-facts.ts';
import { arrived, listedFile, recordedRun, stored } from '../../../support/journal/ledger-runs.ts';
import { aRecord } from '../../../support/journal/report-journal.ts';

function key(label: string, kcv: string | null = 'aaaaaa', more: Partial<Locator> = {}): KeyRecord {
  const record = aRecord(label, { kcv, attributes: { encrypt: true, decrypt: true } });
  return { ...record, locator: { ...record.locator, id: '01', fingerprint: null, ...more } };
}

/** Run number `n` starts after `n` seconds, so the rename lies between the runs `n` and `n + 1`. */
const renamedAfter = (n: number, from: KeyRecord, to: KeyRecord): Rename => ({
  from: from.locator,
  to: to.locator,
  kcv: from.kcv,
  at: n * 1000 + 500,
});

async function ledgerOf(renames: readonly Rename[], runs: readonly RecordedRun[]): Promise<Ledger> {
  const ledger = new Ledger();
  ledger.keyObjects.expect(renames);
  for (const run of runs) await addRun(ledger, run);
  ledger.keyObjects.advanceTo();
  return ledger;
}

const [orders, retired, again] = [key('orders'), key('retired'), key('again')];
const [newOrders, other, swapped] = [key('orders', 'bbbbbb'), key('retired', 'bbbbbb'), key('orders', 'bbbbbb')];
const replaced = (n: number, old: KeyRecord): RecordedRun => recordedRun(n, 'successor', [arrived(old, 'replaced')]);
const onTarget = (label: string, serial = 'T1'): KeyRecord => key(label, null, { serial });

describe('the successor of a key', () => {
  const first = replaced(1, orders);
  const seenLater = recordedRun(2, null, [stored(newOrders, 'skipped')]);
  const toRetired = renamedAfter(2, orders, retired);
  const swap = [toRetired, renamedAfter(2, other, swapped)];
  const restored = key('orders', 'aaaaaa', { serial: 'S2' });

  test.each<[string, readonly Rename[], readonly RecordedRun[], KeyRecord, string | undefined]>([
    ['follows its new label', [toRetired], [first], retired, 'r-1 T1 orders'],
    ['follows two renames', [toRetired, renamedAfter(3, retired, again)], [first], again, 'r-1 T1 orders'],
    ['follows it back', [toRetired, renamedAfter(3, retired, orders)], [first], orders, 'r-1 T1 orders'],
    ['follows it to a restored device', [renamedAfter(1, orders, restored)], [first], restored, 'r-1 T1 orders'],
    [
      'follows it after a run has seen another key under its name',
      [toRetired],
      [first, seenLater],
      retired,
      'r-1 T1 orders',
    ],
    ['follows a swap of names', swap, [first, replaced(2, other)], swapped, 'r-2 T1 retired'],
    ['does not stay under the former name', [toRetired], [first], key('orders', null), undefined],
    [
      'is not that of the next key with the name',
      [toRetired],
      [first, replaced(3, newOrders)],
      newOrders,
      'r-3 T1 orders',
    ],
    ['can be renamed too', [renamedAfter(1, onTarget('orders'), onTarget('v2'))], [first], orders, 'r-1 T1 v2'],
    [
      'can be restored',
      [renamedAfter(1, onTarget('orders'), onTarget('orders', 'T2'))],
      [first],
      orders,
      'r-1 T2 orders',
    ],
  ])('%s', async (_, renames, runs, asked, expected) => {
    const successor = (await ledgerOf(renames, runs)).find(asked)?.successor;
    const { serial, label = '' } = successor?.locator ?? {};
    expect(successor && `${successor.by.run} ${serial} ${labelText(label)}`).toBe(expected);
  });
});

test('a proof and a hint both keep the files of a key, and only a proof its successor', async () => {
  const runs = [replaced(1, orders), recordedRun(2, 'result', [listedFile('/a.enc', 'orders', 'migrated')])];
  const [proven, hinted] = [await ledgerOf([renamedAfter(2, orders, retired)], runs), await ledgerOf([], runs)];
  hinted.names.setHints('S1', [{ key: retired.locator, recorded: orders.locator }]);
  for (const ledger of [proven, hinted]) expect(ledger.filesOf(retired).map(({ path }) => path)).toEqual(['/a.enc']);
  expect(hinted.find(retired)).toBeUndefined();
  expect(hinted.doubtAbout(retired.locator)).toBe(hinted.find(orders));
});

test('a former name means the renamed key until another key has that name', () => {
  const renames = new Names();
  renames.add(renamedAfter(1, orders, retired));
  renames.notePresent(retired.locator);
  expect(renames.underFormerNames(retired.locator)).toEqual([orders.locator]);
  renames.notePresent({ ...orders.locator, id: '02' });
  expect(renames.underFormerNames(retired.locator)).toEqual([]);
});

describe('the consent of a migration', () => {
  type Row = [string, Partial<CurrentMigration>, { used?: string; known?: string; open?: string }, boolean];

  test.each<Row>([
    ['holds for the device of its runs', { hasOtherDevices: true }, { used: 'S1', known: 'S2' }, true],
    ['holds for the only device with the name', {}, {}, true],
    ['holds for the device that its own folder opens', { isOfFolder: true }, { used: 'S2', open: 'S1' }, true],
    ['does not hold for a namesake of the device of its runs', {}, { used: 'S2', open: 'S1' }, false],
    ['does not hold for a namesake that its folder does not open', { isOfFolder: true }, { used: 'S2' }, false],
    ['does not hold for the device of another devices file', { hasOtherDevices: true }, { open: 'S1' }, false],
  ])('%s', (_, place, { used, known, open }, holds) => {
    const migration = { name: 'leave', file: 'a/migration.yaml', from: 'old', choices: {} as Choices, ...place };
    const ledger = new Ledger({ ...NO_PROJECT, migrations: [migration] });
    for (const serial of ['S1', used ?? [], known ?? []].flat()) ledger.noteName({ name: 'old', serial });
    if (used !== undefined) ledger.noteUse(used, 'leave');
    if (open !== undefined) ledger.noteOpen({ name: 'old', serial: open });
    expect(ledger.choicesOf('S1')).toHaveLength(1);
    expect(ledger.consentsOf('S1')).toHaveLength(holds ? 1 : 0);
  });
});

describe('the public half of a private key', () => {
  const half = (keyClass: 'private' | 'public', label: string, id: string, value?: string): KeyRecord =>
    key(label, null, {
      class: keyClass,
      id,
      fingerprint: value === undefined ? null : { method: 'public-key', value },
    });

  test.each<[string, KeyRecord, string | undefined]>([
    ['has its material, under any name', half('private', 'a', '', 'x'), 'x-public'],
    ['is not the key that only has its id', half('private', 'a', '01', 'y'), 'y-public'],
    ['has its id, if the private key has no fingerprint', half('private', 'a', '02'), 'y-public'],
    ['needs no name if both have the same', half('private', 'x-public', '01', 'x'), undefined],
    ['can be missing', half('private', 'a', '01', 'z'), undefined],
  ])('%s', (_, { locator }, label) => {
    const halves = [half('public', 'x-public', '01', 'x'), half('public', 'y-public', '02', 'y')];
    expect(otherHalves('private', halves)(locator)?.label).toBe(label && labelHex(label));
  });
});
