/**
 * Quorum authentication (M of N) on one node: quorum values, tokens and approvals (user guide, quorum authentication
 * pages). A token is valid for one operation, and ends with the login session that requested it. With Client SDK 5, it
 * also ends when its validity expires. With the old tools, it can still be used at 0 s of validity until the HSM needs
 * its place.
 */
import { createPublicKey, type KeyObject, randomBytes, verify } from 'node:crypto';
import { isAlive } from '../../primitives/storage/process-mark.ts';
import type { ClientKind, KeyService, QuorumService, QuorumTokenView, TokenApproval } from './cluster.ts';
import type { NodeRecord, TokenRecord, UserRecord } from './cluster-record.ts';
import { HsmRefusal } from './hsm-refusal.ts';

/** The longest data that can be signed to register a quorum key. */
const PROOF_BYTES = 245;

/**
 * Returns the public key as normalised PEM. Throws HsmRefusal `quorum-key` if it is not RSA-2048, or `quorum-proof` if
 * the signature is wrong.
 */
export function checkedQuorumKey(proof: Uint8Array, signature: Uint8Array, publicKeyPem: string): string {
  const key = rsa2048Pem(publicKeyPem);
  if (key === null)
    throw new HsmRefusal('quorum-key', null, 'a quorum key must be an RSA public key with 2048 bits in PEM');
  if (proof.length === 0 || proof.length > PROOF_BYTES || !isSigned(proof, signature, key)) {
    throw new HsmRefusal('quorum-proof', null, 'the registration token is not signed with the private key');
  }
  return key;
}

/** Returns the public key as normalised PEM, or null if it is not an RSA-2048 key. */
export function rsa2048Pem(pem: string): string | null {
  const key = parsedKey(pem);
  const isFit = key?.asymmetricKeyType === 'rsa' && key.asymmetricKeyDetails?.modulusLength === 2048;
  return isFit ? key.export({ format: 'pem', type: 'spki' }).toString() : null;
}

function parsedKey(pem: string): KeyObject | null {
  try {
    return createPublicKey({ key: pem, format: 'pem' });
  } catch {
    return null;
  }
}

export function isSigned(data: Uint8Array, signature: Uint8Array, publicKey: KeyObject | string): boolean {
  return verify('sha256', data, publicKey, signature);
}

/**
 * The size of one HSM's entry in a quorum token file. The file contains one entry for each HSM. The layout was decoded
 * from the sample in the user guide (`quorum-auth-chsm-cli`). All numbers are big-endian: u16 1, u16 service, u32 token
 * id, 8 bytes key handle, 16 random bytes, user name padded with zeros to 32 bytes, u64 Unix time in seconds, 8 zero
 * bytes.
 */
const ENTRY_BYTES = 80;
const KEY_AT = 8;
const NONCE_AT = 16;
const NAME_AT = 32;
const TIME_AT = 64;

/**
 * The vendor's numbers for the key services are not known. The simulator uses its own numbers, far from the known 3 and
 * 4.
 */
const KEY_SERVICES: Readonly<Record<KeyService, number>> = { 'key-management': 0x4b01, 'key-usage': 0x4b02 };

export const serviceNumber = (service: QuorumService | KeyService): number =>
  typeof service === 'number' ? service : KEY_SERVICES[service];

export function encodeTokenEntry(token: TokenRecord): Uint8Array {
  const entry = Buffer.alloc(ENTRY_BYTES);
  entry.writeUInt16BE(1, 0);
  entry.writeUInt16BE(serviceNumber(token.service), 2);
  entry.writeUInt32BE(token.id, 4);
  entry.writeBigUInt64BE(BigInt(token.keyHandle ?? 0), KEY_AT);
  entry.write(token.nonce, NONCE_AT, 'hex');
  entry.write(token.user, NAME_AT, 'latin1');
  entry.writeBigUInt64BE(BigInt(Math.floor(token.requestedAtMs / 1000)), TIME_AT);
  return new Uint8Array(entry);
}

/**
 * Returns the token whose entry is in the file, compared byte by byte. Undefined if the file has no entry of these
 * tokens, or another format.
 */
function tokenInFile(file: Uint8Array, tokens: readonly TokenRecord[]): TokenRecord | undefined {
  if (file.length === 0 || file.length % ENTRY_BYTES !== 0) return undefined;
  const bytes = Buffer.from(file.buffer, file.byteOffset, file.length);
  const entries = new Set<string>();
  for (let at = 0; at < bytes.length; at += ENTRY_BYTES) entries.add(bytes.toString('hex', at, at + ENTRY_BYTES));
  return tokens.find((token) => entries.has(Buffer.from(encodeTokenEntry(token)).toString('hex')));
}

export const TOKEN_SECONDS = 600;
const VALIDITY_MS = TOKEN_SECONDS * 1000;
const STORE_SIZE = 1024;
const M_RANGE = { least: 2, most: 8 } as const;

/** The error name is from the output in the vendor's documents. No source gives its number. */
const missing = (): HsmRefusal =>
  new HsmRefusal('RET_MXN_AUTH_FAILED', null, 'the operation needs an approved quorum token');

function validityMs(token: TokenRecord, nowMs: number): number {
  return Math.max(0, token.requestedAtMs + VALIDITY_MS - nowMs);
}

/** Returns the tokens whose session is open and, for Client SDK 5, whose validity has not expired. */
export function currentTokens(node: NodeRecord, nowMs: number): TokenRecord[] {
  const open = new Set(node.sessions.filter((session) => isAlive(session.process)).map(({ id }) => id));
  return node.tokens.filter(
    (token) =>
      token.session !== null && open.has(token.session) && (token.client !== 'sdk5' || validityMs(token, nowMs) > 0),
  );
}

export function tokenView(node: NodeRecord, token: TokenRecord, nowMs: number): QuorumTokenView {
  const { id, service, user, required, approvers, keyHandle = 0 } = token;
  const validitySeconds = Math.ceil(validityMs(token, nowMs) / 1000);
  return { id, service, node: node.id, keyHandle, user, validitySeconds, required, approvers };
}

export interface TokenRequest {
  readonly user: UserRecord;
  readonly service: QuorumService;
  readonly session: string;
  readonly client: ClientKind;
  readonly nowMs: number;
}

/**
 * Throws HsmRefusal `quorum-not-set` if the service needs no approval, `token-active` if the user of Client SDK 5
 * already has a token for it, or `token-store-full`.
 */
export function requestToken(node: NodeRecord, request: TokenRequest): TokenRecord {
  const { user, service, client, nowMs } = request;
  if (node.mValues[service] < M_RANGE.least) {
    throw new HsmRefusal('quorum-not-set', null, `service ${service} needs no approval on this HSM`);
  }
  node.tokens = currentTokens(node, nowMs);
  if (
    client === 'sdk5' &&
    node.tokens.some((each) => each.client === 'sdk5' && each.user === user.name && each.service === service)
  ) {
    throw new HsmRefusal('token-active', null, `${user.name} already has a token for service ${service}`);
  }
  return addToken(node, { ...request, required: node.mValues[service] });
}

interface NewToken extends Omit<TokenRequest, 'service'> {
  readonly service: QuorumService | KeyService;
  readonly required: number;
  readonly keyHandle?: number;
}

/**
 * Stores a new token. A user may have several tokens for one key, and each is valid for one use. The limit of one token
 * for each service does not apply to keys. Throws HsmRefusal `token-store-full`.
 */
export function addToken(node: NodeRecord, { user, nowMs, ...token }: NewToken): TokenRecord {
  node.tokens = currentTokens(node, nowMs);
  makeRoom(node, nowMs);
  const newToken: TokenRecord = {
    ...token,
    id: node.nextTokenId,
    nonce: randomBytes(16).toString('hex'),
    user: user.name,
    requestedAtMs: nowMs,
    approvers: [],
  };
  node.nextTokenId += 1;
  node.tokens.push(newToken);
  return newToken;
}

/** If the store is full, deletes the oldest token whose validity has expired. */
function makeRoom(node: NodeRecord, nowMs: number): void {
  if (node.tokens.length < STORE_SIZE) return;
  const oldest = node.tokens.findIndex((token) => validityMs(token, nowMs) === 0);
  if (oldest < 0)
    throw new HsmRefusal('token-store-full', null, `the HSM already has ${STORE_SIZE} tokens and accepts no more`);
  node.tokens.splice(oldest, 1);
}

export interface Approving {
  readonly nowMs: number;
  readonly requester: UserRecord;
  /** Returns the crypto user who approves a token for a key. Undefined: the token needs the approval of officers. */
  readonly approverOf?: (token: TokenRecord, approval: TokenApproval) => UserRecord | undefined;
}

/**
 * Adds all approvals, or none if one of them is refused. Throws HsmRefusal `token-unknown` (also for a token that was
 * used or that belongs to another HSM), `token-expired`, `approver-type`, `approver-unknown`, `approver-twice` or
 * `signature-invalid`.
 */
export function approveToken(
  node: NodeRecord,
  signed: Uint8Array,
  approvals: readonly TokenApproval[],
  { nowMs, requester, approverOf }: Approving,
): void {
  const token = tokenInFile(signed, node.tokens);
  // Officers cannot approve tokens for keys. Crypto users can submit approvals only for their own tokens.
  const isOthers = isOfficer(requester) ? token?.keyHandle !== undefined : token?.user !== requester.name;
  if (token === undefined || isOthers) {
    throw new HsmRefusal('token-unknown', null, 'the HSM does not have the token of this token file');
  }
  if (!currentTokens(node, nowMs).includes(token))
    throw new HsmRefusal('token-expired', null, 'the token is no longer valid');
  const approvers = [...token.approvers];
  for (const approval of approvals) {
    const officer = approverOf?.(token, approval) ?? approver(node, approval);
    if (approvers.includes(officer.name)) {
      throw new HsmRefusal('approver-twice', null, `${officer.name} has already approved this token`);
    }
    if (officer.quorumKey === null || !isSigned(signed, approval.signature, officer.quorumKey)) {
      throw new HsmRefusal(
        'signature-invalid',
        null,
        `the signature of ${officer.name} does not match this token file`,
      );
    }
    approvers.push(officer.name);
  }
  token.approvers = approvers;
}

function approver(node: NodeRecord, { user, type }: TokenApproval): UserRecord {
  if (type !== 'CO') throw new HsmRefusal('approver-type', null, 'only officers approve user management');
  const name = user.toLowerCase();
  const officer = node.users.find((each) => each.name.toLowerCase() === name && isOfficer(each));
  if (officer !== undefined && officer.quorumKey !== null) return officer;
  throw new HsmRefusal('approver-unknown', null, `${user} is not an officer with a quorum key on this HSM`);
}

const isOfficer = (user: UserRecord): boolean => user.type === 'CO' || user.type === 'PCO';

export interface Spending {
  readonly user: UserRecord;
  readonly service: QuorumService;
  /** Id of the session that makes the change. Only tokens of this session count. */
  readonly session: string;
  readonly nowMs: number;
}

/**
 * Uses up the oldest token with enough approvals. Does nothing if the service needs no approval. Throws HsmRefusal
 * RET_MXN_AUTH_FAILED if there is no such token.
 */
export function spendApproval(node: NodeRecord, spending: Spending): void {
  const { user, service, session, nowMs } = spending;
  const needed = node.mValues[service];
  if (needed < M_RANGE.least) return;
  const tokens = currentTokens(node, nowMs);
  const approvedToken = tokens.find(
    (token) =>
      token.service === service &&
      token.user === user.name &&
      token.session === session &&
      token.approvers.length >= needed,
  );
  if (approvedToken === undefined) throw missing();
  node.tokens = tokens.filter((token) => token !== approvedToken);
}

/**
 * Sets the quorum value of a service. Once service 4 has a value, every change needs an approved token of service 4.
 * Before that, each service can get its first value without approval, but the value cannot be changed. Throws
 * HsmRefusal `m-value` or RET_MXN_AUTH_FAILED.
 */
export function setMValue(node: NodeRecord, m: number, spending: Spending & { readonly target: QuorumService }): void {
  const officers = node.users.filter(isOfficer).length;
  if (!Number.isInteger(m) || m < M_RANGE.least || m > Math.min(M_RANGE.most, officers)) {
    throw new HsmRefusal(
      'm-value',
      null,
      `a quorum must be 2 to 8, and not more than the number of officers (${officers})`,
    );
  }
  if (node.mValues[4] >= M_RANGE.least) spendApproval(node, { ...spending, service: 4 });
  else if (node.mValues[spending.target] >= M_RANGE.least) throw missing();
  node.mValues[spending.target] = m;
}
