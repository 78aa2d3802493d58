/** Tests key_mgmt_util: what it creates, what it refuses, and which messages it prints. */
import { createDecipheriv } from 'node:crypto';
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { SimulatedCluster } from '../../../../src/simulators/cluster/cluster.ts';
import { openCloudhsmMgmtUtil } from '../../../../src/simulators/consoles/cloudhsm-mgmt-util/open-cloudhsm-mgmt-util.ts';
import { openKeyMgmtUtil } from '../../../../src/simulators/consoles/key-mgmt-util/open-key-mgmt-util.ts';
import {
  aFixture,
  consoleCluster,
  type Fixture,
  keyHandleIn,
  PASSWORDS,
} from '../../../support/cloudhsm/console-fixture.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

let cluster: SimulatedCluster;
let fixture: Fixture;
let folder = '';
const file = (name: string): string => join(folder, name);

beforeEach(async () => {
  folder = temporaryFolder();
  cluster = await consoleCluster();
  fixture = aFixture(openKeyMgmtUtil, cluster);
  await fixture.type(`loginHSM -u CU -s auditor -p ${PASSWORDS.user}`);
});

afterEach(async () => {
  await fixture.console.close();
  await cluster.close();
  rmSync(folder, { recursive: true });
});

const makeAes = async (...flags: readonly string[]): Promise<string> =>
  keyHandleIn(await fixture.type(`genSymKey -t 31 -s 32 -l key ${flags.join(' ')}`));

async function kcvOf(handle: string): Promise<string> {
  await fixture.type(`getAttribute -o ${handle} -a 371 -out ${file('kcv')}`);
  return readFileSync(file('kcv'), 'utf8');
}

describe('logging in', () => {
  test.each([
    ['-u CO -s admin -p whatever-it-is', '0xdb', 'Invalid User Type.'],
    ['-u CU -s nobody -p whatever-it-is', '0xce', "This user doesn't exist"],
  ])('%s is refused with %s', async (flags, code, text) => {
    await fixture.type('logoutHSM');
    const shown = await fixture.type(`loginHSM ${flags}`);
    expect(shown).toContain(`Cfm3LoginHSM returned: ${code}`);
    expect(shown).toContain(text);
  });

  test('a wrong password is reported without a number, because the number is not known', async () => {
    await fixture.type('logoutHSM');
    const shown = await fixture.type('loginHSM -u CU -s auditor -p wrong-password');
    expect(shown).toContain("In keyferry's words");
    expect(shown).not.toMatch(/returned: 0x/);
    expect(await fixture.type('findKey')).toContain('Log in first');
    expect(fixture.end()).toBe('misused');
  });

  test('a password can be typed without echo', async () => {
    await fixture.type('logoutHSM');
    const shown = await fixture.type('loginHSM -u CU -s auditor -hpswd', PASSWORDS.user);
    expect(shown).toContain('Enter password:\n');
    expect(shown).toContain('Cfm3LoginHSM returned: 0x00');
    expect(shown).not.toContain(PASSWORDS.user);
  });

  test('singlecmd logs in, runs one command and ends the tool', async () => {
    await fixture.type('logoutHSM');
    const shown = await fixture.type(`singlecmd loginHSM -u CU -s custodian -p ${PASSWORDS.user} listUsers`);
    expect(shown).toContain('Number Of Users found 5');
    expect(fixture.end()).toBe('over');
    await fixture.type('singlecmd loginHSM -u CU -s custodian');
    expect(fixture.end()).toBe('misused');
  });
});

test.each([
  ['loginHSM -u CU -s auditor -p secret-word', 'loginHSM -u CU -s auditor -p ********'],
  ['logniHSM -u CU -s auditor -p secret-word', 'logniHSM -u CU -s auditor -p ********'],
  ['singlecmd loginHSM -p "secret word" -u CU -s a findKey', 'singlecmd loginHSM -p ******** -u CU -s a findKey'],
  ['findKey -l p', 'findKey -l p'],
])('%s is kept as %s', (line, kept) => {
  expect(fixture.console.masked(line)).toBe(kept);
});

describe('refused command lines', () => {
  test.each([
    ['genSymKy -t 31', 'Did you mean genSymKey?'],
    ['genDSAKeyPair -m 2048 -l x', 'This console does not have genDSAKeyPair'],
    ['genSymKey -t 31 -s 32', 'Missing: -l.'],
    ['genSymKey -t 31 -s 32 -l a -l b', '-l appears twice.'],
    ['genSymKey -t 31 -s thirty -l a', '-s must be a number'],
    ['genSymKey -t 31 -s 33 -l a', '16, 24 or 32'],
    ['genSymKey -t 18 -s 16 -l a', '-t 18'],
    ['genSymKey -t 31 -s 32 -l a -timeout 5', '-timeout works only with -min_srv.'],
    ['genSymKey -t 31 -s 32 -l a -min_srv 3', 'the cluster has 2 HSMs'],
    ['genSymKey -t 31 -s 32 -l a -u 4', 'not your own'],
    ['genSymKey -t 31 -s 32 -l a -u 99', 'no crypto user with this id'],
    ['genSymKey -t 31 -s 32 -l a -m_value 2', 'too few users (1)'],
    ['genSymKey -t 31 -s 32 -l a -m_value 9', '0 to 8'],
    ['genSymKey -t 31 -s 32 -l a -u 5 -sess', 'do not work with -sess'],
    ['imSymKey -f a -w 6 -t 31 -l a -m_value 2', 'This command has no flag -m_value'],
    ['genECCKeyPair -i 99 -l a', 'this curve does not exist'],
    ['genECCKeyPair -l a', 'Missing: -i.'],
    ['genRSAKeyPair -m 1024 -e 65537 -l a', '2048 to 4096'],
    ['genRSAKeyPair -m 2048 -e 65536 -l a', 'an odd number'],
    ['wrapKey -k 1 -w 2 -out f -m 12', '-m 12 is not supported'],
    ['wrapKey -k 1 -w 2 -out f -m 4 -t 3', '-t works only with -m 7 and -m 8.'],
    ['wrapKey -k 1 -w 2 -out f -m 8 -t 7', '-t 7 is not supported'],
    ['wrapKey -k 1 -w 2 -out f -m 4 -aad a', '-aad works only with -m 10 and -m 11.'],
    ['wrapKey -k 1 -w 2 -out f -m 10 -i 00', '-i works only with -m 4 and -m 5.'],
    ['wrapKey -k 1 -w 2 -out f -m 10 -tag_size 12', '-tag_size works only with -noheader.'],
    ['wrapKey -k 1 -w 2 -out f -m 10 -noheader', 'Missing: -iv_file.'],
    ['wrapKey -k 1 -w 2 -out f -m 11 -noheader -iv_file i', '-iv_file works only with -m 10.'],
    ['wrapKey -k 1 -w 2 -out f -m 11 -noheader -tag_size 7', '8, or 12 to 16'],
    ['wrapKey -k 1 -w 2 -out f -m 4 -noheader -i a6', '16 hex digits'],
    ['unWrapKey -f f -w 2 -noheader -kc 4', '-noheader needs'],
    ['unWrapKey -f f -w 2 -kc 4', 'the header contains this value'],
    ['findKey -labl x', 'This command has no flag -labl'],
    ['getAttribute -o 1 -a 999 -out f', 'this attribute does not exist'],
    ['setAttribute -o 1 -a 262', 'only OBJ_ATTR_TOKEN (1)'],
    ['findKey "half', 'closing quote'],
  ])('%s', async (line, message) => {
    expect(await fixture.type(line)).toContain(message);
    expect(fixture.end()).toBe('misused');
    expect(await fixture.type('findKey')).toContain('Total number of keys present 0\n');
  });

  test('later editions need -m', async () => {
    const newer = aFixture(openKeyMgmtUtil, cluster, '2023');
    await newer.type(`loginHSM -u CU -s auditor -p ${PASSWORDS.user}`);
    expect(await newer.type(`wrapKey -k 1 -w 2 -out ${file('f')}`)).toContain('-m is missing.');
    await newer.console.close();
  });
});

describe('wrapping', () => {
  test.each([4, 5, 6])('-m %i creates an identical copy, with and without a header', async (m) => {
    const [wrapping, key] = [await makeAes(), await makeAes('-id', 'one')];
    expect(await fixture.type(`wrapKey -k ${key} -w ${wrapping} -m ${m} -noheader -out ${file('raw')}`)).toContain(
      `length ${statSync(file('raw')).size}`,
    );
    expect(statSync(file('raw')).size).toBe(m === 4 ? 48 : 40);
    const foreign = await fixture.type(
      `unWrapKey -f ${file('raw')} -w ${wrapping} -m ${m} -noheader -l copy -kc 4 -kt 31`,
    );
    expect(foreign).toContain('Cfm3CreateUnwrapTemplate2 returned: 0x00');
    expect(foreign).toContain('Cfm2UnWrapWithTemplate3 returned: 0x00');
    expect(await kcvOf(keyHandleIn(foreign))).toBe(await kcvOf(key));
  });

  test('a header keeps the label and rights, and -nex removes the right to export', async () => {
    const [wrapping, key] = [await makeAes(), await makeAes()];
    await fixture.type(`wrapKey -k ${key} -w ${wrapping} -out ${file('wrapped')}`);
    const copy = keyHandleIn(await fixture.type(`unWrapKey -f ${file('wrapped')} -w ${wrapping} -nex`));
    expect(await fixture.type('findKey -l key')).toContain(copy);
    expect(await fixture.type(`wrapKey -k ${copy} -w ${wrapping} -out ${file('again')}`)).toContain(
      'CKR_KEY_UNEXTRACTABLE',
    );
    expect(() => statSync(file('again'))).toThrow();
  });

  test('RSA-OAEP supports both default hashes', async () => {
    const pair = await fixture.type('genRSAKeyPair -m 2048 -e 65537 -l pair');
    const [, publicKey = '', privateKey = ''] =
      /public key handle: (\d+) {4}private key handle: (\d+)/.exec(pair) ?? [];
    const key = await makeAes();
    await fixture.type(`wrapKey -k ${key} -w ${publicKey} -m 8 -noheader -out ${file('oaep')}`);
    const arrived = await fixture.type(
      `unWrapKey -f ${file('oaep')} -w ${privateKey} -m 8 -t 2 -noheader -l in -kc 4 -kt 31`,
    );
    expect(await kcvOf(keyHandleIn(arrived))).toBe(await kcvOf(key));
    const wrong = await fixture.type(
      `unWrapKey -f ${file('oaep')} -w ${privateKey} -m 8 -t 3 -noheader -l in -kc 4 -kt 31`,
    );
    expect(wrong).toContain('Cfm2UnWrapWithTemplate3 was refused');
  });

  test('a cut or unknown file is refused', async () => {
    const wrapping = await makeAes();
    writeFileSync(file('short'), 'nothing');
    expect(await fixture.type(`unWrapKey -f ${file('short')} -w ${wrapping}`)).toContain('no header of this console');
    expect(await fixture.type(`unWrapKey -f ${file('absent')} -w ${wrapping}`)).toContain('ENOENT');
    expect(await fixture.type('findKey')).toContain('Total number of keys present 1\n');
  });
});

describe('keys in plaintext', () => {
  test('imSymKey and exSymKey keep the bytes of the key, and print a note', async () => {
    const wrapping = await makeAes();
    const bytes = Buffer.alloc(24, 7);
    writeFileSync(file('in'), bytes);
    const key = keyHandleIn(await fixture.type(`imSymKey -f ${file('in')} -w ${wrapping} -t 31 -l in`));
    await fixture.type(`exSymKey -k ${key} -w ${wrapping} -out ${file('out')}`);
    expect(readFileSync(file('out'))).toEqual(bytes);
    expect(statSync(file('out')).mode & 0o777).toBe(0o600);
    expect(fixture.terminal.notes.filter((note) => note.includes('in plaintext'))).toHaveLength(2);
  });

  test.each([15, 31, 33])('a file of %i bytes is refused as an AES key', async (size) => {
    const wrapping = await makeAes();
    writeFileSync(file('in'), Buffer.alloc(size));
    expect(await fixture.type(`imSymKey -f ${file('in')} -w ${wrapping} -t 31 -l in`)).toContain('nothing was done');
    expect(await fixture.type('findKey -l in')).toContain('Total number of keys present 0\n');
  });

  test('a non-extractable key cannot be exported', async () => {
    const [wrapping, key] = [await makeAes(), await makeAes('-nex')];
    expect(await fixture.type(`exSymKey -k ${key} -w ${wrapping} -out ${file('out')}`)).toContain(
      'Cfm3WrapKey was refused',
    );
    expect(() => statSync(file('out'))).toThrow();
  });

  test('aesWrapUnwrap is the standard AES key wrap, which node:crypto can unwrap', async () => {
    const wrapping = await makeAes();
    const other = await makeAes();
    await fixture.type(`exSymKey -k ${wrapping} -w ${other} -out ${file('kek')}`);
    writeFileSync(file('plain'), 'twenty-four bytes of it!');
    const shown = await fixture.type(`aesWrapUnwrap -m 1 -f ${file('plain')} -w ${wrapping} -out ${file('wrapped')}`);
    expect(shown).toContain('Warning: IV (-i) is missing.');
    expect(readFileSync(file('wrapped'))).toHaveLength(40);
    const cipher = createDecipheriv('id-aes256-wrap', readFileSync(file('kek')), Buffer.alloc(8, 0xa6));
    const opened = Buffer.concat([cipher.update(readFileSync(file('wrapped'))), cipher.final()]);
    expect(opened.subarray(0, 24).toString()).toBe('twenty-four bytes of it!');
    await fixture.type(`aesWrapUnwrap -m 0 -f ${file('wrapped')} -w ${wrapping} -out ${file('back')}`);
    expect(readFileSync(file('back'), 'utf8')).toBe('twenty-four bytes of it!');
    const wrong = await fixture.type(`aesWrapUnwrap -m 0 -f ${file('wrapped')} -w ${other} -out ${file('none')}`);
    expect(wrong).toContain('Cfm3UnWrapHostKey was refused');
  });
});

describe('owners and users of a key', () => {
  test('a user of a shared key can see it, but not delete or export it', async () => {
    const key = await makeAes('-u 5');
    expect(await fixture.type(`getKeyInfo -k ${key}`)).toMatch(/Owned by user 4[\s\S]*following 1 user\(s\):[\s\S]*5/);
    const custodian = aFixture(openKeyMgmtUtil, cluster, '2018');
    await custodian.type(`loginHSM -u CU -s custodian -p ${PASSWORDS.user}`);
    const own = keyHandleIn(await custodian.type('genSymKey -t 31 -s 32 -l own'));
    expect(await custodian.type(`deleteKey -k ${key}`)).toContain(
      'Cfm3DeleteKey returned: 0xc6 : HSM Error: Key Access is denied',
    );
    expect(await custodian.type(`wrapKey -k ${key} -w ${own} -out ${file('stolen')}`)).toContain(
      'Cfm2WrapKey was refused',
    );
    expect(() => statSync(file('stolen'))).toThrow();
    expect(await custodian.type(`wrapKey -k ${own} -w ${key} -out ${file('own')}`)).toContain('Key Wrapped.');
    await custodian.console.close();
  });

  test('an unknown handle is reported as 0xa8 on every node', async () => {
    const shown = await fixture.type('deleteKey -k 4711');
    expect(shown).toContain('Cfm3FindKey returned: 0xa8');
    expect(shown.match(/err state 0x000000a8/g)).toHaveLength(2);
    expect(await fixture.type('findSingleKey -k 4711')).toContain('0x000000a8');
  });

  test('a deleted key no longer exists', async () => {
    const key = await makeAes();
    expect(await fixture.type(`deleteKey -k ${key}`)).toContain('Cfm3DeleteKey returned: 0x00');
    expect(await fixture.type(`deleteKey -k ${key}`)).toContain('0xa8');
  });

  test('only setAttribute turns a session key into a token key', async () => {
    const key = await makeAes('-sess');
    expect(await fixture.type(`setAttribute -o ${key} -a 1`, '0')).toContain('was refused');
    expect(await fixture.type('findKey -sess 1')).toContain(key);
    expect(await fixture.type(`setAttribute -o ${key} -a 1`, '1')).toContain('Cfm3SetAttribute returned: 0x00');
    expect(await fixture.type('findKey -sess 0')).toContain(key);
  });

  test('a session key ends with the login', async () => {
    const key = await makeAes('-sess');
    await fixture.type('logoutHSM');
    await fixture.type(`loginHSM -u CU -s auditor -p ${PASSWORDS.user}`);
    expect(await fixture.type(`findSingleKey -k ${key}`)).toContain('0xa8');
  });
});

describe('HSMs that fail', () => {
  test('a node that is down is reported, and without any node nothing is done', async () => {
    cluster.fail(2);
    expect(await fixture.type('genSymKey -t 31 -s 32 -l k')).toContain('Node id 2 and err state 0x30000085');
    cluster.fail(1);
    const shown = await fixture.type('genSymKey -t 31 -s 32 -l k');
    expect(shown).toContain('Cfm3GenerateSymmetricKey was refused');
    expect(shown).not.toContain('Key Handle');
  });

  test('no key is created if too few servers are up in time', async () => {
    cluster.fail(2);
    const shown = await fixture.type('genSymKey -t 31 -s 32 -l few -min_srv 2 -timeout 0');
    expect(shown).toContain('was refused');
    expect(await fixture.type('findKey -l few')).toContain('Total number of keys present 0\n');
  });
});

describe('attributes', () => {
  test.each([
    ['2018', 'Attributes dumped into', 'got all attributes of size'],
    ['2023', 'Written to:', 'Attribute size:'],
  ] as const)('are written to a file in the form that the documents of %s show', async (edition, one, all) => {
    const key = await makeAes();
    const other = aFixture(openKeyMgmtUtil, cluster, edition);
    await other.type(`loginHSM -u CU -s auditor -p ${PASSWORDS.user}`);
    expect(await other.type(`getAttribute -o ${key} -a 262 -out ${file('one')}`)).toContain(one);
    expect(readFileSync(file('one'), 'utf8')).toBe('OBJ_ATTR_WRAP\n0x00000001\n');
    expect(await other.type(`getAttribute -o ${key} -a 512 -out ${file('all')}`)).toContain(all);
    const dump = readFileSync(file('all'), 'utf8');
    expect(dump.startsWith('OBJ_ATTR_CLASS\n0x04\nOBJ_ATTR_KEY_TYPE\n0x1f\n')).toBe(true);
    if (edition === '2018') expect(dump.trim().split('\n')).toHaveLength(2 * 17);
    await other.console.close();
  });

  test('that a key does not have are refused', async () => {
    const key = await makeAes();
    expect(await fixture.type(`getAttribute -o ${key} -a 288 -out ${file('none')}`)).toContain(
      'no attribute OBJ_ATTR_MODULUS',
    );
    expect(() => statSync(file('none'))).toThrow();
  });

  test('public keys can be written as PEM and imported again', async () => {
    const pair = await fixture.type('genRSAKeyPair -m 2048 -e 65537 -l pair');
    const publicKey = /public key handle: (\d+)/.exec(pair)?.[1] ?? '';
    expect(await fixture.type(`exportPubKey -k ${publicKey} -out ${file('pem')}`)).toContain(
      'PEM formatted public key',
    );
    const back = await fixture.type(`importPubKey -l again -f ${file('pem')}`);
    expect(back).toMatch(/Cfm3CreatePublicKey returned: 0x00[\s\S]*Public Key Handle: \d+/);
    const imported = /Public Key Handle: (\d+)/.exec(back)?.[1] ?? '';
    await fixture.type(`exportPubKey -k ${imported} -out ${file('pem2')}`);
    expect(readFileSync(file('pem2'), 'utf8')).toBe(readFileSync(file('pem'), 'utf8'));
    writeFileSync(file('bad'), 'no PEM');
    expect(await fixture.type(`importPubKey -l bad -f ${file('bad')}`)).toContain(
      'not contain an RSA or EC public key',
    );
    const secret = await makeAes();
    expect(await fixture.type(`exportPubKey -k ${secret} -out ${file('pem3')}`)).toContain('was refused');
  });

  test('only documented error numbers have an explanation', async () => {
    expect(await fixture.type('Error2String -r 0xc6')).toContain(
      'Error Code c6 maps to HSM Error: Key Access is denied',
    );
    expect(await fixture.type('Error2String -r 0x77')).toContain('keyferry does not know');
  });

  test('help separates the names of commands from their descriptions', async () => {
    const help = await fixture.type('help');
    for (const name of ['loginHSM', 'importPrivateKey', 'extractMaskedObject', 'IsValidKeyHandlefile'])
      expect(help).toMatch(new RegExp(`^\\s*${name} {2,}[a-z]`, 'm'));
  });

  test('an attribute that cloudhsm_mgmt_util changed on one node is different only there', async () => {
    const key = await makeAes();
    const management = aFixture(openCloudhsmMgmtUtil, cluster);
    await management.type(`loginHSM CU auditor ${PASSWORDS.user}`);
    await management.type('server 1');
    await management.type(`setAttribute ${key} 262 0`, 'y');
    await management.type('exit');
    expect(await management.type(`getAttribute ${key} 262`)).toMatch(/0x00000001[\s\S]*0x00000000/);
    expect(cluster.syncCheck().map(({ what }) => what)).toEqual(['attributes']);
    await management.console.close();
  });
});
