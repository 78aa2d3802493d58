/** Tests successors in AWS KMS, and copies that expire there, with the shipped playbooks on simulated devices. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { accountKeys, keysInKms } from '../../support/kms/kms-route-oracle.ts';
import { aKmsService } from '../../support/kms/kms-service-client.ts';
import { aws, serveBuiltKms } from '../../support/kms/kms-service-served.ts';
import { CertificateAuthority } from '../../support/migration/certificate-authority.ts';
import { makeToken, PlaybookFixture, REQUESTING, withAccount } from '../../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';

const TO_KMS = ['--device', 'source=token', '--device', 'target=account'];

function fixtureWith(adapter: string, settings = ''): PlaybookFixture {
  const fixture = new PlaybookFixture();
  withAccount(fixture, 'token', adapter);
  editDevices(fixture, (text) => text.replace('wrapping-keys: 2', `wrapping-keys: 2, settle-interval: 1ms${settings}`));
  mkdirSync(join(fixture.dir, 'requests'), { mode: 0o700 });
  return fixture;
}

function editDevices(fixture: PlaybookFixture, edit: (text: string) => string): void {
  fixture.write('devices.yaml', edit(readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8')));
}

const generate = (fixture: PlaybookFixture, ...keys: readonly string[]): Promise<void> =>
  makeToken(fixture, ...keys.map((key) => `{ do: token.generate-key, with: { ${key} } }`));

const replace = (fixture: PlaybookFixture, playbook: string, ...args: readonly string[]) =>
  fixture.json('run', playbook, '--yes', ...TO_KMS, ...args);

async function planOf(fixture: PlaybookFixture, playbook: string, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await fixture.keyferry('plan', playbook, ...TO_KMS, ...args);
  return (stdout + stderr).replace(/\s+/g, ' ');
}

const keysOf = (fixture: PlaybookFixture) => keysInKms(join(fixture.dir, 'state/account'));

const summaryOf = async (fixture: PlaybookFixture): Promise<readonly string[]> =>
  (await keysOf(fixture)).map(({ label, spec, state, aliases }) => [label, spec, state, ...aliases].join(' ')).sort();

/** OpenSSL must accept each CSR, and it must have the public key of the KMS key with its name. */
async function expectRequests(fixture: PlaybookFixture, labels: readonly string[]): Promise<void> {
  const cwd = join(fixture.dir, 'requests');
  const requests = readdirSync(cwd).filter((name) => name.endsWith('.csr'));
  expect(requests.sort()).toEqual(labels.map((label) => `${label}.csr`));
  const kms = await aKmsService({ stateDir: join(fixture.dir, 'state/account'), clock: Date.now });
  for (const label of labels) {
    const shown = execFileSync('sh', ['-c', `openssl req -in ${label}.csr -noout -verify -pubkey 2>&1`], { cwd });
    const { PublicKey } = await kms.call('GetPublicKey', { KeyId: `alias/keyferry/${label}` });
    expect(`${shown}`).toContain('verify OK');
    expect(`${shown}`.replaceAll('\n', '')).toContain(PublicKey);
  }
  await kms.service.close();
}

describe('successors in KMS', () => {
  it('replace the secret keys of a YubiHSM once, also from an empty state directory', async () => {
    const fixture = fixtureWith('yubihsm');
    await generate(
      fixture,
      'type: aes, bits: 128, label: payments-aes',
      'type: generic-secret, bits: 384, label: payments-mac',
    );
    const plan = await planOf(fixture, 'replace-keys');
    expect(plan).toMatch(/Cannot be undone .*The successor of 1 key will have another format of ciphertext/);
    expect(plan).toContain('its successor uses AES-256');
    expect(plan).toContain('costs money each month, and its deletion takes at least 7 days');
    expect(await planOf(fixture, 'replace-keys', '-i', 'extractable=true')).toContain('AWS KMS never exports a key');
    const user = 'arn:aws:iam::123456789012:role/payments';
    await replace(fixture, 'replace-keys', '-i', 'tags=team=payments', '-i', `users=${user}`);
    const expected = [
      'payments-aes SYMMETRIC_DEFAULT Enabled alias/keyferry/payments-aes',
      'payments-mac HMAC_384 Enabled alias/keyferry/payments-mac',
    ];
    expect(await summaryOf(fixture)).toEqual(expected);
    const [{ KeyId, Origin }] = (await accountKeys(fixture)) as [{ KeyId: string; Origin: string }];
    const kms = await aKmsService({ stateDir: join(fixture.dir, 'state/account'), clock: Date.now });
    expect(Origin).toBe('AWS_KMS');
    expect((await kms.call('ListResourceTags', { KeyId })).Tags).toContainEqual({
      TagKey: 'team',
      TagValue: 'payments',
    });
    expect((await kms.call('GetKeyPolicy', { KeyId })).Policy).toContain(user);
    await kms.service.close();

    expect(await planOf(fixture, 'replace-keys')).not.toMatch(/adopts|With a new name/);
    rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
    expect(await planOf(fixture, 'replace-keys')).toContain('this run adopts');
    await replace(fixture, 'replace-keys');
    expect(await summaryOf(fixture)).toEqual(expected);
    // The ledger has the id that KMS has chosen.
    expect(await planOf(fixture, 'replace-keys')).not.toContain('adopts');
    await fixture.json('verify');

    await accountKeys(fixture, 'DisableKey');
    expect((await fixture.keyferry('verify')).code).not.toBe(0);
    expect(await planOf(fixture, 'replace-keys')).toContain('which is disabled');
  });

  soakTest('sign their CSRs and for the aws program, and are found by their certificates', async () => {
    const fixture = fixtureWith('yubihsm');
    const curves = ['P-256', 'P-521', 'secp256k1'];
    await generate(
      fixture,
      ...curves.map((curve) => `type: ec, curve: ${curve}, label: payments-${curve}`),
      'type: ed25519, label: payments-ed',
      'type: ec, curve: P-384, label: payments-derives, attributes: { sign: false, derive: true }',
    );
    await replace(fixture, 'replace-signing-keys', ...REQUESTING);
    await expectRequests(fixture, [...curves, 'ed'].map((name) => `payments-${name}`).sort());
    expect(await accountKeys(fixture)).toContainEqual(
      expect.objectContaining({ KeySpec: 'ECC_NIST_P384', KeyUsage: 'KEY_AGREEMENT' }),
    );
    await fixture.json('verify');
    await replace(fixture, 'replace-signing-keys', ...REQUESTING);
    expect(await keysOf(fixture)).toHaveLength(5);

    const served = await serveBuiltKms(['--state', 'state/account'], { cwd: fixture.dir });
    onTestFinished(async () => void (await served.stop('SIGTERM')));
    fixture.write('message', 'a payment');
    const signing = ['--key-id', 'alias/keyferry/payments-P-256', '--signing-algorithm', 'ECDSA_SHA_256'];
    const signed = await aws(['sign', ...signing, '--message', 'fileb://message'], {
      url: served.facts.url ?? '',
      home: fixture.dir,
    });
    fixture.write('signature', Buffer.from(JSON.parse(signed.stdout).Signature, 'base64'));
    const verifying =
      'openssl req -in requests/payments-P-256.csr -noout -pubkey >public && openssl dgst -sha256 -verify public -signature signature message';
    expect(`${execFileSync('sh', ['-c', verifying], { cwd: fixture.dir })}`).toContain('Verified OK');

    const authority = new CertificateAuthority(join(fixture.dir, 'authority'));
    fixture.write('own.crt', authority.issue(join(fixture.dir, 'requests/payments-ed.csr')));
    fixture.write('other.crt', authority.root);
    const { stdout } = await fixture.keyferry(
      'plan',
      'store-certificates',
      '--device',
      'target=account',
      '-i',
      'files=*.crt',
    );
    expect(stdout).toMatch(/own\.crt.*stores no certificates/);
    expect(stdout).toMatch(/other\.crt.*no private key on account belongs/);
  });

  soakTest('have one usage, and the plan names the other one', async () => {
    const fixture = fixtureWith('yubihsm');
    await generate(fixture, 'type: rsa, bits: 2048, label: payments-both, attributes: { sign: true, decrypt: true }');
    expect(await planOf(fixture, 'replace-signing-keys', ...REQUESTING)).toContain('a KMS key has one usage');
    const decrypting = [...REQUESTING, '-i', 'usage=ENCRYPT_DECRYPT'];
    expect(await planOf(fixture, 'replace-signing-keys', ...decrypting)).toMatch(
      /Cannot be undone .*The successor of 1 key will not be able to sign/,
    );
    await replace(fixture, 'replace-signing-keys', ...decrypting);
    await expectRequests(fixture, []);
    expect(readdirSync(join(fixture.dir, 'requests'))).toEqual(['payments-both.pub.pem']);
    await fixture.json('verify');
    expect(await planOf(fixture, 'replace-signing-keys', ...REQUESTING, '-i', 'usage=SIGN_VERIFY')).toContain(
      'has KeyUsage ENCRYPT_DECRYPT, not SIGN_VERIFY',
    );
  });

  // CI has this protection in "replace the secret keys of a YubiHSM once, also from an empty state directory".
  soakTest('replace the keys of a PKCS#11 device, with new names from a list', async () => {
    const fixture = fixtureWith('pkcs11');
    for (const type of ['des3', 'rsa-2048'])
      await fixture.json(
        'simulator',
        'fill',
        'token',
        '--type',
        type,
        '--count',
        '1',
        '--prefix',
        `${type}-`,
        '--nonextractable-share',
        '1',
      );
    fixture.write('keys.csv', 'label,new-label\ndes3-0001,cards\n');
    await replace(fixture, 'replace-keys', '--keys', 'keys.csv');
    await replace(fixture, 'replace-keys', '-i', 'prefix=des3');
    await replace(fixture, 'replace-signing-keys', ...REQUESTING, '-i', 'prefix=rsa', '-i', 'usage=SIGN_VERIFY');
    expect(await summaryOf(fixture)).toEqual([
      'cards SYMMETRIC_DEFAULT Enabled alias/keyferry/cards',
      'rsa-2048-0001 RSA_2048 Enabled alias/keyferry/rsa-2048-0001',
    ]);
    await expectRequests(fixture, ['rsa-2048-0001']);
  });

  soakTest('get successors themselves on a device that refuses the inputs for KMS', async () => {
    const fixture = fixtureWith('pkcs11');
    await fixture.fill('token', 1, 1);
    await replace(fixture, 'replace-keys');
    editDevices(fixture, (text) => `${text}  next: { adapter: pkcs11, driver: simulated, state: state/next }\n`);
    const onwards = ['run', 'replace-keys', '--yes', '--device', 'source=account', '--device', 'target=next'];
    expect((await fixture.keyferry(...onwards, '-i', 'tags=a=b')).stderr).toContain('sets tags');
    await fixture.json(...onwards);
    await fixture.json(...onwards);
    const [{ id } = { id: '' }] = await keysOf(fixture);
    expect(await fixture.keys('next')).toMatchObject([{ label: 'payments-0001', id: id.replaceAll('-', '') }]);
  });

  const FAULTS = [
    '{ operation: CreateKey, kind: lose-reply, nth: 1 }, { operation: CreateKey, kind: stale, nth: 1, reads: 2 }',
    ...['CreateKey', 'GetPublicKey', 'CreateAlias', 'Sign'].flatMap((operation) =>
      ['drop-before', 'lose-reply'].map((kind) => `{ operation: ${operation}, kind: ${kind}, nth: 1 }`),
    ),
  ];
  it.each(everyNth(3, FAULTS))('exist once in spite of %s', async (faults) => {
    const fixture = fixtureWith('yubihsm', `, settle-reads: 4, faults: [${faults}]`);
    await generate(fixture, 'type: ec, curve: P-256, label: payments-ec');
    await replace(fixture, 'replace-signing-keys', ...REQUESTING);
    expect(await summaryOf(fixture)).toEqual(['payments-ec ECC_NIST_P256 Enabled alias/keyferry/payments-ec']);
    await expectRequests(fixture, ['payments-ec']);
  });
});

describe('a copy that expires in KMS', () => {
  it('is named by check, and renewed from a YubiHSM in plaintext only if it is a secret key', async () => {
    const fixture = fixtureWith('yubihsm');
    editDevices(fixture, (text) => `${text}  spare: { adapter: yubihsm, driver: simulated, state: state/spare }\n`);
    await generate(fixture, 'type: ec, curve: P-256, label: payments-ec, extractable: true');
    const check = async (): Promise<string> => JSON.stringify(lastJson(await fixture.keyferry('check', '--json')));
    const days = async (): Promise<readonly number[]> =>
      (await accountKeys(fixture)).map(({ ValidTo }) => Math.round((ValidTo * 1000 - Date.now()) / 86_400_000));
    const migration = 'keyferry: 1\nmigration: job\nfrom: token\nto: account\n';
    fixture.write('migration.yaml', migration);
    await fixture.keyferry('migrate', '--yes', '-i', 'expires=30d');
    expect(await days()).toEqual([30]);
    expect(await check()).toMatch(/service-need.*its copy expires at|its copy expires at.*service-need/);
    // Without the record of the run, the expiry alone must hold the old key.
    renameSync(join(fixture.dir, '.keyferry'), join(fixture.dir, 'away'));
    expect(await check()).toMatch(/service-need.*an earlier import|an earlier import.*service-need/);
    rmSync(join(fixture.dir, '.keyferry'), { recursive: true, force: true });
    renameSync(join(fixture.dir, 'away'), join(fixture.dir, '.keyferry'));
    fixture.write('migration.yaml', `${migration}escrow: spare\n`);
    await fixture.keyferry('migrate', '--yes');
    expect(await days()).toEqual([30]);
    expect((await fixture.keyferry('check')).stdout).toContain('EXPIRES there');

    await fixture.json('run', 'kms-reimport', '--yes', '--device', 'cluster=spare');
    expect(await days()).toEqual([90]);
    await fixture.json('run', 'external-cmk', '--yes', '--allow-plaintext', '-i', 'expires=10d', '-i', 'domains=1');
    const renewal = [
      'run',
      'kms-reimport',
      '--yes',
      '--device',
      'cluster=token',
      '-i',
      'prefix=aws-cmk',
      '-i',
      'alias_prefix=alias/',
    ];
    expect((await fixture.keyferry(...renewal)).stderr).toContain('--allow-plaintext');
    expect(await days()).toContain(10);
    await fixture.json(...renewal, '--allow-plaintext');
    expect(await days()).toEqual([90, 90]);
  });
});
