/** The contents of one token: its PINs with their failure counters, and its objects. */
import { createHash, randomBytes } from 'node:crypto';
import { CKA, CKO, CKR } from '../../adapters/pkcs11/module/constants.ts';
import { StateFile, type StateValue } from '../state-file.ts';
import { refuse } from './direct-cryptoki.ts';
import { PackedObject, packObject } from './packed-object.ts';
import type { Personality, TokenPersonality } from './personality.ts';
import type { SimulatedObject } from './simulated-object.ts';

/** The state of one role's PIN. `failures` counts wrong PINs in a row. */
interface PinState {
  readonly salt: string;
  /** A salted hash. Null: the role has no PIN and cannot log in. */
  readonly hash: string | null;
  readonly failures: number;
}

const hashPin = (salt: string, pin: string): string =>
  createHash('sha256').update(salt).update('\0').update(pin).digest('hex');

function newPin(pin: string | null): PinState {
  const salt = randomBytes(16).toString('hex');
  return { salt, hash: pin === null ? null : hashPin(salt, pin), failures: 0 };
}

export class Partition {
  readonly objects = new Map<number, PackedObject>();
  readonly #file: StateFile;
  readonly #personality: Personality;
  readonly #maxFailedLogins: number;
  /** Called for every object that is new to this process. It assigns the object's index in the handle space. */
  readonly #onNewObject: (object: SimulatedObject) => void;
  /** Number of objects in each class, for the key limits. */
  readonly #counts = new Map<number, number>();
  /** Number of objects for each `class/id`. Only filled if the device requires unique ids. */
  readonly #ids = new Map<string, number>();
  readonly #pins = new Map<string, PinState>();

  constructor(
    personality: Personality,
    token: TokenPersonality,
    options: { readonly stateDir: string | null; readonly onNewObject: (object: SimulatedObject) => void },
  ) {
    this.#personality = personality;
    this.#maxFailedLogins = token.maxFailedLogins;
    this.#onNewObject = options.onNewObject;
    const apply = (value: StateValue, id: string): void => this.#apply(value, id);
    this.#file = new StateFile({ stateDir: options.stateDir, name: token.serial, apply });
    if (this.#pins.size > 0) return;
    this.#file.change((put) => {
      // Another process may have created the token since the file was opened.
      if (this.#pins.size > 0) return;
      put('user', JSON.stringify(newPin(token.userPin)));
      put('officer', JSON.stringify(newPin(token.officerPin)));
    });
  }

  /** The records `user` and `officer` hold PINs. All other records hold objects. */
  #apply(value: StateValue, id: string): void {
    if (typeof value === 'string') {
      this.#pins.set(id, JSON.parse(value));
      return;
    }
    const object = new PackedObject(value);
    if (object.isDeleted) this.#forget(object.uid);
    else this.#remember(object);
  }

  #remember(object: PackedObject): void {
    const existingObject = this.objects.get(object.uid);
    if (existingObject === undefined) {
      this.#onNewObject(object);
      this.#count(object, 1);
      this.objects.set(object.uid, object);
      return;
    }
    // The object was changed or read again. It keeps its identity, so that handles and parsed keys stay valid.
    this.#count(existingObject, -1);
    existingObject.replaceBy(object);
    this.#count(existingObject, 1);
  }

  #forget(uid: number): void {
    const object = this.objects.get(uid);
    if (object === undefined) return;
    this.objects.delete(uid);
    this.#count(object, -1);
  }

  #count(object: SimulatedObject, change: 1 | -1): void {
    this.#counts.set(object.class, (this.#counts.get(object.class) ?? 0) + change);
    if (!this.#personality.uniqueIds) return;
    const key = idKey(object.class, object.value(CKA.ID));
    if (key !== null) this.#ids.set(key, (this.#ids.get(key) ?? 0) + change);
  }

  /**
   * Reads the changes of other processes. With `isLazy`, it may skip the read and return a state that is a few
   * milliseconds old.
   */
  refresh(isLazy = false): void {
    this.#file.refresh(isLazy);
  }

  /**
   * Refuses with CKR_DEVICE_MEMORY if a key limit is reached, and with the personality's `duplicateId` if the id is
   * taken.
   */
  checkRoom(cls: number, id: Uint8Array | undefined, more = 1): void {
    for (const limit of this.#personality.keyLimits) {
      if (!limit.classes.includes(cls)) continue;
      const used = limit.classes.reduce((sum, each) => sum + (this.#counts.get(each) ?? 0), 0);
      if (used + more > limit.count) refuse(limit.refusal ?? CKR.DEVICE_MEMORY);
    }
    // https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-certificate-storage-attributes.html: the ids of
    // certificates need not be unique.
    if (!this.#personality.uniqueIds || cls === CKO.CERTIFICATE) return;
    const key = idKey(cls, id);
    if (key !== null && (this.#ids.get(key) ?? 0) > 0) refuse(this.#personality.refusals.duplicateId);
  }

  /** Stores all of these objects or none, also if the file cannot be written or the process is killed. */
  put(...objects: readonly SimulatedObject[]): void {
    this.#file.change((put) => {
      for (const object of objects) put(String(object.uid), packObject(object));
    });
    for (const object of objects) object.index = this.objects.get(object.uid)?.index ?? object.index;
  }

  remove(uid: number): void {
    this.#file.change((put) => {
      const object = this.objects.get(uid);
      if (object !== undefined) put(String(uid), packObject(object, true));
    });
  }

  pin(role: Role): PinState {
    return this.#pins.get(role) ?? refuse(CKR.GENERAL_ERROR);
  }

  isLocked(role: Role): boolean {
    return this.#maxFailedLogins > 0 && this.pin(role).failures >= this.#maxFailedLogins;
  }

  isFinalTry(role: Role): boolean {
    return this.#maxFailedLogins > 0 && this.pin(role).failures === this.#maxFailedLogins - 1;
  }

  /**
   * Stores the failure counter before it answers. Refuses with CKR_PIN_LOCKED, CKR_PIN_INCORRECT or
   * CKR_USER_PIN_NOT_INITIALIZED.
   */
  checkPin(role: Role, pin: string): void {
    // If two processes fail at the same time, both attempts count, because each counts inside its own change.
    const isRight = this.#file.change((put) => {
      const state = this.pin(role);
      if (state.hash === null) refuse(CKR.USER_PIN_NOT_INITIALIZED);
      if (this.isLocked(role)) refuse(CKR.PIN_LOCKED);
      const isSame = hashPin(state.salt, pin) === state.hash;
      if (!isSame || state.failures > 0)
        put(role, JSON.stringify({ ...state, failures: isSame ? 0 : state.failures + 1 }));
      return isSame;
    });
    if (!isRight) refuse(CKR.PIN_INCORRECT);
  }

  close(): void {
    this.#file.close();
  }
}

function idKey(cls: number, id: Uint8Array | undefined): string | null {
  return id === undefined || id.length === 0
    ? null
    : `${cls}/${Buffer.from(id.buffer, id.byteOffset, id.length).toString('latin1')}`;
}

/** Largest handle: handles are 31-bit numbers. */
const MASK = 0x7fff_ffff;

/** Inverse of an odd number modulo 2^32, by Newton's iteration. */
function inverse(odd: number): number {
  let x = odd;
  for (let i = 0; i < 5; i += 1) x = Math.imul(x, 2 - Math.imul(odd, x));
  return x;
}

/**
 * Maps the index of an object to its handle and back. The order of handles is different in each process, so that no
 * caller relies on it or keeps a handle for the next process. SoftHSM numbers objects in the order in which they are
 * looked up. 0 is CK_INVALID_HANDLE and is never used.
 */
export class HandleSpace {
  readonly #factor: number;
  readonly #inverse: number;
  readonly #shift: number;

  constructor(random: () => number) {
    this.#factor = (Math.floor(random() * 0x4000_0000) << 1) | 1;
    this.#inverse = inverse(this.#factor);
    // One index belongs to handle 0, which must not be used. The shift is chosen so that no process has enough objects
    // to reach this index.
    let shift = 0;
    do shift = Math.floor(random() * MASK);
    while ((Math.imul(shift, this.#inverse) & MASK) < 0x1000_0000);
    this.#shift = shift;
  }

  handleOf(index: number): number {
    return (Math.imul(index, this.#factor) & MASK) ^ this.#shift;
  }

  indexOf(handle: number): number {
    return Math.imul(handle ^ this.#shift, this.#inverse) & MASK;
  }
}

/** The two users of PKCS#11: the normal user and the security officer. */
export type Role = 'user' | 'officer';
