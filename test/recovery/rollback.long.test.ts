/**
 * Tests rollbacks on simulated devices: what is deleted, what stays, and rollbacks that are stopped at every write of
 * the journal.
 */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readRunRecord } from '../../src/operations/status/run-record.ts';
import { keyRefOf } from '../../src/plan/selection/sources.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../src/primitives/keys/key-record.ts';
import type { OnWrite } from '../../src/records/journal/sqlite/journal-writer.ts';
import { openJournal } from '../../src/records/journal/sqlite/sqlite-journal.ts';
import { expectUntouched } from '../support/engine/engine-end-state.ts';
import {
  type Fixture,
  keysOn,
  newFixture,
  type OpenedDevices,
  openDevices,
  type Role,
} from '../support/engine/engine-fixture.ts';
import { EVERY_WRITE, journalOf, resume, rollBack, run } from '../support/engine/engine-harness.ts';
import { openModules } from '../support/engine/engine-modules.ts';

async function change(devices: OpenedDevices, role: Role, label: string, action: string): Promise<void> {
  const { device } = devices.of(role);
  const found: KeyRecord[] = [];
  for await (const batch of device.inventory({ kcv: false })) found.push(...batch.filter((key) => key.label === label));
  const [record] = found;
  if (record === undefined) throw new Error(`${role} has no key ${label}`);
  await device.perform({ action, args: { key: keyRefOf(record, role) } });
}

/** Deletes or changes a key as another program would. */
async function changeOn(fixture: Fixture, ...what: [Role, string, string]): Promise<void> {
  const devices = await openDevices(fixture);
  await change(devices, ...what);
  await devices.close();
}

const labelsOn = (fixture: Fixture, role: Role): string[] =>
  keysOn(fixture, role)
    .map(({ label }) => label)
    .sort();

describe('a rollback', () => {
  it('deletes what the run created, last key first, and leaves both devices as they were', async () => {
    const fixture = await newFixture({ count: 3 });
    const before = keysOn(fixture, 'classic');
    const { run: id } = await run(fixture);
    expect(keysOn(fixture, 'cluster')).toHaveLength(3);
    const { plan, result } = await rollBack(fixture, id);
    expect(plan.map(({ label, stays }) => [label, stays])).toEqual([
      ['payments-0003', null],
      ['payments-0002', null],
      ['payments-0001', null],
    ]);
    expect(result).toMatchObject({ state: 'rolled-back', exitCode: 0, leftovers: [], error: null });
    expect(result.counts).toMatchObject({ total: 3, migrated: 0, rolledBack: 3 });
    expectUntouched(fixture, before);
  });

  it('searches the devices as often for many keys as for a few', async () => {
    const searches = async (count: number): Promise<number> => {
      const fixture = await newFixture({ count });
      const { run: id } = await run(fixture);
      const opened = await openModules(fixture);
      const { result } = await rollBack(fixture, id, { opened });
      await opened.close();
      expect(result.counts).toMatchObject({ rolledBack: count });
      return opened.calls('classic', 'findObjects') + opened.calls('cluster', 'findObjects');
    };
    const few = await searches(3);
    expect(few).toBeGreaterThan(0);
    // On a slow machine, the lists of objects are read again from time to time.
    expect(await searches(90)).toBeLessThan(few + 30);
  });

  it('finds nothing to do the second time, even if another run has brought the keys again', async () => {
    const fixture = await newFixture({ count: 2 });
    const first = await run(fixture);
    await rollBack(fixture, first.run);
    const second = await run(fixture);
    expect(second.counts.migrated).toBe(2);
    const { plan, result } = await rollBack(fixture, first.run);
    expect(plan).toEqual([]);
    expect(result).toMatchObject({ state: 'rolled-back', exitCode: 0, counts: { rolledBack: 2 } });
    expect(keysOn(fixture, 'cluster')).toHaveLength(2);
  });

  it('no longer lists a copy as left behind after a second rollback has deleted it', async () => {
    const fixture = await newFixture({ count: 1 });
    const { run: id } = await run(fixture);
    const refusal = new KeyferryError('device-refused', 'refused', { scope: 'item', outcome: 'not-applied' });
    const afterPlan = async (devices: OpenedDevices): Promise<void> => {
      devices.of('cluster').device.perform = () => Promise.reject(refusal);
    };
    const { result: first } = await rollBack(fixture, id, { afterPlan });
    expect(first.leftovers).toMatchObject([{ reason: 'could not be deleted: refused' }]);
    const { result: second } = await rollBack(fixture, id);
    expect(second).toMatchObject({ leftovers: [], counts: { rolledBack: 1 } });
    const journal = await openJournal({ dir: join(fixture.home, 'runs', id), run: id, readOnly: true });
    onTestFinished(() => journal.close());
    expect(readRunRecord(journal, false).leftovers).toEqual([]);
  });

  it('keeps a key whose source was deleted, before the plan or after it', async () => {
    const fixture = await newFixture({ count: 3 });
    const { run: id } = await run(fixture);
    await changeOn(fixture, 'classic', 'payments-0001', 'delete-key');
    const { plan, result } = await rollBack(fixture, id, {
      afterPlan: (devices) => change(devices, 'classic', 'payments-0002', 'delete-key'),
    });
    expect(plan.map(({ stays }) => stays)).toEqual([null, null, expect.stringContaining('only copy')]);
    expect(result).toMatchObject({ state: 'rolled-back', exitCode: 1, counts: { migrated: 2, rolledBack: 1 } });
    expect(labelsOn(fixture, 'cluster')).toEqual(['payments-0001', 'payments-0002']);
    const { entries } = await journalOf(fixture, id);
    const last = entries.findLast(({ entry }) => entry.kind === 'item' && entry.item === 1)?.entry;
    expect(last).toMatchObject({
      state: 'migrated',
      reason: expect.stringContaining('not rolled back: its source key'),
    });
  });

  it('keeps a key with the same name that somebody has put in the place of the copy', async () => {
    const fixture = await newFixture({ count: 2 });
    const { run: id } = await run(fixture);
    const copy = keysOn(fixture, 'cluster').find(({ label }) => label === 'payments-0001');
    await changeOn(fixture, 'cluster', 'payments-0001', 'delete-key');
    const devices = await openDevices(fixture);
    const args = { type: 'aes', bits: 256, label: copy?.label, id: copy?.id };
    await devices.of('cluster').device.perform({ action: 'generate-key', args });
    await devices.close();
    const { plan } = await rollBack(fixture, id);
    expect(plan.map(({ stays }) => stays)).toEqual([null, expect.stringContaining('not the expected key')]);
    expect(labelsOn(fixture, 'cluster')).toEqual(['payments-0001']);
  });
});

describe('a rollback that is stopped', () => {
  it('finishes from any write of the journal, and deletes each copy once', async () => {
    const fixture = await newFixture({ count: 2 });
    const before = keysOn(fixture, 'classic');
    const { run: id } = await run(fixture);
    const images: { readonly name: string; readonly fixture: Fixture }[] = [];
    const onWrite: OnWrite = (point, seq) => images.push({ name: `${point} of ${seq}`, fixture: fixture.copy() });
    await rollBack(fixture, id, { tuning: { ...EVERY_WRITE, onWrite } });
    expectUntouched(fixture, before);
    expect(images.length).toBeGreaterThan(20);
    for (const image of images) {
      const { entries } = await journalOf(image.fixture, id);
      const phases = entries.flatMap(({ entry }) => (entry.kind === 'phase' ? [entry.to] : []));
      const isBegun = phases.includes('rolling-back');
      if (phases.at(-1) === 'rolled-back') {
        expectUntouched(image.fixture, before);
        continue;
      }
      const result = isBegun ? await resume(image.fixture, id) : (await rollBack(image.fixture, id)).result;
      expect(result, image.name).toMatchObject({ state: 'rolled-back', exitCode: 0, leftovers: [] });
      expect(result.counts, image.name).toMatchObject({ rolledBack: 2, migrated: 0 });
      expectUntouched(image.fixture, before);
      expect((await journalOf(image.fixture, id)).open, image.name).toBe(0);
    }
  });
});
