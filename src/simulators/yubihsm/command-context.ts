/**
 * The state and permissions of one command: it finds objects, checks domains and capabilities, and collects changes.
 * The changes are stored only if the whole command succeeds. The rules are in Yubico's core concepts (Capability,
 * Delegated Capability, Domain).
 */
import { randomInt } from 'node:crypto';
import { NO_OBJECT } from '../../adapters/yubihsm/commands/audit-log.ts';
import { type ByteReader, ByteWriter, WireError } from '../../adapters/yubihsm/wire/bytes.ts';
import { type CapabilityName, capabilitiesBeyond, hasCapability } from '../../adapters/yubihsm/wire/capabilities.ts';
import {
  DEVICE_ERROR,
  type DeviceErrorName,
  deviceErrorName,
  type FirmwareVersion,
} from '../../adapters/yubihsm/wire/frame.ts';
import { ANY_ID, type ObjectHeader } from '../../adapters/yubihsm/wire/objects.ts';
import type { Authority } from '../../adapters/yubihsm/yubihsm.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type Change, type DeviceState, objectKey, pagesOf, STORAGE, type StoredObject } from './device-state.ts';
import { hasAlgorithm } from './firmware.ts';

/**
 * The device refuses a command with one of its own error codes. Inside a session, the code is sent as an encrypted
 * error frame.
 */
export class DeviceRefusal extends Error {
  override readonly name = 'DeviceRefusal';
  readonly error: number;

  constructor(error: number) {
    super(deviceErrorName(error));
    this.error = error;
  }
}

export function refuse(name: DeviceErrorName): never {
  throw new DeviceRefusal(DEVICE_ERROR[name]);
}

const LAST_ID = 0xfffe;

export interface NewObject extends ObjectHeader {
  readonly type: number;
  readonly delegated: bigint;
}

export class CommandContext {
  readonly state: DeviceState;
  readonly firmware: FirmwareVersion;
  readonly session: SessionIdentity;
  readonly changes: Change[] = [];
  /** The two object ids that the audit log records. */
  targetKey: number = NO_OBJECT;
  secondKey: number = NO_OBJECT;

  constructor(state: DeviceState, firmware: FirmwareVersion, session: SessionIdentity) {
    this.state = state;
    this.firmware = firmware;
    this.session = session;
  }

  requireOnSession(capability: CapabilityName): void {
    if (!hasCapability(this.session.capabilities, capability)) refuse('insufficient-permissions');
  }

  /** Finds an object. Objects that share no domain with the session count as missing. */
  object(type: number, id: number): StoredObject {
    if (this.targetKey === NO_OBJECT) this.targetKey = id;
    else this.secondKey = id;
    const object = this.state.objects.get(objectKey(type, id));
    return object === undefined || (object.domains & this.session.domains) === 0 ? refuse('object-not-found') : object;
  }

  /**
   * Finds an object to use it. Both the session and the object need the capability. Like the real device, it checks the
   * object's algorithm before the object's capabilities.
   */
  use(
    type: number,
    id: number,
    capability: CapabilityName,
    hasRightAlgorithm: (algorithm: number) => boolean = () => true,
  ): StoredObject {
    this.requireOnSession(capability);
    const object = this.object(type, id);
    if (!hasRightAlgorithm(object.algorithm)) refuse('invalid-data');
    return hasCapability(object.capabilities, capability) ? object : refuse('insufficient-permissions');
  }

  /** All objects that share a domain with the session. */
  visibleObjects(): readonly StoredObject[] {
    return [...this.state.objects.values()].filter(({ domains }) => (domains & this.session.domains) !== 0);
  }

  requireAlgorithm(algorithm: number): void {
    if (!hasAlgorithm(this.firmware, algorithm)) refuse('invalid-data');
    if (this.state.algorithmSettings.get(algorithm) === 0) refuse('algorithm-disabled');
  }

  /** Checks that this session may create the object, and returns the id that it will have. */
  admit(object: NewObject): number {
    this.requireAlgorithm(object.algorithm);
    if (object.domains === 0) refuse('invalid-data');
    if ((object.domains & ~this.session.domains) !== 0) refuse('insufficient-permissions');
    this.requireWithin(object.capabilities, this.session.delegated);
    this.requireWithin(object.delegated, this.session.delegated);
    return this.freeId(object.type, object.id);
  }

  requireWithin(capabilities: bigint, allowed: bigint): void {
    if (capabilitiesBeyond(capabilities, allowed) !== 0n) refuse('insufficient-permissions');
  }

  /** Returns the id if it is free. If `id` is 0, the device chooses a free id. */
  freeId(type: number, id: number): number {
    if (id > LAST_ID) refuse('invalid-id');
    if (id !== ANY_ID) {
      if (this.state.objects.has(objectKey(type, id))) refuse('object-exists');
      return id;
    }
    for (;;) {
      const picked = randomInt(1, LAST_ID + 1);
      if (!this.state.objects.has(objectKey(type, picked))) return picked;
    }
  }

  /** Stores the object with the next sequence number of its id. Refuses with `storage-failed` if the device is full. */
  store(object: Omit<StoredObject, 'sequence'>): StoredObject {
    const key = objectKey(object.type, object.id);
    const last = this.state.sequences.get(key);
    const stored = { ...object, sequence: last === undefined ? 0 : (last + 1) & 0xff };
    const others = [...this.state.objects].filter(([otherKey]) => otherKey !== key).map(([, other]) => other);
    const pages = others.reduce((sum, other) => sum + pagesOf(other), pagesOf(stored));
    if (others.length >= STORAGE.records || pages > STORAGE.pages) refuse('storage-failed');
    this.changes.push({ kind: 'put', object: stored });
    if (this.targetKey === NO_OBJECT) this.targetKey = stored.id;
    else this.secondKey = stored.id;
    return stored;
  }

  remove(object: StoredObject): void {
    const { type, id, sequence } = object;
    this.changes.push({ kind: 'remove', object: { type, id, sequence } });
  }
}

/**
 * The error code with which the device answers this error. Null for bugs of the simulator, which must not look like an
 * answer.
 */
export function errorByteOf(error: unknown): number | null {
  if (error instanceof DeviceRefusal) return error.error;
  if (error instanceof WireError) return DEVICE_ERROR['wrong-length'];
  // If the state cannot be written, no change has taken effect.
  return error instanceof KeyferryError ? DEVICE_ERROR['storage-failed'] : null;
}

export interface CommandHandler {
  readonly code: number;
  /** The session needs this capability. It is checked before the payload is read. */
  readonly capability?: CapabilityName;
  /**
   * Returns the payload of the reply. It refuses by throwing a DeviceRefusal. A payload that is too short causes a
   * WireError, which is answered as wrong length. Changes are added to the context and stored after this function has
   * returned.
   */
  run(request: ByteReader, context: CommandContext): Uint8Array | Promise<Uint8Array>;
}

export const NOTHING = new Uint8Array(0);

export const idReply = (id: number): Uint8Array => new ByteWriter().u16(id).toBytes();

export const typeAndIdReply = (type: number, id: number): Uint8Array => new ByteWriter().u8(type).u16(id).toBytes();

/**
 * The rights of a session. They are copied from the authentication key when the session opens, so a later change of the
 * key affects only new sessions.
 */
export type SessionIdentity = Authority;
