/**
 * The main job, on simulators that refuse what the real devices were recorded to refuse: 15 keys go from a Luna to a
 * CloudHSM in FIPS mode that stores no certificates. The operator does only what the screens say. In CI,
 * manual/commands.long.test.ts takes a Luna to CloudHSM.
 */
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKM } from '../../../src/adapters/pkcs11/module/constants.ts';
import type { CheckDocument } from '../../../src/operations/report/documents.ts';
import { inHsm } from '../../sequences/device-keys.ts';
import { lastBlockOn, pasted, withStatement } from '../../support/cli/pasted-block.ts';
import { Authority, newPair, putCertificate, putPair, successorOf } from '../../support/migration/certified-keys.ts';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';
import { USER_PIN } from '../../support/pkcs11/cryptoki-module.ts';
import { template } from '../../support/pkcs11/cryptoki-templates.ts';

const MAX_COMMANDS = 4;
const AUTHORITY = new Authority('Company CA');

const NO_USE = {
  ENCRYPT: false,
  DECRYPT: false,
  SIGN: false,
  VERIFY: false,
  WRAP: false,
  UNWRAP: false,
  DERIVE: false,
};
const CIPHER = { ENCRYPT: true, DECRYPT: true };
const MAC = { SIGN: true, VERIFY: true, VALUE_LEN: 32 };

const SECRETS = [
  ['aes-128', CKM.AES_KEY_GEN, { ...CIPHER, VALUE_LEN: 16 }],
  ['aes-256', CKM.AES_KEY_GEN, { ...CIPHER, VALUE_LEN: 32 }],
  ['kek', CKM.AES_KEY_GEN, { WRAP: true, UNWRAP: true, VALUE_LEN: 32 }],
  ['des3', CKM.DES3_KEY_GEN, CIPHER],
  ['hmac', CKM.GENERIC_SECRET_KEY_GEN, MAC],
  ['fixed-aes', CKM.AES_KEY_GEN, { ...CIPHER, VALUE_LEN: 32 }],
  ['fixed-des3', CKM.DES3_KEY_GEN, CIPHER],
  ['fixed-hmac', CKM.GENERIC_SECRET_KEY_GEN, MAC],
] as const;
const PAIRS = ['rsa', 'P-256', 'P-384', 'P-521', 'fixed-rsa', 'fixed-P-256', 'fixed-P-384'];

const isExportable = (label: string): boolean => !label.startsWith('fixed-');

/** Returns the certificates of the pairs that can move. */
async function fillLuna(fixture: MigrationFixture): Promise<readonly string[]> {
  await fixture.labels('source');
  await inHsm(join(fixture.dir, 'simulated/source'), async ({ module, session }) => {
    for (const [label, type, uses] of SECRETS) {
      const key = {
        TOKEN: true,
        LABEL: label,
        ID: Buffer.from(label),
        SENSITIVE: true,
        EXTRACTABLE: isExportable(label),
      };
      await module.C_GenerateKey(session, { type }, template({ ...key, ...NO_USE, ...uses }));
    }
  });
  const moving: string[] = [];
  for (const label of PAIRS) {
    const kind = label.replace('fixed-', '');
    const pair = kind === 'rsa' ? generateKeyPairSync('rsa', { modulusLength: 2048 }) : newPair(kind);
    const certificate = AUTHORITY.issue(label, pair.publicKey);
    await putPair(fixture, label, pair, isExportable(label));
    await putCertificate(fixture, 'source', label, certificate);
    if (isExportable(label)) moving.push(certificate.fingerprint256);
  }
  return moving;
}

/** Pastes the block, and has the CSRs signed. Returns the next command, with the inputs that blocked keys ask for. */
function follow(fixture: MigrationFixture, screen: string): readonly string[] {
  const block = lastBlockOn(screen);
  if (block !== undefined) {
    const lines = block.lines.map((line) => withStatement(line).replace(/# (?=allow-lost)/, ''));
    fixture.write(
      'migration.yaml',
      pasted(readFileSync(join(fixture.dir, 'migration.yaml'), 'utf8'), { ...block, lines }),
    );
  }
  const [, folder] = /^\d+ CSRs .*written into the folder (\S+)\.$/m.exec(screen) ?? [];
  const written = folder === undefined ? [] : readdirSync(join(fixture.dir, folder));
  for (const label of written.flatMap((name) => name.match(/.*(?=\.csr$)/) ?? []))
    fixture.write(`certificates/${label}.pem`, `${AUTHORITY.issue(label, successorOf(fixture, label))}`);
  const inputs = new Set(screen.match(/(?<=^ +(?:blocked|-) .*-i )\w+=[\w-]+/gm));
  const next = screen.match(/(?<=Next: keyferry ).*/g)?.at(-1) ?? '';
  return [...next.split(' '), ...[...inputs].flatMap((input) => ['-i', input])];
}

test('the screens lead from a full Luna to a FIPS cluster, and no run fails', async () => {
  const luna = simulated('source', 'luna-classic', ', key-export: true, certificate-storage: true, pin: { env: PIN }');
  const fixture = new MigrationFixture(luna + simulated('target', 'cloudhsm', ', fips: true'), { PIN: USER_PIN });
  const moving = await fillLuna(fixture);

  let command: readonly string[] = ['migrate'];
  for (let count = 1; ; count += 1) {
    const { code, stdout, stderr } = await fixture.keyferry(...command, '--yes');
    const screen = stderr + stdout;
    expect([0, 3, 4], screen).toContain(code);
    expect(screen).not.toMatch(/\d failed/);
    if (code === 0) break;
    expect(count, screen).toBeLessThan(MAX_COMMANDS);
    command = follow(fixture, screen);
  }

  const { canGo, counts } = await fixture.json<CheckDocument>(0, 'check');
  expect({ canGo, counts }).toEqual({ canGo: true, counts: { same: 9, replaced: 6 } });
  expect(await fixture.labels('target')).toEqual(await fixture.labels('source'));
  expect(await fixture.labels('target', 'key.type == "aes"')).toContain('fixed-des3');
  const folder = join(fixture.dir, 'certificates');
  const kept = readdirSync(folder).map((name) => new X509Certificate(readFileSync(join(folder, name))).fingerprint256);
  expect(kept).toEqual(expect.arrayContaining([...moving]));
  // The inputs of earlier commands are not needed again.
  expect((await fixture.migrate(0)).runs).toEqual([]);
});
