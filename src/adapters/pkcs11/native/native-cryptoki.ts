/**
 * Implements the Cryptoki interface with the functions of a vendor's module (PKCS#11 v2.40). One object stands for one
 * loaded module. Multi-part operations are left out. The module is initialised with CKF_OS_LOCKING_OK: without it,
 * overlapping calls failed in 3 of 4 runs on SoftHSM. Calls may overlap if each uses a session of its own.
 */
import { bulkBytes } from '../../../device/kit/bulk-bytes.ts';
import { boolOf } from '../module/attribute-codec.ts';
import { CKA, CKR } from '../module/constants.ts';
import {
  type Attribute,
  type AttributeReading,
  type Authorise,
  type Cryptoki,
  CryptokiError,
  type Handle,
  type Mechanism,
  type MechanismInfo,
  type SlotId,
  type TokenInfo,
} from '../module/cryptoki.ts';
import { readAttributes } from './attribute-reader.ts';
import type { FunctionName, MemorySlice, ModuleFunctions } from './module-functions.ts';
import { FIND_AT_ONCE, SearchTurns } from './search-turns.ts';

/** Flags of pkcs11-base §3. */
const RW_SESSION = 0x2;
const SERIAL_SESSION = 0x4;
const OS_LOCKING_OK = 0x2;
const HW_SLOT = 0x4;
/** Sizes of CK_TOKEN_INFO and CK_SLOT_INFO. In both, the flags begin at byte 96. */
const TOKEN_INFO_BYTES = 208;
const SLOT_INFO_BYTES = 112;
const FLAGS_AT = 96;
/** Some modules return CK_UNAVAILABLE_INFORMATION with 32 bits. */
const UNAVAILABLE = 0xffff_ffff;
const MECHANISMS_AT_ONCE = 1000;
/**
 * Larger than any wrapped key. RSA-16384 produces 2 kB. The PKCS#8 form of an RSA-4096 key under AES-KWP has 2.4 kB.
 */
const WRAPPED_BYTES = 8192;
const MIN_OUTPUT_BYTES = 2048;

export class NativeCryptoki implements Cryptoki {
  readonly #functions: ModuleFunctions;
  readonly #libraryParameters: string | undefined;
  /** All session objects that this process can see, because only the process that creates them can use them. */
  readonly #sessionObjects = new Set<Handle>();
  readonly #searches = new SearchTurns();

  constructor(functions: ModuleFunctions, libraryParameters: string | undefined) {
    this.#functions = functions;
    this.#libraryParameters = libraryParameters;
  }

  async C_Initialize(): Promise<void> {
    const text = this.#libraryParameters;
    try {
      await this.#functions.withMemory(async (memory) => {
        // Modules that need parameters, such as NSS, read their address from the first reserved field of
        // CK_C_INITIALIZE_ARGS.
        const parameters = text === undefined ? 0 : memory.copy(Buffer.from(`${text}\0`)).address;
        const initializeArgs = memory.ulongs(0, 0, 0, 0, OS_LOCKING_OK, parameters, 0);
        await this.#functions.call('C_Initialize', initializeArgs.address);
      });
    } catch (error) {
      if (!(error instanceof CryptokiError) || error.value !== CKR.CRYPTOKI_ALREADY_INITIALIZED) throw error;
    }
  }

  async C_Finalize(): Promise<void> {
    await this.#functions.call('C_Finalize', 0);
  }

  async C_GetSlotList(tokenPresent: boolean): Promise<SlotId[]> {
    return await this.#list('C_GetSlotList', tokenPresent ? 1 : 0);
  }

  async C_GetTokenInfo(slot: SlotId): Promise<TokenInfo> {
    return await this.#functions.withMemory(async (memory) => {
      const token = memory.room(TOKEN_INFO_BYTES);
      await this.#functions.call('C_GetTokenInfo', slot, token.address);
      const text = (start: number, length: number): string =>
        withoutPadding(token.bytes.toString('utf8', start, start + length));
      // ulMaxSessionCount and ulMaxRwSessionCount.
      const limits = [ulongAt(token.bytes, 104), ulongAt(token.bytes, 120)].filter(
        (limit) => limit > 0 && limit < UNAVAILABLE,
      );
      return {
        slot,
        label: text(0, 32),
        manufacturer: text(32, 32),
        model: text(64, 16),
        serial: text(80, 16),
        firmware: `${token.bytes[186]}.${token.bytes[187]}`,
        flags: ulongAt(token.bytes, FLAGS_AT),
        maxSessions: limits.length === 0 ? 0 : Math.min(...limits),
      };
    });
  }

  async isHardware(slot: SlotId): Promise<boolean> {
    return await this.#functions.withMemory(async (memory) => {
      const { address, bytes } = memory.room(SLOT_INFO_BYTES);
      await this.#functions.call('C_GetSlotInfo', slot, address);
      return (ulongAt(bytes, FLAGS_AT) & HW_SLOT) !== 0;
    });
  }

  async C_GetMechanismList(slot: SlotId): Promise<number[]> {
    try {
      return (await this.#list('C_GetMechanismList', slot, MECHANISMS_AT_ONCE)).map(Number);
    } catch (error) {
      if (!(error instanceof CryptokiError) || error.value !== CKR.BUFFER_TOO_SMALL) throw error;
      return (await this.#list('C_GetMechanismList', slot)).map(Number);
    }
  }

  async C_GetMechanismInfo(slot: SlotId, mechanism: number): Promise<MechanismInfo> {
    return await this.#functions.withMemory(async (memory) => {
      const info = memory.ulongs(0, 0, 0);
      await this.#functions.call('C_GetMechanismInfo', slot, mechanism, info.address);
      const [minKeySize = 0, maxKeySize = 0, flags = 0] = ulongsIn(info, 3).map(Number);
      return { type: mechanism, minKeySize, maxKeySize, flags };
    });
  }

  async C_OpenSession(slot: SlotId): Promise<Handle> {
    const open = (flags: number): Promise<Handle> =>
      this.#functions.withMemory(async (memory) => {
        const session = memory.ulongs(0);
        await this.#functions.call('C_OpenSession', slot, flags, 0, 0, session.address);
        return handleIn(session);
      });
    try {
      return await open(SERIAL_SESSION | RW_SESSION);
    } catch (error) {
      if (!(error instanceof CryptokiError) || error.value !== CKR.TOKEN_WRITE_PROTECTED) throw error;
      return await open(SERIAL_SESSION);
    }
  }

  async isReadOnly(session: Handle): Promise<boolean> {
    return await this.#functions.withMemory(async (memory) => {
      const info = memory.ulongs(0, 0, 0, 0);
      await this.#functions.call('C_GetSessionInfo', session, info.address);
      // slotID, state, flags and ulDeviceError. The states CKS_RO_PUBLIC_SESSION and CKS_RO_USER_FUNCTIONS are 0 and 1.
      const [, state = 0n] = ulongsIn(info, 4);
      return state <= 1n;
    });
  }

  async C_CloseSession(session: Handle): Promise<void> {
    await this.#functions.call('C_CloseSession', session);
  }

  async C_Login(session: Handle, userType: number, pin: string): Promise<void> {
    await this.#functions.withMemory(async (memory) => {
      const { address, bytes } = memory.room(Buffer.byteLength(pin));
      bytes.write(pin);
      await this.#functions.call('C_Login', session, userType, pin === '' ? 0 : address, bytes.length);
    });
  }

  async C_Logout(session: Handle): Promise<void> {
    await this.#functions.call('C_Logout', session);
  }

  async C_CreateObject(session: Handle, template: readonly Attribute[]): Promise<Handle> {
    return await this.#functions.withMemory(async (memory) => {
      const object = memory.ulongs(0);
      const attributes = memory.template(template);
      await this.#functions.call('C_CreateObject', session, attributes, template.length, object.address);
      return this.#created(object, template);
    });
  }

  async C_DestroyObject(session: Handle, object: Handle): Promise<void> {
    await this.#functions.call('C_DestroyObject', session, object);
    this.#sessionObjects.delete(object);
  }

  async C_GetAttributeValue(session: Handle, object: Handle, types: readonly number[]): Promise<AttributeReading[]> {
    const isSessionObject = this.#sessionObjects.has(object);
    return readAttributes({ functions: this.#functions, session, object, isSessionObject }, types);
  }

  async C_SetAttributeValue(session: Handle, object: Handle, template: readonly Attribute[]): Promise<void> {
    await this.#functions.withMemory(async (memory) => {
      await this.#functions.call('C_SetAttributeValue', session, object, memory.template(template), template.length);
    });
  }

  findObjects(session: Handle, template: readonly Attribute[], limit = Number.POSITIVE_INFINITY): Promise<Handle[]> {
    return this.#searches.take(template, limit, () => this.#search(session, template, limit));
  }

  async #search(session: Handle, template: readonly Attribute[], limit: number): Promise<Handle[]> {
    return await this.#functions.withMemory(async (memory) => {
      const [count, handles] = [memory.ulongs(0), memory.room(8 * FIND_AT_ONCE)];
      await this.#functions.call('C_FindObjectsInit', session, memory.template(template), template.length);
      const allHandles: Handle[] = [];
      try {
        while (allHandles.length < limit) {
          const most = Math.min(FIND_AT_ONCE, limit - allHandles.length);
          await this.#functions.call('C_FindObjects', session, handles.address, most, count.address);
          const found = ulongAt(count.bytes, 0);
          if (found === 0) break;
          allHandles.push(...ulongsIn(handles, found));
        }
      } catch (error) {
        // The search is ended here, because the session must be free for the next one. A second error is ignored,
        // because the first one is reported.
        await this.#functions.call('C_FindObjectsFinal', session).catch(() => undefined);
        throw error;
      }
      await this.#functions.call('C_FindObjectsFinal', session);
      return allHandles;
    });
  }

  encrypt(session: Handle, mechanism: Mechanism, key: Handle, data: Uint8Array): Promise<Uint8Array> {
    return this.#use(['C_EncryptInit', 'C_Encrypt'], session, mechanism, key, data);
  }

  decrypt(
    session: Handle,
    mechanism: Mechanism,
    key: Handle,
    data: Uint8Array,
    authorise?: Authorise,
  ): Promise<Uint8Array> {
    return this.#use(['C_DecryptInit', 'C_Decrypt'], session, mechanism, key, data, authorise);
  }

  sign(
    session: Handle,
    mechanism: Mechanism,
    key: Handle,
    data: Uint8Array,
    authorise?: Authorise,
  ): Promise<Uint8Array> {
    return this.#use(['C_SignInit', 'C_Sign'], session, mechanism, key, data, authorise);
  }

  digestKey(session: Handle, mechanism: Mechanism, key: Handle): Promise<Uint8Array> {
    return this.#functions.withMemory(async (memory) => {
      await this.#functions.call('C_DigestInit', session, memory.mechanism(mechanism));
      const [output, length] = [memory.room(MIN_OUTPUT_BYTES), memory.ulongs(MIN_OUTPUT_BYTES)];
      const finish = () => this.#functions.call('C_DigestFinal', session, output.address, length.address);
      try {
        await this.#functions.call('C_DigestKey', session, key);
      } catch (error) {
        // Some modules do not end the operation after an error, and the session must be free for the next one.
        await finish().catch(() => undefined);
        throw error;
      }
      await finish();
      return new Uint8Array(output.bytes.subarray(0, ulongAt(length.bytes, 0)));
    });
  }

  C_GenerateKey(session: Handle, mechanism: Mechanism, template: readonly Attribute[]): Promise<Handle> {
    return this.#functions.withMemory(async (memory) => {
      const key = memory.ulongs(0);
      const attributes = memory.template(template);
      const native = memory.mechanism(mechanism);
      await this.#functions.call('C_GenerateKey', session, native, attributes, template.length, key.address);
      return this.#created(key, template);
    });
  }

  C_GenerateKeyPair(
    session: Handle,
    mechanism: Mechanism,
    publicTemplate: readonly Attribute[],
    privateTemplate: readonly Attribute[],
  ): Promise<{ readonly publicKey: Handle; readonly privateKey: Handle }> {
    return this.#functions.withMemory(async (memory) => {
      const [publicKey, privateKey] = [memory.ulongs(0), memory.ulongs(0)];
      await this.#functions.call(
        'C_GenerateKeyPair',
        session,
        memory.mechanism(mechanism),
        memory.template(publicTemplate),
        publicTemplate.length,
        memory.template(privateTemplate),
        privateTemplate.length,
        publicKey.address,
        privateKey.address,
      );
      return {
        publicKey: this.#created(publicKey, publicTemplate),
        privateKey: this.#created(privateKey, privateTemplate),
      };
    });
  }

  C_WrapKey(session: Handle, mechanism: Mechanism, wrappingKey: Handle, key: Handle): Promise<Uint8Array> {
    return this.#functions.withMemory(async (memory) => {
      const [output, length] = [memory.room(WRAPPED_BYTES), memory.ulongs(WRAPPED_BYTES)];
      const native = memory.mechanism(mechanism);
      await this.#functions.call('C_WrapKey', session, native, wrappingKey, key, output.address, length.address);
      return new Uint8Array(output.bytes.subarray(0, ulongAt(length.bytes, 0)));
    });
  }

  C_UnwrapKey(
    session: Handle,
    mechanism: Mechanism,
    unwrappingKey: Handle,
    wrapped: Uint8Array,
    template: readonly Attribute[],
  ): Promise<Handle> {
    return this.#functions.withMemory(async (memory) => {
      const key = memory.ulongs(0);
      await this.#functions.call(
        'C_UnwrapKey',
        session,
        memory.mechanism(mechanism),
        unwrappingKey,
        memory.copy(wrapped).address,
        wrapped.length,
        memory.template(template),
        template.length,
        key.address,
      );
      return this.#created(key, template);
    });
  }

  C_CopyObject(session: Handle, object: Handle, template: readonly Attribute[]): Promise<Handle> {
    return this.#functions.withMemory(async (memory) => {
      const [copy, attributes] = [memory.ulongs(0), memory.template(template)];
      await this.#functions.call('C_CopyObject', session, object, attributes, template.length, copy.address);
      return handleIn(copy) === object ? object : this.#created(copy, template);
    });
  }

  C_DeriveKey(session: Handle, mechanism: Mechanism, base: Handle, template: readonly Attribute[]): Promise<Handle> {
    return this.#functions.withMemory(async (memory) => {
      const key = memory.ulongs(0);
      const [native, attributes] = [memory.mechanism(mechanism), memory.template(template)];
      await this.#functions.call('C_DeriveKey', session, native, base, attributes, template.length, key.address);
      return this.#created(key, template);
    });
  }

  /** Calls the function that begins an operation, and then the one that carries it out. */
  #use(
    [begin, finish]: readonly [FunctionName, FunctionName],
    session: Handle,
    mechanism: Mechanism,
    key: Handle,
    data: Uint8Array,
    authorise?: Authorise,
  ): Promise<Uint8Array> {
    return this.#functions.withMemory(async (memory) => {
      await this.#functions.call(begin, session, memory.mechanism(mechanism), key);
      const room = Math.max(MIN_OUTPUT_BYTES, data.length + 64);
      const [input, output, length] = [memory.copy(data), memory.room(room), memory.ulongs(room)];
      const end = () =>
        this.#functions.call(finish, session, input.address, data.length, output.address, length.address);
      try {
        await authorise?.();
      } catch (error) {
        // The operation must end, because the session must be free for the next one. Without the login, this call
        // fails.
        await end().catch(() => undefined);
        throw error;
      }
      await end();
      const written = output.bytes.subarray(0, ulongAt(length.bytes, 0));
      const result = new Uint8Array(bulkBytes(written.length).buffer);
      result.set(written);
      return result;
    });
  }

  /**
   * Without `atMost`, this takes two calls: the first updates the module's list and returns its length, the second
   * returns the list.
   */
  async #list(name: 'C_GetSlotList' | 'C_GetMechanismList', of: bigint | number, atMost?: number): Promise<bigint[]> {
    return await this.#functions.withMemory(async (memory) => {
      const count = memory.ulongs(atMost ?? 0);
      if (atMost === undefined) await this.#functions.call(name, of, 0, count.address);
      const list = memory.room(8 * ulongAt(count.bytes, 0));
      await this.#functions.call(name, of, list.address, count.address);
      return ulongsIn(list, ulongAt(count.bytes, 0));
    });
  }

  #created(place: MemorySlice, template: readonly Attribute[]): Handle {
    const handle = handleIn(place);
    const isToken = template.some(({ type, value }) => type === CKA.TOKEN && boolOf(value) === true);
    if (!isToken) this.#sessionObjects.add(handle);
    return handle;
  }
}

const ulongAt = (bytes: Buffer, start: number): number => Number(bytes.readBigUInt64LE(start));
const handleIn = ({ bytes }: MemorySlice): Handle => bytes.readBigUInt64LE();
const ulongsIn = ({ bytes }: MemorySlice, count: number): bigint[] =>
  Array.from({ length: count }, (_, index) => bytes.readBigUInt64LE(8 * index));

/** Removes the padding of token texts, which is blanks, or zero bytes in some modules. */
const withoutPadding = (text: string): string => text.replace(/[\s\0]+$/, '');
