/** A new key on a token refuses the paddings, modes and uses that its old key refuses. */
import { constants, createPublicKey, verify } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { CapabilityName } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { contentOf, elementsOf } from '../../src/primitives/encoding/der.ts';
import { spkiOfRequest, verifiedRequestInfo } from '../../src/primitives/formats/certificates/certificate-request.ts';
import type { KeyRecord } from '../../src/primitives/keys/key-record.ts';
import { openDevice } from '../support/engine/adapters.ts';
import { MigrationFixture, simulated, trusting } from '../support/migration/migration-fixture.ts';
import { openContext } from '../support/pkcs11/pkcs11-devices.ts';
import { EXPORTABLE } from '../support/yubihsm/stored-objects.ts';
import { asAdministrator } from '../support/yubihsm/working-keys.ts';
import { aPrivateKey, primesOf } from '../support/yubihsm/yubihsm-device-keys.ts';

const INPUTS = 'wrapping_bits: 2048, subject: "CN={label}"';
const PSS = '0xd, 0xe, 0x43, 0x44, 0x45, 0x47';

function putRsa(fixture: MigrationFixture, id: number, label: string, can: readonly CapabilityName[]) {
  const material = primesOf(aPrivateKey(id === 1 ? 'rsa2048' : 'rsa3072'));
  const key = { id, label, algorithm: id === 1 ? 'rsa2048' : 'rsa3072', can } as const;
  return asAdministrator(fixture, (client) => client.create('put-asymmetric-key', key, material));
}

async function keysOnTarget({ dir }: MigrationFixture): Promise<readonly KeyRecord[]> {
  const values = { state: join(dir, 'simulated/target') };
  const device = await openDevice({ name: 'target', adapter: 'pkcs11', driver: 'simulated', values }, openContext(''));
  const keys: KeyRecord[] = [];
  try {
    for await (const batch of device.inventory({ kcv: false })) keys.push(...batch);
    return keys;
  } finally {
    await device.close();
  }
}

test('copies and successors get the limits of a YubiHSM as mechanisms, and a CSR is signed with PSS', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));
  await putRsa(fixture, 1, 'replaced', ['sign-pss']);
  await putRsa(fixture, 2, 'moved', ['sign-pss', EXPORTABLE]);
  const cbc = { id: 3, label: 'cbc', algorithm: 'aes256', can: ['encrypt-cbc', 'decrypt-cbc', EXPORTABLE] } as const;
  await asAdministrator(fixture, (client) => client.create('generate-symmetric-key', cbc));
  fixture.describe(`${trusting('replaced')}\ninputs: { ${INPUTS} }`);
  expect((await fixture.migrate(0, '--cut-over')).check?.canGo).toBe(true);

  const keys = (await keysOnTarget(fixture)).filter((key) => key.class !== 'public');
  const lists = Object.fromEntries(
    keys.map(({ label, restrictions }) => [label, restrictions?.['allowed-mechanisms']]),
  );
  expect(lists).toEqual({ moved: PSS, replaced: PSS, cbc: '0x1082, 0x1085' });

  const pem = readFileSync(join(fixture.dir, 'requests/replaced.csr'), 'utf8');
  const none = new Uint8Array(0);
  const [info = none, , bits = none] = elementsOf(Buffer.from(pem.replaceAll(/-----.*-----/g, ''), 'base64'));
  const key = createPublicKey({ key: Buffer.from(spkiOfRequest(pem) ?? none), format: 'der', type: 'spki' });
  const padded = { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 };
  expect(verify('sha256', info, padded, contentOf(bits).subarray(1))).toBe(true);
  expect(verifiedRequestInfo(pem)).not.toBeNull();
});

test('a token without a list of mechanisms needs consent only for raw RSA', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'cloudhsm'));
  await putRsa(fixture, 1, 'signer', ['sign-pkcs', 'sign-pss', EXPORTABLE]);
  const cbc = { id: 3, label: 'cbc', algorithm: 'aes256', can: ['encrypt-cbc', 'decrypt-cbc', EXPORTABLE] } as const;
  await asAdministrator(fixture, (client) => client.create('generate-symmetric-key', cbc));
  fixture.describe(`inputs: { ${INPUTS} }`);
  const { stdout } = await fixture.keyferry('migrate', '--yes');
  expect(stdout).toContain('allow-lost: "allowed-mechanisms"');
  expect(stdout.replaceAll(/\s+/g, ' ')).toContain('can do more 1 key cbc encrypt-ecb, decrypt-ecb false -> true');
  expect(await fixture.labels('target')).toEqual(['cbc']);
  fixture.describe(`inputs: { ${INPUTS}, allow_lost: allowed-mechanisms }`);
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
});

test('the plan shows a further padding in AWS KMS, and asks nothing', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'kms'));
  await putRsa(fixture, 1, 'signer', ['sign-pss', EXPORTABLE]);
  fixture.describe('');
  const { code, stdout } = await fixture.keyferry('migrate', '--dry-run');
  expect(stdout.replaceAll(/\s+/g, ' ')).toContain('can do more 1 key signer sign-pkcs false -> true');
  expect([code, stdout.includes('allow-lost')]).toEqual([0, false]);
});
