/** The commands for users and logins, and second factors (`-2fa`). */
import {
  type HsmNode,
  type HsmUser,
  type NodeSession,
  type SecondFactor,
  USER_TYPES,
  type UserType,
} from '../../../cluster/cluster.ts';
import { HsmRefusal } from '../../../cluster/hsm-refusal.ts';
import { FileProblem, readNamedFile, unusable, writeNamedFile } from '../../../named-files.ts';
import { CMU_USER_HEADER, cmuUserRow } from '../../cluster-tools.ts';
import { Misuse } from '../../command-line.ts';
import {
  type CmuSession,
  cmuCommand,
  isConfirmed,
  onEachServer,
  onEveryServer,
  onServer,
  passwordOf,
  serverName,
} from '../cmu-session.ts';

/** Returns the path after -2fa. Undefined if there is no -2fa. Throws Misuse for any other optional words. */
function secondFactorFile([flag, path]: readonly string[], command: string): string | undefined {
  if (flag === undefined) return undefined;
  if (flag === '-2fa' && path !== undefined) return path;
  throw new Misuse(`${command} CO <user name> <password|-hpswd> -2fa <file>`);
}

const hsmId = ({ id }: HsmNode): string => `hsm-simulated-${id}`;

/**
 * Asks the operator to sign the challenges of all HSMs (user guide, `create-2fa` and `reference-2fa`). Writes the
 * challenges to the file, waits until the operator has added the signatures, and reads the file again. With `isNewKey`,
 * the file must also contain the public key. The messages are those of createUser in the guide. Resolves with null at
 * the end of the input.
 */
async function askSignatures(
  cmu: CmuSession,
  path: string,
  isNewKey: boolean,
): Promise<ReadonlyMap<number, SecondFactor> | null> {
  const nodes = cmu.servers.filter((node) => node.isUp);
  const entries = nodes.map((node) => ({
    HsmId: hsmId(node),
    Digest: Buffer.from(node.challenge()).toString('base64'),
    Signature: '',
  }));
  const request = { Version: '1.0', PublicKey: '', Data: entries };
  writeNamedFile(path, `${JSON.stringify(request, null, 2)}\n`);
  cmu.lines(
    `Authentication data written to: "${path}"`,
    'Generate Base64-encoded signatures for SHA256 digests in the authentication datafile.',
    `To generate the signatures, use the RSA private key, which is the second factor of authentication for this user. Paste the signatures ${
      isNewKey ? 'and the corresponding public key ' : ''
    }into the authentication data file and provide the file path below.`,
    'Leave this field blank to use the path initially provided.',
  );
  const answer = await cmu.terminal.ask('Enter filename:');
  if (answer === null) return null;
  return readSignatures(answer.trim() === '' ? path : answer.trim(), nodes, isNewKey);
}

interface SignatureFile {
  readonly PublicKey?: unknown;
  readonly Data?: unknown;
}

function readSignatures(path: string, nodes: readonly HsmNode[], isNewKey: boolean): Map<number, SecondFactor> {
  let content: SignatureFile;
  try {
    content = JSON.parse(readNamedFile(path).toString('utf8')) as SignatureFile;
  } catch (error) {
    throw error instanceof FileProblem ? error : unusable(path, 'is not JSON');
  }
  const publicKeyPem = typeof content?.PublicKey === 'string' ? content.PublicKey : '';
  if (isNewKey && publicKeyPem === '') throw unusable(path, 'has no PublicKey');
  const entries: readonly unknown[] = Array.isArray(content?.Data) ? content.Data : [];
  const factors = new Map<number, SecondFactor>();
  for (const node of nodes) {
    const entry = entries.find((each) => (each as { HsmId?: unknown } | null)?.HsmId === hsmId(node));
    const signature = (entry as { Signature?: unknown } | undefined)?.Signature;
    if (typeof signature !== 'string' || signature === '') throw unusable(path, `has no Signature for ${hsmId(node)}`);
    factors.set(node.id, { publicKeyPem, signature: new Uint8Array(Buffer.from(signature, 'base64')) });
  }
  return factors;
}

/** Returns the signature for this HSM. Throws HsmRefusal if the HSM gave no challenge. */
function factorOf(factors: ReadonlyMap<number, SecondFactor> | undefined, node: HsmNode): SecondFactor | undefined {
  if (factors === undefined) return undefined;
  const factor = factors.get(node.id);
  if (factor === undefined) throw new HsmRefusal('second-factor', null, 'this HSM gave no digest to sign');
  return factor;
}

function userType(word: string, allowed: readonly UserType[]): UserType {
  const type = USER_TYPES.find((known) => known === word);
  if (type !== undefined && allowed.includes(type)) return type;
  throw new Misuse(`"${word}" is not a user type that this command accepts: ${allowed.join(', ')}.`);
}

export const loginHsm = cmuCommand({
  name: 'loginHSM',
  usage: '<PRECO|PCO|CO|CU> <user name> <password|-hpswd> [-2fa <file>]',
  summary: 'log in to the HSMs',
  async run(cmu, [typeName, user, passwordWord], optional) {
    const requestedType = userType(typeName, ['PRECO', 'PCO', 'CO', 'CU']);
    if (cmu.login !== null) throw new Misuse(`${cmu.login.user} is logged in; log out first: logoutHSM.`);
    const path = secondFactorFile(optional, 'loginHSM');
    const password = await passwordOf(cmu, passwordWord);
    const factors = path === undefined ? undefined : await askSignatures(cmu, path, false);
    if (factors === null) return;
    const sessions = new Map<number, NodeSession>();
    let type = requestedType;
    for (const each of cmu.servers) {
      onServer(cmu, 'loginHSM', each, (node) => {
        const session = node.login(requestedType, user, password, 'legacy', factorOf(factors, node)?.signature);
        sessions.set(node.server, session);
        type = session.user.type;
        cmu.lines(`loginHSM success on ${serverName(node)}`);
      });
    }
    if (sessions.size > 0) cmu.login = { type, user, sessions };
  },
});

const logoutHsm = cmuCommand({
  name: 'logoutHSM',
  usage: '',
  summary: 'log out of the HSMs',
  run(cmu) {
    const { sessions } = cmu.loggedIn();
    endLogin(cmu);
    for (const node of cmu.servers) {
      if (sessions.has(node.server)) cmu.lines(`logoutHSM success on ${serverName(node)}`);
    }
  },
});

/** Ignores refusals: if an HSM is down by now, its sessions have already ended. */
export function endLogin(cmu: CmuSession): void {
  for (const session of cmu.login?.sessions.values() ?? []) {
    try {
      session.logout();
    } catch (error) {
      if (!(error instanceof HsmRefusal)) throw error;
    }
  }
  cmu.login = null;
}

const enableE2e = cmuCommand({
  name: 'enable_e2e',
  usage: '',
  summary: 'encrypt the connections end to end',
  missingIn: ({ hasEnableE2e }) =>
    hasEnableE2e ? null : 'in this edition the connections are always encrypted end to end',
  run(cmu) {
    for (const node of cmu.servers) if (node.isUp) cmu.lines(`E2E enabled on ${serverName(node)}`);
  },
});

/** Checked before the operator has to answer any question. */
function requireOfficer(type: UserType): void {
  if (type !== 'CO' && type !== 'PCO') throw new Misuse('Second factors (-2fa) are for users of type CO.');
}

const hasFactor = (users: readonly HsmUser[], name: string): boolean =>
  users.some((user) => user.hasSecondFactor && user.name.toLowerCase() === name.toLowerCase());

const listUsers = cmuCommand({
  name: 'listUsers',
  usage: '',
  summary: 'list the users of each HSM',
  run(cmu) {
    onEachServer(cmu, 'listUsers', (node) => {
      const users = node.users();
      cmu.lines(`Users on ${serverName(node)}:`, `Number of users found:${users.length}`, '', CMU_USER_HEADER);
      cmu.lines(...users.map(cmuUserRow));
    });
  },
});

const creatable = (word: string): 'CO' | 'CU' => (userType(word, ['CO', 'CU']) === 'CO' ? 'CO' : 'CU');

const createUser = cmuCommand({
  name: 'createUser',
  usage: '<CO|CU> <user name> <password|-hpswd> [-2fa <file>]',
  summary: 'create a user on each HSM, with -2fa for a second factor',
  async run(cmu, [typeName, name, passwordWord], optional) {
    cmu.loggedIn('CO', 'PCO');
    const type = creatable(typeName);
    const path = secondFactorFile(optional, 'createUser');
    if (path !== undefined) requireOfficer(type);
    const password = await passwordOf(cmu, passwordWord);
    if (!(await isConfirmed(cmu))) return;
    cmu.lines(`Creating User ${name}(${type}) on ${cmu.servers.length} nodes`);
    const factors = path === undefined ? undefined : await askSignatures(cmu, path, true);
    if (factors === null) return;
    await onEveryServer(cmu, {
      command: 'createUser',
      failed: (server) => `creating user on ${server} failed`,
      // The user guide shows this message only for users with a second factor.
      saysSuccess: factors !== undefined,
      act: (session, node) => void session.createUser(type, name, password, factorOf(factors, node)),
    });
  },
});

const deleteUser = cmuCommand({
  name: 'deleteUser',
  usage: '<CO|CU> <user name>',
  summary: 'delete a user on each HSM',
  async run(cmu, [typeName, name]) {
    cmu.loggedIn('CO', 'PCO');
    const type = creatable(typeName);
    cmu.lines(`Deleting user ${name}(${type}) on ${cmu.servers.length} nodes`);
    await onEveryServer(cmu, {
      command: 'deleteUser',
      act: (session) => session.deleteUser(type, name),
      noWayBack: `The password of ${name} is not known here, so the deleted user cannot be restored. Create it again with createUser.`,
    });
  },
});

const changePswd = cmuCommand({
  name: 'changePswd',
  usage: '<user type> <user name> <password|-hpswd> [-2fa <file>]',
  summary: "change a user's password on each HSM, and unlock the user; without -2fa, this removes a second factor",
  async run(cmu, [typeName, name, passwordWord], optional) {
    cmu.loggedIn();
    const type = userType(typeName, ['PRECO', 'PCO', 'CO', 'CU']);
    const path = secondFactorFile(optional, 'changePswd');
    if (path !== undefined) requireOfficer(type);
    const password = await passwordOf(cmu, passwordWord);
    if (!(await isConfirmed(cmu))) return;
    cmu.lines(`Changing password for ${name}(${type}) on ${cmu.servers.length} nodes`);
    const hadSecondFactor = cmu.servers.some((node) => node.isUp && hasFactor(node.users(), name));
    const factors = path === undefined ? undefined : await askSignatures(cmu, path, true);
    if (factors === null) return;
    if (hadSecondFactor && factors === undefined)
      cmu.terminal.note(`${name} no longer has a second factor, because -2fa was not given.`);
    await onEveryServer(cmu, {
      command: 'changePswd',
      failed: (server) => `changing password on ${server} failed`,
      saysSuccess: false,
      act: (session, node) => session.changePassword(type, name, password, factorOf(factors, node)),
    });
  },
});

export const USER_COMMANDS = [enableE2e, loginHsm, logoutHsm, listUsers, createUser, deleteUser, changePswd];
