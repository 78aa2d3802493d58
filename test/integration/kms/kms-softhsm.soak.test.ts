/**
 * Moves keys from a SoftHSM token to a simulated AWS KMS in another process, with the command line. Checks which keys
 * were moved, and that no key byte was ever in keyferry's own process, on its disk or on the screen. SoftHSM runs in a
 * child process, like every PKCS#11 module.
 *
 * CI has this kind of test in printed-rights.long.test.ts and kms-foreign.long.test.ts.
 */
import { createHash } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEFAULT_QUOTAS } from '../../../src/adapters/kms/settings.ts';
import { lastJson, REPOSITORY } from '../../support/cli/built-cli.ts';
import { changed } from '../../support/engine/engine-harness.ts';
import { memoryOf } from '../../support/kms/kms-route-memory.ts';
import { keysInKms } from '../../support/kms/kms-route-oracle.ts';
import { type KnownKey, KnownToken, P256, TOKEN_PIN } from '../../support/kms/kms-route-softhsm.ts';
import {
  CREDENTIALS,
  type Gate,
  openGate,
  type ServedKms,
  serveBuiltKms,
} from '../../support/kms/kms-service-served.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';
import { CanaryFixture } from '../../support/secrets/canary-fixture.ts';
import { type Canary, CanarySearch, filesBelow, type Place } from '../../support/secrets/canary-search.ts';

const AES_KEYS = 6;

let dir: string;
let token: KnownToken;
let kms: ServedKms;
let gate: Gate;
let fixture: CanaryFixture;
let keys: readonly KnownKey[];
let padded: KnownKey;
let objects: readonly string[];
/** Counted right after each migration, because the served KMS soon uses that memory for other things. */
let foundInKms = 0;

beforeAll(async () => {
  dir = temporaryFolder();
  token = new KnownToken('old-hsm');
  keys = [
    ...Array.from({ length: AES_KEYS }, (_, n) => token.makeAes(`payments-aes-${n}`)),
    token.makeRsa('payments-rsa'),
    token.makeEc('payments-ec'),
  ];
  padded = token.makeEc('padded-ec', P256);
  objects = token.objects();
  kms = await serveBuiltKms(['--signatures', 'full', '--state', 'served'], { cwd: dir });
  fixture = new CanaryFixture(dir, { ...CREDENTIALS, SOFTHSM2_CONF: token.token.conf, SOURCE_PIN: TOKEN_PIN });
  const source = { driver: 'pkcs11', module: SOFTHSM_MODULE, token: 'old-hsm', pin: { env: 'SOURCE_PIN' } };
  const quotas = Object.fromEntries(Object.keys(DEFAULT_QUOTAS).map((name) => [name, 0]));
  gate = await openGate(kms);
  const devices = {
    classic: { adapter: 'luna-classic', ...source },
    cluster: { adapter: 'cloudhsm', ...source },
    account: {
      adapter: 'kms',
      driver: 'aws',
      region: 'eu-west-1',
      endpoint: gate.url,
      quotas,
      'settle-reads': 2,
      'settle-interval': '20ms',
      'settle-new-key': '100ms',
    },
  };
  writeFileSync(join(dir, 'devices.yaml'), JSON.stringify({ devices }), { mode: 0o600 });
});

afterAll(async () => {
  gate.close();
  await kms.stop('SIGTERM');
  for (const folder of [dir, token.token.dir]) rmSync(folder, { recursive: true, force: true });
});

/** The hash of the public key, or of the key bytes if there is no public key. */
const printOf = ({ publicKey, secrets: [secret] }: KnownKey): string =>
  createHash('sha256')
    .update(publicKey ?? Buffer.from(secret?.bytes ?? []))
    .digest('hex');

const playbook = (route: string): string => readFileSync(join(REPOSITORY, 'playbooks', `${route}.yaml`), 'utf8');

const secrets = (): readonly Canary[] => [...keys, padded].flatMap((key) => key.secrets);

/** Searches for the raw bytes only. Other encodings would take minutes for a whole memory. */
function rawIn(places: Iterable<Place>, canaries: readonly Canary[]): string[] {
  const found: string[] = [];
  for (const { where, bytes } of places) {
    const haystack = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    for (const { name, bytes: needle } of canaries)
      if (haystack.indexOf(needle) !== -1) found.push(`${name} in ${where}`);
  }
  return found;
}

/** Before these requests, a wrapped key has just been in keyferry's memory, or is about to be. */
const LOOK_AT: readonly string[] = ['GetParametersForImport', 'ImportKeyMaterial', 'CreateAlias'];
const LOOKS_EACH = 3;

/** Runs a playbook, and stops its process at the first requests of each kind to look at its memory. */
async function runWatched(file: string): Promise<{ readonly looks: number; readonly found: readonly string[] }> {
  const { child, ended } = fixture.start(['run', file, '--yes', '--json']);
  const looked: string[] = [];
  const found: string[] = [];
  gate.look = (operation) => {
    if (!LOOK_AT.includes(operation) || looked.filter((each) => each === operation).length === LOOKS_EACH) return;
    looked.push(operation);
    child.kill('SIGSTOP');
    try {
      found.push(...rawIn(memoryOf(child.pid ?? 0), secrets()));
    } finally {
      child.kill('SIGCONT');
    }
  };
  const result = await ended;
  expect([result.code, result.stderr]).toEqual([0, '']);
  expect(lastJson(result)).toMatchObject({ state: 'done', leftovers: [] });
  foundInKms += rawIn(memoryOf(kms.pid), secrets()).length;
  return { looks: looked.length, found };
}

async function expectMoved(moved: readonly KnownKey[]): Promise<void> {
  const seen = await keysInKms(join(dir, 'served'));
  const name = (label: string, state: string, alias: string, print: string): string =>
    [label, state, alias, print].join(' ');
  expect(seen.map(({ label, state, aliases, print }) => name(label, state, aliases.join(), print)).sort()).toEqual(
    moved.map((key) => name(key.label, 'Enabled', `alias/keyferry/${key.label}`, printOf(key))).sort(),
  );
  expect(token.objects().sort()).toEqual([...objects].sort());
}

describe('a migration from SoftHSM to a KMS in another process', () => {
  it('moves AES-256 keys with OAEP and SHA-1, and keeps them out of its own memory', async () => {
    writeFileSync(join(dir, 'symmetric.yaml'), playbook('classic-to-kms'));
    const { looks, found } = await runWatched('symmetric.yaml');
    expect(found).toEqual([]);
    expect(looks).toBeGreaterThan(LOOKS_EACH);
    await expectMoved(keys.filter(({ publicKey }) => publicKey === null));
  });

  it('moves an RSA and an EC key with the RSA-AES key wrap and SHA-1, and keeps them out of its own memory', async () => {
    const text = changed(playbook('cloudhsm-to-kms'), /-sha256/g, '-sha1');
    writeFileSync(join(dir, 'pairs.yaml'), changed(text, /^ {4}&& \(key\.class.*$/m, '    && key.class == "private"'));
    const { looks, found } = await runWatched('pairs.yaml');
    expect(found).toEqual([]);
    expect(looks).toBeGreaterThan(LOOKS_EACH);
    await expectMoved(keys);
  });

  it('warns that SoftHSM pads some private keys, and deletes a key that KMS does not accept', async () => {
    const plan = await fixture.run(['plan', 'pairs.yaml', '-i', 'prefix=padded-', '--json']);
    expect(plan.code).toBe(0);
    expect(plan.stdout).toMatch(/appends zero bytes to some private keys/);
    const run = await fixture.run(['run', 'pairs.yaml', '-i', 'prefix=padded-', '--yes', '--json']);
    expect(run.code).toBe(1);
    const status = await fixture.run(['status', JSON.parse(run.stdout).run, '--items', '--json']);
    expect(status.stdout).toMatch(/has not the length or the form of its key spec/);
    const left = (await keysInKms(join(dir, 'served'))).filter(({ label }) => label === padded.label);
    expect(left.map(({ state, aliases }) => [state, aliases])).toEqual([['PendingDeletion', []]]);
    expect(token.objects().sort()).toEqual([...objects].sort());
  });

  it('leaves no key byte on the screen, in the state directory or in a report', async () => {
    for (const args of [
      ['status', '--items', '--json'],
      ['report', '--format', 'json'],
      ['report', '--format', 'csv'],
      ['keys', 'account', '--json'],
      ['keys', 'cluster', '--json'],
    ]) {
      const { code, stderr } = await fixture.run(args);
      expect([args[0], code, stderr]).toEqual([args[0], 0, '']);
    }
    const search = new CanarySearch(secrets());
    expect(search.in(fixture.everything(['served']))).toEqual([]);
    // The simulated KMS does keep its keys in plaintext, so the search must find the AES keys there.
    expect(search.in(filesBelow(join(dir, 'served'))).length).toBeGreaterThanOrEqual(AES_KEYS);
  });

  it('is searched correctly: the same search finds the keys in the memory of the served KMS', () => {
    expect(foundInKms).toBeGreaterThan(0);
  });
});
