/**
 * Rotates KMS keys in another process, over HTTP, and stops or disturbs the run at the switch to the new material.
 * AWS's SDKs for Python and JavaScript look at the result, without keyferry's code.
 *
 * CI has this kind of test in crashes.long.test.ts and kms-rotated-proof.long.test.ts.
 */
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  DecryptCommand,
  DisableKeyCommand,
  EnableKeyCommand,
  EncryptCommand,
  KMSClient,
  ListKeyRotationsCommand,
} from '@aws-sdk/client-kms';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { UNKNOWN_KEY_ID } from '../../../src/adapters/kms/operations.ts';
import { type CliResult, lastJson, REPOSITORY, startCli } from '../../support/cli/built-cli.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../../support/kms/kms-route-files.ts';
import {
  CREDENTIALS,
  type Gate,
  openGate,
  type ServedKms,
  serveBuiltKms,
} from '../../support/kms/kms-service-served.ts';
import { soakTest } from '../../support/runner/sizes.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const ENV = { ...CREDENTIALS, AWS_EC2_METADATA_DISABLED: 'true', HOME: '/nonexistent' };
const ALIAS = 'alias/keyferry/payments-0001';
const TEXT = 'written before the rotation';

let dir: string;
/** The Regions of replicas, by the names of their devices. */
const REPLICAS = { frankfurt: 'eu-central-1', stockholm: 'eu-north-1' } as const;
const REGIONS = ['eu-west-1', ...Object.values(REPLICAS)];

let kms: ServedKms;
let elsewhere: Record<string, ServedKms>;
let gate: Gate;
let sdk: KMSClient;
/** Clients for all Regions. */
let clients: readonly KMSClient[];
let old: string;
/** The requests of the current test, and the Region of each. */
let sent: string[] = [];
let sentTo: string[] = [];

/**
 * Calls `act` before each request reaches KMS. keyferry also tests with a key that does not exist which operations the
 * service has.
 */
function watch(act: (operation: string, region: string) => unknown = () => undefined): void {
  sent = [];
  sentTo = [];
  gate.look = async (operation, input, region) => {
    if (input.includes(UNKNOWN_KEY_ID)) return;
    sent.push(operation);
    sentTo.push(`${operation} ${region}`);
    await act(operation, region);
  };
}

const command = (...args: readonly string[]) =>
  startCli([...args, '-d', 'devices.yaml', '--json'], { cwd: dir, env: ENV });
const keyferry = (...args: readonly string[]): Promise<CliResult> => command(...args).result;
const rotate = (generation: string) => ['run', 'kms-rotate', '-i', `generation=${generation}`, '--yes'] as const;

const python = (input: string, ...args: readonly string[]): string =>
  execFileSync('/usr/bin/python3', [join(REPOSITORY, 'test/support/kms/kms-boto3.py'), kms.facts.url ?? '', ...args], {
    input,
    env: ENV,
    encoding: 'utf8',
  });

/** The state of each material, and the label of the HSM key that keeps it. */
async function materials(KeyId: string, client = sdk): Promise<string[]> {
  const { Rotations = [] } = await client.send(
    new ListKeyRotationsCommand({ KeyId, IncludeKeyMaterial: 'ALL_KEY_MATERIAL' }),
  );
  return Rotations.map(({ KeyMaterialState: state, KeyMaterialDescription: text = '' }) =>
    `${state} ${text.split(' ')[3] ?? ''}`.trim(),
  );
}

const keysOn = async (device: string): Promise<readonly { readonly label: string; readonly id: string }[]> =>
  JSON.parse((await keyferry('keys', device)).stdout).keys;
const labels = async (): Promise<string[]> => (await keysOn('cluster')).map(({ label }) => label).sort();
const keyId = async (name = 'payments-0001'): Promise<string> =>
  (await keysOn('account')).find(({ label }) => label === name)?.id ?? '';

beforeAll(async () => {
  dir = temporaryFolder();
  kms = await serveBuiltKms(['--signatures', 'full', '--state', 'served'], { cwd: dir });
  const servedIn = async (region: string) =>
    [
      region,
      await serveBuiltKms(['--signatures', 'full', '--state', 'served', '--region', region], { cwd: dir }),
    ] as const;
  elsewhere = Object.fromEntries(await Promise.all(Object.values(REPLICAS).map(servedIn)));
  gate = await openGate(kms, elsewhere);
  const credentials = {
    accessKeyId: CREDENTIALS.AWS_ACCESS_KEY_ID,
    secretAccessKey: CREDENTIALS.AWS_SECRET_ACCESS_KEY,
  };
  sdk = new KMSClient({ region: 'eu-west-1', endpoint: kms.facts.url ?? '', credentials });
  const clientIn = ([region, { facts }]: [string, ServedKms]) =>
    new KMSClient({ region, endpoint: facts.url ?? '', credentials });
  clients = [sdk, ...Object.entries(elsewhere).map(clientIn)];
  const account = { adapter: 'kms', driver: 'aws', region: 'eu-west-1', endpoint: gate.url };
  const cluster = { adapter: 'cloudhsm', driver: 'simulated', state: 'cluster' };
  const deviceIn = (region: string) => ({ ...account, region, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE });
  const replicas = Object.fromEntries(Object.entries(REPLICAS).map(([name, region]) => [name, deviceIn(region)]));
  const devices = { cluster, account: deviceIn('eu-west-1'), ...replicas };
  writeFileSync(join(dir, 'devices.yaml'), JSON.stringify({ devices }), { mode: 0o600 });
  await keyferry(
    'simulator',
    'fill',
    'cluster',
    '--count',
    '2',
    '--prefix',
    'payments-',
    '--nonextractable-share',
    '0',
  );
  const moved = await keyferry('run', 'cloudhsm-to-kms', '--yes', '-i', 'verify=functional');
  expect(lastJson(moved)).toMatchObject({ state: 'done', summary: { migrated: 2 } });
  old = python(TEXT, 'encrypt', ALIAS);
});
afterAll(async () => {
  for (const client of clients) client.destroy();
  gate.close();
  for (const served of [kms, ...Object.values(elsewhere)]) await served.stop('SIGTERM');
  rmSync(dir, { recursive: true, force: true });
});
it('a run that is killed during the rotation finishes it, and imports nothing twice', async () => {
  const { child, result } = command(...rotate('2027'));
  watch((operation) => {
    // The request still reaches KMS, and nobody receives the answer.
    if (operation === 'RotateKeyOnDemand' && !child.killed) child.kill('SIGKILL');
  });
  expect((await result).signal).toBe('SIGKILL');
  const resumed = await keyferry('resume');
  expect(lastJson(resumed)).toMatchObject({ state: 'done', leftovers: [], summary: { migrated: 2, failed: 0 } });
  const count = (operation: string): number => sent.filter((each) => each === operation).length;
  // Each key gets its material once, and once more to compare it.
  expect([count('ImportKeyMaterial'), count('RotateKeyOnDemand')]).toEqual([4, 2]);
  expect(await materials(await keyId())).toEqual(['NON_CURRENT', 'CURRENT 2027-payments-0001']);
  expect(python(old, 'decrypt')).toBe(TEXT);
  expect(python(python('new', 'encrypt', ALIAS), 'decrypt')).toBe('new');
});

it('a rotation that KMS refuses leaves no new material, in KMS and on the HSM', async () => {
  const before = await labels();
  const KeyId = await keyId();
  watch(async (operation) => {
    if (operation === 'RotateKeyOnDemand') await sdk.send(new DisableKeyCommand({ KeyId }));
  });
  const refused = await keyferry(...rotate('2028'), '-i', 'prefix=payments-0001');
  expect([refused.code, lastJson(refused)]).toMatchObject([1, { leftovers: [], summary: { migrated: 0, failed: 1 } }]);
  await sdk.send(new EnableKeyCommand({ KeyId }));
  expect(await materials(KeyId)).toEqual(['NON_CURRENT', 'CURRENT 2027-payments-0001']);
  expect(await labels()).toEqual(before);
});

it('a failure after the rotation deletes nothing that the KMS key now needs', async () => {
  const KeyId = await keyId();
  let isRotated = false;
  watch(async (operation) => {
    if (isRotated && operation === 'Encrypt') await sdk.send(new DisableKeyCommand({ KeyId }));
    isRotated ||= operation === 'RotateKeyOnDemand';
  });
  const failed = await keyferry(...rotate('2029'), '-i', 'prefix=payments-0001');
  expect([failed.code, lastJson(failed)]).toMatchObject([1, { leftovers: [], summary: { needsAttention: 1 } }]);
  const items = await keyferry('status', '--items');
  expect(items.stdout).toContain('cannot be undone, so everything that the run created for this key stays');
  await sdk.send(new EnableKeyCommand({ KeyId }));
  expect(await materials(KeyId)).toEqual([
    'NON_CURRENT',
    'NON_CURRENT 2027-payments-0001',
    'CURRENT 2029-payments-0001',
  ]);
  expect(await labels()).toContain('2029-payments-0001');
  watch();
  const rollback = await keyferry('rollback', String(lastJson(failed).run), '--yes');
  expect(rollback.code).toBe(3);
  expect(await labels()).toContain('2029-payments-0001');
  expect(python(old, 'decrypt')).toBe(TEXT);
});

// In CI, recovery/crashes.long.test.ts kills the rotation of a key with a replica.
soakTest('rotates a primary key with two replicas, also if the run is killed in each Region', async () => {
  watch();
  const prefix = ['-i', 'prefix=global-'];
  await keyferry('simulator', 'fill', 'cluster', '--count', '1', '--prefix', 'global-', '--nonextractable-share', '0');
  const fast = [...prefix, '-i', 'verify=functional', '--yes'];
  expect((await keyferry('run', 'cloudhsm-to-kms', ...fast, '-i', 'multi_region=yes')).code).toBe(0);
  for (const name of Object.keys(REPLICAS))
    expect((await keyferry('run', 'kms-replicate', ...fast, '--device', `replica=${name}`)).code).toBe(0);
  const KeyId = await keyId('global-0001');
  const before = await labels();
  const everywhere = () => Promise.all(clients.map((client) => materials(KeyId, client)));
  const encrypt = (client: KMSClient) => client.send(new EncryptCommand({ KeyId, Plaintext: Buffer.from(TEXT) }));
  const ciphertexts = await Promise.all(clients.map(encrypt));

  // KMS refuses the rotation, so the new material disappears in all Regions.
  watch(async (operation) => {
    if (operation === 'RotateKeyOnDemand') await sdk.send(new DisableKeyCommand({ KeyId }));
  });
  const refused = await keyferry(...rotate('2027'), ...prefix);
  expect([refused.code, lastJson(refused)]).toMatchObject([1, { leftovers: [], summary: { failed: 1 } }]);
  await sdk.send(new EnableKeyCommand({ KeyId }));
  expect([await everywhere(), await labels()]).toEqual([REGIONS.map(() => ['CURRENT']), before]);

  let current = command(...rotate('2028'), ...prefix);
  const requests: string[] = [];
  for (const moment of [...REGIONS.map((region) => `ImportKeyMaterial ${region}`), 'RotateKeyOnDemand eu-west-1']) {
    watch((operation, region) => {
      // The request still reaches KMS, and nobody receives the answer.
      if (`${operation} ${region}` === moment) current.child.kill('SIGKILL');
    });
    expect([moment, (await current.result).signal]).toEqual([moment, 'SIGKILL']);
    requests.push(...sentTo);
    current = command('resume');
  }
  watch();
  expect(lastJson(await current.result)).toMatchObject({ state: 'done', leftovers: [], summary: { migrated: 1 } });
  requests.push(...sentTo);
  const changes = requests.filter((each) => /^(ImportKeyMaterial|RotateKeyOnDemand) /.test(each)).sort();
  expect(changes).toEqual([
    'ImportKeyMaterial eu-central-1',
    'ImportKeyMaterial eu-north-1',
    // The second import compares the material.
    'ImportKeyMaterial eu-west-1',
    'ImportKeyMaterial eu-west-1',
    'RotateKeyOnDemand eu-west-1',
  ]);
  expect(await everywhere()).toEqual(REGIONS.map(() => ['NON_CURRENT', 'CURRENT 2028-global-0001']));
  ciphertexts.push(...(await Promise.all(clients.map(encrypt))));
  for (const client of clients)
    for (const { CiphertextBlob } of ciphertexts) {
      const { Plaintext = [] } = await client.send(new DecryptCommand({ CiphertextBlob }));
      expect(Buffer.from(Plaintext).toString()).toBe(TEXT);
    }
});
