/**
 * Tests cloudhsm_mgmt_util: what it does on each server, what it asks, and what it prints when the servers no longer
 * agree.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { SimulatedCluster } from '../../../../src/simulators/cluster/cluster.ts';
import { readApprovalFile } from '../../../../src/simulators/consoles/cloudhsm-mgmt-util/commands/quorum.ts';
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

beforeEach(async () => {
  cluster = await consoleCluster(3);
  fixture = aFixture(openCloudhsmMgmtUtil, cluster);
});

afterEach(async () => {
  await fixture.console.close();
  await cluster.close();
});

const asOfficer = (): Promise<string> => fixture.type(`loginHSM CO officer ${PASSWORDS.officer}`);
const names = (server: number): string[] => cluster.nodes[server]?.users().map(({ name }) => name) ?? [];

describe('refused command lines', () => {
  test.each([
    ['creatUser CU x y', 'Did you mean createUser?'],
    ['get', 'getAttribute or getKeyInfo or getMValue or getToken or getHSMInfo or getCert'],
    ['syncKey 1 2', 'Log in first'],
    ['getCert file 1', 'Enter server mode first'],
    ['createUser CU x', 'createUser needs 3 to 5 words'],
    ['loginHSM AU app_user secret-word', 'not a user type'],
    ['setAttribute 6 354 0', 'Log in first'],
    ['info server 7', 'There is no server 7. Choose one of 0, 1, 2.'],
    ['exit', 'not in server mode'],
    ['setMValue 9 2', 'Log in first'],
    ['getMValue 9', 'not a service of officers'],
  ])('%s', async (line, message) => {
    expect(await fixture.type(line)).toContain(message);
    expect(fixture.end()).toBe('misused');
  });

  test.each([
    ['findAllKeys six 0', 'must be a number'],
    ['findAllKeys 6 2', 'must be 0 or 1'],
    ['loginHSM CO admin another-password', 'officer is logged in'],
  ])('%s, while somebody is logged in', async (line, message) => {
    await asOfficer();
    expect(await fixture.type(line)).toContain(message);
    expect(fixture.end()).toBe('misused');
  });

  test('the beginning of a command is enough if it fits only one command', async () => {
    expect(await fixture.type('listU')).toContain('Number of users found:5');
    expect(fixture.end()).toBe('done');
  });

  test('a user of the wrong type is refused before any question', async () => {
    await fixture.type(`loginHSM CU auditor ${PASSWORDS.user}`);
    for (const line of ['createUser CU x password-x', 'findAllKeys 4 0', 'setMValue 3 2', 'setAttribute 1 134 1']) {
      expect(await fixture.type(line)).toContain('auditor has the type CU');
      expect(fixture.end()).toBe('misused');
    }
  });

  test('enable_e2e exists only in some editions', async () => {
    expect(await fixture.type('enable_e2e')).toBe(
      'E2E enabled on server 0(10.0.0.1)\nE2E enabled on server 1(10.0.0.2)\nE2E enabled on server 2(10.0.0.3)\n',
    );
    expect(await aFixture(openCloudhsmMgmtUtil, cluster, '2023').type('enable_e2e')).toContain('always encrypted');
  });
});

describe('the warning', () => {
  test('is repeated after any answer except y and n, and n changes nothing', async () => {
    await asOfficer();
    const shown = await fixture.type('createUser CU deputy password-c', 'yes', 'n');
    expect(shown).toContain("Invalid option, please type 'y' or 'n'");
    expect(names(0)).not.toContain('deputy');
  });

  test('counts the end of the input as "no"', async () => {
    await asOfficer();
    await fixture.type('createUser CU deputy password-c');
    expect(names(0)).not.toContain('deputy');
  });

  test('names another product in later editions', async () => {
    const later = aFixture(openCloudhsmMgmtUtil, cluster, '2023');
    await later.type(`loginHSM CO officer ${PASSWORDS.officer}`);
    expect(await later.type('createUser CU deputy password-c', 'n')).toContain(
      'cluster. AWS does NOT synchronize these changes automatically with the\n',
    );
    await later.console.close();
  });
});

describe('a server that fails during a command', () => {
  test('Abort keeps the changes on earlier servers and lists them', async () => {
    await asOfficer();
    cluster.fail(2);
    const shown = await fixture.type('createUser CU deputy password-c', 'y', 'A');
    expect(shown).toContain('creating user on server 1(10.0.0.2) failed');
    expect(names(0)).toContain('deputy');
    expect(fixture.terminal.notes).toEqual([
      'createUser was done on server 0(10.0.0.1), but not on server 1(10.0.0.2), server 2(10.0.0.3). The HSMs now differ, and the cluster does not correct this.',
    ]);
    cluster.restore(2);
    expect(cluster.syncCheck().some(({ what, subject }) => what === 'users' && subject.includes('deputy'))).toBe(true);
  });

  test('Ignore continues with the next server', async () => {
    await asOfficer();
    cluster.fail(2);
    await fixture.type('createUser CU deputy password-c', 'y', 'I');
    expect(names(0)).toContain('deputy');
    expect(names(2)).toContain('deputy');
  });

  test('Retry tries again, and an invalid answer repeats the question', async () => {
    await asOfficer();
    const taken = await fixture.type('createUser CU auditor password-c', 'y', 'what', 'R', 'R', 'A');
    expect(taken.match(/createUser failed: in keyferry's words/g)).toHaveLength(3);
    expect(taken.match(/Retry\/Ignore\/Abort/g)).toHaveLength(4);
    expect(fixture.terminal.notes).toEqual([]);
  });

  test('rollBack of deleteUser stops, and says that the deleted user cannot be restored', async () => {
    await asOfficer();
    await fixture.type('createUser CU deputy password-c', 'y');
    cluster.fail(3);
    const shown = await fixture.type('deleteUser CU deputy', 'B');
    expect(shown).toContain('deleteUser success on server 0(10.0.0.1)');
    expect(shown).toContain('Retry/rollBack/Ignore?(R/B/I):B');
    expect(names(0)).not.toContain('deputy');
    expect(fixture.terminal.notes.join(' ')).toContain('cannot be restored');
  });
});

describe('keys', () => {
  async function key(): Promise<string> {
    const keys = aFixture(openKeyMgmtUtil, cluster);
    await keys.type(`loginHSM -u CU -s auditor -p ${PASSWORDS.user}`);
    const handle = keyHandleIn(await keys.type('genSymKey -t 31 -s 32 -l key'));
    await keys.console.close();
    return handle;
  }

  test('can be shared, shown and unshared', async () => {
    const handle = await key();
    await fixture.type(`loginHSM CU auditor ${PASSWORDS.user}`);
    await fixture.type(`shareKey ${handle} 5 1`, 'y');
    expect(await fixture.type(`getKeyInfo -k ${handle}`)).toMatch(
      /Token\/Flash Key,[\s\S]*Owned by user 4[\s\S]*following 1 user\(s\):\n\n\t\t 5\n/,
    );
    await fixture.type(`shareKey ${handle} 5 0`, 'y');
    expect(await fixture.type(`getKeyInfo ${handle}`)).not.toContain('also, shared');
  });

  test('are listed with (o) and (s) in later editions, and with one hash for all', async () => {
    const handle = await key();
    await fixture.type(`loginHSM CU auditor ${PASSWORDS.user}`);
    await fixture.type(`shareKey ${handle} 5 1`, 'y');
    const later = aFixture(openCloudhsmMgmtUtil, cluster, '2023');
    await later.type(`loginHSM CO officer ${PASSWORDS.officer}`);
    const hashOf = (shown: string): string[] => shown.match(/^[0-9a-f]{64}$/gm) ?? [];
    const [owner, other] = [await later.type('findAllKeys 4 1'), await later.type('findAllKeys 5 1')];
    expect(owner).toContain(`${handle}(o)\n`);
    expect(other).toContain(`${handle}(s)\n`);
    expect(new Set([...hashOf(owner), ...hashOf(other)]).size).toBe(1);
    await later.console.close();
  });

  test('of other users cannot be changed, and each server reports this', async () => {
    const handle = await key();
    await fixture.type(`loginHSM CU custodian ${PASSWORDS.user}`);
    const shown = await fixture.type(`setAttribute ${handle} 262 0`, 'y', 'I', 'I', 'I');
    expect(shown.match(/setAttribute failed:/g)).toHaveLength(3);
    expect(cluster.syncCheck()).toEqual([]);
  });

  test('keep their fixed attributes, such as EXTRACTABLE', async () => {
    const handle = await key();
    await fixture.type(`loginHSM CU auditor ${PASSWORDS.user}`);
    expect(await fixture.type(`setAttribute ${handle} 354 0`)).toContain('cannot be changed');
    expect(await fixture.type(`setAttribute ${handle} 262 2`)).toContain('must be 0 or 1');
  });
});

describe('passwords', () => {
  test.each([
    ['loginHSM CO officer secret-word', 'loginHSM CO officer ********'],
    ['login CO officer secret-word', 'login CO officer ********'],
    ['createUser CU deputy "secret word"', 'createUser CU deputy ********'],
    ['changePswd CU deputy secret-word', 'changePswd CU deputy ********'],
    ['loginHMS CO officer secret-word', 'loginHMS CO officer ********'],
    ['loginHSM CO officer "secret', 'loginHSM ********'],
    ['loginHSM CO officer -hpswd', 'loginHSM CO officer -hpswd'],
    ['shareKey 6 7 1', 'shareKey 6 7 1'],
  ])('%s is kept as %s', (line, kept) => {
    expect(fixture.console.masked(line)).toBe(kept);
  });

  test('can be changed by an officer, which also unlocks the user', async () => {
    for (let attempt = 0; attempt < 6; attempt += 1) await fixture.type('loginHSM CU auditor wrong-password');
    expect(await fixture.type('listUsers')).toMatch(/auditor +NO +6 +NO/);
    expect(await fixture.type(`loginHSM CU auditor ${PASSWORDS.user}`)).toContain('loginHSM failed');
    await asOfficer();
    expect(await fixture.type('changePswd CU auditor password-new', 'y')).toContain(
      'Changing password for auditor(CU) on 3 nodes',
    );
    await fixture.type('logoutHSM');
    expect(await fixture.type('loginHSM CU auditor -hpswd', 'password-new')).toContain(
      'loginHSM success on server 2(10.0.0.3)',
    );
  });
});

describe('quorum', () => {
  let folder = '';
  beforeEach(() => {
    folder = temporaryFolder();
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  test('M values are shown for each server, and cannot exceed the number of officers', async () => {
    await asOfficer();
    expect(await fixture.type('getMValue 3')).toContain('MValue of service 3[USER_MGMT] on server 0 : [1]\n');
    await fixture.type('setMValue 3 2', 'y');
    expect(await fixture.type('getMValue 3')).toContain('on server 2 : [2]');
    expect(await fixture.type('setMValue 4 3', 'y', 'A')).toContain('setMValue failed:');
  });

  test('a user can request a token only for itself', async () => {
    await asOfficer();
    await fixture.type('setMValue 3 2', 'y');
    expect(await fixture.type(`getToken 3 admin ${join(folder, 'token')}`)).toContain('officer is logged in');
  });

  test('invalid signatures are refused, and the token stays unapproved', async () => {
    await asOfficer();
    await fixture.type('setMValue 3 2', 'y');
    const token = join(folder, 'token');
    await fixture.type(`getToken 3 officer ${token}`);
    writeFileSync(join(folder, 'sig'), 'no signature');
    writeFileSync(
      join(folder, 'approval'),
      `Multi Token File Path = ${token};\nToken File Path = ;\nNumber of Approvals = 1;\nApprover Type = 2;\nApprover Name = officer;\nApproval File = ${join(folder, 'sig')};\n`,
    );
    expect(await fixture.type(`approveToken ${join(folder, 'approval')}`, 'I', 'I', 'I')).toContain(
      'approveToken failed:',
    );
    expect(await fixture.type('listTokens')).toContain('Current num of approvals : 0');
    expect(await fixture.type('createUser CU deputy password-c', 'y', 'A')).toContain('RET_MXN_AUTH_FAILED');
  });
});

describe('the approval file', () => {
  const HEAD = 'Multi Token File Path = t;\nToken File Path = ;\nNumber of Approvals = 1;\n';
  const APPROVER = 'Approver Type = 2; # CO\nApprover Name = officer1;\nApproval File = s1;\n';

  test('may contain comments', () => {
    expect(readApprovalFile(`# all of it\n${HEAD}\n${APPROVER}`)).toEqual({
      token: 't',
      approvals: [{ type: 'CO', user: 'officer1', file: 's1' }],
    });
  });

  test.each([
    ['no semicolon', `${HEAD}Approver Type = 2\n`, 'line 4: write it as'],
    ['an unknown key', `${HEAD}Approver Kind = 2;\n`, '"Approver Kind" is not one of'],
    ['a wrong count', `${HEAD}${APPROVER}${APPROVER}`, 'Number of Approvals is 1, but the file has 2'],
    ['a name before its type', `${HEAD}Approver Name = x;\n`, 'must follow a line with Approver Type'],
    ['no Token File Path', HEAD.replace('Token File Path = ;\n', '') + APPROVER, 'is missing'],
    ['no token at all', HEAD.replace('= t;', '= ;') + APPROVER, 'Multi Token File Path is missing'],
    ['an unknown type', HEAD + APPROVER.replace('= 2', '= 3'), '2 (CO) or 1 (CU)'],
    ['a signature left out', HEAD + APPROVER.replace('Approval File = s1;\n', ''), 'Approval File are needed'],
    ['a key twice', `${HEAD}Number of Approvals = 1;\n`, 'appears twice'],
  ])('with %s is refused', (_what, text, message) => {
    expect(() => readApprovalFile(text)).toThrow(message);
  });
});
