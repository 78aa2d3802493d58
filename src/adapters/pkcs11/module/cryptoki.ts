/**
 * The Cryptoki interface: the C_* functions of PKCS#11 v2.40 that the adapters call. The native driver passes the calls
 * to a vendor's module, and the simulated module answers them from its own state. All other code is the same for both.
 * Every function throws CryptokiError with the module's return value. Attribute values are raw bytes: one byte for
 * CK_BBOOL, 8 little-endian bytes for CK_ULONG. Handles are opaque and valid only in this process.
 */

export type Handle = bigint;
export type SlotId = bigint;

export interface Attribute {
  readonly type: number;
  readonly value: Uint8Array;
}

/** `value` is null if the object does not have the attribute or does not reveal it. */
export interface AttributeReading {
  readonly type: number;
  readonly value: Uint8Array | null;
}

/**
 * Parameters that the adapters use. For CKM_RSA_AES_KEY_WRAP, `oaep` describes the OAEP part; the temporary AES key has
 * 256 bits.
 */
export type MechanismParameter =
  | { readonly kind: 'oaep'; readonly hash: number; readonly mgf: number }
  | { readonly kind: 'pss'; readonly hash: number; readonly mgf: number; readonly saltBytes: number }
  | { readonly kind: 'bytes'; readonly value: Uint8Array }
  | { readonly kind: 'ulong'; readonly value: number }
  /** ECDH with the point of another public key, without a key derivation function (CKD_NULL). */
  | { readonly kind: 'ecdh'; readonly point: Uint8Array }
  /**
   * Without `iv`, the device creates the IV. CloudHSM's own AES-GCM puts it before the ciphertext, and a Luna puts it
   * after the tag.
   */
  | { readonly kind: 'gcm'; readonly iv?: Uint8Array | undefined; readonly aad: Uint8Array; readonly tagBits: number };

export interface Mechanism {
  /** CKM_… number. */
  readonly type: number;
  readonly parameter?: MechanismParameter;
}

export interface TokenInfo {
  readonly slot: SlotId;
  readonly label: string;
  readonly serial: string;
  /** Set if the module shows this number for several tokens. `serial` then has the slot number or a tag too. */
  readonly shownSerial?: string;
  readonly manufacturer: string;
  readonly model: string;
  readonly firmware: string;
  /** CKF_… bits. */
  readonly flags: number;
  /** Number of sessions that the token allows, or 0 if no limit is known. */
  readonly maxSessions: number;
}

export interface MechanismInfo {
  readonly type: number;
  readonly minKeySize: number;
  readonly maxKeySize: number;
  readonly flags: number;
}

export class CryptokiError extends Error {
  /** CKR_… value. */
  readonly value: number;
  /** Name of the function, for example `C_UnwrapKey`. */
  readonly call: string;

  constructor(call: string, value: number, message = `${call}: 0x${value.toString(16)}`) {
    super(message);
    this.name = 'CryptokiError';
    this.call = call;
    this.value = value;
  }
}

/**
 * Logs in for one operation (CKU_CONTEXT_SPECIFIC), which keys with CKA_ALWAYS_AUTHENTICATE need after each C_SignInit
 * or C_DecryptInit.
 */
export type Authorise = () => Promise<void>;

/**
 * Every function returns a promise. A call to a device in the network takes milliseconds, and other sessions can work
 * during this time.
 */
export interface Cryptoki {
  C_Initialize(): Promise<void>;
  C_Finalize(): Promise<void>;
  C_GetSlotList(tokenPresent: boolean): Promise<SlotId[]>;
  C_GetTokenInfo(slot: SlotId): Promise<TokenInfo>;
  /** Calls C_GetSlotInfo. True if the slot has the flag CKF_HW_SLOT, which means a hardware device. */
  isHardware(slot: SlotId): Promise<boolean>;
  C_GetMechanismList(slot: SlotId): Promise<number[]>;
  C_GetMechanismInfo(slot: SlotId, mechanism: number): Promise<MechanismInfo>;
  /**
   * The session has the flags CKF_SERIAL_SESSION and CKF_RW_SESSION. If a write-protected token refuses that, the
   * session can only read.
   */
  C_OpenSession(slot: SlotId): Promise<Handle>;
  /** Calls C_GetSessionInfo. True if the session can only read, although it was opened for reading and writing. */
  isReadOnly(session: Handle): Promise<boolean>;
  C_CloseSession(session: Handle): Promise<void>;
  /** An empty `pin` stands for NULL: somebody enters the PIN at the device. */
  C_Login(session: Handle, userType: number, pin: string): Promise<void>;
  C_Logout(session: Handle): Promise<void>;
  C_CreateObject(session: Handle, template: readonly Attribute[]): Promise<Handle>;
  C_CopyObject(session: Handle, object: Handle, template: readonly Attribute[]): Promise<Handle>;
  C_DestroyObject(session: Handle, object: Handle): Promise<void>;
  /** Missing and sensitive attributes have the value null. They do not cause an error. */
  C_GetAttributeValue(session: Handle, object: Handle, types: readonly number[]): Promise<AttributeReading[]>;
  C_SetAttributeValue(session: Handle, object: Handle, template: readonly Attribute[]): Promise<void>;
  /**
   * Calls C_FindObjectsInit, then C_FindObjects until nothing is left or `limit` is reached, then C_FindObjectsFinal.
   */
  findObjects(session: Handle, template: readonly Attribute[], limit?: number): Promise<Handle[]>;
  /**
   * Calls C_EncryptInit and C_Encrypt. `decrypt` and `sign` do the same with their functions, and call `authorise`
   * between them if there is one.
   */
  encrypt(session: Handle, mechanism: Mechanism, key: Handle, data: Uint8Array): Promise<Uint8Array>;
  decrypt(
    session: Handle,
    mechanism: Mechanism,
    key: Handle,
    data: Uint8Array,
    authorise?: Authorise,
  ): Promise<Uint8Array>;
  sign(
    session: Handle,
    mechanism: Mechanism,
    key: Handle,
    data: Uint8Array,
    authorise?: Authorise,
  ): Promise<Uint8Array>;
  /** Calls C_DigestInit, C_DigestKey and C_DigestFinal. */
  digestKey(session: Handle, mechanism: Mechanism, key: Handle): Promise<Uint8Array>;
  C_GenerateKey(session: Handle, mechanism: Mechanism, template: readonly Attribute[]): Promise<Handle>;
  C_GenerateKeyPair(
    session: Handle,
    mechanism: Mechanism,
    publicTemplate: readonly Attribute[],
    privateTemplate: readonly Attribute[],
  ): Promise<{ readonly publicKey: Handle; readonly privateKey: Handle }>;
  C_WrapKey(session: Handle, mechanism: Mechanism, wrappingKey: Handle, key: Handle): Promise<Uint8Array>;
  C_UnwrapKey(
    session: Handle,
    mechanism: Mechanism,
    unwrappingKey: Handle,
    wrapped: Uint8Array,
    template: readonly Attribute[],
  ): Promise<Handle>;
  C_DeriveKey(session: Handle, mechanism: Mechanism, key: Handle, template: readonly Attribute[]): Promise<Handle>;
}
