/** Opens the salted plans, the refused PINs, the bound statements and the rounds of signatures of release 0.8.0. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { itemsOf, openSample } from '../support/repository/stored-sample.ts';

/** The stored signatures expire within a week of this day. */
const NEXT_DAY = new Date('2027-01-10T12:00:00Z');
const SALTED_DIGEST = 'db3c019a1152b5c66053e9d3f25871222eccb722554587d60d8fc404ab47377d';

async function open(name: string) {
  const { dir, keys } = await openSample(`70d9568e/${name}`);
  const labelsOn = async (device: string): Promise<string[]> => (await keys(device)).map(({ label }) => label).sort();
  return { ...commandsIn(dir), dir, labelsOn };
}

describe('what release 70d9568e stored', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: NEXT_DAY, shouldAdvanceTime: true }));
  afterEach(() => void vi.useRealTimers());

  test('a plan file of format 5 runs with the salt from the state directory', async () => {
    const sample = await open('salts');
    expect(await sample.json(0, 'migrate', 'friday.plan', '--yes', '--expect-digest', SALTED_DIGEST)).toMatchObject({
      runs: [{ summary: { migrated: 2 } }],
      check: { canGo: true, counts: { same: 2 } },
    });
  });

  test('a refused PIN is not tried again, and the right one needs no --retry-pin', async () => {
    const { dir } = await open('pins');
    const listWith = (pin: string, code: number) => commandsIn(dir, { SOURCE_PIN: pin }).json(code, 'keys', 'source');
    expect(await listWith('not-the-pin', 7)).toMatchObject({ error: { code: 'login-remembered' } });
    expect(await listWith('sample-pin', 0)).toHaveProperty('keys');
  });

  test('a key does not inherit the copy of its deleted duplicate', async () => {
    expect(await itemsOf(await open('twins'), 5, 'check', '--items')).toMatchObject({
      result: { open: 1 },
      items: { 'orders-0001': { mayGo: false } },
    });
  });

  test('the statement in a row does not cover the key that has taken its label', async () => {
    expect(await itemsOf(await open('rows'), 5, 'check', '--items')).toMatchObject({
      result: { open: 1 },
      items: { 'sessions-0001': { mayGo: true }, 'sessions-0002': { mayGo: false } },
    });
  });

  test('a rollback outranks step 2, although its date is earlier', async () => {
    const overview = await (await open('order')).json(0, 'overview');
    expect(overview).toMatchObject({
      runs: 3,
      counts: { retired: 2 },
      next: expect.stringMatching(/^keyferry retire --step 2/),
    });
    expect(overview.waitingTimeEnds).toBeFalsy();
  });

  test('a waiting destruction takes its signatures, and spares the key that is left behind', async () => {
    const sample = await open('decisions');
    expect((await itemsOf(sample, 0, 'check', '--items')).items).toMatchObject({
      'key-0001': { finding: 'same' },
      'key-0002': { finding: 'replaced' },
      'key-0003': { finding: 'same' },
      'key-0004': { finding: 'discarded' },
      'key-0005': { mayGo: true },
    });
    await sample.json(0, 'approve');
    expect(await sample.json(0, 'retire', '--step', '3', '--yes')).toMatchObject({
      runs: [{ run: '20270109-155742-38dc86', summary: { migrated: 4 } }],
    });
    expect(await sample.labelsOn('source')).toEqual(['key-0005']);
  });

  test('the plan of a wave needs the recorded signature and the one in the folder of its round', async () => {
    const sample = await open('round');
    const signature = join(sample.dir, 'to-sign/pilot-7de625ae/second.sig');
    const aside = join(sample.dir, 'aside.sig');
    renameSync(signature, aside);
    await sample.exitsWith(4, 'migrate', 'pilot.plan', '--yes');
    renameSync(aside, signature);
    await sample.json(0, 'approve', 'pilot.plan');
    expect(await sample.json(0, 'migrate', 'pilot.plan', '--yes')).toMatchObject({
      runs: [{ summary: { migrated: 2 } }],
    });
  });

  test('a paused wave moves each key once, and deletes its wrapping keys', async () => {
    const sample = await open('paused');
    expect(await sample.json(0, 'migrate', '--wave', '1', '--yes')).toMatchObject({
      runs: [{ run: '20270109-160052-189db5', summary: { migrated: 4 }, leftovers: [] }],
    });
    expect(await sample.labelsOn('target')).toEqual(['ledger-2027', 'payments-0001', 'payments-0002', 'payments-0003']);
  });

  test('the tag of a KMS key prevents a second copy without a state directory', async () => {
    const sample = await open('origin');
    await sample.exitsWith(4, 'migrate', '--yes');
    expect(await sample.labelsOn('target')).toEqual(['orders']);
  });
});
