/** The users of one node: login, limits, creation and deletion, and the second factors of officers. */

import { createHash, randomBytes } from 'node:crypto';
import { isAlive } from '../../primitives/storage/process-mark.ts';
import type { HsmUser, SecondFactor, UserType } from './cluster.ts';
import { type ClusterRecord, type NodeRecord, newUserRecord, type UserRecord } from './cluster-record.ts';
import type { ClusterCore } from './cluster-store.ts';
import { HsmRefusal } from './hsm-refusal.ts';
import { checkPassword, checkUserName } from './passwords.ts';
import { isSigned, rsa2048Pem } from './quorum.ts';

/** The HSM locks a user after more than five wrong passwords in a row. */
export const MAX_FAILURES = 5;

const MAX_USERS: Readonly<Record<ClusterRecord['hsmType'], number>> = {
  'hsm1.medium': 250,
  'hsm2m.medium': 1024,
  unlimited: Number.POSITIVE_INFINITY,
};

const isLocked = (user: UserRecord): boolean => user.failures > MAX_FAILURES;

const hasSecondFactor = (key: UserRecord['secondFactor']): key is string => typeof key === 'string';

export function userView(user: UserRecord): HsmUser {
  const { id, name, type, failures, quorumKey, secondFactor } = user;
  return {
    ...{ id, name, type, hasQuorumKey: quorumKey !== null, hasSecondFactor: hasSecondFactor(secondFactor) },
    ...{ loginFailures: failures, isLocked: isLocked(user) },
  };
}

/** User names are not case-sensitive. CO also finds the first officer, whose type is PCO. */
export function findUser(node: NodeRecord, type: UserType, name: string): UserRecord {
  const lowerName = name.toLowerCase();
  const user = node.users.find(
    (each) => each.name.toLowerCase() === lowerName && (each.type === type || (type === 'CO' && each.type === 'PCO')),
  );
  if (user !== undefined) return user;
  throw new HsmRefusal('no-such-user', 0xce, `there is no ${type} ${name} on this HSM`);
}

/** True if the user has a management session. Logins through a PKCS#11 library do not count here. */
export const isLoggedIn = (node: NodeRecord, user: UserRecord): boolean =>
  node.sessions.some((session) => session.userId === user.id && isAlive(session.process));

/**
 * Checks a login and counts wrong passwords. The second factor is checked only after the password.
 * Returns the refusal instead of throwing it, because an exception would undo the change of the counter.
 */
export function tryLogin(
  node: NodeRecord,
  login: { readonly type: UserType; readonly name: string; readonly hash: string },
  hasSigned: (publicKey: string) => boolean = () => false,
): UserRecord | HsmRefusal {
  const { type, name, hash } = login;
  let user: UserRecord;
  try {
    user = findUser(node, type, name);
  } catch (error) {
    if (error instanceof HsmRefusal) return error;
    throw error;
  }
  if (isLocked(user)) return new HsmRefusal('user-locked', null, `${user.name} is locked on this HSM`);
  if (user.passwordHash === null || user.passwordHash !== hash) {
    user.failures += 1;
    return new HsmRefusal('login-failed', null, `the password of ${user.name} is wrong`);
  }
  const { secondFactor } = user;
  if (hasSecondFactor(secondFactor) && !hasSigned(secondFactor)) {
    return new HsmRefusal('second-factor', null, `the second factor of ${user.name} is missing or wrong`);
  }
  user.failures = 0;
  return user;
}

export interface NewUser {
  readonly name: string;
  readonly type: 'CO' | 'CU';
  readonly password: string;
}

/**
 * Called before a quorum approval is used up. Throws HsmRefusal `user-name`, `password-length`, `user-exists` or
 * `user-limit`.
 */
export function checkNewUser(record: ClusterRecord, node: NodeRecord, user: NewUser): void {
  checkUserName(user.name);
  checkPassword(user.password);
  const name = user.name.toLowerCase();
  if (node.users.some((each) => each.name.toLowerCase() === name)) {
    throw new HsmRefusal('user-exists', null, `this HSM already has a user ${user.name}`);
  }
  if (node.users.length >= MAX_USERS[record.hsmType]) {
    throw new HsmRefusal('user-limit', null, `the HSM has no room for more than ${MAX_USERS[record.hsmType]} users`);
  }
}

export function addUser(node: NodeRecord, user: NewUser, hash: string): UserRecord {
  const newUser = newUserRecord(node.nextUserId, user, hash);
  node.nextUserId += 1;
  node.users.push(newUser);
  return newUser;
}

/** Also deletes the user's shares and quorum tokens, so that a later user with the same name does not get them. */
export function removeUser(node: NodeRecord, user: UserRecord): void {
  node.users = node.users.filter(({ id }) => id !== user.id);
  node.sessions = node.sessions.filter(({ userId }) => userId !== user.id);
  node.tokens = node.tokens.filter((token) => token.user !== user.name);
  for (const [handle, users] of Object.entries(node.sharing)) {
    const rest = users.filter((id) => id !== user.id);
    if (rest.length > 0) node.sharing[handle] = rest;
    else delete node.sharing[handle];
  }
}

/**
 * Creates the challenge for a second factor: the SHA-256 of random bytes. The officer signs it with an RSA-2048 key and
 * PKCS#1 v1.5 (user guide, `reference-2fa` and `create-2fa`). The random bytes stay in this process, so a challenge
 * works only there, and only once.
 */
export function newChallenge({ challenges }: ClusterCore, nodeId: number): Uint8Array {
  const secret = new Uint8Array(randomBytes(32));
  challenges.set(nodeId, secret);
  return new Uint8Array(createHash('sha256').update(secret).digest());
}

/** Checks the signature over the last challenge. The challenge is deleted even if the signature is wrong. */
export function hasAnswered(
  { challenges }: ClusterCore,
  nodeId: number,
  publicKey: string,
  signature: Uint8Array,
): boolean {
  const secret = challenges.get(nodeId);
  challenges.delete(nodeId);
  return secret !== undefined && isSigned(secret, signature, publicKey);
}

/**
 * Returns the public key to store for the user, or null if the user gets no second factor. Throws HsmRefusal
 * `second-factor`.
 */
export function checkedSecondFactor(
  core: ClusterCore,
  node: NodeRecord,
  type: UserType,
  second: SecondFactor | undefined,
): string | null {
  if (second === undefined) return null;
  if (type !== 'CO' && type !== 'PCO') {
    throw new HsmRefusal('second-factor', null, 'only officers have second factors');
  }
  const key = rsa2048Pem(second.publicKeyPem);
  if (key === null)
    throw new HsmRefusal('second-factor', null, 'a second factor must be an RSA public key with 2048 bits in PEM');
  if (hasAnswered(core, node.id, key, second.signature)) return key;
  throw new HsmRefusal('second-factor', null, 'the digest of this HSM is not signed with the private key');
}
