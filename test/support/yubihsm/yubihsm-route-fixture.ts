/**
 * Simulated YubiHSMs, a simulated AWS KMS and a state directory for runs, all in one folder. A copy of this folder is
 * what a power failure would leave of a run. The objects on a YubiHSM are read from its state file, without the adapter
 * and the engine.
 */

import { execFileSync } from 'node:child_process';
import { createHash, createPublicKey } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { files } from '../../../src/adapters/files/adapter.ts';
import { ALGORITHM, isRsa } from '../../../src/adapters/yubihsm/wire/algorithms.ts';
import { OBJECT_TYPE } from '../../../src/adapters/yubihsm/wire/objects.ts';
import type { BoundDevice, KeyDevice } from '../../../src/device/adapter.ts';
import type { Playbook } from '../../../src/playbook/model.ts';
import { parsePlaybook } from '../../../src/playbook/parse-playbook.ts';
import { DeviceState, type StoredObject } from '../../../src/simulators/yubihsm/device-state.ts';
import { publicKeyOf } from '../../../src/simulators/yubihsm/key-material.ts';
import type { RunResult } from '../../../src/workflows/engine.ts';
import { ADAPTERS, openDevice } from '../engine/adapters.ts';
import { type Fixture, type OpenedDevices, openContext, openedDevices } from '../engine/engine-fixture.ts';
import { planOf, type RunOptions, resume, runPlan } from '../engine/engine-harness.ts';
import { openAccount } from '../kms/kms-route-fixture.ts';
import { folderOfTest } from '../runner/test-folders.ts';

export type YubiRole = 'token' | 'spare';

export interface YubiFixture extends Fixture {
  state(role: string): string;
  copy(): YubiFixture;
  /** Sooner than at the end of the test. */
  remove(): void;
}

const fixtureAt = (dir: string): YubiFixture => ({
  dir,
  home: join(dir, 'home'),
  state: (role) => join(dir, role),
  copy: () => {
    const copy = folderOfTest();
    // By another process: closing a file here would drop the locks that SQLite holds on it in this one.
    execFileSync('cp', ['-r', `${dir}/.`, copy]);
    return fixtureAt(copy);
  },
  remove: () => rmSync(dir, { recursive: true, force: true }),
});

/** Only inside of a test. `prepare` gets the device token. */
export async function newYubiFixture(prepare: (token: KeyDevice) => Promise<void>): Promise<YubiFixture> {
  const fixture = fixtureAt(folderOfTest());
  mkdirSync(fixture.home, { mode: 0o700 });
  const { device } = await openYubiHsm(fixture, 'token');
  await prepare(device);
  await device.close();
  return fixture;
}

export async function openYubiHsm(
  fixture: YubiFixture,
  role: YubiRole,
  values: Readonly<Record<string, unknown>> = {},
): Promise<BoundDevice> {
  const { yubihsm } = ADAPTERS;
  if (yubihsm === undefined) throw new Error('no adapter for YubiHSMs');
  const settings = {
    name: role,
    adapter: 'yubihsm',
    driver: 'simulated',
    values: { state: fixture.state(role), ...values },
  };
  const device = await openDevice(settings, openContext(fixture.home));
  return { role, settings, description: await device.describe(), device };
}

/** As a new process would: new devices over the same state. */
export async function openYubiRoute(
  fixture: YubiFixture,
  values: Readonly<Record<string, unknown>> = {},
): Promise<OpenedDevices> {
  const token = await openYubiHsm(fixture, 'token', values);
  const account = await openAccount(fixture);
  return openedDevices(new Map([token, account].map((bound) => [bound.role, bound])));
}

/** A playbook that keyferry brings along, its text changed. */
export function yubiPlaybook(name: string, edit: (text: string) => string = (text) => text): Playbook {
  const file = join(import.meta.dirname, '../../../playbooks', `${name}.yaml`);
  return yubiPlaybookOf(`${name}.yaml`, edit(readFileSync(file, 'utf8')));
}

export const yubiPlaybookOf = (file: string, text: string): Playbook =>
  parsePlaybook({ file, text, adapters: ADAPTERS, files });

/** Plans and runs, each in a new process as far as keyferry can tell. */
export async function runYubiRoute(
  fixture: YubiFixture,
  playbook: Playbook,
  options: Omit<RunOptions, 'devices' | 'opened' | 'playbook'> = {},
): Promise<RunResult> {
  const planners = await openYubiRoute(fixture);
  const plan = await planOf(planners, playbook);
  await planners.close();
  const opened = await openYubiRoute(fixture);
  try {
    return await runPlan(fixture, plan, { ...options, playbook, opened });
  } finally {
    await opened.close();
  }
}

export async function resumeYubiRoute(
  fixture: YubiFixture,
  run: string,
  options: Omit<RunOptions, 'devices' | 'opened' | 'playbook'> = {},
): Promise<RunResult> {
  const opened = await openYubiRoute(fixture);
  try {
    return await resume(fixture, run, { ...options, opened });
  } finally {
    await opened.close();
  }
}

/** Everything on the device but its factory key, in the order of its making. */
export async function objectsOn(fixture: YubiFixture, role: YubiRole): Promise<readonly StoredObject[]> {
  const state = new DeviceState(fixture.state(role));
  try {
    return [...state.objects.values()].filter(({ type, id }) => type !== OBJECT_TYPE['authentication-key'] || id !== 1);
  } finally {
    state.close();
  }
}

export const labelOf = ({ label }: Pick<StoredObject, 'label'>): string => Buffer.from(label).toString('utf8');

const CURVE_NAMES: Readonly<Record<number, string>> = {
  [ALGORITHM.ecp256]: 'P-256',
  [ALGORITHM.ecp384]: 'P-384',
  [ALGORITHM.ecp521]: 'P-521',
  [ALGORITHM.eck256]: 'secp256k1',
};

const base64url = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

/** SHA-256 of the public key (SPKI) of what lies on the device. */
export function publicPrintOf(object: StoredObject): string {
  const bytes = publicKeyOf(object);
  const half = bytes.length / 2;
  const jwk = isRsa(object.algorithm)
    ? { kty: 'RSA', n: base64url(bytes), e: 'AQAB' }
    : {
        kty: 'EC',
        crv: CURVE_NAMES[object.algorithm] ?? '',
        x: base64url(bytes.subarray(0, half)),
        y: base64url(bytes.subarray(half)),
      };
  const spki = createPublicKey({ key: jwk, format: 'jwk' }).export({ type: 'spki', format: 'der' });
  return createHash('sha256').update(spki).digest('hex');
}
