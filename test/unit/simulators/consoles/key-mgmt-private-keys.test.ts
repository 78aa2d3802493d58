/**
 * Tests how key_mgmt_util imports private keys from PEM files and exports them in plaintext. Also tests files that
 * only name a private key.
 */
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { keyHandleIn } from '../../../support/cloudhsm/console-fixture.ts';
import { aKmuFixture, type KmuFixture, pairIn } from '../../../support/cloudhsm/kmu-fixture.ts';

const RSA = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey;
const EC = generateKeyPairSync('ec', { namedCurve: 'secp256k1' }).privateKey;

const pkcs8 = (key: KeyObject): string => String(key.export({ format: 'pem', type: 'pkcs8' }));

async function importedInto(fixture: KmuFixture, pem: string, flags = ''): Promise<string> {
  writeFileSync(fixture.file('in.pem'), pem);
  const wrapping = await fixture.makeAes();
  return await fixture.type(`importPrivateKey -f ${fixture.file('in.pem')} -l imported -w ${wrapping} ${flags}`);
}

describe('importPrivateKey and exportPrivateKey', () => {
  test.each([
    ['RSA, PKCS#8', RSA, pkcs8(RSA)],
    ['RSA, PKCS#1', RSA, String(RSA.export({ format: 'pem', type: 'pkcs1' }))],
    ['EC, PKCS#8', EC, pkcs8(EC)],
    ['EC, SEC 1', EC, String(EC.export({ format: 'pem', type: 'sec1' }))],
  ])('%s: the exported key is the imported key', async (_name, key, pem) => {
    const fixture = await aKmuFixture();
    const shown = await importedInto(fixture, pem, '-id one');
    const length = key.export({ format: 'der', type: 'pkcs8' }).length;
    expect(shown.replaceAll('\t', '')).toMatch(
      new RegExp(
        [
          `BER encoded key length is ${length}`,
          'Cfm3WrapHostKey returned: 0x00 : HSM Return: SUCCESS',
          'Cfm3CreateUnwrapTemplate returned: 0x00 : HSM Return: SUCCESS',
          'Cfm3UnWrapKey returned: 0x00 : HSM Return: SUCCESS',
          'Private Key Unwrapped.  Key Handle: \\d+',
          'Cluster Error Status',
        ].join('\\n+'),
      ),
    );
    const handle = keyHandleIn(shown);
    await fixture.type(`getAttribute -o ${handle} -a 355 -out ${fixture.file('local')}`);
    expect(readFileSync(fixture.file('local'), 'utf8')).toBe('OBJ_ATTR_LOCAL\n0x00000000\n');
    const wrapping = await fixture.makeAes();
    const out = await fixture.type(`exportPrivateKey -k ${handle} -w ${wrapping} -out ${fixture.file('out.pem')}`);
    expect(out.replaceAll('\t', '')).toMatch(
      /Cfm3WrapKey returned: 0x00 : HSM Return: SUCCESS\n+Cfm3UnWrapHostKey returned: 0x00 : HSM Return: SUCCESS\n+PEM formatted private key is written to /,
    );
    expect(createPrivateKey(readFileSync(fixture.file('out.pem'))).equals(key)).toBe(true);
    expect(statSync(fixture.file('out.pem')).mode & 0o777).toBe(0o600);
    expect(fixture.terminal.notes.filter((note) => note.includes('in plaintext'))).toHaveLength(2);
  });

  test('export the private key of a generated pair', async () => {
    const fixture = await aKmuFixture();
    const { publicKey, privateKey } = pairIn(await fixture.type('genECCKeyPair -i 14 -l pair'));
    await fixture.type(`exportPubKey -k ${publicKey} -out ${fixture.file('public')}`);
    await fixture.type(
      `exportPrivateKey -k ${privateKey} -w ${await fixture.makeAes()} -out ${fixture.file('private')}`,
    );
    const half = createPublicKey(readFileSync(fixture.file('private'), 'utf8')).export({ format: 'pem', type: 'spki' });
    expect(half).toBe(readFileSync(fixture.file('public'), 'utf8'));
  });

  test('need the same key for -wk, which wraps on the host, and -w, which unwraps in the HSM', async () => {
    const fixture = await aKmuFixture();
    const [wrapping, other] = [await fixture.makeAes(), await fixture.makeAes()];
    await fixture.type(`exSymKey -k ${wrapping} -w ${other} -out ${fixture.file('wk')}`);
    writeFileSync(fixture.file('in.pem'), pkcs8(RSA));
    const line = `importPrivateKey -f ${fixture.file('in.pem')} -l in -wk ${fixture.file('wk')} -w`;
    const key = keyHandleIn(await fixture.type(`${line} ${wrapping}`));
    expect(await fixture.type(`${line} ${other}`)).toContain('Cfm3UnWrapKey was refused');
    const back = `exportPrivateKey -k ${key} -wk ${fixture.file('wk')} -out ${fixture.file('out')} -w`;
    expect(await fixture.type(`${back} ${other}`)).toContain('cannot be decrypted with the wrapping key');
    expect(() => statSync(fixture.file('out'))).toThrow();
    await fixture.type(`${back} ${wrapping}`);
    expect(createPrivateKey(readFileSync(fixture.file('out'))).equals(RSA)).toBe(true);
  });

  test.each([
    ['no PEM at all', 'nothing', 'does not contain an RSA or EC private key'],
    [
      'a public key',
      String(createPublicKey(RSA).export({ format: 'pem', type: 'spki' })),
      'does not contain an RSA or EC',
    ],
    [
      'a password',
      String(RSA.export({ format: 'pem', type: 'pkcs8', cipher: 'aes-128-cbc', passphrase: 'x' })),
      'password',
    ],
    ['another kind', pkcs8(generateKeyPairSync('ed25519').privateKey), 'does not contain an RSA or EC private key'],
    ['a short key', pkcs8(generateKeyPairSync('rsa', { modulusLength: 1024 }).privateKey), 'of 1024 bits'],
  ])('refuses a file with %s', async (_name, text, words) => {
    const fixture = await aKmuFixture();
    const shown = await importedInto(fixture, text);
    expect(shown).toContain(words);
    expect(shown).not.toContain('returned: 0x00');
    expect(await fixture.count('-c 3')).toBe(0);
  });

  test('have no flag -nex, so an imported key can be exported again', async () => {
    const fixture = await aKmuFixture();
    expect(await importedInto(fixture, pkcs8(RSA), '-nex')).toContain('This command has no flag -nex');
    const key = keyHandleIn(await importedInto(fixture, pkcs8(RSA)));
    await fixture.type(`getAttribute -o ${key} -a 354 -out ${fixture.file('ex')}`);
    expect(readFileSync(fixture.file('ex'), 'utf8')).toContain('0x00000001');
  });

  test('refuse to export a key that another user has shared', async () => {
    const fixture = await aKmuFixture();
    const key = keyHandleIn(await importedInto(fixture, pkcs8(EC), '-u 5'));
    const custodian = await fixture.as('custodian');
    const wrapping = await custodian.makeAes();
    expect(await custodian.type(`exportPrivateKey -k ${key} -w ${wrapping} -out ${fixture.file('stolen')}`)).toContain(
      'Cfm3WrapKey was refused',
    );
    expect(() => statSync(fixture.file('stolen'))).toThrow();
  });

  test('make an existing file private before they write to it', async () => {
    const fixture = await aKmuFixture();
    const { privateKey } = pairIn(await fixture.type('genECCKeyPair -i 2 -l p'));
    writeFileSync(fixture.file('out'), 'an old file', { mode: 0o644 });
    await fixture.type(`exportPrivateKey -k ${privateKey} -w ${await fixture.makeAes()} -out ${fixture.file('out')}`);
    expect(readFileSync(fixture.file('out'), 'utf8')).toMatch(/^-----BEGIN PRIVATE KEY-----/);
    expect(statSync(fixture.file('out')).mode & 0o777).toBe(0o600);
    const nowhere = `exportPrivateKey -k ${privateKey} -w ${await fixture.makeAes()} -out ${fixture.file('none/out')}`;
    expect(await fixture.type(nowhere)).toContain('could not be written (ENOENT)');
  });

  test('are for private keys and support only -m 4', async () => {
    const fixture = await aKmuFixture();
    const key = await fixture.makeAes();
    const line = `exportPrivateKey -k ${key} -w ${key} -out ${fixture.file('out')}`;
    expect(await fixture.type(line)).toContain('the key is not a private key');
    const { privateKey } = pairIn(await fixture.type('genECCKeyPair -i 2 -l p'));
    expect(await fixture.type(`exportPrivateKey -k ${privateKey} -w ${key} -out x -m 5`)).toContain('only -m 4');
    expect(await fixture.type('exportPrivateKey -k 4711 -w 4712 -out x')).toContain('0xa8');
  });
});

describe('getCaviumPrivKey and IsValidKeyHandlefile', () => {
  test('write and recognise a file that names a key but contains no part of it', async () => {
    const fixture = await aKmuFixture();
    const { privateKey } = pairIn(await fixture.type('genRSAKeyPair -m 2048 -e 65537 -l tls -nex'));
    const shown = await fixture.type(`getCaviumPrivKey -k ${privateKey} -out ${fixture.file('fake.pem')}`);
    expect(shown).toContain(`Private Key Handle is written to ${fixture.file('fake.pem')} in fake PEM format`);
    expect(shown).toContain('getCaviumPrivKey returned: 0x00 : HSM Return: SUCCESS');
    expect(() => createPrivateKey(readFileSync(fixture.file('fake.pem')))).toThrow();
    expect(await fixture.type(`IsValidKeyHandlefile -f ${fixture.file('fake.pem')}`)).toContain(
      `Input file has invalid key handle: ${privateKey}\n`,
    );
    expect(fixture.terminal.notes.at(-1)).toContain('The key exists.');
    await fixture.type(`deleteKey -k ${privateKey}`);
    await fixture.type(`IsValidKeyHandlefile -f ${fixture.file('fake.pem')}`);
    expect(fixture.terminal.notes.at(-1)).toContain(`auditor can see no key ${privateKey}`);
    const elsewhere = await aKmuFixture();
    await elsewhere.type(`IsValidKeyHandlefile -f ${fixture.file('fake.pem')}`);
    expect(elsewhere.terminal.notes.at(-1)).toContain('another cluster');
  });

  test.each([
    ['in plaintext', pkcs8(RSA)],
    ['under a password', String(RSA.export({ format: 'pem', type: 'pkcs8', cipher: 'aes-128-cbc', passphrase: 'x' }))],
  ])('distinguish a real private key %s from such a file', async (_name, pem) => {
    const fixture = await aKmuFixture();
    writeFileSync(fixture.file('real.pem'), pem);
    expect(await fixture.type(`IsValidKeyHandlefile -f ${fixture.file('real.pem')}`)).toContain(
      'Input key file has real private key\n',
    );
  });

  test('report other files, and refuse keys that are not private', async () => {
    const fixture = await aKmuFixture();
    writeFileSync(
      fixture.file('other'),
      '-----BEGIN SIMULATED HSM KEY HANDLE-----\nAAAA\n-----END SIMULATED HSM KEY HANDLE-----',
    );
    expect(await fixture.type(`IsValidKeyHandlefile -f ${fixture.file('other')}`)).toContain(
      'neither names nor contains',
    );
    const key = await fixture.makeAes();
    expect(await fixture.type(`getCaviumPrivKey -k ${key} -out ${fixture.file('fake')}`)).toContain(
      'is not a private key',
    );
    expect(() => statSync(fixture.file('fake'))).toThrow();
  });
});
