/**
 * Describes how the PKCS#11 modules of the vendors differ. A profile contains no functions, because it is cloned into a
 * device host. It says which mechanisms to try, and in which order. When a device is opened, wrap-probe.ts tests what
 * they really do.
 */

import type { DataCipherName } from '../../primitives/formats/encrypted-data/data-cipher.ts';
import type { RestrictionName } from '../../primitives/keys/restrictions.ts';
import type { WrapMechanismName } from '../../primitives/keys/wrap-mechanism.ts';
import { CKM } from './module/constants.ts';
import type { Mechanism } from './module/cryptoki.ts';
import type { VendorCode } from './module/vendor-errors.ts';

export interface WrapRule {
  /**
   * CKM_… numbers in order: first the vendor's own, then those of the standard. The first one that the module lists and
   * that passes the test is used.
   */
  readonly numbers: readonly number[];
  /** Some devices use these numbers for another mechanism. So keyferry tests a device before it uses them. */
  readonly onlyIfProven?: readonly number[];
  /** For RSA-OAEP: the hash (CKM_…) and the mask generation function (CKG_…). */
  readonly oaep?: { readonly hash: number; readonly mgf: number };
  /**
   * True if the template of C_UnwrapKey contains CKA_VALUE_LEN. If the module refuses the template, keyferry tries the
   * other way.
   */
  readonly valueLenOnUnwrap: boolean;
}

/**
 * The rule for RSA-OAEP, or for an RSA-AES key wrap that begins with it. Nearly all devices use one hash for both
 * parts.
 */
export const oaepRule = (hash: number, mgf: number, number: number = CKM.RSA_PKCS_OAEP): WrapRule => ({
  numbers: [number],
  oaep: { hash, mgf },
  valueLenOnUnwrap: false,
});

export interface Pkcs11Profile {
  readonly adapter: string;
  readonly wrap: Readonly<Partial<Record<WrapMechanismName, WrapRule>>>;
  /** Mechanisms that generate RSA key pairs, in order of preference. */
  readonly rsaKeyPairGen: readonly number[];
  /** True if the device refuses a second object with the same class and CKA_ID. */
  readonly uniqueIds: boolean;
  /** True if keys have no attributes for uses that their type lacks (src/primitives/keys/idle-uses.ts). */
  readonly lacksIdleUses?: true;
  /** True if the module has neither C_SignRecover nor C_VerifyRecover, so that their attributes permit nothing. */
  readonly lacksRecovery?: true;
  /** The restrictions for which keys on the device have no attribute. */
  readonly lackedRestrictions?: readonly RestrictionName[];
  /** True if the templates of public keys must not have CKA_DERIVE. ECDH uses only the private key. */
  readonly lacksPublicDerive?: true;
  /** True if the device needs a login, whatever the flags of its token say. */
  readonly needsLogin?: true;
  /** True if different tokens of the module may show the same serial number. Their slots then tell them apart. */
  readonly mayShareSerials?: true;
  /** True if the device may be in a mode in which triple DES only decrypts. It is tested when it is opened. */
  readonly hasFipsMode?: true;
  /** True if that mode also forbids decryption with the padding of PKCS#1 v1.5. */
  readonly limitsPairsInFipsMode?: true;
  /** Set if ECDH without a KDF depends on a setting of the device. Says in the plan how to allow it. */
  readonly ecdhAdvice?: string;
  /** True if HMAC keys can only be generic secrets, because the device refuses types such as CKK_SHA256_HMAC. */
  readonly lacksHmacTypes?: true;
  /** True if Ed25519 keys have the type CKK_EC and a mechanism of the vendor. keyferry does not support this form. */
  readonly hasOwnEd25519?: true;
  /** Mechanisms (CKM_…) that work although the module does not list them. */
  readonly unlistedMechanisms?: readonly number[];
  readonly vendorCodes?: readonly VendorCode[];
  /** A known cause and its remedy, for errors in which the module creates or uses a key and fails without a reason. */
  readonly keyFailureAdvice?: string;
  /** HMAC keys up to this length are known to work. Longer ones are tested. Absent: all lengths work. */
  readonly certainHmacBytes?: number;
  /** Says in the plan how the device gets a storage for certificates, which then takes no session objects. */
  readonly certificateAdvice?: string;
  /** The number of certificates that fit. Absent: no limit is known. */
  readonly certificateLimit?: number;
  /** Only for simulators. True: sample pairs get a certificate only if the request asks for one. */
  readonly hasBareSamples?: boolean;
  /** The longest label of a key. Absent: no limit is known. */
  readonly maxLabelBytes?: number;
  /** True if C_SetAttributeValue works. */
  readonly canSetAttributes: boolean;
  /** The vendor's command that changes attributes if C_SetAttributeValue does not. */
  readonly attributeCommand?: string;
  /**
   * Says whether private keys can be wrapped. If not, operators see the reason. With `byPolicy`, a policy of the device
   * decides, and keyferry tests it before the first private key.
   */
  readonly privateKeyWrapping: { readonly allowed: boolean; readonly reason: string; readonly byPolicy?: true };
  readonly settle: { readonly reads: number; readonly intervalMs: number };
  /** Calls per second for each action, and for `certificate-reads` and `certificate-writes`. */
  readonly rates: Readonly<Record<string, number>>;
  /** The number of keys of all classes that fit, or null if the device does not say. */
  readonly keyLimit: number | null;
  /** The number of private and public keys that fit. Absent: they have no limit of their own. */
  readonly asymmetricLimit?: number;
  /** How many bytes of data one C_Encrypt or C_Decrypt takes. Absent: as many as keyferry ever passes. */
  readonly callBytes?: Readonly<Partial<Record<DataCipherName, number>>>;
  /**
   * The vendor's own AES-GCM, for devices that accept no IV for it. They create the IV and put it before the
   * ciphertext.
   */
  readonly ownGcm?: { readonly mechanism: number; readonly ivBytes: number };
}

/**
 * Settings of an operator under `capabilities:` in the devices file. They restrict or correct the profile and the
 * results of the tests.
 */
export interface CapabilityOverrides {
  readonly wrap?: readonly string[];
  readonly unwrap?: readonly string[];
  readonly fingerprints?: readonly string[];
  readonly uniqueIds?: boolean;
  readonly keyLimit?: number;
  readonly settle?: { readonly reads: number; readonly intervalMs: number };
  readonly rates?: Readonly<Record<string, number>>;
  readonly valueLenOnUnwrap?: boolean;
  /** Whether the device stores certificates. Absent: a temporary certificate shows it. */
  readonly certificates?: boolean;
  /** Whether the device lets the uses of a key be disabled. Absent: a session key shows it. */
  readonly switchOff?: boolean;
  readonly useLimitedKeys?: boolean;
  /** If false, keyferry creates no temporary session keys to test the mechanisms when it opens the device. */
  readonly probe?: boolean;
}

/** `type` is one of the numbers of the rule. */
export const mechanismOfRule = ({ oaep }: WrapRule, type: number): Mechanism =>
  oaep === undefined ? { type } : { type, parameter: { kind: 'oaep', ...oaep } };
