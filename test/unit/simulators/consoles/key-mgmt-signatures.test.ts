/** Tests the commands sign, verify and getCert of key_mgmt_util. */
import { createPublicKey, verify, X509Certificate } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { openCloudhsmMgmtUtil } from '../../../../src/simulators/consoles/cloudhsm-mgmt-util/open-cloudhsm-mgmt-util.ts';
import { aFixture, PASSWORDS } from '../../../support/cloudhsm/console-fixture.ts';
import { aKmuFixture, type KmuFixture, pairIn } from '../../../support/cloudhsm/kmu-fixture.ts';

const DATA = Buffer.from('what is signed');

async function aSigningFixture(): Promise<KmuFixture> {
  const fixture = await aKmuFixture();
  writeFileSync(fixture.file('data'), DATA);
  writeFileSync(fixture.file('other'), 'something else');
  return fixture;
}

const pair = async (fixture: KmuFixture, kind: 'rsa' | 'ec') =>
  pairIn(await fixture.type(kind === 'rsa' ? 'genRSAKeyPair -m 2048 -e 65537 -l p' : 'genECCKeyPair -i 2 -l p'));

describe('sign and verify', () => {
  test.each([
    [0, 'rsa', 'sha1'],
    [1, 'rsa', 'sha256'],
    [2, 'rsa', 'sha384'],
    [3, 'rsa', 'sha512'],
    [4, 'rsa', 'sha224'],
    [15, 'ec', 'sha1'],
    [16, 'ec', 'sha224'],
    [17, 'ec', 'sha256'],
    [18, 'ec', 'sha384'],
    [19, 'ec', 'sha512'],
  ] as const)('-m %i signs by %s with %s, and node:crypto verifies the signature', async (m, kind, hash) => {
    const fixture = await aSigningFixture();
    const { publicKey, privateKey } = await pair(fixture, kind);
    const shown = await fixture.type(
      `sign -f ${fixture.file('data')} -k ${privateKey} -m ${m} -out ${fixture.file('s')}`,
    );
    expect(shown).toMatch(
      /Cfm3Sign returned: 0x00 : HSM Return: SUCCESS\n\nsignature is written to file \S+\n\n\tCluster Error Status/,
    );
    await fixture.type(`exportPubKey -k ${publicKey} -out ${fixture.file('pem')}`);
    const key = createPublicKey(readFileSync(fixture.file('pem')));
    expect(verify(hash, DATA, { key, dsaEncoding: 'ieee-p1363' }, readFileSync(fixture.file('s')))).toBe(true);
    const verified = await fixture.type(
      `verify -f ${fixture.file('data')} -s ${fixture.file('s')} -k ${publicKey} -m ${m}`,
    );
    expect(verified).toMatch(/Signature verification successful\n\n\tCfm3Verify returned: 0x00/);
  });

  test('refuse another file, signature or mechanism; a documented number exists only for RSA', async () => {
    const fixture = await aSigningFixture();
    const rsa = await pair(fixture, 'rsa');
    await fixture.type(`sign -f ${fixture.file('data')} -k ${rsa.privateKey} -m 1 -out ${fixture.file('s')}`);
    for (const flags of [`-f ${fixture.file('other')} -m 1`, `-f ${fixture.file('data')} -m 2`]) {
      const shown = await fixture.type(`verify ${flags} -s ${fixture.file('s')} -k ${rsa.publicKey}`);
      expect(shown).toMatch(/Cfm3Verify returned: 0x1b\s+CSP Error: ERR_BAD_PKCS_DATA/);
    }
    const ec = await pair(fixture, 'ec');
    const shown = await fixture.type(
      `verify -f ${fixture.file('data')} -s ${fixture.file('s')} -k ${ec.publicKey} -m 17`,
    );
    expect(shown).toContain("In keyferry's words");
    expect(shown).not.toContain('0x1b');
  });

  test('refuse unsuitable keys, keys without the right, and unknown keys', async () => {
    const fixture = await aSigningFixture();
    const { publicKey, privateKey } = await pair(fixture, 'ec');
    const sign = (key: string, m: number): Promise<string> =>
      fixture.type(`sign -f ${fixture.file('data')} -k ${key} -m ${m} -out ${fixture.file('s')}`);
    expect(await sign(privateKey, 1)).toContain('needs a private key of type RSA');
    expect(await sign(publicKey, 17)).toContain('Cfm3Sign was refused');
    expect(await sign('4711', 17)).toContain('0xa8');
    expect(await sign(privateKey, 6)).toContain('-m 6 is not supported');
    const management = aFixture(openCloudhsmMgmtUtil, fixture.cluster);
    await management.type(`loginHSM CU auditor ${PASSWORDS.user}`);
    await management.type(`setAttribute ${privateKey} 264 0`, 'y');
    await management.type(`setAttribute ${publicKey} 266 0`, 'y');
    expect(await sign(privateKey, 17)).toContain('Cfm3Sign was refused');
    expect(() => statSync(fixture.file('s'))).toThrow();
    const line = `verify -f ${fixture.file('data')} -s ${fixture.file('data')} -k ${publicKey} -m 17`;
    expect(await fixture.type(line)).toContain('may not verify');
    await management.console.close();
  });
});

describe('getCert', () => {
  test('writes the certificates of the simulated HSMs, and says that they prove nothing', async () => {
    const fixture = await aKmuFixture();
    for (const number of [1, 2, 16]) {
      expect(await fixture.type(`getCert -f ${fixture.file(`${number}`)} -s ${number}`)).toContain(
        'Cfm3GetCert() returned 0 :HSM Return: SUCCESS',
      );
    }
    const [root, hardware, hsm] = [1, 2, 16].map(
      (number) => new X509Certificate(readFileSync(fixture.file(`${number}`))),
    );
    expect(hsm && hardware && root && hsm.checkIssued(hardware) && hardware.checkIssued(root)).toBe(true);
    expect(fixture.terminal.notes.at(-1)).toContain('proves nothing');
  });

  test('refuses customer certificates, which do not exist here, and unknown kinds', async () => {
    const fixture = await aKmuFixture();
    expect(await fixture.type(`getCert -f ${fixture.file('c')} -s 4`)).toContain(
      'this simulated cluster was never claimed',
    );
    expect(await fixture.type(`getCert -f ${fixture.file('c')} -s 3`)).toContain('choose one of');
    expect(() => statSync(fixture.file('c'))).toThrow();
  });
});

test.each([
  ['genDSAKeyPair -m 2048 -l d', 'do not support DSA'],
  ['genPBEKey -l p', 'FIPS mode'],
  ['getToken', 'use it in cloudhsm_mgmt_util'],
  ['loginStatus', 'its output is not documented'],
])('%s is not available, and the console says why', async (line, reason) => {
  const fixture = await aKmuFixture();
  expect(await fixture.type(line)).toContain(reason);
  expect(fixture.end()).toBe('misused');
});
