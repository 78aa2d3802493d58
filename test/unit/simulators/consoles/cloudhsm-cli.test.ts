/**
 * Tests cloudhsm-cli. All its answers are JSON, even errors. Passwords are typed or given as arguments, and never
 * stored.
 */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { SimulatedCluster } from '../../../../src/simulators/cluster/cluster.ts';
import { openCloudhsmCli } from '../../../../src/simulators/consoles/cloudhsm-cli/open-cloudhsm-cli.ts';
import { aFixture, consoleCluster, type Fixture, PASSWORDS } from '../../../support/cloudhsm/console-fixture.ts';

let cluster: SimulatedCluster;
let fixture: Fixture;

beforeEach(async () => {
  cluster = await consoleCluster();
  fixture = aFixture(openCloudhsmCli, cluster);
});
afterEach(() => cluster.close());

const json = (shown: string): unknown => JSON.parse(shown.replace(/^(?:Enter|Confirm) password:\n/gm, ''));
const logIn = (): Promise<string> => fixture.type('login --username admin --role admin', PASSWORDS.officer);

test('a login prints the name and role, but no password', async () => {
  const shown = await logIn();
  expect(json(shown)).toEqual({ error_code: 0, data: { username: 'admin', role: 'admin' } });
  expect(shown).not.toContain(PASSWORDS.officer);
});

test('a wrong password is refused, and nobody is logged in', async () => {
  expect(json(await fixture.type('login --username admin --role admin', 'wrong-password'))).toMatchObject({
    error_code: 1,
  });
  expect(json(await fixture.type('user delete --username custodian --role crypto-user'))).toMatchObject({
    error_code: 1,
  });
  expect(cluster.nodes[0]?.users().map(({ name }) => name)).toContain('custodian');
});

test('a new user gets the password that was typed twice', async () => {
  await logIn();
  const made = await fixture.type('user create --username deputy --role crypto-user', 'password-c', 'password-c');
  expect(json(made)).toEqual({ error_code: 0, data: { username: 'deputy', role: 'crypto-user' } });
  expect(cluster.nodes.map((node) => node.users().some(({ name }) => name === 'deputy'))).toEqual([true, true]);
});

test('two different passwords create no user', async () => {
  await logIn();
  await fixture.type('user create --username deputy --role crypto-user', 'password-c', 'password-d');
  expect(fixture.end()).toBe('misused');
  expect(cluster.nodes[0]?.users().some(({ name }) => name === 'deputy')).toBe(false);
});

test('a missing quorum is reported with the message of the real tool', async () => {
  await logIn();
  await fixture.type('quorum token-sign set-quorum-value --service user --value 2');
  const refused = await fixture.type('user create --username deputy --role crypto-user --password password-c');
  expect(json(refused)).toEqual({ error_code: 1, data: 'Quorum approval is required for this operation' });
});

test('help lists the commands that begin with the given words', async () => {
  expect(await fixture.type('help user change-quorum')).toContain('user change-quorum token-sign register');
  expect(await fixture.type('help user')).not.toContain('key list');
});

test('a mistyped command does not ask for a password', async () => {
  await logIn();
  const shown = await fixture.type('user create --usrname deputy --role crypto-user', 'password-c', 'password-c');
  expect(shown).toContain('this command has no --usrname; it takes --username, --role, --approval');
  expect(shown).not.toContain('Enter password');
  expect(await fixture.type('user create')).toContain('--username needs one value');
});

test('an unknown flag prevents a deletion', async () => {
  await logIn();
  await fixture.type('user delete --username custodian --role crypto-user --forse');
  expect(fixture.end()).toBe('misused');
  expect(cluster.nodes[0]?.users().map(({ name }) => name)).toContain('custodian');
});

test.each([
  ['user lst', 'Did you mean user list?'],
  [
    'user change-quorum',
    '"user change-quorum" is only the beginning of a command. Type one of: user change-quorum token-sign register.',
  ],
  ['key list --filtr attr.label=x', 'this command has no --filtr; it takes --filter, --max-items'],
  ['user list --all', 'user list: this command has no --all; it takes no flags'],
  ['help usr', 'This console has no command "usr"'],
  ['key wrap rsa-oeap', 'This console has no command'],
  ['crypto sign rsa-pkcs', 'This console does not have crypto sign rsa-pkcs'],
  ['login --username admin --role officer', 'login --username'],
  ['logout', 'Nobody is logged in.'],
])('%s is not understood', async (line, message) => {
  expect(await fixture.type(line)).toContain(message);
  expect(fixture.end()).toBe('misused');
});

test('a password on the command line is hidden', () => {
  expect(fixture.console.masked('login --username a --role admin --password secret-word')).toBe(
    'login --username a --role admin --password ********',
  );
});
