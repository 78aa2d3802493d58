/**
 * Tests the features of cloudhsm_mgmt_util besides users and quorums: output files, all attributes, templates, manual
 * synchronisation and certificates.
 */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { HsmNode, SimulatedCluster } from '../../../../src/simulators/cluster/cluster.ts';
import { HsmRefusal } from '../../../../src/simulators/cluster/hsm-refusal.ts';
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

let dir: string;
let cluster: SimulatedCluster;
let fixture: Fixture;
let kmu: Fixture;

beforeEach(async () => {
  dir = temporaryFolder();
  cluster = await consoleCluster(3);
  fixture = aFixture(openCloudhsmMgmtUtil, cluster);
  kmu = aFixture(openKeyMgmtUtil, cluster);
  await kmu.type(`loginHSM -u CU -s auditor -p ${PASSWORDS.user}`);
});
afterEach(async () => {
  await fixture.console.close();
  await kmu.console.close();
  await cluster.close();
  rmSync(dir, { recursive: true, force: true });
});

const file = (name: string): string => join(dir, name);
const read = (name: string): string => readFileSync(file(name), 'utf8');
const asOfficer = (): Promise<string> => fixture.type(`loginHSM CO officer ${PASSWORDS.officer}`);
const asAuditor = (): Promise<string> => fixture.type(`loginHSM CU auditor ${PASSWORDS.user}`);
const aKey = async (label = 'key'): Promise<number> =>
  Number(keyHandleIn(await kmu.type(`genSymKey -t 31 -s 32 -l ${label}`)));

function node(server: number): HsmNode {
  const found = cluster.nodes[server];
  if (found === undefined) throw new Error(`no server ${server}`);
  return found;
}

describe('output files', () => {
  test('get the output instead of the terminal, and replace an old file', async () => {
    const key = await aKey();
    await asAuditor();
    for (const command of [`getAttribute ${key} 354`, `getKeyInfo -k ${key}`, `getKeyInfo ${key}`]) {
      writeFileSync(file('out'), 'old');
      const shown = await fixture.type(command);
      expect(shown).toContain('server 2(10.0.0.3)');
      expect(await fixture.type(`${command} ${file('out')}`)).toBe('');
      expect(read('out')).toBe(shown);
    }
    await fixture.type('logoutHSM');
    await asOfficer();
    const shown = await fixture.type('findAllKeys 4 1');
    expect(shown).toContain(`${key}`);
    expect(await fixture.type(`findAllKeys 4 1 ${file('out')}`)).toBe('');
    expect(read('out')).toBe(shown);
  });

  test('are reported if they cannot be written', async () => {
    const key = await aKey();
    await asAuditor();
    expect(await fixture.type(`getAttribute ${key} 354 ${file('no/where')}`)).toContain('ENOENT');
    expect(fixture.end()).toBe('misused');
    expect(await fixture.type('getKeyInfo 1 2 3')).toContain('getKeyInfo [-k] <key handle>');
    expect(await fixture.type('getKeyInfo -k')).toContain('getKeyInfo [-k] <key handle>');
  });
});

describe('attributes', () => {
  test('number 512 shows all attributes of a key', async () => {
    const key = await aKey('all');
    await asAuditor();
    const shown = await fixture.type(`getAttribute ${key} 512`);
    expect(shown).toContain('OBJ_ATTR_LABEL\nall\n');
    expect(shown).toContain('OBJ_ATTR_EXTRACTABLE\n0x00000001\n');
    expect(shown).not.toContain('OBJ_ATTR_MODULUS');
    expect(shown.match(/Attribute Value on server/g)).toHaveLength(3);
    expect(await fixture.type('getAttribute 7 512')).toContain('getAttribute failed');
  });

  test('every key that a wrapping key unwraps gets its unwrap template', async () => {
    const kek = await aKey('kek');
    const payload = await aKey('payload');
    await asAuditor();
    expect(await fixture.type(`setAttribute ${kek} 1073742354 260=0,354=0`, 'y')).toContain(
      'setAttribute success on server 2',
    );
    expect(fixture.terminal.notes.at(-1)).toContain('does not document');
    expect(await fixture.type(`getAttribute ${kek} 1073742354`)).toContain('OBJ_ATTR_UNWRAP_TEMPLATE\n260=0,354=0\n');
    await kmu.type(`wrapKey -k ${payload} -w ${kek} -out ${file('w')} -m 6 -noheader`);
    const unwrap = `unWrapKey -f ${file('w')} -w ${kek} -m 6 -noheader -l copy -kc 4 -kt 31`;
    // The tool asks for a key that may leave; the template says that it may not.
    expect(await kmu.type(unwrap)).toContain('was refused');
    await fixture.type(`setAttribute ${kek} 1073742354 354=0`, 'y');
    const copy = keyHandleIn(await kmu.type(`${unwrap} -nex`));
    expect(await fixture.type(`getAttribute ${copy} 354`)).toContain('OBJ_ATTR_EXTRACTABLE\n0x00000000');
  });

  test('a wrap template prevents wrapping of keys that do not match it', async () => {
    const kek = await aKey('kek');
    const payload = await aKey('payload');
    await asAuditor();
    await fixture.type(`setAttribute ${kek} 1073742353 268=1`, 'y');
    expect(await kmu.type(`wrapKey -k ${payload} -w ${kek} -out ${file('w')} -m 6 -noheader`)).not.toContain(
      'Key Wrapped',
    );
    expect(existsSync(file('w'))).toBe(false);
  });

  test.each(['x', '260', '260=2', '260=1=1', '3=1', '9999=1'])('the template %s is refused', async (value) => {
    const kek = await aKey();
    await asAuditor();
    await fixture.type(`setAttribute ${kek} 1073742354 ${value}`, 'y');
    expect(fixture.end()).toBe('misused');
    expect(await fixture.type(`getAttribute ${kek} 1073742354`)).toContain('getAttribute failed');
  });
});

describe('syncKey', () => {
  /** On server 0 only: the removal of a key that did not reach enough HSMs was lost there. */
  async function anOrphan(): Promise<number> {
    cluster.fail(2);
    cluster.fail(3);
    cluster.loseTombstone(1);
    await kmu.type('genSymKey -t 31 -s 32 -l orphan -min_srv 2 -timeout 1');
    cluster.restore(2);
    cluster.restore(3);
    const [key] = node(0).login('CO', 'officer', PASSWORDS.officer).findAllKeys(4);
    return key?.handle ?? 0;
  }

  test('copies a key and its shares to an HSM that does not have it', async () => {
    const key = await anOrphan();
    node(0).login('CU', 'auditor', PASSWORDS.user).share(key, 5, true);
    expect(cluster.syncCheck().map(({ what }) => what)).toContain('keys');
    await asOfficer();
    await fixture.type('server 0');
    expect(await fixture.type(`syncKey ${key} 1`)).toBe('syncKey success\n');
    expect(await fixture.type(`syncKey ${key} 2`)).toBe('syncKey success\n');
    expect(cluster.syncCheck()).toEqual([]);
    expect(node(2).login('CU', 'custodian', PASSWORDS.user).keyInfo(key).sharedWith).toEqual([5]);
  });

  test('copies only keys of the logged-in crypto user, and refuses keys that exist', async () => {
    const key = await anOrphan();
    await fixture.type(`loginHSM CU custodian ${PASSWORDS.user}`);
    await fixture.type('server 0');
    expect(await fixture.type(`syncKey ${key} 1`)).toContain('belongs to another user');
    await fixture.type('exit');
    await fixture.type('logoutHSM');
    await asAuditor();
    expect(await fixture.type(`syncKey ${key} 1`)).toContain('Enter server mode first');
    await fixture.type('server 0');
    expect(await fixture.type(`syncKey ${key} 9`)).toContain('There is no server 9');
    expect(await fixture.type(`syncKey ${key} 0`)).toContain('are the same HSM');
    expect(await fixture.type(`syncKey ${key} 1`)).toBe('syncKey success\n');
    expect(await fixture.type(`syncKey ${key} 1`)).toContain('already has the key');
    expect(await fixture.type('syncKey 7 1')).toContain('no key with handle 7');
  });

  test('needs a user with the same password on both HSMs', async () => {
    const key = await anOrphan();
    node(1).login('CO', 'officer', PASSWORDS.officer).changePassword('CU', 'auditor', 'another-password');
    await asAuditor();
    await fixture.type('server 0');
    expect(await fixture.type(`syncKey ${key} 1`)).toContain('has another password');
  });
});

describe('syncUser', () => {
  const count = (server: number): number => node(server).users().length;

  test('copies a missing user or a missed password change to another HSM', async () => {
    await asOfficer();
    await fixture.type('server 0');
    await fixture.type('createUser CU deputy password-deputy', 'y');
    await fixture.type('changePswd CU custodian password-custodian-2', 'y');
    expect(
      cluster
        .syncCheck()
        .map(({ what }) => what)
        .sort(),
    ).toEqual(['password', 'users']);
    const deputy = node(0)
      .users()
      .find(({ name }) => name === 'deputy')?.id;
    const custodian = node(0)
      .users()
      .find(({ name }) => name === 'custodian')?.id;
    const done = 'ExtractMaskedObject: 0x0 !\nInsertMaskedObject: 0x0 !\nsyncUser success\n';
    for (const server of [1, 2]) {
      expect(await fixture.type(`syncUser ${deputy} ${server}`)).toBe(done);
      expect(await fixture.type(`syncUser ${custodian} ${server}`)).toBe(done);
    }
    expect(cluster.syncCheck()).toEqual([]);
    expect([count(0), count(1), count(2)]).toEqual([6, 6, 6]);
    node(2).login('CU', 'custodian', 'password-custodian-2').logout();
  });

  test('is for officers, refuses unknown users, and changes no other user', async () => {
    await asAuditor();
    await fixture.type('server 0');
    expect(await fixture.type('syncUser 5 1')).toContain('auditor has the type CU');
    await fixture.type('logoutHSM');
    await fixture.type('exit');
    await asOfficer();
    await fixture.type('server 0');
    expect(await fixture.type('syncUser 99 1')).toContain('no user 99');
    expect(await fixture.type('syncUser 2 1')).toContain('of type AU');
    node(0).login('CO', 'officer', PASSWORDS.officer).createUser('CU', 'here', 'password-1');
    node(1).login('CO', 'officer', PASSWORDS.officer).createUser('CU', 'there', 'password-1');
    const id = node(0)
      .users()
      .find(({ name }) => name === 'here')?.id;
    expect(await fixture.type(`syncUser ${id} 1`)).toContain('another user with this id or name');
    expect(
      node(1)
        .users()
        .some(({ name }) => name === 'there'),
    ).toBe(true);
    cluster.fail(3);
    expect(await fixture.type(`syncUser ${id} 2`)).toContain('syncUser failed');
  });
});

describe('getCert', () => {
  test('writes the certificates of the HSM, which lead to the root', async () => {
    await fixture.type('server 1');
    for (const number of [1, 2, 16]) {
      expect(await fixture.type(`getCert ${file(`${number}.crt`)} ${number}`)).toBe('getCert Success\n');
    }
    const [root, issuer, hsm] = ['1.crt', '2.crt', '16.crt'].map((name) => new X509Certificate(read(name)));
    expect(hsm?.checkIssued(issuer ?? new X509Certificate(''))).toBe(true);
    expect(issuer?.checkIssued(root ?? new X509Certificate(''))).toBe(true);
    expect(read('1.crt')).toBe(await cluster.attestationRoot());
    await fixture.type('exit');
    await fixture.type('server 2');
    await fixture.type(`getCert ${file('other.crt')} 16`);
    expect(read('other.crt')).not.toBe(read('16.crt'));
  });

  test('refuses customer certificates, which do not exist here, and unknown kinds', async () => {
    await fixture.type('server 0');
    for (const number of [4, 8]) {
      expect(await fixture.type(`getCert ${file('c')} ${number}`)).toContain(
        'this simulated cluster was never claimed',
      );
    }
    expect(await fixture.type(`getCert ${file('c')} 3`)).toContain('not a kind of certificate');
    expect(existsSync(file('c'))).toBe(false);
  });
});

describe('registerMofnPubKey', () => {
  const openssl = (...args: string[]): void => void execFileSync('openssl', args, { stdio: 'ignore' });

  beforeEach(() => {
    openssl('genpkey', '-algorithm', 'RSA', '-pkeyopt', 'rsa_keygen_bits:2048', '-out', file('plain.key'));
    openssl('pkey', '-in', file('plain.key'), '-aes256', '-passout', 'pass:phrase', '-out', file('locked.key'));
  });
  const isRegistered = (): boolean =>
    cluster.nodes.every((each) => each.users().some((user) => user.name === 'officer' && user.hasQuorumKey));

  test.each([
    ['plain.key', ['y']],
    ['locked.key', ['y', 'phrase']],
  ])('accepts %s', async (name, answers) => {
    await asOfficer();
    const shown = await fixture.type(`registerMofnPubKey CO match officer ${file(name)}`, ...answers);
    expect(shown).toContain('registerMofnPubKey success on server 0(10.0.0.1)');
    expect(shown.includes('Enter PEM pass phrase:')).toBe(answers.length === 2);
    expect(isRegistered()).toBe(true);
  });

  test('refuses a wrong pass phrase, a public key and another officer, and changes nothing after "n"', async () => {
    await asOfficer();
    const line = `registerMofnPubKey CO match officer ${file('locked.key')}`;
    expect(await fixture.type(line, 'y', 'guess')).toContain('or the pass phrase is wrong');
    openssl('pkey', '-in', file('plain.key'), '-pubout', '-out', file('public.pem'));
    expect(await fixture.type(`registerMofnPubKey CO match officer ${file('public.pem')}`, 'y')).toContain(
      'or the pass phrase is wrong',
    );
    expect(await fixture.type(`registerMofnPubKey CO match admin ${file('plain.key')}`, 'y', 'I', 'I', 'I')).toContain(
      'only their own keys',
    );
    await fixture.type(line, 'n');
    expect(isRegistered()).toBe(false);
  });

  test('does not exist in the last edition', async () => {
    const last = aFixture(openCloudhsmMgmtUtil, cluster, '2023');
    expect(await last.type('registerMofnPubKey CO a b c')).toContain('registered with registerQuorumPubKey');
  });
});

test('delToken deletes a token on each HSM, and reports missing tokens', async () => {
  await asOfficer();
  await fixture.type('setMValue 3 2', 'y');
  await fixture.type(`getToken 3 officer ${file('token')}`);
  expect(await fixture.type('listTokens')).toContain('Num of tokens = 1');
  expect(await fixture.type('delToken 1')).toContain('delToken success on server 2(10.0.0.3)');
  expect(await fixture.type('listTokens')).not.toContain('Num of tokens = 1');
  expect(await fixture.type('delToken 1', 'I', 'I', 'I')).toContain('delToken failed on server 0(10.0.0.1)');
  expect(await fixture.type('delToken one')).toContain('must be a number');
});

test('an HSM that is down gives no challenge', () => {
  cluster.fail(1);
  expect(() => node(0).challenge()).toThrow(HsmRefusal);
});
