/**
 * The statement of a simulated HSM about one of its keys, and its signature. hsm-certificates.ts creates the keys that
 * sign, and attestation-check.ts checks the answer.
 */
import { createPublicKey, sign } from 'node:crypto';
import type { AttestationStatement } from '../../adapters/cloudhsm/admin/admin-tool.ts';
import { keyTypeOf } from '../../adapters/pkcs11/module/attribute-codec.ts';
import { CKO } from '../../adapters/pkcs11/module/constants.ts';
import { canonicalJson } from '../../primitives/encoding/canonical-json.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import { FLAG } from '../pkcs11/attributes.ts';
import { asymmetricKey, checkValue, has, type SimulatedObject } from '../pkcs11/simulated-object.ts';
import type { Attestation } from './cluster.ts';
import type { ClusterIdentity } from './hsm-certificates.ts';
import { HsmRefusal } from './hsm-refusal.ts';

/**
 * The statement that a simulated HSM signs is canonical JSON (RFC 8785), so each statement has exactly one encoding.
 * The format is keyferry's own, because the vendor's format is not published.
 */
const FORMAT = 'keyferry-simulated-attestation-1';

export function encodeStatement(statement: AttestationStatement): Uint8Array {
  return new TextEncoder().encode(canonicalJson({ format: FORMAT, ...statement }));
}

const isText = (value: unknown): boolean => typeof value === 'string';
const isFlag = (value: unknown): boolean => typeof value === 'boolean';
const isCount = (value: unknown): boolean => Number.isSafeInteger(value);
const orNull = (is: (value: unknown) => boolean) => (value: unknown) => value === null || is(value);
const oneOf =
  (...values: readonly string[]) =>
  (value: unknown) =>
    typeof value === 'string' && values.includes(value);

const FIELDS: Readonly<Record<keyof AttestationStatement, (value: unknown) => boolean>> = {
  nonce: isText,
  cluster: isText,
  serial: isText,
  node: isCount,
  firmware: isText,
  handle: isCount,
  class: oneOf('secret', 'public', 'private'),
  type: isText,
  kcv: orNull(isText),
  spkiSha256: orNull(isText),
  local: isFlag,
  extractable: orNull(isFlag),
  sensitive: orNull(isFlag),
  neverExtractable: orNull(isFlag),
};

/** Null if the bytes are not a statement of this format, or not in its canonical form. */
export function decodeStatement(bytes: Uint8Array): AttestationStatement | null {
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch {
    return null;
  }
  if (typeof value !== 'object' || value === null) return null;
  const { format, ...fields } = value as Readonly<Record<string, unknown>>;
  const statement = fields as unknown as AttestationStatement;
  const isWhole =
    format === FORMAT &&
    Object.keys(fields).length === Object.keys(FIELDS).length &&
    Object.entries(FIELDS).every(([name, is]) => is(fields[name]));
  return isWhole && Buffer.compare(encodeStatement(statement), bytes) === 0 ? statement : null;
}

/** The statement comes from the key itself, not from what PKCS#11 shows, so that the two can be compared. */
type KeyStatement = Omit<AttestationStatement, 'nonce' | 'cluster' | 'serial' | 'node' | 'firmware' | 'handle'>;

function keyStatement(key: SimulatedObject): KeyStatement {
  const isPublic = key.class === CKO.PUBLIC_KEY;
  const isSecret = key.class === CKO.SECRET_KEY;
  const kcv = isSecret ? checkValue(key.keyType, key.material) : null;
  return {
    class: isPublic ? 'public' : isSecret ? 'secret' : 'private',
    type: keyTypeOf(key.keyType),
    kcv: kcv === null ? null : Buffer.from(kcv).toString('hex'),
    spkiSha256: isSecret ? null : spkiSha256(spkiOf(key)),
    local: has(key, FLAG.LOCAL),
    extractable: isPublic ? null : has(key, FLAG.EXTRACTABLE),
    sensitive: isPublic ? null : has(key, FLAG.SENSITIVE),
    neverExtractable: isPublic ? null : has(key, FLAG.NEVER_EXTRACTABLE),
  };
}

function spkiOf(key: SimulatedObject): Uint8Array {
  const keyObject = asymmetricKey(key);
  const publicKey = keyObject.type === 'public' ? keyObject : createPublicKey(keyObject);
  return new Uint8Array(publicKey.export({ type: 'spki', format: 'der' }));
}

export interface StatementRequest {
  readonly identity: ClusterIdentity;
  readonly record: { readonly id: string; readonly serial: string };
  readonly node: { readonly id: number };
  readonly firmware: string;
  readonly nonce: Uint8Array;
  readonly handle: number;
  readonly key: SimulatedObject;
}

/** Throws HsmRefusal `no-identity` if the HSM has no key to sign with. */
export function signStatement(request: StatementRequest): Attestation {
  const { identity, record, node, firmware, handle } = request;
  const hsm = identity.hsms[node.id];
  if (hsm === undefined) throw new HsmRefusal('no-identity', null, `HSM ${node.id} has no key to sign with`);
  const statement = encodeStatement({
    nonce: Buffer.from(request.nonce).toString('hex'),
    cluster: record.id,
    serial: record.serial,
    node: node.id,
    firmware,
    handle,
    ...keyStatement(request.key),
  });
  const signature = new Uint8Array(sign('sha256', statement, hsm.privateKey));
  return { statement, signature, chain: hsm.chain };
}
