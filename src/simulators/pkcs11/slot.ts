/**
 * A slot shows one partition, or the partitions of an HA group. It knows who is logged in, which objects are visible,
 * and their handles. An HA slot has its own handles. Objects created through it are stored on every member, and the
 * objects of all members are visible.
 */
import { CKA, CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Attribute, Handle } from '../../adapters/pkcs11/module/cryptoki.ts';
import { FLAG, readUlong, sameBytes } from './attributes.ts';
import { refuse } from './direct-cryptoki.ts';
import type { HandleSpace, Partition, Role } from './partition.ts';
import type { TokenPersonality } from './personality.ts';
import { has, readAttribute, type SimulatedObject } from './simulated-object.ts';

/**
 * cipher: the key encrypts or decrypts data.
 * use: the key signs, or it wraps or unwraps other keys.
 * wrap-out: the key itself is wrapped and leaves the device.
 */
export type Act = 'cipher' | 'use' | 'wrap-out' | 'destroy' | 'change';

export interface Authority {
  /** The CKF_… flags about PINs that C_GetTokenInfo returns. */
  tokenFlags(): number;
  /** Checks a login. The token's own PINs are not used. */
  login(role: Role, pin: string): void;
  /**
   * For private objects, this is called only while a user is logged in. Objects that are not yet stored on the device
   * are visible.
   */
  isVisible(object: SimulatedObject): boolean;
  /**
   * The object as the logged-in user sees it: the object itself, or a copy with other attributes but the same uid and
   * index.
   */
  view(object: SimulatedObject): SimulatedObject;
  permit(object: SimulatedObject, act: Act): void;
  /**
   * Called before new objects are stored. Adds the device's internal attributes, which have vendor-defined numbers and
   * are never shown.
   */
  stamp(objects: readonly SimulatedObject[]): void;
  /** Called after an object was destroyed. */
  removed(object: SimulatedObject): void;
}

/**
 * Assigns an index to every object of this process. All slots share it, so that the members of an HA group use the same
 * index for the same object.
 */
export class ObjectIndex {
  readonly uids: number[] = [];
  readonly #indexes = new Map<number, number>();
  /** True if several partitions may hold an object with the same uid. Only then must `add` look up its index. */
  readonly #isShared: boolean;

  constructor(isShared: boolean) {
    this.#isShared = isShared;
  }

  add(object: SimulatedObject): void {
    const existingIndex = this.#isShared ? this.#indexes.get(object.uid) : undefined;
    object.index = existingIndex ?? this.uids.length;
    if (existingIndex !== undefined) return;
    this.uids.push(object.uid);
    if (this.#isShared) this.#indexes.set(object.uid, object.index);
  }
}

/** Handles of HandleSpace are smaller than this number. */
const HANDLES = 0x8000_0000;

export interface SlotParts {
  readonly token: TokenPersonality;
  readonly partitions: readonly Partition[];
  readonly objects: ObjectIndex;
  readonly handles: HandleSpace;
  /** Absent: the token has one user, who may do everything. */
  readonly authority?: Authority;
  readonly isWriteProtected?: boolean;
  readonly keepsHandles?: boolean;
}

export class Slot {
  readonly token: TokenPersonality;
  readonly partitions: readonly Partition[];
  readonly authority: Authority | null;
  readonly isWriteProtected: boolean;
  readonly #keepsHandles: boolean;
  #login: Role | null = null;
  /** Number of logins that have ended. It is part of the handles of private objects. */
  #endedLogins = 0;
  readonly #objects: ObjectIndex;
  readonly #handles: HandleSpace;
  readonly #sessionObjects = new Map<number, SimulatedObject>();

  constructor(parts: SlotParts) {
    this.token = parts.token;
    this.partitions = parts.partitions;
    this.authority = parts.authority ?? null;
    this.isWriteProtected = parts.isWriteProtected ?? false;
    this.#keepsHandles = parts.keepsHandles ?? false;
    this.#objects = parts.objects;
    this.#handles = parts.handles;
  }

  refresh(): void {
    for (const partition of this.partitions) partition.refresh();
  }

  get login(): Role | null {
    return this.#login;
  }

  /**
   * When a login ends, all handles of private objects become invalid. They stay invalid after the next login
   * (pkcs11-base §5.6, C_Logout).
   */
  set login(role: Role | null) {
    if (role === null && this.#login !== null && !this.#keepsHandles) this.#endedLogins += 1;
    this.#login = role;
  }

  handleOf(object: SimulatedObject): Handle {
    const number = this.#handles.handleOf(object.index);
    return BigInt(has(object, FLAG.PRIVATE) ? number + this.#endedLogins * HANDLES : number);
  }

  /**
   * Private objects are visible only while the user is logged in. The security officer sees only public objects
   * (pkcs11-base §2.4).
   */
  isVisible(object: SimulatedObject): boolean {
    if (has(object, FLAG.PRIVATE) && this.login !== 'user') return false;
    return this.authority === null || this.authority.isVisible(object);
  }

  /** Refuses if the logged-in user may see the object but may not perform this act with it. */
  permit(object: SimulatedObject, act: Act): void {
    this.authority?.permit(object, act);
  }

  /** Returns the object of a handle. Refuses with `invalid` if the object does not exist or is not visible. */
  resolve(handle: Handle, invalid: number): SimulatedObject {
    const number = Number(handle) % HANDLES;
    if (number === 0) refuse(invalid);
    const uid = this.#objects.uids[this.#handles.indexOf(number)];
    const object = uid === undefined ? undefined : this.#find(uid);
    if (object === undefined || !this.isVisible(object) || this.handleOf(object) !== handle) refuse(invalid);
    return this.authority === null ? object : this.authority.view(object);
  }

  #find(uid: number): SimulatedObject | undefined {
    for (const partition of this.partitions) {
      partition.refresh(true);
      const object = partition.objects.get(uid);
      if (object !== undefined) return object;
    }
    return this.#sessionObjects.get(uid);
  }

  /** Checks limits and ids for all objects first, so that either all of them are added or none. */
  add(objects: readonly SimulatedObject[]): void {
    for (const object of objects) {
      if (object.session !== 0) continue;
      this.#requireWritable();
      for (const partition of this.partitions) {
        partition.refresh(true);
        partition.checkRoom(object.class, object.value(CKA.ID), objects.length);
      }
    }
    this.authority?.stamp(objects);
    const lasting = objects.filter(({ session }) => session === 0);
    if (lasting.length > 0) for (const partition of this.partitions) partition.put(...lasting);
    for (const object of objects) {
      if (object.session === 0) continue;
      this.#objects.add(object);
      this.#sessionObjects.set(object.uid, object);
    }
  }

  #requireWritable(): void {
    if (this.isWriteProtected) refuse(CKR.TOKEN_WRITE_PROTECTED);
  }

  /** Replaces the stored object that has the same uid. */
  update(object: SimulatedObject): void {
    if (object.session !== 0) {
      this.#sessionObjects.set(object.uid, object);
      return;
    }
    this.#requireWritable();
    for (const partition of this.partitions) {
      if (partition.objects.has(object.uid)) partition.put(object);
    }
  }

  remove(object: SimulatedObject): void {
    if (object.session === 0) this.#requireWritable();
    this.#sessionObjects.delete(object.uid);
    for (const partition of this.partitions) partition.remove(object.uid);
    this.authority?.removed(object);
  }

  /**
   * Turns a session object into a token object. `object` is its copy with CKA_TOKEN set. The handle stays valid after
   * the session ends.
   */
  promote(object: SimulatedObject): void {
    this.#requireWritable();
    for (const partition of this.partitions) {
      partition.checkRoom(object.class, object.value(CKA.ID));
      partition.put(object);
    }
    this.#sessionObjects.delete(object.uid);
  }

  sessionObjects(): Iterable<SimulatedObject> {
    return this.#sessionObjects.values();
  }

  /** Deletes the session objects for which `isOver` returns true. */
  endSessionObjects(isOver: (object: SimulatedObject) => boolean): void {
    for (const object of this.#sessionObjects.values()) if (isOver(object)) this.#sessionObjects.delete(object.uid);
  }

  /** Returns the handles of matching objects, in no particular order. Reads the changes of other processes first. */
  find(template: readonly Attribute[], limit = Number.POSITIVE_INFINITY): Handle[] {
    this.refresh();
    const matchers = template.map((attribute) => matcher(attribute));
    const handles: number[] = [];
    const seen = this.partitions.length > 1 ? new Set<number>() : null;
    const look = (object: SimulatedObject): void => {
      if (handles.length >= limit || !this.isVisible(object) || seen?.has(object.uid) === true) return;
      seen?.add(object.uid);
      const viewed = this.authority === null ? object : this.authority.view(object);
      for (const matches of matchers) if (!matches(viewed)) return;
      handles.push(Number(this.handleOf(object)));
    };
    for (const partition of this.partitions) for (const object of partition.objects.values()) look(object);
    for (const object of this.#sessionObjects.values()) look(object);
    return handles.sort((a, b) => a - b).map((handle) => BigInt(handle));
  }
}

/**
 * CKA_CLASS, CKA_KEY_TYPE, CKA_LABEL and CKA_ID have fast paths, because inventories search by them. A sensitive value
 * never matches.
 */
function matcher({ type, value }: Attribute): (object: SimulatedObject) => boolean {
  if (type === CKA.CLASS) {
    const cls = readUlong(value) ?? refuse(CKR.ATTRIBUTE_VALUE_INVALID);
    return (object) => object.class === cls;
  }
  if (type === CKA.KEY_TYPE) {
    const keyType = readUlong(value) ?? refuse(CKR.ATTRIBUTE_VALUE_INVALID);
    return (object) => object.keyType === keyType;
  }
  if (type === CKA.LABEL || type === CKA.ID) {
    return (object) => {
      const own = object.value(type);
      return own === undefined ? value.length === 0 : sameBytes(own, value);
    };
  }
  return (object) => {
    const own = readAttribute(object, type);
    return own instanceof Uint8Array && sameBytes(own, value);
  };
}
