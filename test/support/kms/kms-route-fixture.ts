/**
 * An HSM, a simulated AWS KMS and a state directory for runs, all in one folder. A copy of this folder is what a power
 * failure would leave of a migration into KMS. The playbooks are those of the package.
 */

import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { KmsConnection } from '../../../src/adapters/kms/connection.ts';
import { KmsDevice } from '../../../src/adapters/kms/open-device.ts';
import { openTransport } from '../../../src/adapters/kms/transport.ts';
import type { BoundDevice } from '../../../src/device/adapter.ts';
import type { Playbook } from '../../../src/playbook/model.ts';
import { parsePlaybook } from '../../../src/playbook/parse-playbook.ts';
import { inProcessHandler } from '../../../src/simulators/kms/driver.ts';
import type { KmsFaultPlan } from '../../../src/simulators/kms/faults.ts';
import { type KmsServiceOptions, openKmsService } from '../../../src/simulators/kms/kms-service.ts';
import { ADAPTERS, openDevice } from '../engine/adapters.ts';
import {
  type Fixture,
  type OpenedDevices,
  openContext,
  openedDevices,
  ROLES,
  type Role,
} from '../engine/engine-fixture.ts';
import { makeSigningPair } from '../pkcs11/pkcs11-private-keys.ts';
import { folderOfTest } from '../runner/test-folders.ts';
import { kmsContext, kmsSettings, openKms } from './kms-device-fixtures.ts';

export const KMS_ROUTES = { 'classic-to-kms': 'classic', 'cloudhsm-to-kms': 'cluster' } as const;
export type KmsRoute = keyof typeof KMS_ROUTES;

export interface KmsFixture extends Fixture {
  readonly route: KmsRoute;
  readonly source: Role;
  state(role: Role | 'account'): string;
  copy(): KmsFixture;
  /** Sooner than at the end of the test. */
  remove(): void;
}

const kmsFixtureAt = (dir: string, route: KmsRoute): KmsFixture => ({
  dir,
  route,
  source: KMS_ROUTES[route],
  home: join(dir, 'home'),
  state: (role) => join(dir, role),
  copy: () => {
    const copy = folderOfTest();
    // By another process: closing a file here would drop the locks that SQLite holds on it in this one.
    execFileSync('cp', ['-r', `${dir}/.`, copy]);
    return kmsFixtureAt(copy, route);
  },
  remove: () => rmSync(dir, { recursive: true, force: true }),
});

export interface KmsFixtureKeys {
  readonly aes: number;
  /** Key pairs by kind: `rsa` or a curve. Of the cluster only. */
  readonly pairs?: readonly string[];
}

/** Only inside of a test. */
export async function newKmsFixture(route: KmsRoute, { aes, pairs = [] }: KmsFixtureKeys): Promise<KmsFixture> {
  const fixture = kmsFixtureAt(folderOfTest(), route);
  mkdirSync(fixture.home, { mode: 0o700 });
  const source = await openSource(fixture);
  const { device } = source;
  await device.fill?.({ count: aes, type: 'aes-256', prefix: 'payments-', nonextractableShare: 0 });
  for (const kind of pairs) await makeSigningPair(device, kind, { label: `payments-${kind}` });
  await device.close();
  return fixture;
}

async function openSource(fixture: KmsFixture): Promise<BoundDevice> {
  const values = { state: fixture.state(fixture.source), 'crypto-workers': 0 };
  const settings = { name: fixture.source, adapter: ROLES[fixture.source], driver: 'simulated', values };
  const device = await openDevice(settings, openContext(fixture.home));
  return { role: fixture.source, settings, description: await device.describe(), device };
}

/** Made once per test file; each service hands them out in turn, beginning with another one. */
const WRAPPING_KEYS = Array.from(
  { length: 7 },
  () =>
    generateKeyPairSync('rsa', {
      modulusLength: 2048,
      privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
      publicKeyEncoding: { type: 'spki', format: 'pem' },
    }).privateKey,
);
let opened = 0;

function otherWrappingKeys(): readonly string[] {
  opened = (opened + 3) % WRAPPING_KEYS.length;
  return [...WRAPPING_KEYS.slice(opened), ...WRAPPING_KEYS.slice(0, opened)];
}

export interface AccountOptions {
  readonly faults?: KmsFaultPlan;
  /** Calls per second by operation. Default: no limit. */
  readonly rates?: Readonly<Record<string, number>>;
  readonly settleReads?: number;
  /** How long a new key may stay invisible. Default: 0. */
  readonly newKeyMs?: number;
  readonly service?: Partial<KmsServiceOptions>;
}

/** As a new process would: another device over the same state. */
export async function openAccount(
  fixture: { state(role: 'account'): string },
  options: AccountOptions = {},
): Promise<BoundDevice> {
  const service = await openKmsService({
    stateDir: fixture.state('account'),
    region: 'eu-west-1',
    signatures: 'off',
    wrappingKeys: otherWrappingKeys(),
    poolSize: WRAPPING_KEYS.length,
    ...(options.faults === undefined ? {} : { faults: options.faults }),
    ...options.service,
  });
  const transport = await openTransport({
    config: {
      region: service.region,
      credentials: { accessKeyId: 'TEST', secretAccessKey: 'test' },
      endpoint: `https://kms.${service.region}.amazonaws.com`,
      requestHandler: inProcessHandler(service),
    },
    onClose: () => service.close(),
  });
  const settle = { reads: options.settleReads ?? 2, intervalMs: 1, newKeyMs: options.newKeyMs ?? 0 };
  const connection = new KmsConnection({
    policyDelayMs: 0,
    name: 'account',
    serial: `aws:${service.account}:${service.region}`,
    account: service.account,
    region: service.region,
    settle,
    parallel: kmsContext.sessions,
    transport,
  });
  const description = await describedAsSimulated();
  const device = new KmsDevice(connection, {
    ...description,
    serial: connection.serial,
    capabilities: { ...description.capabilities, rates: options.rates ?? {}, settle },
  });
  return { role: 'account', settings: kmsSettings(), description: await device.describe(), device };
}

let described: ReturnType<BoundDevice['device']['describe']> | null = null;

function describedAsSimulated(): NonNullable<typeof described> {
  described ??= openKms().then(async (device) => {
    try {
      return await device.describe();
    } finally {
      await device.close();
    }
  });
  return described;
}

/** As a new process would: new devices over the same state, and other wrapping keys than the last. */
export async function openKmsRoute(fixture: KmsFixture, options: AccountOptions = {}): Promise<OpenedDevices> {
  const source = await openSource(fixture);
  const account = await openAccount(fixture, options);
  return openedDevices(
    new Map([
      [source.role, source],
      [account.role, account],
    ]),
  );
}

/** A playbook that keyferry brings along, its text changed. */
export function kmsPlaybook(route: KmsRoute, edit: (text: string) => string = (text) => text): Playbook {
  const file = join(import.meta.dirname, '../../../playbooks', `${route}.yaml`);
  return parsePlaybook({ file: `${route}.yaml`, text: edit(readFileSync(file, 'utf8')), adapters: ADAPTERS });
}
