/**
 * A complete PKCS#11 module in software. It has the functions of the Cryptoki port, with the return values of PKCS#11
 * v2.40. Do not use it for production keys: its state files contain keys in plaintext. Each C_ function is a few lines
 * here and calls the file that holds its rules. Functions that the port does not have are missing: digests,
 * verification, multi-part operations and read-only sessions.
 */

import { randomBytes } from 'node:crypto';
import { CKA, CKF_MECHANISM, CKR } from '../../adapters/pkcs11/module/constants.ts';
import type {
  Attribute,
  AttributeReading,
  Authorise,
  Handle,
  Mechanism,
  MechanismInfo,
  SlotId,
  TokenInfo,
} from '../../adapters/pkcs11/module/cryptoki.ts';
import { NESTED_TEMPLATES } from '../../adapters/pkcs11/module/nested-template.ts';
import { TRIAL_LABEL } from '../../device/trial.ts';
import { seededRandom } from '../planned-faults.ts';
import { FLAG } from './attributes.ts';
import { CertificateThrottle } from './certificate-throttle.ts';
import { type CreationContext, checkPair, createFromTemplate, generateSecret, makePair } from './create-key.ts';
import { CryptoPool } from './crypto-pool.ts';
import { deriveKey } from './derive-key.ts';
import { asCryptokiError, type DirectCryptoki, Refusal, refuse } from './direct-cryptoki.ts';
import { type CryptoInput, checkKeyFits, decryptData, encryptData, signData } from './encrypt-and-sign.ts';
import { FaultInjector, type FaultPlan } from './faults.ts';
import type { HangingModule } from './hanging-module.ts';
import type { MechanismRow } from './mechanism-table.ts';
import { lackingRow, type Personality } from './personality.ts';
import { SessionTable } from './session-table.ts';
import { changedObject } from './set-attribute-value.ts';
import { allows, has, isHiddenDate, readAttribute, type SimulatedObject } from './simulated-object.ts';
import type { Slot } from './slot.ts';
import { type CheckedTemplate, checkSearch, classIn, requestedFlags, unlistableClasses } from './template.ts';
import { openTokens, type Tokens } from './tokens.ts';
import { countUse } from './usage-count.ts';
import { unwrapKey, wrapKey } from './wrap-key.ts';

export interface SimulatedModuleOptions {
  /**
   * The folder for the state files (mode 0700, files 0600). Several processes may use it at the same time. Null: the
   * state is only in memory.
   */
  readonly stateDir: string | null;
  readonly personality: Personality;
  readonly faults?: FaultPlan;
  /** Number of worker threads that help with RSA private operations. 0: only this thread does them. Default: 1. */
  readonly cryptoWorkers?: number;
  /** The seed for the order of object handles. Absent: the order is different in each process. */
  readonly handleSeed?: number;
  /** Uses these open tokens instead of the personality's own tokens in `stateDir`. They are closed with the module. */
  readonly tokens?: Tokens;
  /** Number of the first session. Absent: a random number. */
  readonly firstSession?: number;
}

export type SimulatedModule = DirectCryptoki & HangingModule & { close(): Promise<void> };

/**
 * Tokens without state start with the PINs of their personality. Throws KeyferryError `simulator-state` or
 * `state-unsafe`.
 */
export function createSimulatedModule(options: SimulatedModuleOptions): SimulatedModule {
  return new Module(options);
}

const asksForPin = ({ key }: CryptoInput): boolean => has(key, FLAG.ALWAYS_AUTHENTICATE);
const isTrialLabel = (label: Uint8Array | undefined): boolean => Buffer.from(label ?? []).toString() === TRIAL_LABEL;

class Module implements SimulatedModule {
  readonly #personality: Personality;
  readonly #throttle: CertificateThrottle;
  readonly #random: () => number;
  readonly #tokens: Tokens;
  readonly #pool: CryptoPool;
  readonly #faults: FaultInjector;
  /** Kept only if faults are planned. */
  readonly #trialObjects = new Set<Handle>();
  readonly #mechanisms: ReadonlyMap<number, MechanismRow>;
  readonly #firstSession: number;
  #sessions: SessionTable | null = null;

  constructor(options: SimulatedModuleOptions) {
    this.#personality = options.personality;
    this.#throttle = new CertificateThrottle(options.personality.certificateRates);
    this.#random = seededRandom(options.handleSeed ?? randomBytes(4).readUInt32LE());
    this.#tokens = options.tokens ?? openTokens(options.personality, options.stateDir, this.#random);
    this.#firstSession = options.firstSession ?? 1 + Math.floor(this.#random() * 0x1000_0000);
    this.#pool = new CryptoPool(options.cryptoWorkers ?? 1);
    this.#faults = new FaultInjector(options.faults, {
      closeSessions: () => {
        this.#sessions?.closeAll();
        this.#trialObjects.clear();
      },
      logOut: () => this.#sessions?.logOutAll(),
      isInTrial: (template) =>
        this.#trialObjects.size > 0 || isTrialLabel(template?.find(({ type }) => type === CKA.LABEL)?.value),
    });
    this.#mechanisms = new Map(options.personality.mechanisms.map((row) => [row.type, row]));
  }

  get hang(): Promise<void> | null {
    return this.#faults.hang;
  }

  async close(): Promise<void> {
    this.#sessions?.closeAll();
    this.#sessions = null;
    await this.#pool.close();
    this.#tokens.close();
  }

  #quick<T>(call: string, act: (sessions: SessionTable) => T, template?: readonly Attribute[]): T {
    try {
      return this.#faults.run(call, () => act(this.#live()), template);
    } catch (error) {
      throw asCryptokiError(call, error);
    }
  }

  #slow<T>(call: string, act: (sessions: SessionTable) => T | Promise<T>, template?: readonly Attribute[]): Promise<T> {
    const fail = (error: unknown): never => {
      throw asCryptokiError(call, error);
    };
    if (!this.#faults.isIdle)
      return this.#faults.runSlow(call, async () => await act(this.#live()), template).catch(fail);
    // This is not an async function, because most calls are answered immediately and each extra promise costs a
    // microsecond.
    try {
      const answer = act(this.#live());
      return answer instanceof Promise ? answer.catch(fail) : Promise.resolve(answer);
    } catch (error) {
      return Promise.reject(asCryptokiError(call, error));
    }
  }

  #live(): SessionTable {
    return this.#sessions ?? refuse(CKR.CRYPTOKI_NOT_INITIALIZED);
  }

  #mechanism(type: number, flag: number): MechanismRow {
    const row = this.#mechanisms.get(type);
    for (const { flags, refusal } of row?.refused ?? []) if ((flags & flag) !== 0) refuse(refusal);
    return row !== undefined && (row.flags & flag) !== 0 ? row : refuse(CKR.MECHANISM_INVALID);
  }

  C_Initialize(): void {
    if (this.#sessions !== null) throw asCryptokiError('C_Initialize', new Refusal(CKR.CRYPTOKI_ALREADY_INITIALIZED));
    this.#sessions = new SessionTable(this.#tokens.slots, this.#firstSession);
  }

  C_Finalize(): void {
    if (this.#sessions === null) throw asCryptokiError('C_Finalize', new Refusal(CKR.CRYPTOKI_NOT_INITIALIZED));
    this.#sessions.closeAll();
    this.#sessions = null;
    this.#faults.reset();
    this.#trialObjects.clear();
  }

  C_GetSlotList(_tokenPresent: boolean): SlotId[] {
    return this.#quick('C_GetSlotList', () => [...this.#tokens.slots.keys()]);
  }

  C_GetTokenInfo(slot: SlotId): TokenInfo {
    return this.#quick('C_GetTokenInfo', (sessions) => sessions.tokenInfo(slot));
  }

  isHardware(): boolean {
    return false;
  }

  C_GetMechanismList(slot: SlotId): number[] {
    return this.#quick('C_GetMechanismList', (sessions) => {
      sessions.slot(slot);
      return [...this.#mechanisms.values()].filter((row) => row.isUnlisted !== true).map(({ type }) => type);
    });
  }

  C_GetMechanismInfo(slot: SlotId, mechanism: number): MechanismInfo {
    return this.#quick('C_GetMechanismInfo', (sessions) => {
      sessions.slot(slot);
      const row = this.#mechanisms.get(mechanism) ?? refuse(CKR.MECHANISM_INVALID);
      if (row.isUnlisted === true) refuse(CKR.MECHANISM_INVALID);
      return { type: row.type, minKeySize: row.minKeySize, maxKeySize: row.maxKeySize, flags: row.flags };
    });
  }

  C_OpenSession(slot: SlotId): Handle {
    return this.#quick('C_OpenSession', (sessions) => sessions.open(slot));
  }

  isReadOnly(session: Handle): boolean {
    return this.#quick('C_GetSessionInfo', (sessions) => sessions.of(session).isWriteProtected);
  }

  C_CloseSession(session: Handle): void {
    this.#quick('C_CloseSession', (sessions) => sessions.close(session));
  }

  C_Login(session: Handle, userType: number, pin: string): void {
    this.#quick('C_Login', (sessions) => sessions.login(session, userType, pin));
  }

  C_Logout(session: Handle): void {
    this.#quick('C_Logout', (sessions) => sessions.logout(session));
  }

  C_CreateObject(session: Handle, template: readonly Attribute[]): Handle {
    const create = (sessions: SessionTable): Handle => {
      const slot = sessions.of(session);
      this.#throttle.admit(classIn(template), 'write');
      return (
        this.#add(slot, [createFromTemplate(this.#creation(session, slot), template)])[0] ?? refuse(CKR.GENERAL_ERROR)
      );
    };
    return this.#quick('C_CreateObject', create, template);
  }

  C_DestroyObject(session: Handle, object: Handle): void {
    this.#quick('C_DestroyObject', (sessions) => {
      this.#trialObjects.delete(object);
      const slot = sessions.of(session);
      slot.refresh();
      const target = slot.resolve(object, CKR.OBJECT_HANDLE_INVALID);
      slot.permit(target, 'destroy');
      if (!has(target, FLAG.DESTROYABLE)) refuse(CKR.ACTION_PROHIBITED);
      this.#throttle.admit(target.class, 'write');
      slot.remove(target);
    });
  }

  C_GetAttributeValue(session: Handle, object: Handle, types: readonly number[]): AttributeReading[] {
    return this.#quick('C_GetAttributeValue', (sessions) => {
      const target = sessions.of(session).resolve(object, CKR.OBJECT_HANDLE_INVALID);
      this.#throttle.admit(target.class, 'read', CKR.DEVICE_ERROR);
      const { unknownAttributes: unknown, defects } = this.#personality;
      if (defects?.unreadableTemplates && types.some((type) => NESTED_TEMPLATES.has(type))) refuse(CKR.DEVICE_ERROR);
      if (defects?.unreadableCheckValue && types.includes(CKA.CHECK_VALUE)) refuse(-1);
      const lacking = lackingRow(this.#personality, target)?.attributes ?? [];
      return types.map((type) => {
        const value = unknown.includes(type) || lacking.includes(type) ? null : readAttribute(target, type);
        if (!(value instanceof Uint8Array)) return { type, value: null };
        return isHiddenDate(type, value) ? refuse(CKR.GENERAL_ERROR) : { type, value };
      });
    });
  }

  C_SetAttributeValue(session: Handle, object: Handle, template: readonly Attribute[]): void {
    this.#quick('C_SetAttributeValue', (sessions) => {
      const slot = sessions.of(session);
      slot.refresh();
      const target = slot.resolve(object, CKR.OBJECT_HANDLE_INVALID);
      slot.permit(target, 'change');
      slot.update(changedObject(this.#personality, target, template, slot.login));
    });
  }

  findObjects(session: Handle, template: readonly Attribute[], limit?: number): Handle[] {
    return this.#quick('C_FindObjects', (sessions) => {
      const slot = sessions.of(session);
      checkSearch(template, this.#personality);
      this.#throttle.admit(classIn(template), 'read');
      const handles = slot.find(template, limit);
      const unlistable = unlistableClasses(this.#personality);
      if (unlistable.length === 0) return handles;
      return handles.filter((handle) => {
        const object = slot.resolve(handle, CKR.GENERAL_ERROR);
        return has(object, FLAG.TOKEN) || !unlistable.includes(object.class);
      });
    });
  }

  encrypt(session: Handle, mechanism: Mechanism, key: Handle, data: Uint8Array): Promise<Uint8Array> {
    return this.#slow('C_Encrypt', (sessions) =>
      encryptData(this.#operation(sessions.of(session), mechanism, { key, data, function: 'ENCRYPT' })),
    );
  }

  decrypt(
    session: Handle,
    mechanism: Mechanism,
    key: Handle,
    data: Uint8Array,
    authorise?: Authorise,
  ): Promise<Uint8Array> {
    return this.#slow('C_Decrypt', (sessions) => {
      const input = this.#operation(sessions.of(session), mechanism, { key, data, function: 'DECRYPT' });
      if (!asksForPin(input)) return decryptData(input, this.#pool);
      return sessions.awaitPin(session, authorise).then(() => decryptData(input, this.#pool));
    });
  }

  sign(
    session: Handle,
    mechanism: Mechanism,
    key: Handle,
    data: Uint8Array,
    authorise?: Authorise,
  ): Promise<Uint8Array> {
    return this.#slow('C_Sign', (sessions) => {
      const input = this.#operation(sessions.of(session), mechanism, { key, data, function: 'SIGN' });
      return asksForPin(input) ? sessions.awaitPin(session, authorise).then(() => signData(input)) : signData(input);
    });
  }

  /** None of the simulated devices has this function. */
  digestKey(): Uint8Array {
    return this.#quick('C_DigestKey', () => refuse(CKR.FUNCTION_NOT_SUPPORTED));
  }

  /** None of the simulated devices has this function. */
  C_CopyObject(): Handle {
    return this.#quick('C_CopyObject', () => refuse(CKR.FUNCTION_NOT_SUPPORTED));
  }

  C_DeriveKey(session: Handle, mechanism: Mechanism, base: Handle, template: readonly Attribute[]): Handle {
    return this.#quick('C_DeriveKey', (sessions) => {
      if (!this.#personality.mechanisms.some(({ operation }) => operation === 'ecdh'))
        refuse(CKR.FUNCTION_NOT_SUPPORTED);
      const slot = sessions.of(session);
      this.#mechanism(mechanism.type, CKF_MECHANISM.DERIVE);
      const key = slot.resolve(base, CKR.KEY_HANDLE_INVALID);
      if (!has(key, FLAG.DERIVE)) refuse(CKR.KEY_FUNCTION_NOT_PERMITTED);
      if (!allows(key, mechanism.type)) refuse(CKR.MECHANISM_INVALID);
      const derived = deriveKey(this.#creation(session, slot), mechanism, key, template);
      return this.#add(slot, [derived])[0] ?? refuse(CKR.GENERAL_ERROR);
    });
  }

  C_GenerateKey(session: Handle, mechanism: Mechanism, template: readonly Attribute[]): Promise<Handle> {
    return this.#slow('C_GenerateKey', (sessions) => {
      const slot = sessions.of(session);
      const row = this.#mechanism(mechanism.type, CKF_MECHANISM.GENERATE);
      return (
        this.#add(slot, [generateSecret(this.#creation(session, slot), row, template)])[0] ?? refuse(CKR.GENERAL_ERROR)
      );
    });
  }

  C_GenerateKeyPair(
    session: Handle,
    mechanism: Mechanism,
    publicTemplate: readonly Attribute[],
    privateTemplate: readonly Attribute[],
  ): Promise<{ readonly publicKey: Handle; readonly privateKey: Handle }> {
    const generate = async (sessions: SessionTable): Promise<{ publicKey: Handle; privateKey: Handle }> => {
      const slot = sessions.of(session);
      const row = this.#mechanism(mechanism.type, CKF_MECHANISM.GENERATE_KEY_PAIR);
      const context = this.#creation(session, slot);
      const request = checkPair(context, row, { publicTemplate, privateTemplate });
      this.#precheck(slot, 'generate', request.publicTemplate);
      this.#precheck(slot, 'generate', request.privateTemplate);
      const pair = makePair(context, row, request, await request.generate());
      const [publicKey, privateKey] = this.#add(this.#live().of(session), [pair.publicKey, pair.privateKey]);
      if (publicKey === undefined || privateKey === undefined) return refuse(CKR.GENERAL_ERROR);
      return { publicKey, privateKey };
    };
    return this.#slow('C_GenerateKeyPair', generate, privateTemplate);
  }

  C_WrapKey(session: Handle, mechanism: Mechanism, wrappingKey: Handle, key: Handle): Promise<Uint8Array> {
    return this.#slow('C_WrapKey', (sessions) => {
      const slot = sessions.of(session);
      const row = this.#mechanism(mechanism.type, CKF_MECHANISM.WRAP);
      return wrapKey({ personality: this.#personality, slot, row, mechanism, wrappingKey, key });
    });
  }

  C_UnwrapKey(
    session: Handle,
    mechanism: Mechanism,
    unwrappingKey: Handle,
    wrapped: Uint8Array,
    template: readonly Attribute[],
  ): Promise<Handle> {
    return this.#slow('C_UnwrapKey', async (sessions) => {
      const slot = sessions.of(session);
      const row = this.#mechanism(mechanism.type, CKF_MECHANISM.UNWRAP);
      const context = this.#creation(session, slot);
      const precheck = (checked: CheckedTemplate): void => this.#precheck(slot, 'unwrap', checked);
      const object = await unwrapKey({
        context,
        slot,
        row,
        mechanism,
        unwrappingKey,
        wrapped,
        template,
        pool: this.#pool,
        precheck,
      });
      // The session or the whole module may have been closed during the decryption.
      return this.#add(this.#live().of(session), [object])[0] ?? refuse(CKR.GENERAL_ERROR);
    });
  }

  #creation(session: Handle, slot: Slot): CreationContext {
    return { personality: this.#personality, session: Number(session), login: slot.login };
  }

  /** Checks that the device has room and that the id is free, before the slow part of the call. */
  #precheck(slot: Slot, way: 'generate' | 'unwrap', template: CheckedTemplate): void {
    const flags = requestedFlags(this.#personality, way, template);
    if ((flags & FLAG.TOKEN) === 0) return;
    for (const partition of slot.partitions) partition.checkRoom(template.class, template.values.get(CKA.ID));
  }

  #add(slot: Slot, objects: readonly SimulatedObject[]): Handle[] {
    for (const object of objects) if (!slot.isVisible(object)) refuse(CKR.USER_NOT_LOGGED_IN);
    slot.add(objects);
    for (const object of this.#faults.isIdle ? [] : objects)
      if (isTrialLabel(object.values.get(CKA.LABEL))) this.#trialObjects.add(slot.handleOf(object));
    return objects.map((object) => slot.handleOf(object));
  }

  #operation(
    slot: Slot,
    mechanism: Mechanism,
    request: { readonly key: Handle; readonly data: Uint8Array; readonly function: 'ENCRYPT' | 'DECRYPT' | 'SIGN' },
  ): CryptoInput {
    const key = slot.resolve(request.key, CKR.KEY_HANDLE_INVALID);
    slot.permit(key, request.function === 'SIGN' ? 'use' : 'cipher');
    if (!has(key, FLAG[request.function])) refuse(CKR.KEY_FUNCTION_NOT_PERMITTED);
    if (!allows(key, mechanism.type)) refuse(CKR.MECHANISM_INVALID);
    const row = this.#mechanism(mechanism.type, CKF_MECHANISM[request.function]);
    const input = { row, mechanism, key, data: request.data, refusals: this.#personality.refusals };
    checkKeyFits(input, request.function);
    if (request.function !== 'DECRYPT') countUse(slot, key);
    return input;
  }
}
