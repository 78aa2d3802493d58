/** A replaced signing key stays until a CA vouches for its successor, or until a statement names the key. */
import { execFileSync } from 'node:child_process';
import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, test } from 'vitest';
import { CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { pemBlock } from '../../src/primitives/encoding/pem.ts';
import { issueCertificate, nameOf, validityOf } from '../../src/simulators/issue-certificate.ts';
import { inHsm } from '../sequences/device-keys.ts';
import { STORES } from '../sequences/stores.ts';
import { SimulatedDeks } from '../support/files/kek-fixture.ts';
import {
  MigrationFixture,
  preparedOnce,
  simulated,
  trusting,
  waits,
  work,
} from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const INPUTS = 'inputs: { subject: "CN={label}", elsewhere: "nothing, says Operations" }';
const SAID = 'the verifiers have the new key, says Operations';
const AUTHORITY = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;

/** Generates a non-exportable signing key without a certificate. */
async function generate(fixture: MigrationFixture, label: string, id: string, curve = 'P-256'): Promise<void> {
  const prepare = [
    { do: 'source.generate-ec-key-pair', with: { purpose: 'signing', curve, label, id, extractable: false } },
  ];
  const inputs = { allow_lost: { type: 'string', default: 'name' } };
  fixture.write(
    'generate.yaml',
    JSON.stringify({ keyferry: 1, playbook: 'generate', devices: { source: 'pkcs11' }, inputs, prepare }),
  );
  await fixture.json(0, 'run', 'generate.yaml', '--home', 'application', '--yes');
}

const check = (fixture: MigrationFixture, code: number, ...args: string[]): Promise<CheckDocument> =>
  fixture.json(code, 'check', '--items', ...args);

const replaced = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'ksk', '0a0b');
  await generate(fixture, 'wallet', '0c0d');
  fixture.describe(INPUTS);
  expect(waits(await fixture.migrate(4))).toEqual(['trust']);
  return fixture;
});

describe('the certificates decide what the old key needs', () => {
  const KINDS = {
    issued: ['Authority', '551d13', '3000'],
    'self-signed': ['signer', '551d13', '3000'],
    CA: ['Authority', '551d13', '30030101ff'],
    'CRL signer': ['Authority', '551d0f', '03020102'],
  } as const;

  function certificate(publicKey: string, kind: keyof typeof KINDS): string {
    const [issuer, oid, value] = KINDS[kind];
    const der = issueCertificate({
      subject: nameOf('signer'),
      issuer: nameOf(issuer),
      validity: validityOf(new Date('2020-01-01'), new Date('2045-05-03T12:00Z')),
      publicKey: createPublicKey(publicKey),
      extensions: [{ oid, value: Buffer.from(value, 'hex') }],
      signingKey: AUTHORITY,
    });
    return pemBlock('CERTIFICATE', der);
  }

  test.each(
    everyNth(3, [
      ['issued', 'issued', 'pkcs11', 'replaced', 'unless they pin the key'],
      ['issued', 'issued', 'kms', 'replaced', 'Update the verifiers first'],
      ['issued', 'self-signed', 'pkcs11', 'open-trust', 'unless they pin the key'],
      ['issued', 'self-signed', 'kms', 'open-trust', 'with a certificate from a CA: payments-1'],
      ['self-signed', 'issued', 'pkcs11', 'open-trust', 'with a self-signed certificate: payments-1'],
      ['CA', 'CA', 'pkcs11', 'open-trust', 'payments-1 (CRLs until 2045-05-03 at the latest)'],
      ['CRL signer', 'issued', 'pkcs11', 'open-trust', 'must sign CRLs'],
    ] as const),
  )('%s, and then %s on %s: %s', async (old, next, adapter, finding, told) => {
    const target = simulated('target', adapter, adapter === 'kms' ? ', region: eu-west-1' : '');
    const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target);
    await generate(fixture, 'payments-1', '01');
    const [key] = STORES.pkcs11.read(join(fixture.dir, 'simulated/source')).keys ?? [];
    fixture.write('old.crt', certificate(String(key?.publicKey?.export({ type: 'spki', format: 'pem' })), old));
    await fixture.json(0, 'run', 'store-certificates', '--device', 'target=source', '-i', 'files=old.crt', '--yes');
    expect((await fixture.keyferry('survey')).stdout).toContain(told);
    const first = await fixture.migrate(4);
    expect(first.stages[0]?.notable.notes.join(' ')).toContain(told);
    expect(first.check?.counts).toEqual({ uncertified: 1 });

    const publicKey = execFileSync('openssl', ['req', '-in', 'requests/payments-1.csr', '-noout', '-pubkey'], {
      cwd: fixture.dir,
    });
    fixture.write('certificates/new.crt', certificate(String(publicKey), next));
    if (old === 'CRL signer') fixture.describe('inputs: { allow_changed: uses }');
    const second = await fixture.migrate(finding === 'replaced' ? 0 : 4);
    expect(second.check?.counts).toEqual({ [finding]: 1 });
    expect(second.check?.notes.some((note) => note.includes('pinned'))).toBe(finding === 'replaced');
  });
});

soakTest('the plan of the playbook says that a secp256k1 key may be a wallet', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'payments-1', '01', 'secp256k1');
  const { stdout } = await fixture.keyferry('plan', 'replace-signing-keys', '-i', 'folder=.', '-i', 'subject=CN=x');
  expect(stdout).toContain('1 secp256k1 key: payments-1. Such a key is often a wallet');
});

test('a statement clears only the key that it names, by label or id, and the screens follow it', async () => {
  const fixture = await replaced();
  expect(await fixture.json(0, 'overview')).toMatchObject({ next: 'keyferry migrate' });
  fixture.describe(`${INPUTS}\n${trusting('0A0B')}`);
  expect((await check(fixture, 5)).items).toMatchObject([
    { label: 'ksk', finding: 'replaced', trustStatement: SAID },
    { label: 'wallet', finding: 'open-trust' },
  ]);
  expect(waits(await fixture.retire(4, 1))).toEqual(['migration', 'trust']);
  expect(await fixture.labels('source', 'key.sign')).toEqual(['wallet']);
  fixture.describe(`${INPUTS}\n${trusting('wallet')}`);
  expect((await check(fixture, 5)).items?.at(-1)).toMatchObject({ label: 'ksk', finding: 'open-trust' });
});

test.each([
  ['the field', trusting('ksk')],
  ['the column', 'keys: keys.csv'],
])('a name in %s that fits two keys covers neither', async (_, line) => {
  const fixture = await replaced();
  await generate(fixture, 'ksk', '0e0f');
  fixture.write('keys.csv', `label,trust-statement\nksk,"${SAID}"\n`);
  fixture.describe(`${INPUTS}\n${line}`);
  const { items } = await check(fixture, 5);
  expect(items?.find(({ id }) => id === '0a0b')?.reason).toMatch(/fits several keys.*an id/);
});

test('placeholders and statements for all keys of a migration are refused', async () => {
  const fixture = await replaced();
  const refusal = async (...args: string[]): Promise<string> => {
    const { code, stderr } = await fixture.keyferry(...args);
    expect(code).toBe(2);
    return stderr;
  };
  for (const command of ['check', 'migrate', 'retire'])
    expect(await refusal(command, '-i', `trust=${SAID}`)).toContain('decisions: [{ keys: [LABEL], trust-statement:');
  expect(await refusal('check', 'source', 'target', '-i', 'trust=says NAME')).toContain('placeholder');
  expect(await refusal('run', 'retire-keys-1-stop-encrypting', '--yes', '-i', 'trust=TODO')).toContain('placeholder');
  fixture.describe(`inputs: { trust: "${SAID}" }`);
  expect(await refusal('check')).toContain('decisions: [{ keys: [LABEL], trust-statement:');
  fixture.describe('trust: [{ keys: [ksk], statement: "REASON, says NAME" }]');
  expect(await refusal('check')).toContain('placeholder');
});

test('a saved plan takes later statements from the field and the column, but none from a column trust', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, 'ksk', '0a0b');
  await generate(fixture, 'wallet', '0c0d');
  fixture.write('keys.csv', 'label,trust\nksk,high\nwallet,low\n');
  fixture.describe(`${INPUTS}\nkeys: keys.csv`);
  await fixture.migrate(0, '--out', 'job.plan');
  expect((await fixture.keyferry('plan', 'show', 'job.plan')).stdout).toContain('Update the verifiers first');
  expect((await fixture.migrate(4, 'job.plan')).check?.counts).toEqual({ 'open-trust': 2 });
  fixture.write('keys.csv', `label,trust,Trust-Statement\nksk,high,"${SAID}"\nwallet,low,\n`);
  fixture.describe(`${INPUTS}\nkeys: keys.csv\n${trusting('wallet')}`);
  expect(work(await fixture.migrate(0, 'job.plan'))).toEqual({});
});

describe('a signed destruction', () => {
  const signed = preparedOnce(async () => {
    const fixture = await replaced();
    fixture.describe(`${INPUTS}\n${trusting('ksk', 'wallet')}`);
    for (const step of [1, 2]) await fixture.retire(0, step);
    await fixture.retire(4, 3, '--skip-wait');
    const { requests } = await fixture.json<{ requests: { file: string }[] }>(0, 'approval-request');
    expect(readFileSync(resolve(fixture.dir, requests[0]?.file ?? ''), 'utf8').replaceAll('\n  ', ' ')).toContain(
      `(ksk, wallet), the operator says: "${SAID}"`,
    );
    await fixture.sign();
    return fixture;
  });

  test.each(
    everyNth(2, [
      ['removed', ''],
      ['changed', ', { keys: [wallet], statement: "it is empty, says Treasury" }'],
    ]),
  )('skips the key whose statement is %s, and the evidence has the other statement', async (_, more) => {
    const fixture = await signed();
    fixture.describe(`${INPUTS}\ntrust: [{ keys: [ksk], statement: "${SAID}" }${more}]`);
    await fixture.json(1, 'resume');
    expect(await fixture.labels('source')).toEqual(['wallet']);
    fixture.describe(INPUTS);
    await check(fixture, 5);
    await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
    expect(readFileSync(join(fixture.dir, 'evidence/report.html'), 'utf8')).toContain(SAID);
  });
});

test('without a migration, step 1 only warns, and check and any destruction need the input', async () => {
  const fixture = new MigrationFixture();
  rmSync(join(fixture.dir, 'migration.yaml'));
  mkdirSync(join(fixture.dir, 'requests'));
  await generate(fixture, 'payments-ksk', '0a0b');
  await fixture.json(0, 'run', 'replace-signing-keys', '-i', 'folder=requests', '-i', 'subject=CN=ksk', '--yes');
  const { code, stdout, stderr } = await fixture.keyferry('run', 'retire-keys-1-stop-encrypting', '--yes');
  expect([code, stdout + stderr]).toEqual([0, expect.stringContaining('Verifiers may still need signatures')]);
  expect((await fixture.json(0, 'overview')).next).toMatch(/retire-keys-2.*trust=.*says the NAME team/);
  await check(fixture, 0, 'source', 'target', '-i', `trust=${SAID}`);
  expect((await check(fixture, 5, 'source', 'target')).counts).toEqual({ 'open-trust': 1 });

  const playbook = {
    keyferry: 1,
    playbook: 'delete',
    title: 'Delete',
    devices: { source: 'pkcs11' },
    inputs: { trust: { type: 'string', default: '' } },
    keys: { from: 'source', where: 'key.class == "private"' },
    each: [{ do: 'source.delete-key', with: { key: '${{ key }}' } }],
  };
  fixture.write('delete.yaml', JSON.stringify(playbook));
  expect((await fixture.keyferry('run', 'delete.yaml', '--yes')).code).toBe(3);
  await fixture.json(0, 'plan', 'delete.yaml', '-i', `trust=${SAID}`, '--out', 'delete.plan');
  await fixture.json(0, 'run', 'delete.plan', '--yes');
  expect(await fixture.labels('source')).toEqual([]);
});

test('a cell that says no, or not yet, clears no key', async () => {
  const fixture = await replaced();
  fixture.describe(`${INPUTS}\nkeys: keys.csv`);
  for (const cell of ['no', 'FALSE', '0', '#N/A', 'Not yet. Ask Treasury', 'pending']) {
    fixture.write('keys.csv', `label,trust-statement\nksk,${cell}\nwallet,confirmed\n`);
    expect([cell, (await check(fixture, 5)).counts]).toEqual([cell, { replaced: 1, 'open-trust': 1 }]);
  }
});

test('a Vault signer that is rotated after its statement needs a cut-over', async () => {
  const fixture = new SimulatedDeks('vault', 'pkcs11');
  fixture.vault('source', 'keys/ksk', { type: 'ecdsa-p256' });
  fixture.describe(`${INPUTS.replace(' }', ', allow_lost: hmac }')}\ntrust: [{ keys: [ksk], statement: "${SAID}" }]`);
  await fixture.migrate(0);
  for (const _ of [1, 2]) {
    fixture.vault('source', 'keys/ksk/rotate');
    expect(waits(await fixture.migrate(4))).toEqual(['cut-over']);
    await fixture.migrate(0, '--cut-over');
  }
});

test('its public key shows a signer after step 1, although the state directory is lost', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'vault'));
  await fixture.labels('source');
  const name = { TOKEN: true, LABEL: 'ksk', ID: Uint8Array.of(1) };
  await inHsm(join(fixture.dir, 'simulated/source'), ({ module, session }) =>
    module.C_GenerateKeyPair(
      session,
      { type: CKM.RSA_PKCS_KEY_PAIR_GEN },
      template({ ...name, MODULUS_BITS: 2048, VERIFY: true, ENCRYPT: true }),
      template({ ...name, SIGN: true, DECRYPT: true, SENSITIVE: true, EXTRACTABLE: false }),
    ),
  );
  fixture.describe(INPUTS.replace(' }', ', allow_lost: unwrap }'));
  await fixture.migrate(4);
  fixture.certify();
  await fixture.migrate(4);
  await fixture.json(0, 'run', 'retire-keys-1-stop-encrypting', '-i', 'prefix=ksk', '--yes');
  expect(await fixture.labels('source', 'key.sign')).toEqual([]);
  rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
  await fixture.json(0, 'run', 'replace-signing-keys', '-i', 'prefix=ksk', '-i', 'folder=requests', '--yes');
  // Nothing shows any more that the old key could sign, as its successor can.
  expect((await check(fixture, 5)).counts).toEqual({ 'lost-restriction': 1 });
  fixture.describe(INPUTS.replace(' }', ', allow_lost: "unwrap,purpose" }'));
  expect((await check(fixture, 5)).counts).toEqual({ 'open-trust': 1 });
});

soakTest('check names the way on for a retired signer whose state directory is lost', async () => {
  const fixture = await replaced();
  fixture.describe(`${INPUTS}\n${trusting('ksk', 'wallet')}`);
  await fixture.retire(0, 1);
  rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
  expect((await check(fixture, 5)).notes).toContainEqual(
    expect.stringMatching(/ksk, wallet.*enable the key usages again/),
  );
});
