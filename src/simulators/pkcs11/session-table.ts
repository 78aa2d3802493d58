/** The open PKCS#11 sessions of one process, and the logins that belong to their tokens. */
import { CKF, CKR, CKU } from '../../adapters/pkcs11/module/constants.ts';
import type { Authorise, Handle, SlotId, TokenInfo } from '../../adapters/pkcs11/module/cryptoki.ts';
import { FLAG } from './attributes.ts';
import { refuse } from './direct-cryptoki.ts';
import type { Role } from './partition.ts';
import { has } from './simulated-object.ts';
import type { Slot } from './slot.ts';

function roleOf(userType: number): Role {
  if (userType === CKU.USER) return 'user';
  return userType === CKU.SO ? 'officer' : refuse(CKR.USER_TYPE_INVALID);
}

/**
 * The sessions and logins of one process. All sessions are read/write. A login belongs to the token, not to a session
 * (pkcs11-base §2.6.5).
 */
export class SessionTable {
  readonly #slots: ReadonlyMap<SlotId, Slot>;
  readonly #sessions = new Map<number, Slot>();
  /** Sessions with an operation that waits for the PIN of its key. */
  readonly #waiting = new Set<number>();
  #nextSession: number;

  constructor(slots: ReadonlyMap<SlotId, Slot>, firstSession: number) {
    this.#slots = slots;
    this.#nextSession = firstSession;
  }

  slot(id: SlotId): Slot {
    return this.#slots.get(id) ?? refuse(CKR.SLOT_ID_INVALID);
  }

  /** The slot of an open session. */
  of(session: Handle): Slot {
    return this.#sessions.get(Number(session)) ?? refuse(CKR.SESSION_HANDLE_INVALID);
  }

  open(id: SlotId): Handle {
    const slot = this.slot(id);
    if (slot.token.maxSessions > 0 && this.#countOf(slot) >= slot.token.maxSessions) refuse(CKR.SESSION_COUNT);
    const session = this.#nextSession;
    this.#nextSession += 1;
    this.#sessions.set(session, slot);
    return BigInt(session);
  }

  close(session: Handle): void {
    const slot = this.of(session);
    const number = Number(session);
    this.#sessions.delete(number);
    slot.endSessionObjects((object) => object.session === number);
    if (this.#countOf(slot) === 0) slot.login = null;
  }

  closeAll(): void {
    for (const session of [...this.#sessions.keys()]) this.close(BigInt(session));
  }

  /** The sessions stay open. */
  logOutAll(): void {
    for (const [session, slot] of this.#sessions) if (slot.login !== null) this.logout(BigInt(session));
  }

  #countOf(slot: Slot): number {
    let count = 0;
    for (const owner of this.#sessions.values()) if (owner === slot) count += 1;
    return count;
  }

  login(session: Handle, userType: number, pin: string): void {
    const slot = this.of(session);
    if (userType === CKU.CONTEXT_SPECIFIC) {
      if (!this.#waiting.has(Number(session))) refuse(CKR.OPERATION_NOT_INITIALIZED);
      for (const partition of slot.partitions) partition.checkPin('user', pin);
      this.#waiting.delete(Number(session));
      return;
    }
    const role = roleOf(userType);
    if (slot.login === role) refuse(CKR.USER_ALREADY_LOGGED_IN);
    if (slot.login !== null) refuse(CKR.USER_ANOTHER_ALREADY_LOGGED_IN);
    if (slot.authority !== null) slot.authority.login(role, pin);
    else for (const partition of slot.partitions) partition.checkPin(role, pin);
    slot.login = role;
  }

  /**
   * For keys with CKA_ALWAYS_AUTHENTICATE: an operation of this session has begun, and `authorise` logs in for it
   * (pkcs11-base §4.9).
   */
  async awaitPin(session: Handle, authorise: Authorise | undefined): Promise<void> {
    this.#waiting.add(Number(session));
    try {
      await authorise?.();
      if (this.#waiting.has(Number(session))) refuse(CKR.USER_NOT_LOGGED_IN);
    } finally {
      this.#waiting.delete(Number(session));
    }
  }

  /** Deletes the private session objects. Handles of private objects are invalid until the next login. */
  logout(session: Handle): void {
    const slot = this.of(session);
    if (slot.login === null) refuse(CKR.USER_NOT_LOGGED_IN);
    slot.login = null;
    slot.endSessionObjects((object) => has(object, FLAG.PRIVATE));
  }

  tokenInfo(id: SlotId): TokenInfo {
    const { token, partitions, authority, isWriteProtected } = this.slot(id);
    let flags = CKF.RNG | CKF.LOGIN_REQUIRED | CKF.TOKEN_INITIALIZED | (authority?.tokenFlags() ?? 0);
    if (isWriteProtected) flags |= CKF.WRITE_PROTECTED;
    for (const partition of authority === null ? partitions : []) {
      partition.refresh();
      const { hash, failures } = partition.pin('user');
      if (hash !== null) flags |= CKF.USER_PIN_INITIALIZED;
      if (failures > 0) flags |= CKF.USER_PIN_COUNT_LOW;
      if (partition.isFinalTry('user')) flags |= CKF.USER_PIN_FINAL_TRY;
      if (partition.isLocked('user')) flags |= CKF.USER_PIN_LOCKED;
    }
    flags &= ~(token.hiddenFlags ?? 0);
    const { label, serial, manufacturer, model, firmware, maxSessions } = token;
    return { slot: id, label, serial, manufacturer, model, firmware, flags, maxSessions };
  }
}
