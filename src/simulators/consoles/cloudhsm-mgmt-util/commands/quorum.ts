/** The commands for quorum authentication, and the approval file that approveToken reads. */

import { createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto';
import type { QuorumService, QuorumTokenView } from '../../../cluster/cluster.ts';
import { readNamedFile, unusable, writeNamedFile } from '../../../named-files.ts';
import { Misuse, numberOf } from '../../command-line.ts';
import { type CmuSession, cmuCommand, isConfirmed, onEachServer, onEveryServer, serverName } from '../cmu-session.ts';

/**
 * The contents of an approval file (AWS CloudHSM user guide, quorum authentication for crypto officers). It has lines
 * of the form `key = value;` and comments that begin with #. The approvers follow one after the other.
 */
export interface ApprovalFile {
  /** Path of the token file that the approvers signed. */
  readonly token: string;
  readonly approvals: readonly { readonly type: 'CO' | 'CU'; readonly user: string; readonly file: string }[];
}

const MULTI = 'Multi Token File Path';
const SINGLE = 'Token File Path';
const COUNT = 'Number of Approvals';
const TYPE = 'Approver Type';
const NAME = 'Approver Name';
const FILE = 'Approval File';
const KEYS: readonly string[] = [MULTI, SINGLE, COUNT, TYPE, NAME, FILE];
const TYPES: Readonly<Record<string, 'CO' | 'CU'>> = { '1': 'CU', '2': 'CO' };

/** Throws Misuse, with the line number where possible. */
export function readApprovalFile(text: string): ApprovalFile {
  const head = new Map<string, string>();
  const approvers: Map<string, string>[] = [];
  for (const { line, key, value } of entries(text)) {
    const isApprovers = key === TYPE || key === NAME || key === FILE;
    if (key === TYPE) approvers.push(new Map());
    const place = isApprovers ? approvers.at(-1) : head;
    if (place === undefined) throw new Misuse(`Approval file, line ${line}: ${key} must follow a line with ${TYPE}.`);
    if (place.has(key)) throw new Misuse(`Approval file, line ${line}: ${key} appears twice.`);
    place.set(key, value);
  }
  if (!head.has(SINGLE)) throw new Misuse(`Approval file: the line "${SINGLE} = ;" is missing (it may be empty).`);
  const token = head.get(MULTI) || head.get(SINGLE);
  if (token === undefined || token === '') throw new Misuse(`Approval file: ${MULTI} is missing.`);
  const count = head.get(COUNT) ?? '';
  if (!/^\d{1,2}$/.test(count)) throw new Misuse(`Approval file: ${COUNT} must be a number.`);
  if (Number(count) !== approvers.length) {
    throw new Misuse(`Approval file: ${COUNT} is ${count}, but the file has ${approvers.length} approvers.`);
  }
  return { token, approvals: approvers.map(readApprover) };
}

function readApprover(entry: ReadonlyMap<string, string>, place: number): ApprovalFile['approvals'][number] {
  const type = TYPES[entry.get(TYPE) ?? ''];
  const user = entry.get(NAME) ?? '';
  const file = entry.get(FILE) ?? '';
  if (type === undefined) throw new Misuse(`Approval file, approver ${place + 1}: ${TYPE} must be 2 (CO) or 1 (CU).`);
  if (user === '' || file === '')
    throw new Misuse(`Approval file, approver ${place + 1}: ${NAME} and ${FILE} are needed.`);
  return { type, user, file };
}

function entries(text: string): { readonly line: number; readonly key: string; readonly value: string }[] {
  return text.split(/\r?\n/).flatMap((raw, at) => {
    const content = raw.replace(/#.*$/, '').trim();
    if (content === '') return [];
    const match = /^([A-Za-z ]+?)\s*=\s*([^;]*?)\s*;$/.exec(content);
    if (match === null) throw new Misuse(`Approval file, line ${at + 1}: write it as "name = value;".`);
    const [, key = '', value = ''] = match;
    if (!KEYS.includes(key))
      throw new Misuse(`Approval file, line ${at + 1}: "${key}" is not one of ${KEYS.join(', ')}.`);
    return [{ line: at + 1, key, value }];
  });
}

const SERVICES: Readonly<Record<QuorumService, string>> = { 3: 'USER_MGMT', 4: 'MISC_CO' };

function serviceOf(word: string): QuorumService {
  if (word === '3') return 3;
  if (word === '4') return 4;
  throw new Misuse(`"${word}" is not a service of officers. Use 3 (user management) or 4 (quorum values).`);
}

const setMValue = cmuCommand({
  name: 'setMValue',
  usage: '<service> <approvals>',
  summary: 'set how many officers must approve, on each HSM',
  async run(cmu, [number, approvals]) {
    cmu.loggedIn('CO', 'PCO');
    const service = serviceOf(number);
    const m = numberOf(approvals, 'The number of approvals');
    if (!(await isConfirmed(cmu))) return;
    cmu.lines(`Setting M Value(${m}) for ${service} on ${cmu.servers.length} nodes`);
    await onEveryServer(cmu, {
      command: 'setMValue',
      saysSuccess: false,
      act: (session) => session.setMValue(service, m),
    });
  },
});

const getMValue = cmuCommand({
  name: 'getMValue',
  usage: '<service>',
  summary: 'show how many officers must approve, on each HSM',
  run(cmu, [number]) {
    const service = serviceOf(number);
    onEachServer(cmu, 'getMValue', (node) => {
      const value = `[${node.mValue(service)}]`;
      cmu.lines(`MValue of service ${service}[${SERVICES[service]}] on server ${node.server} : ${value}`);
    });
  },
});

const tokenBlock = (token: QuorumTokenView): string[] => [
  'Token:',
  `Id:${token.id}`,
  `Service:${token.service}`,
  `Node:${token.node}`,
  `Key Handle:${token.keyHandle}`,
  `User:${token.user}`,
];

const getToken = cmuCommand({
  name: 'getToken',
  usage: '<service> <own user name> <file>',
  summary: 'get a token from each HSM, for officers to sign',
  run(cmu, [number, name, path]) {
    const { user } = cmu.loggedIn('CO', 'PCO');
    const service = serviceOf(number);
    if (name.toLowerCase() !== user.toLowerCase())
      throw new Misuse(`You can get a token only for yourself: ${user} is logged in.`);
    const entries: Uint8Array[] = [];
    const isWhole = onEachServer(cmu, 'getToken', (node) => {
      const { view, bytes } = cmu.sessionOn(node).requestToken(service);
      entries.push(bytes);
      cmu.lines(`getToken success on ${serverName(node)}`, ...tokenBlock(view));
    });
    if (entries.length > 0) writeNamedFile(path, Buffer.concat(entries));
    if (!isWhole) cmu.terminal.note('The token is valid only on the HSMs that issued their part of it.');
  },
});

const approveToken = cmuCommand({
  name: 'approveToken',
  usage: '<approval file>',
  summary: 'send the signed token to each HSM',
  async run(cmu, [path]) {
    cmu.loggedIn('CO', 'PCO');
    const file = readApprovalFile(readNamedFile(path).toString('utf8'));
    const token = new Uint8Array(readNamedFile(file.token));
    const approvals = file.approvals.map(({ type, user, file: signaturePath }) => ({
      type,
      user,
      signature: new Uint8Array(readNamedFile(signaturePath)),
    }));
    await onEveryServer(cmu, { command: 'approveToken', act: (session) => session.approveToken(token, approvals) });
  },
});

const RULE = '=====================';

const listTokens = cmuCommand({
  name: 'listTokens',
  usage: '',
  summary: 'list the tokens of each HSM',
  run(cmu) {
    const isWhole = onEachServer(cmu, 'listTokens', (node) => {
      const tokens = node.quorumTokens();
      cmu.lines(RULE, `    Server ${node.server}(${node.address})`, RULE);
      for (const [place, token] of tokens.entries()) {
        cmu.lines(
          `-------- Token - ${place} ----------`,
          ...tokenBlock(token),
          `Token Validity: ${token.validitySeconds} sec`,
          `Required num of approvers : ${token.required}`,
          `Current num of approvals : ${token.approvers.length}`,
          ...token.approvers.map((approver, number) => `Approver-${number}: ${approver}`),
        );
      }
      cmu.lines(`Num of tokens = ${tokens.length}`, '');
    });
    if (isWhole) cmu.lines('listTokens success');
  },
});

/**
 * The real tool has this command (help of key_mgmt_util, audit log), but its arguments and output are not documented.
 */
const delToken = cmuCommand({
  name: 'delToken',
  usage: '<token id>',
  summary: "delete a token on each HSM (words and answer are keyferry's own)",
  async run(cmu, [number]) {
    cmu.loggedIn('CO', 'PCO');
    const id = numberOf(number, 'The token id');
    await onEveryServer(cmu, { command: 'delToken', act: (session) => session.deleteToken(id) });
  },
});

const REGISTRATION = "register the public key with which an officer's approvals are checked, on each HSM";

function requireOfficerType(word: string): void {
  if (word !== 'CO') throw new Misuse('Keys can be registered only for users of type CO.');
}

const registerQuorumPubKey = cmuCommand({
  name: 'registerQuorumPubKey',
  usage: 'CO <user name> <token file> <signature file> <public key file>',
  summary: REGISTRATION,
  async run(cmu, [type, name, tokenPath, signaturePath, keyPath]) {
    cmu.loggedIn('CO', 'PCO');
    requireOfficerType(type);
    const proof = new Uint8Array(readNamedFile(tokenPath));
    const signature = new Uint8Array(readNamedFile(signaturePath));
    const pem = readNamedFile(keyPath).toString('utf8');
    if (!(await isConfirmed(cmu))) return;
    await onEveryServer(cmu, {
      command: 'registerQuorumPubKey',
      act: (session) => session.registerQuorumKey(name, proof, signature, pem),
    });
  },
});

/**
 * Registers a public key as earlier clients do (user guides of 2017 and 2018). The file contains the private key. The
 * tool uses the private key to sign the given string, which proves that the officer has the key.
 */
const registerMofnPubKey = cmuCommand({
  name: 'registerMofnPubKey',
  usage: 'CO <match string> <user name> <key file, private key included>',
  summary: REGISTRATION,
  missingIn: ({ hasRegisterMofnPubKey }) =>
    hasRegisterMofnPubKey ? null : 'in this edition the public key is registered with registerQuorumPubKey',
  async run(cmu, [type, text, name, path]) {
    cmu.loggedIn('CO', 'PCO');
    requireOfficerType(type);
    const proof = new Uint8Array(Buffer.from(text, 'utf8'));
    const file = readNamedFile(path).toString('latin1');
    if (!(await isConfirmed(cmu))) return;
    const key = await privateKeyOf(cmu, path, file);
    const signature = new Uint8Array(sign('sha256', proof, key));
    const pem = createPublicKey(key).export({ format: 'pem', type: 'spki' }).toString();
    await onEveryServer(cmu, {
      command: 'registerMofnPubKey',
      act: (session) => session.registerQuorumKey(name, proof, signature, pem),
    });
  },
});

async function privateKeyOf(cmu: CmuSession, path: string, pem: string): Promise<KeyObject> {
  const isEncrypted = /ENCRYPTED/.test(pem);
  const passphrase = isEncrypted ? await cmu.terminal.askSecret('Enter PEM pass phrase:') : null;
  try {
    return createPrivateKey({ key: pem, format: 'pem', ...(passphrase === null ? {} : { passphrase }) });
  } catch {
    throw unusable(path, 'does not contain a private key in PEM, or the pass phrase is wrong');
  }
}

export const QUORUM_COMMANDS = [
  ...[registerMofnPubKey, registerQuorumPubKey, setMValue, getMValue],
  ...[getToken, approveToken, listTokens, delToken],
];
