/**
 * Carries out planned faults in a simulated PKCS#11 module. Functions have their names from the standard. `C_Encrypt`
 * also covers C_EncryptInit and C_EncryptUpdate.
 */
import { CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../adapters/pkcs11/module/cryptoki.ts';
import { required } from '../../primitives/schema/shape.ts';
import { type FaultPlan as AnyFaultPlan, FaultChooser, faultsSetting, type PlannedFault } from '../planned-faults.ts';
import { refuse } from './direct-cryptoki.ts';

/**
 * latency: answers `ms` later. busy: does nothing and fails with CKR_FUNCTION_FAILED. The next call works. PKCS#11
 * v2.40 has no return value for "busy". full: does nothing and fails with CKR_DEVICE_MEMORY, as if there was no place
 * for another key. lost-reply: does the work, stores it, and then fails with CKR_DEVICE_ERROR. late-reply: does the
 * work immediately and answers `ms` later. disconnect: closes all sessions, which ends the login, and then fails with
 * CKR_SESSION_HANDLE_INVALID. New sessions work at once. late-disconnect: does the work, closes all sessions, and then
 * fails with CKR_DEVICE_ERROR. late-logout: does the work, ends the login, and then fails with CKR_DEVICE_ERROR. The
 * sessions stay open, and find no private object from then on. gone: this call and all later ones fail with
 * CKR_DEVICE_REMOVED until C_Finalize. hang: does nothing, gives no answer for `ms`, and then fails with
 * CKR_DEVICE_REMOVED. In synchronous functions, latency and late-reply block the thread, as a vendor's module does. A
 * hang would block it for too long. During a hang, all calls therefore fail immediately, and `answerOf` delays their
 * errors.
 */
const FAULT_KINDS = [
  'latency',
  'busy',
  'full',
  'lost-reply',
  'late-reply',
  'disconnect',
  'late-disconnect',
  'late-logout',
  'gone',
  'hang',
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

export interface Fault extends PlannedFault {
  /** Name of the function, such as `C_UnwrapKey`, or `*` for every call. */
  readonly call: string;
  readonly kind: FaultKind;
  /**
   * Milliseconds. For latency and late-reply: the delay (default 10). For hang: the time without an answer (default
   * 120,000).
   */
  readonly ms?: number;
}

export type FaultPlan = AnyFaultPlan<Fault>;

/** The functions that a fault may name. */
const FAULT_CALLS = [
  '*',
  'C_OpenSession',
  'C_Login',
  'C_CreateObject',
  'C_DestroyObject',
  'C_GetAttributeValue',
  'C_SetAttributeValue',
  'C_FindObjects',
  'C_Encrypt',
  'C_Decrypt',
  'C_Sign',
  'C_GenerateKey',
  'C_GenerateKeyPair',
  'C_WrapKey',
  'C_UnwrapKey',
] as const;

export const FAULTS_SHAPE = faultsSetting({
  call: required({ kind: 'enum', values: FAULT_CALLS }),
  kind: required({ kind: 'enum', values: FAULT_KINDS }),
});

const DEFAULT_MS = 10;
/** The time for which a device host waits for a vendor's module. */
const HANG_MS = 120_000;

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

const pause = (ms: number): Promise<void> =>
  new Promise((resolve) => {
    setTimeout(resolve, ms);
  });

/** The effects of a fault on all sessions of the module. */
interface FaultyConnection {
  closeSessions(): void;
  logOut(): void;
  /**
   * True during the trials of a plan. Their calls do not count, so that `nth` and a seed find the same calls of the
   * run. `template` is that of a call that may create the first object of a trial.
   */
  isInTrial(template?: readonly Attribute[]): boolean;
}

export class FaultInjector {
  readonly #chooser: FaultChooser<Fault>;
  readonly #connection: FaultyConnection;
  #isGone = false;
  #hang: Promise<void> | null = null;

  constructor(plan: FaultPlan | undefined, connection: FaultyConnection) {
    this.#connection = connection;
    this.#chooser = new FaultChooser(plan, ({ call }) => call);
  }

  /** True if no fault is planned. Calls may then go straight to the device. */
  get isIdle(): boolean {
    return this.#chooser.isIdle;
  }

  /** Resolves when the current hang ends. Null while the module answers. */
  get hang(): Promise<void> | null {
    return this.#hang;
  }

  /** Called by C_Finalize. Afterwards the device works again. */
  reset(): void {
    this.#isGone = false;
    this.#hang = null;
  }

  run<T>(call: string, act: () => T, template?: readonly Attribute[]): T {
    if (this.isIdle) return act();
    const fault = this.#before(call, template);
    if (fault === undefined) return act();
    if (fault.kind === 'hang') this.#beginHang(fault.ms ?? HANG_MS);
    const ms = fault.ms ?? DEFAULT_MS;
    if (fault.kind === 'latency') block(ms);
    const result = act();
    if (fault.kind === 'late-reply') block(ms);
    this.#loseReply(fault);
    return result;
  }

  async runSlow<T>(call: string, act: () => Promise<T>, template?: readonly Attribute[]): Promise<T> {
    const fault = this.#before(call, template);
    if (fault === undefined) return await act();
    const ms = fault.ms ?? (fault.kind === 'hang' ? HANG_MS : DEFAULT_MS);
    if (fault.kind === 'hang') {
      await pause(ms);
      refuse(CKR.DEVICE_REMOVED);
    }
    if (fault.kind === 'latency') await pause(ms);
    const result = await act();
    if (fault.kind === 'late-reply') await pause(ms);
    this.#loseReply(fault);
    return result;
  }

  #loseReply({ kind }: Fault): void {
    if (kind === 'late-disconnect') this.#connection.closeSessions();
    if (kind === 'late-logout') this.#connection.logOut();
    if (kind === 'lost-reply' || kind === 'late-disconnect' || kind === 'late-logout') refuse(CKR.DEVICE_ERROR);
  }

  #beginHang(ms: number): never {
    const hang = pause(ms).then(() => {
      if (this.#hang === hang) this.#hang = null;
    });
    this.#hang = hang;
    refuse(CKR.DEVICE_REMOVED);
  }

  /** Returns the fault planned for this call. Throws immediately if the fault prevents the call. */
  #before(call: string, template?: readonly Attribute[]): Fault | undefined {
    if (this.#isGone || this.#hang !== null) refuse(CKR.DEVICE_REMOVED);
    const fault = this.#connection.isInTrial(template) ? this.#chooser.firstUncounted(call) : this.#chooser.first(call);
    if (fault?.kind === 'busy') refuse(CKR.FUNCTION_FAILED);
    if (fault?.kind === 'full') refuse(CKR.DEVICE_MEMORY);
    if (fault?.kind === 'disconnect') {
      this.#connection.closeSessions();
      refuse(CKR.SESSION_HANDLE_INVALID);
    }
    if (fault?.kind === 'gone') {
      this.#isGone = true;
      refuse(CKR.DEVICE_REMOVED);
    }
    return fault;
  }
}
