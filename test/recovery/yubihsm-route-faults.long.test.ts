/**
 * Moves keys from a YubiHSM into KMS while the device or KMS fails. Each key is either moved once and verified, or its
 * objects are deleted. Afterwards, the device has the same objects as before, and no wrap key of the run.
 */
import { describe, expect, it } from 'vitest';
import type { KmsFault } from '../../src/simulators/kms/faults.ts';
import type { YubiHsmFault } from '../../src/simulators/yubihsm/faults.ts';
import type { RunResult } from '../../src/workflows/engine.ts';
import { openedDevices } from '../support/engine/engine-fixture.ts';
import { journalOf, planOf, runPlan } from '../support/engine/engine-harness.ts';
import { openAccount } from '../support/kms/kms-route-fixture.ts';
import { keysInKms } from '../support/kms/kms-route-oracle.ts';
import { everyNth } from '../support/runner/sizes.ts';
import {
  labelOf,
  newYubiFixture,
  objectsOn,
  openYubiHsm,
  openYubiRoute,
  resumeYubiRoute,
  type YubiFixture,
  yubiPlaybook,
} from '../support/yubihsm/yubihsm-route-fixture.ts';

const ROUTES = ['yubihsm-to-kms', 'yubihsm-to-kms-symmetric'] as const;
type Route = (typeof ROUTES)[number];

const MAKING = {
  'yubihsm-to-kms': { action: 'generate-ec-key-pair', args: { purpose: 'signing', curve: 'P-256' } },
  'yubihsm-to-kms-symmetric': { action: 'generate-key', args: { type: 'aes', bits: 256 } },
};

type Before = Awaited<ReturnType<typeof objectsOn>>;

interface Scene {
  readonly fixture: YubiFixture;
  readonly before: Before;
}

async function aScene(route: Route): Promise<Scene> {
  const { action, args } = MAKING[route];
  const fixture = await newYubiFixture(async (token) => {
    for (const label of ['payments-1', 'payments-2']) {
      await token.perform({ action, args: { ...args, label, extractable: true } });
    }
  });
  return { fixture, before: await objectsOn(fixture, 'token') };
}

interface Faults {
  readonly token?: readonly YubiHsmFault[];
  readonly account?: readonly KmsFault[];
}

/** Makes the plan with devices that work, and runs it with these faults. */
async function runFaulty({ fixture }: Scene, route: Route, { token = [], account = [] }: Faults): Promise<RunResult> {
  const playbook = yubiPlaybook(route);
  const planners = await openYubiRoute(fixture);
  const plan = await planOf(planners, playbook);
  await planners.close();
  const bound = [
    await openYubiHsm(fixture, 'token', { faults: token }),
    await openAccount(fixture, { faults: { faults: account } }),
  ];
  const opened = openedDevices(new Map(bound.map((each) => [each.role, each])));
  try {
    return await runPlan(fixture, plan, { playbook, opened });
  } finally {
    await opened.close();
  }
}

async function expectMoved({ fixture, before }: Scene, result: RunResult): Promise<void> {
  expect(result).toMatchObject({
    state: 'done',
    exitCode: 0,
    error: null,
    leftovers: [],
    counts: { total: 2, migrated: 2, failed: 0, pending: 0, needsAttention: 0 },
  });
  expect(await objectsOn(fixture, 'token')).toEqual(before);
  const found = await keysInKms(fixture.state('account'));
  expect(found.map(({ label, state, aliases }) => [label, state, ...aliases]).sort()).toEqual(
    before.map((object) => [labelOf(object), 'Enabled', `alias/keyferry/${labelOf(object)}`]).sort(),
  );
  const { open, entries } = await journalOf(fixture, result.run);
  expect(open).toBe(0);
  const proofs = entries.flatMap(({ entry }) => (entry.kind === 'item' ? [entry.verification] : []));
  expect(proofs).toEqual(before.map(() => expect.objectContaining({ result: 'same', strength: 'strong' })));
}

const KINDS = ['lose-reply', 'drop-before', 'corrupt-reply', 'outer-error'] as const;
const COMMANDS = ['put-public-wrap-key', 'get-rsa-wrapped-key', 'delete-object'];
const PLACES = COMMANDS.flatMap((command) => [1, 2].map((nth) => [command, nth] as const));

describe.each(ROUTES)('%s', (route) => {
  describe.each(KINDS)('with the fault %s', (kind) => {
    // In CI, the two routes share the places of each fault.
    it.each(everyNth(4, PLACES, ROUTES.indexOf(route) + KINDS.indexOf(kind)))(
      'at %s %i moves every key and leaves nothing on the device',
      async (command, nth) => {
        const scene = await aScene(route);
        let result = await runFaulty(scene, route, { token: [{ command, kind, nth }] });
        if (result.state === 'paused') {
          expect(result).toMatchObject({ exitCode: 7, error: { code: 'device-lost' } });
          result = await resumeYubiRoute(scene.fixture, result.run);
        }
        await expectMoved(scene, result);
      },
    );
  });

  it.each<[string, KmsFault]>([
    ['may not import', { operation: 'ImportKeyMaterial', kind: 'access-denied' }],
    ['may not fetch import parameters', { operation: 'GetParametersForImport', kind: 'access-denied' }],
    ['may not create the alias', { operation: 'CreateAlias', kind: 'access-denied' }],
  ])('deletes the KMS keys and leaves the device unchanged if the caller %s', async (_who, fault) => {
    const scene = await aScene(route);
    const result = await runFaulty(scene, route, { account: [fault] });
    expect(result.counts.migrated).toBe(0);
    expect(result.leftovers).toEqual([]);
    const left = await keysInKms(scene.fixture.state('account'));
    expect(left.length).toBeGreaterThan(0);
    expect(left.filter(({ state, aliases }) => state !== 'PendingDeletion' || aliases.length > 0)).toEqual([]);
    expect(await objectsOn(scene.fixture, 'token')).toEqual(scene.before);
  });
});
