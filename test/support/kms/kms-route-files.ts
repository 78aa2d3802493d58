/** Writes the devices file and the playbook of a migration into the simulated KMS, for the command line. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { KmsFault } from '../../../src/simulators/kms/faults.ts';
import { serveKms } from '../../../src/simulators/kms/kms-server.ts';
import { type KmsService, openKmsService } from '../../../src/simulators/kms/kms-service.ts';
import { REPOSITORY } from '../cli/built-cli.ts';
import { ROLES } from '../engine/engine-fixture.ts';
import type { KmsFixture } from './kms-route-fixture.ts';

/** Not AWS's quotas: a run of hundreds of keys would take half an hour. */
export const NO_QUOTAS = Object.fromEntries(
  ['GetParametersForImport', 'CreateKey', 'ImportKeyMaterial', 'CreateAlias', 'UpdateAlias', 'ScheduleKeyDeletion'].map(
    (operation) => [operation, 0],
  ),
);

export interface FixtureOptions {
  readonly faults?: readonly KmsFault[];
  readonly seed?: number;
  /** Settings of the account instead of those of the simulated one. */
  readonly account?: Readonly<Record<string, unknown>>;
}

/** For a served account, which shows new keys at once. */
export const SETTLED_AT_ONCE = { 'settle-reads': 2, 'settle-interval': '2ms', 'settle-new-key': '10ms' } as const;

/** A devices file beside the state folders. JSON is YAML. */
export function writeKmsDevices(fixture: KmsFixture, { faults = [], seed = 1, account }: FixtureOptions = {}): void {
  const devices = {
    [fixture.source]: { adapter: ROLES[fixture.source], driver: 'simulated', state: fixture.source },
    account: account ?? {
      adapter: 'kms',
      driver: 'simulated',
      state: 'account',
      quotas: NO_QUOTAS,
      'wrapping-keys': 4,
      'settle-reads': 5,
      'settle-interval': '2ms',
      'fault-seed': seed,
      faults: faults.map(({ isFlipping, ...fault }) => ({
        ...fault,
        ...(isFlipping === undefined ? {} : { flipping: isFlipping }),
      })),
    },
  };
  writeFileSync(join(fixture.dir, 'devices.yaml'), JSON.stringify({ devices }), { mode: 0o600 });
}

/** The playbook of the fixture's route, its text changed. */
export function writeKmsPlaybook({ dir, route }: KmsFixture, edit: (text: string) => string = (text) => text): void {
  const text = readFileSync(join(REPOSITORY, 'playbooks', `${route}.yaml`), 'utf8');
  writeFileSync(join(dir, 'playbook.yaml'), edit(text));
}

type Respond = KmsService['respond'];

/**
 * Serves the account of the fixture from this process, and writes the devices file and the playbook. `change` can look
 * at each request. The service has four wrapping keys, because to generate one for each request would take most of the
 * time. Returns a function that stops the service.
 */
export async function serveAccount(
  fixture: KmsFixture,
  change: (respond: Respond) => Respond = (respond) => respond,
): Promise<() => Promise<void>> {
  const service = await openKmsService({
    ...{ stateDir: fixture.state('account'), region: 'eu-west-1', signatures: 'format', poolSize: 4 },
  });
  const respond = change((request) => service.respond(request));
  const kms = await serveKms({ respond } as typeof service, { port: 0 });
  const account = { adapter: 'kms', driver: 'aws', region: 'eu-west-1', endpoint: kms.url };
  writeKmsDevices(fixture, { account: { ...account, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE } });
  writeKmsPlaybook(fixture);
  const close = async (): Promise<void> => {
    await kms.close();
    await service.close();
  };
  onTestFinished(close);
  return close;
}
