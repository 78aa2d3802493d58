/**
 * A masked object is a key with its attributes, owner, sharing and approvals, encrypted under the cluster's masking key
 * (user guide, key_mgmt_util extractMaskedObject and insertMaskedObject). Only the same cluster and its clones can
 * decrypt a masked object. A clone is a cluster whose state folder began as a copy. The vendor's format is not
 * published. The simulator's format is MAGIC, a nonce, and AES-256-GCM over the users and the key.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { FLAG } from '../pkcs11/attributes.ts';
import { PackedObject, packObject } from '../pkcs11/packed-object.ts';
import { copyOf, type SimulatedObject } from '../pkcs11/simulated-object.ts';
import { newUid } from '../pkcs11/template.ts';
import { handleOf, onNode, ownerOf, sharedWith } from './cluster-keys.ts';
import type { ClusterRecord, NodeRecord, UserRecord } from './cluster-record.ts';
import { HsmRefusal } from './hsm-refusal.ts';

const MAGIC = Buffer.from('keyferry masked object 1\0', 'latin1');
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** A user by id and name. Both are needed, because a clone may have given the id to another user. */
type Person = Pick<UserRecord, 'id' | 'name'>;

interface MaskedKey {
  readonly key: SimulatedObject;
  readonly owner: Person;
  readonly sharers: readonly Person[];
}

const maskingKey = (record: ClusterRecord): Buffer => Buffer.from(record.maskingKey, 'hex');

/** Encrypts a key as it is on this node. Throws HsmRefusal `key-of-session`. */
export function maskFrom(record: ClusterRecord, node: NodeRecord, object: SimulatedObject): Uint8Array {
  const key = onNode(node, object);
  const { owner, sharers } = peopleOf(node, object);
  if (key.session !== 0) throw new HsmRefusal('key-of-session', null, 'a session key cannot leave its HSM');
  const people = Buffer.from(JSON.stringify([owner, ...sharers].map(({ id, name }) => [id, name])), 'utf8');
  const length = Buffer.alloc(4);
  length.writeUInt32BE(people.length);
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv('aes-256-gcm', maskingKey(record), nonce);
  cipher.setAAD(MAGIC);
  const body = [length, people, packObject(key)].map((part) => cipher.update(part));
  return new Uint8Array(Buffer.concat([MAGIC, nonce, ...body, cipher.final(), cipher.getAuthTag()]));
}

/**
 * Decrypts a masked object. The returned key is not stored yet. It has a new uid, but still its old handle. Throws
 * HsmRefusal `masked-object`.
 */
export function unmaskKey(record: ClusterRecord, masked: Uint8Array): MaskedKey {
  const bytes = Buffer.from(masked);
  const isOfForm =
    bytes.length > MAGIC.length + NONCE_BYTES + TAG_BYTES && bytes.subarray(0, MAGIC.length).equals(MAGIC);
  if (!isOfForm) throw new HsmRefusal('masked-object', null, 'this is not a masked object');
  const plaintext = decryptOrNull(maskingKey(record), bytes.subarray(MAGIC.length));
  if (plaintext === null) {
    throw new HsmRefusal('masked-object', null, 'the masked object belongs to another cluster, or was changed');
  }
  const peopleEnd = 4 + plaintext.readUInt32BE(0);
  const people = JSON.parse(plaintext.toString('utf8', 4, peopleEnd)) as [number, string][];
  const [owner, ...sharers] = people.map(([id, name]): Person => ({ id, name }));
  if (owner === undefined) throw new Error('the masked object has no owner');
  const packed = new PackedObject(plaintext.subarray(peopleEnd));
  return { key: copyOf(packed, { uid: newUid(), flags: packed.flags | FLAG.TOKEN }), owner, sharers };
}

function decryptOrNull(wrapping: Buffer, bytes: Buffer): Buffer | null {
  const cipher = createDecipheriv('aes-256-gcm', wrapping, bytes.subarray(0, NONCE_BYTES));
  cipher.setAAD(MAGIC);
  cipher.setAuthTag(bytes.subarray(-TAG_BYTES));
  try {
    return Buffer.concat([cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]);
  } catch {
    return null;
  }
}

/** The owner of a key and the users it is shared with, on this node. */
function peopleOf(node: NodeRecord, key: SimulatedObject): { readonly owner: Person; readonly sharers: Person[] } {
  const personOf = (id: number): Person => ({ id, name: node.users.find((user) => user.id === id)?.name ?? '' });
  return { owner: personOf(ownerOf(key) ?? 0), sharers: sharedWith(node, handleOf(key)).map(personOf) };
}

/** True if every HSM that is up still has a crypto user with this id and name. */
export function userExists(record: ClusterRecord, { id, name }: Person): boolean {
  const up = record.nodes.filter(({ isUp }) => isUp);
  return up.every(({ users }) => users.some((user) => user.type === 'CU' && user.id === id && user.name === name));
}
