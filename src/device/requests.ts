/** The requests for the optional abilities of a device that encrypt data or generate sample keys. */
import type { DataCipherName } from '../primitives/formats/encrypted-data/data-cipher.ts';
import type { KeyRef } from '../primitives/keys/key-record.ts';

export interface CryptRequest {
  readonly key: KeyRef;
  readonly direction: 'encrypt' | 'decrypt';
  readonly algorithm: DataCipherName;
  readonly iv: Uint8Array;
  /** Additional authenticated data. Only for GCM. */
  readonly aad: Uint8Array;
  /**
   * For CBC: whole blocks, which the device neither pads nor unpads. For GCM: everything, with the tag at the end of
   * the ciphertext.
   */
  readonly data: Uint8Array;
}

/** `iv` is the IV that was used. Some devices choose the IV for GCM themselves. */
export type CryptResult = Readonly<Record<'iv' | 'data', Uint8Array>>;

export interface FillRequest {
  readonly count: number;
  readonly type: 'aes-128' | 'aes-192' | 'aes-256' | 'des3' | 'hmac-256' | 'hmac-384' | 'hmac-512' | PairType;
  readonly prefix: string;
  /** From 0 to 1: the share of non-exportable keys. */
  readonly nonextractableShare: number;
  /** True: each pair must get a certificate, or the request fails. Absent: the device decides. */
  readonly certificates?: true | undefined;
}

/** Key pairs that a simulated device can generate as samples. */
export type PairType = 'rsa-2048' | 'rsa-3072' | 'rsa-4096' | 'ec-p256' | 'ec-p384' | 'ec-p521';
