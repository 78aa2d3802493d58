/**
 * Tests elliptic curve key pairs and their public keys in key_mgmt_util, and keys that need approvals before they can
 * be used.
 */
import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { keyHandleIn } from '../../../support/cloudhsm/console-fixture.ts';
import { aKmuFixture, pairIn } from '../../../support/cloudhsm/kmu-fixture.ts';

describe('genECCKeyPair', () => {
  test.each([
    [2, 'prime256v1'],
    [14, 'secp384r1'],
    [16, 'secp256k1'],
  ])('-i %i creates a pair on %s, whose private key can only sign', async (number, namedCurve) => {
    const fixture = await aKmuFixture();
    const shown = await fixture.type(`genECCKeyPair -i ${number} -l ecc -id one`);
    expect(shown).toContain('Cfm3GenerateKeyPair returned: 0x00 : HSM Return: SUCCESS');
    const { publicKey, privateKey } = pairIn(shown);
    await fixture.type(`exportPubKey -k ${publicKey} -out ${fixture.file('pem')}`);
    expect(createPublicKey(readFileSync(fixture.file('pem'))).asymmetricKeyDetails).toEqual({ namedCurve });
    await fixture.type(`getAttribute -o ${privateKey} -a 512 -out ${fixture.file('all')}`);
    const dump = readFileSync(fixture.file('all'), 'utf8');
    // As the user guide shows it for genECCKeyPair.
    const documented = [
      ...['CLASS 0x03', 'KEY_TYPE 0x03', 'TOKEN 0x01', 'PRIVATE 0x01', 'ENCRYPT 0x00', 'DECRYPT 0x00', 'WRAP 0x00'],
      ...['UNWRAP 0x00', 'SIGN 0x01', 'VERIFY 0x00', 'LOCAL 0x01', 'SENSITIVE 0x01', 'EXTRACTABLE 0x01', 'LABEL ecc'],
      'ID one',
    ];
    expect(dump).toBe(documented.map((line) => `OBJ_ATTR_${line.replace(' ', '\n')}\n`).join(''));
  });

  test('shows the public key as extractable, not sensitive, and able to verify', async () => {
    const fixture = await aKmuFixture();
    const { publicKey } = pairIn(await fixture.type('genECCKeyPair -i 2 -l ecc'));
    await fixture.type(`getAttribute -o ${publicKey} -a 512 -out ${fixture.file('all')}`);
    const dump = readFileSync(fixture.file('all'), 'utf8');
    expect(dump).toMatch(/SIGN\n0x00\nOBJ_ATTR_VERIFY\n0x01\n[\s\S]*SENSITIVE\n0x00\nOBJ_ATTR_EXTRACTABLE\n0x01\n/);
  });

  test('-nex makes only the private key non-extractable', async () => {
    const fixture = await aKmuFixture();
    const { publicKey, privateKey } = pairIn(await fixture.type('genECCKeyPair -i 2 -l ecc -nex'));
    const wrapping = await fixture.makeAes();
    expect(
      await fixture.type(`exportPrivateKey -k ${privateKey} -w ${wrapping} -out ${fixture.file('out')}`),
    ).toContain('Cfm3WrapKey was refused');
    expect(await fixture.type(`exportPubKey -k ${publicKey} -out ${fixture.file('pem')}`)).toContain('0x00');
  });

  test('refuses a curve that FIPS mode forbids with the documented number', async () => {
    const fixture = await aKmuFixture();
    const shown = await fixture.type('genECCKeyPair -i 1 -l ecc1');
    expect(shown).toMatch(/Cfm3GenerateKeyPair returned: 0xb3\s+HSM Error: This operation violates the current/);
    expect(shown).toContain('Node id 1 and err state 0x30000085 : HSM CLUSTER ERROR: Server in cluster is unavailable');
    expect(shown).not.toContain('Node id 2');
    expect(fixture.terminal.notes.join()).toContain('No HSM is down');
    expect(await fixture.count('')).toBe(0);
  });

  test('supports the curves that listECCCurveIds lists', async () => {
    const fixture = await aKmuFixture();
    const shown = await fixture.type('listECCCurveIds');
    expect([...shown.matchAll(/^ {6}NID_\w+ += (\d+)$/gm)].map(([, number]) => number)).toEqual(['2', '14', '16']);
  });
});

describe('EC public keys', () => {
  test('are unchanged after they were imported and written again', async () => {
    const fixture = await aKmuFixture();
    const pem = generateKeyPairSync('ec', { namedCurve: 'P-384' }).publicKey.export({ format: 'pem', type: 'spki' });
    writeFileSync(fixture.file('in'), pem);
    const shown = await fixture.type(`importPubKey -l in -f ${fixture.file('in')}`);
    const handle = /Public Key Handle: (\d+)/.exec(shown)?.[1];
    await fixture.type(`exportPubKey -k ${handle} -out ${fixture.file('out')}`);
    expect(readFileSync(fixture.file('out'), 'utf8')).toBe(pem);
  });

  test('are refused on other curves', async () => {
    const fixture = await aKmuFixture();
    const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'brainpoolP256r1' });
    writeFileSync(fixture.file('in'), publicKey.export({ format: 'pem', type: 'spki' }));
    expect(await fixture.type(`importPubKey -l in -f ${fixture.file('in')}`)).toContain(
      'not contain an RSA or EC public key',
    );
    expect(await fixture.count('')).toBe(0);
  });
});

describe('-m_value', () => {
  const CUSTODIAN = 5;

  test('creates a shared key that shows how many users must approve', async () => {
    const fixture = await aKmuFixture();
    const key = await fixture.makeAes(`-u ${CUSTODIAN} -m_value 2`);
    const info = await fixture.type(`getKeyInfo -k ${key}`);
    expect(info).toMatch(/Owned by user 4[\s\S]*following 1 user\(s\):[\s\S]*5/);
    expect(info).toContain('2 Users need to approve to use/manage this key');
    expect(fixture.cluster.syncCheck()).toEqual([]);
    expect(fixture.terminal.notes.join()).toContain('cloudhsm-cli');
  });

  test('prevents every use of the key without approvals, and says why', async () => {
    const fixture = await aKmuFixture();
    const guarded = await fixture.makeAes(`-u ${CUSTODIAN} -m_value 2`);
    const other = await fixture.makeAes();
    writeFileSync(fixture.file('plain'), Buffer.alloc(32, 1));
    for (const line of [
      `wrapKey -k ${other} -w ${guarded} -out ${fixture.file('out')}`,
      `wrapKey -k ${guarded} -w ${other} -out ${fixture.file('out')}`,
      `exSymKey -k ${guarded} -w ${other} -out ${fixture.file('out')}`,
      `imSymKey -f ${fixture.file('plain')} -w ${guarded} -t 31 -l in`,
      `aesWrapUnwrap -m 1 -f ${fixture.file('plain')} -w ${guarded} -out ${fixture.file('out')}`,
    ]) {
      expect(await fixture.type(line)).toContain(`the key ${guarded} needs 2 approvals`);
    }
    expect(() => readFileSync(fixture.file('out'))).toThrow();
    expect(await fixture.count('')).toBe(2);
    const custodian = await fixture.as('custodian');
    expect(await custodian.type(`aesWrapUnwrap -m 1 -f ${fixture.file('plain')} -w ${guarded}`)).toContain(
      'needs 2 approvals',
    );
    expect(await fixture.type(`deleteKey -k ${guarded}`)).toContain('Cfm3DeleteKey returned: 0x00');
  });

  test('affects only the private key of a pair', async () => {
    const fixture = await aKmuFixture();
    const { publicKey, privateKey } = pairIn(await fixture.type(`genECCKeyPair -i 2 -l p -u ${CUSTODIAN} -m_value 2`));
    expect(await fixture.type(`getKeyInfo -k ${publicKey}`)).not.toContain('need to approve');
    expect(await fixture.type(`getKeyInfo -k ${privateKey}`)).toContain('2 Users need to approve');
  });

  test('also protects a key that unWrapKey creates', async () => {
    const fixture = await aKmuFixture();
    const [wrapping, key] = [await fixture.makeAes(), await fixture.makeAes()];
    await fixture.type(`wrapKey -k ${key} -w ${wrapping} -out ${fixture.file('w')}`);
    const shown = await fixture.type(`unWrapKey -f ${fixture.file('w')} -w ${wrapping} -u ${CUSTODIAN} -m_value 2`);
    expect(await fixture.type(`getKeyInfo -k ${keyHandleIn(shown)}`)).toContain('2 Users need to approve');
  });

  test('refuses 1, and creates no key', async () => {
    const fixture = await aKmuFixture();
    expect(await fixture.type(`genSymKey -t 31 -s 32 -l k -u ${CUSTODIAN} -m_value 1`)).toContain('greater than 1');
    expect(await fixture.count('')).toBe(0);
  });
});
