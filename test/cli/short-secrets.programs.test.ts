/** SoftHSM holds a password as an HMAC key, and a PIN as a data object. No file for other people lets them guess. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fingerprintOf } from '../../src/primitives/keys/fingerprint.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../support/modules/softhsm.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

const [PASSWORD, CARD_PIN] = ['correct-horse-battery-staple-2019', '048213'];

async function withShortSecrets(): Promise<MigrationFixture> {
  const dir = folderOfTest();
  const { module, pin, conf } = makeSoftHsmToken({ dir, label: 'source' });
  makeSoftHsmToken({ dir, label: 'target' });
  const env = { SOFTHSM2_CONF: conf, PIN: pin };
  const entry = (name: string): string =>
    `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${module}, token: ${name}, pin: { env: PIN } }\n`;
  const keystore = '  file: { adapter: keystore, driver: file, path: key.jwk }\n';
  const fixture = new MigrationFixture(entry('source') + entry('target') + keystore, env);
  const k = Buffer.from(PASSWORD).toString('base64url');
  fixture.write('key.jwk', JSON.stringify({ kty: 'oct', kid: 'webhook', alg: 'HS256', k }));
  const filling = 'to-hsm --device source=file --device target=source -i prefix=webhook -i extractable=true';
  await fixture.json(0, 'run', ...filling.split(' '), '--yes', '--allow-plaintext', '--home', 'filling');
  fixture.write('value', CARD_PIN);
  const write = ['--module', module, '--token-label', 'source', '--pin', pin, '-w', join(fixture.dir, 'value')];
  const options = { env: { ...process.env, ...env }, stdio: 'ignore' } as const;
  execFileSync('pkcs11-tool', [...write, '--type', 'data', '--label', 'card-pin', '--private'], options);
  mkdirSync(join(fixture.dir, 'public'));
  return fixture;
}

/** Returns the secrets that a reader of `text` can confirm, with any salt that `salts` contains. */
function confirmed(text: string, salts = text): readonly string[] {
  const results = { [PASSWORD]: hash('sha256', PASSWORD, 'buffer'), [CARD_PIN]: Buffer.from(CARD_PIN) };
  const candidates = [...salts.matchAll(/\b[0-9a-f]{32}\b/g)].map(([salt]) => Buffer.from(salt, 'hex'));
  const isIn = (result: Buffer): boolean =>
    candidates.some((salt) => text.includes(fingerprintOf('digest', salt, result).value));
  const byCheckValue = RegExp(`\\b${hash('sha1', PASSWORD).slice(0, 6)}\\b`).test(text) ? [PASSWORD] : [];
  return [...byCheckValue, ...Object.entries(results).flatMap(([secret, result]) => (isIn(result) ? secret : []))];
}

const read = ({ dir }: MigrationFixture, name: string): string => readFileSync(join(dir, name), 'utf8');

test('the plan of a migration runs only with its state directory, and its evidence has no fingerprint', async () => {
  const fixture = await withShortSecrets();
  await fixture.keyferry('migrate', '--out', 'friday.plan');
  const [plan, salts] = [read(fixture, 'friday.plan'), read(fixture, '.keyferry/plan-salts.txt')];
  expect(confirmed(plan, salts).toSorted()).toEqual([CARD_PIN, PASSWORD]);
  expect(confirmed(plan)).toEqual([]);

  const run = ['migrate', 'friday.plan', '--yes', '--allow-plaintext'];
  const refusal = await fixture.json(3, ...run, '--home', 'elsewhere');
  expect(refusal).toMatchObject({ error: { code: 'plan-outdated', hint: expect.stringContaining('--home') } });
  await fixture.json(0, ...run, '--home', '.keyferry');

  await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'public/evidence');
  const files = readdirSync(join(fixture.dir, 'public'), { recursive: true, encoding: 'utf8' });
  const evidence = files
    .filter((name) => /\.(json|csv|html)$/.test(name))
    .map((name) => read(fixture, `public/${name}`));
  const keys = await fixture.keyferry('keys', 'source', '--json');
  expect(evidence.join()).toContain('webhook');
  expect(confirmed(evidence.join() + keys.stdout, salts)).toEqual([]);
});

test('the plan of a single playbook leaves out its salt, and still runs', async () => {
  const fixture = await withShortSecrets();
  await fixture.json(0, 'plan', 'to-hsm', '-i', 'prefix=webhook', '--out', 'move.plan', '--device', 'source=source');
  expect(confirmed(read(fixture, 'move.plan'))).toEqual([]);
  await fixture.json(3, 'run', 'move.plan', '--yes', '--home', 'elsewhere');
  await fixture.json(0, 'run', 'move.plan', '--yes');
  expect(await fixture.labels('target')).toEqual(['webhook']);
});
