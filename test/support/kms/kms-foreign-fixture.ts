/**
 * Runs the command line in the test process, with a simulated HSM as the source, and with a key management service that
 * is not keyferry's simulator as the target.
 */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { keyferry, type Said } from '../cli/cli-in-process.ts';
import { openDevice } from '../engine/adapters.ts';
import { openContext } from '../engine/engine-fixture.ts';
import { makeSigningPair } from '../pkcs11/pkcs11-private-keys.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';
import type { ForeignKey } from './kms-foreign-keys.ts';
import { type ForeignService, openForeignKms } from './kms-foreign-service.ts';
import type { ForeignWays } from './kms-foreign-ways.ts';

const PLAYBOOKS = join(import.meta.dirname, '../../../playbooks');
export interface SeenItem {
  readonly state: string;
  readonly reason: string | null;
  readonly verification: { readonly method: string; readonly strength: string; readonly result: string } | null;
  readonly error: { readonly code: string; readonly message: string; readonly hint: string } | null;
}

export interface FixtureOptions {
  readonly source?: 'classic' | 'cluster';
  readonly aes?: number;
  readonly hmac?: number;
  /** Labels of further AES keys. */
  readonly labels?: readonly string[];
  /** Length of these further AES keys. Default: 256. */
  readonly bits?: 128 | 256;
  /** Key pairs by kind, of the cluster. */
  readonly pairs?: readonly string[];
  readonly ways?: Partial<ForeignWays>;
  /** Keys that the account has already. */
  readonly keys?: readonly ForeignKey[];
  /** Settings of the account beside its endpoint, as a YAML flow mapping. */
  readonly account?: string;
  /** Of the devices file; default eu-west-1. */
  readonly region?: string;
}

export interface ForeignCli {
  readonly kms: ForeignService;
  /** Of every command: devices file and home. */
  readonly common: readonly string[];
  keyferry(...args: readonly string[]): Promise<Said>;
  /** Of the newest run, by label. */
  items(): Promise<Readonly<Record<string, SeenItem>>>;
  /** Writes the playbook of this route, changed, and gives its path. */
  playbook(edit?: (text: string) => string): string;
  devices(account: string): void;
}

const QUICK =
  'settle-reads: 3, settle-interval: 10ms, settle-new-key: 10ms, quotas: { GetParametersForImport: 0, CreateKey: 0, ImportKeyMaterial: 0, CreateAlias: 0, UpdateAlias: 0, DeleteImportedKeyMaterial: 0 }';

/** Only inside of a test. The SDK takes its credentials from the environment. */
export async function foreignFixture(options: FixtureOptions = {}): Promise<ForeignCli> {
  const { source = 'classic', aes = 2, hmac = 0, pairs = [], labels = [], bits = 256 } = options;
  const dir = temporaryFolder();
  const kms = await openForeignKms(options.ways, options.keys);
  onTestFinished(async () => {
    await kms.close();
    rmSync(dir, { recursive: true, force: true });
  });
  await fill(dir, source, { aes, hmac, pairs, labels, bits });
  const devices = (account: string): void => {
    const adapter = source === 'classic' ? 'luna-classic' : 'cloudhsm';
    const text = [
      'devices:',
      `  ${source}: { adapter: ${adapter}, driver: simulated, state: ${join(dir, source)}, crypto-workers: 0 }`,
      `  account: { adapter: kms, driver: aws, region: ${options.region ?? 'eu-west-1'}, ${account} }`,
      '',
    ].join('\n');
    writeFileSync(join(dir, 'devices.yaml'), text, { mode: 0o600 });
  };
  devices(`endpoint: "${kms.url}", ${QUICK}${options.account === undefined ? '' : `, ${options.account}`}`);
  const common = ['-d', join(dir, 'devices.yaml'), '--home', join(dir, 'home')];
  const withCommon: ForeignCli['keyferry'] = (...args) => keyferry([...args, ...common]);
  return {
    kms,
    common,
    devices,
    keyferry: withCommon,
    items: async () => {
      const { stdout } = await withCommon('status', '--items', '--json');
      const lines = stdout
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line) as SeenItem & { label?: string });
      return Object.fromEntries(lines.flatMap((line) => (line.label === undefined ? [] : [[line.label, line]])));
    },
    playbook: (edit = (text) => text) => {
      const file = join(dir, `${source === 'classic' ? 'classic' : 'cloudhsm'}-to-kms.yaml`);
      writeFileSync(file, edit(readFileSync(join(PLAYBOOKS, file.slice(dir.length + 1)), 'utf8')));
      return file;
    },
  };
}

async function fill(
  dir: string,
  source: 'classic' | 'cluster',
  { aes, hmac, pairs, labels, bits }: Required<Pick<FixtureOptions, 'aes' | 'hmac' | 'pairs' | 'labels' | 'bits'>>,
): Promise<void> {
  const name = source === 'classic' ? 'luna-classic' : 'cloudhsm';
  const values = { state: join(dir, source), 'crypto-workers': 0 };
  const device = await openDevice({ name: source, adapter: name, driver: 'simulated', values }, openContext(dir));
  if (device === undefined) throw new Error(`no adapter ${name}`);
  if (aes > 0) await device.fill?.({ count: aes, type: 'aes-256', prefix: 'payments-', nonextractableShare: 0 });
  const macs = Array.from(
    { length: hmac },
    (_, index) => ['generic-secret', `payments-mac-${index + 1}`, 256] as const,
  );
  for (const [type, label, length] of [...macs, ...labels.map((label) => ['aes', label, bits] as const)]) {
    const args = { type, bits: length, label, extractable: true };
    const { expectation } = await device.expect({ action: 'generate-key', args }, null);
    await device.perform({ action: 'generate-key', args, expectation });
  }
  for (const kind of pairs) await makeSigningPair(device, kind, { label: `payments-${kind}` });
  await device.close();
}
