/**
 * The rules for single keys on one HSM of a cluster: the approvals that they require, their attributes, and who can see
 * them.
 */

import { createHash } from 'node:crypto';
import { CKA, CKK } from '../../adapters/pkcs11/module/constants.ts';
import { attributeRow, CLASS_BIT, FLAG } from '../pkcs11/attributes.ts';
import { Refusal } from '../pkcs11/direct-cryptoki.ts';
import { has, readAttribute, type SimulatedObject } from '../pkcs11/simulated-object.ts';
import { checkForm } from '../pkcs11/template.ts';
import type { HsmType } from './cloudhsm-personality.ts';
import type { KeyGuard, KeyQuorum, KeyService, TokenApproval } from './cluster.ts';
import { type ClusterKeys, handleOf, onNode, ownerOf, quorumOf, sharedWith } from './cluster-keys.ts';
import type { ClusterRecord, NodeRecord, TokenRecord, UserRecord } from './cluster-record.ts';
import { HsmRefusal } from './hsm-refusal.ts';
import { currentTokens } from './quorum.ts';

/**
 * The smallest and largest quorum value of a key (user guide, `quorum-auth-chsm-cli-service-names` and
 * `key-generate-*`). The minimum of 2 is reported by users of the tool. The old tools also had tokens for keys, but no
 * source describes the commands, so they are not simulated.
 */
const LEAST = 2;
const MOST = 8;

/** The error message of the real tool, as its users report it. */
const BOTH_VALUES = 'The manage key and use key quorum values must be set to a value greater than 1';

const requiredApprovals = ({ manage, use }: KeyQuorum, service: KeyService): number =>
  service === 'key-management' ? manage : use;

const missingApproval = (handle: number): HsmRefusal =>
  new HsmRefusal('RET_MXN_AUTH_FAILED', null, `using the key ${handle} needs an approved quorum token`);

/** Throws HsmRefusal `quorum-value`, `no-such-user` or `user-owns-key`. */
export function checkGuard(nodes: readonly NodeRecord[], owner: number, { quorum, users }: KeyGuard): void {
  for (const user of users) {
    if (user === owner) throw new HsmRefusal('user-owns-key', null, 'a key cannot be shared with its owner');
    if (!nodes.every((node) => node.users.some(({ id, type }) => id === user && type === 'CU'))) {
      throw new HsmRefusal('no-such-user', 0xce, `there is no crypto user with id ${user} on every HSM`);
    }
  }
  const { manage, use } = quorum;
  if (manage === 0 && use === 0) return;
  if (manage < LEAST || use < LEAST) throw new HsmRefusal('quorum-value', null, BOTH_VALUES);
  const associated = new Set(users).size + 1;
  const most = Math.max(manage, use);
  if (most > MOST || most > associated) {
    throw new HsmRefusal(
      'quorum-value',
      null,
      `the quorum of a key can be at most ${MOST}, and not more than the number of its users (${associated})`,
    );
  }
}

/**
 * The number of approvals that a token for this key requires. Throws HsmRefusal `quorum-not-set` if the key requires
 * none.
 */
export function approvalsFor(key: SimulatedObject, service: KeyService): number {
  const needed = requiredApprovals(quorumOf(key), service);
  if (needed >= LEAST) return needed;
  throw new HsmRefusal('quorum-not-set', null, `the key ${handleOf(key)} needs no approval`);
}

/**
 * Returns the crypto user who gave an approval. Only users who may use the key can approve its use. Throws HsmRefusal
 * `approver-type` or `approver-unknown`.
 */
export function keyApprover(node: NodeRecord, key: SimulatedObject, { user, type }: TokenApproval): UserRecord {
  if (type !== 'CU') throw new HsmRefusal('approver-type', null, 'only crypto users approve the use of a key');
  const name = user.toLowerCase();
  const approver = node.users.find((each) => each.type === 'CU' && each.name.toLowerCase() === name);
  const isAssociated =
    approver !== undefined && (ownerOf(key) === approver.id || sharedWith(node, handleOf(key)).includes(approver.id));
  if (isAssociated && approver.quorumKey !== null) return approver;
  throw new HsmRefusal(
    'approver-unknown',
    null,
    `on this HSM, ${user} is not a crypto user who has a quorum key and may use this key`,
  );
}

export interface KeySpending {
  readonly user: UserRecord;
  readonly service: KeyService;
  readonly nowMs: number;
}

/**
 * Uses up the oldest approved token for the key. Does nothing if the key requires no approval. Throws HsmRefusal
 * RET_MXN_AUTH_FAILED if there is no such token.
 */
export function spendKeyApproval(node: NodeRecord, key: SimulatedObject, { user, service, nowMs }: KeySpending): void {
  const needed = requiredApprovals(quorumOf(key), service);
  if (needed < LEAST) return;
  const handle = handleOf(key);
  const isFit = (token: TokenRecord): boolean =>
    token.service === service &&
    token.keyHandle === handle &&
    token.user === user.name &&
    token.approvers.length >= needed;
  const tokens = currentTokens(node, nowMs);
  const approvedToken = tokens.find(isFit);
  if (approvedToken === undefined) throw missingApproval(handle);
  node.tokens = tokens.filter((token) => token !== approvedToken);
}

/** The number of the key check value in the management tool. All other attributes have their PKCS#11 numbers. */
const OBJ_ATTR_KCV = 371;

const CHANGEABLE: ReadonlySet<number> = new Set([
  CKA.LABEL,
  CKA.TRUSTED,
  CKA.ENCRYPT,
  CKA.DECRYPT,
  CKA.WRAP,
  CKA.UNWRAP,
  CKA.SIGN,
  CKA.VERIFY,
  CKA.DERIVE,
  CKA.DESTROYABLE,
  CKA.WRAP_WITH_TRUSTED,
  CKA.WRAP_TEMPLATE,
  CKA.UNWRAP_TEMPLATE,
  CKA.ID,
  CKA.MODIFIABLE,
]);

/** Returns why the HSM does not change the attribute, or null (user guide, `cloudhsm_cli-key-attributes-table`). */
function unchangeable(attribute: number, isSet: boolean, key: SimulatedObject, hsmType: HsmType): string | null {
  const isOldType = hsmType === 'hsm1.medium';
  if (!CHANGEABLE.has(attribute)) return `attribute ${attribute} cannot be changed`;
  if (!has(key, FLAG.MODIFIABLE)) return 'the key cannot be modified';
  if (attribute === CKA.ID && isOldType) return 'an HSM of type hsm1.medium does not change the id of a key';
  if (attribute === CKA.DERIVE && isOldType && key.keyType === CKK.RSA)
    return 'an HSM of type hsm1.medium does not change derive of an RSA key';
  if (attribute === CKA.MODIFIABLE && isSet) return 'modifiable cannot be changed back to true';
  return attribute === CKA.WRAP_WITH_TRUSTED && !isSet && has(key, FLAG.WRAP_WITH_TRUSTED)
    ? 'only trusted keys may wrap this key, and this cannot be changed back'
    : null;
}

const READABLE: ReadonlySet<number> = new Set([
  ...CHANGEABLE,
  CKA.CLASS,
  CKA.TOKEN,
  CKA.PRIVATE,
  CKA.KEY_TYPE,
  CKA.ID,
  CKA.SENSITIVE,
  CKA.MODULUS,
  CKA.MODULUS_BITS,
  CKA.PUBLIC_EXPONENT,
  CKA.VALUE_LEN,
  CKA.EXTRACTABLE,
  CKA.LOCAL,
  CKA.NEVER_EXTRACTABLE,
  CKA.ALWAYS_SENSITIVE,
  OBJ_ATTR_KCV,
]);

/**
 * Reads an attribute as cloudhsm_mgmt_util getAttribute does (user guide). Asymmetric keys have no check value here,
 * because no source gives its encoding. Throws HsmRefusal `no-such-attribute`.
 */
export function readKeyAttribute(node: NodeRecord, key: SimulatedObject, attribute: number): Uint8Array {
  const type = attribute === OBJ_ATTR_KCV ? CKA.CHECK_VALUE : attribute;
  const value = READABLE.has(attribute) ? readAttribute(onNode(node, key), type) : null;
  if (value instanceof Uint8Array) return value;
  throw new HsmRefusal('no-such-attribute', null, `the key has no attribute ${attribute}`);
}

/**
 * Changes an attribute on this node only, as cloudhsm_mgmt_util setAttribute does (user guide).
 * Throws HsmRefusal `no-such-attribute`, `attribute-read-only` or `attribute-value`.
 */
export function writeKeyAttribute(
  { node, record }: { readonly node: NodeRecord; readonly record: ClusterRecord },
  key: SimulatedObject,
  attribute: number,
  value: Uint8Array,
): void {
  const row = attributeRow(attribute);
  if (row === undefined || (row.classes & (CLASS_BIT[key.class] ?? 0)) === 0) {
    throw new HsmRefusal('no-such-attribute', null, `the key has no attribute ${attribute}`);
  }
  let isSet: boolean;
  try {
    isSet = checkForm(row, value);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    throw new HsmRefusal('attribute-value', null, `attribute ${attribute} cannot have this value`);
  }
  const reason = unchangeable(attribute, isSet, onNode(node, key), record.hsmType);
  if (reason !== null) throw new HsmRefusal('attribute-read-only', null, reason);
  const handle = handleOf(key);
  node.attributes[handle] = { ...node.attributes[handle], [attribute]: Buffer.from(value).toString('hex') };
}

/** A key in the answer of findAllKeys (user guide, `cloudhsm_mgmt_util-findAllKeys`). */
export interface ListedKey {
  readonly handle: number;
  readonly isOwned: boolean;
}

/** The keys that a user owns or shares on this node, sorted by handle. */
export function keysOfUser(keys: ClusterKeys, record: ClusterRecord, node: NodeRecord, userId: number): ListedKey[] {
  const listedKeys: ListedKey[] = [];
  for (const { handle, object } of keys.onNode(record, node)) {
    const isOwned = ownerOf(object) === userId;
    if (isOwned || sharedWith(node, handle).includes(userId)) listedKeys.push({ handle, isOwned });
  }
  return listedKeys;
}

/** A hash in hex over the owner and the sharing of every key on this node. */
export function ownershipHash(keys: ClusterKeys, record: ClusterRecord, node: NodeRecord): string {
  const hash = createHash('sha256');
  for (const { handle, object } of keys.onNode(record, node)) {
    hash.update(`${handle}:${ownerOf(object)}:${[...sharedWith(node, handle)].sort((a, b) => a - b).join(',')};`);
  }
  return hash.digest('hex');
}
