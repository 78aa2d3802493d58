import { expect, test } from 'vitest';
import type { BoundDevice } from '../../../src/adapters/adapter.ts';
import type { KeyRecord, Locator } from '../../../src/keys/key-record.ts';
import { KeyStandings } from '../../../src/plan/key-standings.ts';
import type { PlanHead } from '../../../src/plan/model.ts';
import { earlierCopy, judgeRetirement, objection } from '../../../src/plan/standing-checks.ts';
import type { Step } from '../../../src/playbook/model.ts';
import { makeKey, openBent } from '../../support/pkcs11-devices.ts';
import { aRecord } from '../../support/report-journal.ts';
import { recordedRun, standing } from '../../support/standings.ts';

const DAY_MS = 86_400_000;
const now = Date.parse('2026-12-21T12:00:00Z');
const key = aRecord('payments-1');
const unused = { ...key, attributes: { encrypt: false, decrypt: false, modifiable: true } };

async function judge(daysAgo: number | null, record: KeyRecord = unused, isOver = true) {
  const standings = new KeyStandings();
  const retired = recordedRun('r-1', 'source.stop-decrypting', [
    standing(key, 'migrated', { at: now - (daysAgo ?? 0) * DAY_MS }),
  ]);
  if (daysAgo !== null) await standings.add(retired, isOver);
  return judgeRetirement(record, { standings, days: 30, now });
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
  ['without a run that retired it', judge(null), /^no run in this home folder has retired it; use the home folder/],
  ['whose run has not ended', judge(90, unused, false), /^run r-1, which retires it, has not ended; resume or cancel/],
  ['that was retired in the future', judge(-1), /^run r-1 retired it on 2026-12-22, which is in the future; correct/],
  [
    'that has a use again',
    judge(90, { ...key, attributes: { decrypt: true, unwrap: true } }),
    /^can still decrypt, unwrap; run stop-encrypting and stop-decrypting first$/,
  ],
])('a key %s stays', async (_, verdict, expected) => {
  const { isReady, reason } = await verdict;
  expect(isReady).toBe(false);
  expect(reason).toMatch(expected);
});

const SERVICE = { role: 'account', name: 'kms', serial: 'K1' };
const SPARE = { role: 'target', name: 'spare', serial: 'T1' };
const HSM = { role: 'source', name: 'hsm', serial: key.locator.serial };
const devices = [HSM, SERVICE, SPARE] as unknown as PlanHead['devices'];
const fingerprint = { method: 'digest', value: 'ab' } as const;
const copy = { ...key.locator, serial: 'T1', fingerprint };

const step = (kind: 'retire' | 'replace'): Step =>
  ({ with: {}, spec: { effect: 'change', role: { kind } } }) as unknown as Step;

/** The answer about the key after these runs, in a plan whose target has a key with this fingerprint. */
async function objectionAfter(
  runs: readonly ReturnType<typeof recordedRun>[],
  now: string | null,
  { kind = 'retire', locator = key.locator }: { readonly kind?: string; readonly locator?: Locator } = {},
) {
  const standings = new KeyStandings();
  for (const run of runs) await standings.add(run, true);
  const device = {
    read: async () => key,
    fingerprint: async () => (now === null ? null : { ...fingerprint, value: now }),
  };
  const bound = { role: 'target', device, settings: { name: 'spare' }, description: { serial: 'T1' } };
  const context = { standings, devices: new Map([['target', bound as unknown as BoundDevice]]) };
  return await objection(step(kind as 'retire'), locator, context);
}

const toService = recordedRun('r-1', 'account.import-key-material', [standing(key, 'migrated')], { devices });
const rotated = recordedRun(
  'r-2',
  'account.import-new-material',
  [standing(aRecord('key of the service'), 'migrated', { target: { device: 'source', locator: key.locator } })],
  { devices },
);
const copied = recordedRun(
  'r-3',
  'target.unwrap-key',
  [standing(key, 'migrated', { target: { device: 'target', locator: copy } })],
  { devices: devices.filter(({ serial }) => serial !== 'K1') },
);

test.each([
  ['whose material a service has', [toService], null],
  ['from which a service got new material', [rotated], null],
  ['whose copy is on the target with other material', [toService, copied], 'cd'],
  ['whose copy has left the target', [copied, rotated], null],
])('a key %s is not retired', async (_, runs, now) => {
  expect(await objectionAfter(runs, now)).toMatch(/^kms got its material in run r-[12], and may need it again/);
  expect(await objectionAfter(runs, now, { kind: 'replace' })).toBeNull();
});

test.each([
  ['that no service has', [copied]],
  [
    'that a service got, after a rollback',
    [recordedRun('r-1', 'account.import-key-material', [standing(key, 'rolled-back')], { devices })],
  ],
  ['with a copy on the target', [toService, copied]],
  ['with a copy on the target from before', [copied, rotated]],
])('a key %s is retired', async (_, runs) => {
  expect(await objectionAfter(runs, 'ab')).toBeNull();
});

test('a copy on another device is not retired either, if the first key is not in the plan', async () => {
  const objection = await objectionAfter([toService, copied], 'ab', { locator: copy });
  expect(objection).toMatch(/^kms got its material in run r-1/);
});

test('the copy of a retired key is found beside another key with its name', async () => {
  const { device } = await openBent({ open: { capabilities: { uniqueIds: false } } });
  const arrived = await makeKey(device, { label: 'payments-1', id: '0a' });
  const print = await device.fingerprint({ key: arrived, salt: new Uint8Array(16), methods: ['encrypt-ecb'] });
  await makeKey(device, { label: 'payments-1', id: '0a' });
  // The device gets the salt of the new plan.
  await device.preview('generate-key', [], new Uint8Array(16).fill(1));
  const standings = new KeyStandings();
  const target = { device: 'target', locator: { ...arrived.locator, fingerprint: print } };
  await standings.add(recordedRun('r-1', 'target.unwrap-key', [standing(key, 'migrated', { target })]), true);
  const bound = { role: 'target', device, settings: { name: 'spare' }, description: await device.describe() };
  const context = { standings, devices: new Map([['target', bound as unknown as BoundDevice]]) };
  expect(await earlierCopy({ ...key, locator: { ...key.locator, fingerprint: null } }, context)).toEqual({
    reason: 'already on spare: run r-1 moved it there',
    method: 'encrypt-ecb',
  });
});
