/** An adapter declares here how its kind of device treats keys, so that no decision needs the name of a vendor. */

/** These facts are known without opening a device. An adapter that extends another one inherits them. */
export interface Conventions {
  /** True if each key belongs to users, and an application can use only the keys that are shared with its user. */
  readonly hasUsers?: true;
  /** True if several keys can have one label, by which applications search. Every PKCS#11 token allows that. */
  readonly allowsEqualLabels?: true;
  /** True if the actions give a new key the PKCS#11 name of the old one, in a meta object. */
  readonly hasMetaObjects?: true;
  /** True if a key can have several names. */
  readonly hasAliases?: true;
  /** True if a copy from the same kind of device can get its limits and its rotation after its material. */
  readonly hasLaterSettings?: true;
  /** True if a key has one usage, and an HMAC key has one hash, which nobody can change. */
  readonly hasFixedPurpose?: true;
  /** True if the device never gives imported material back, although it can lose that material or let it expire. */
  readonly mayLoseImports?: true;
  /** Set if an AES key decrypts only ciphertexts in a format of the device: the name of that format. */
  readonly ciphertextFormat?: string;
  /**
   * The RSA paddings that the reference of the device lists for decryption, by their names in manifests. They only add
   * needs and make forecasts, and never meet a need.
   */
  readonly rsaPaddings?: readonly string[];
  /** True if the device refuses the RSA padding of PKCS #1 v1.5 in FIPS mode. */
  readonly refusesPkcs1InFipsMode?: true;
  /** Set if the device stores no certificates, or only one chain for each key. */
  readonly certificates?: 'none' | 'one-chain';
}

export interface DeviceConventions extends Conventions {
  /**
   * True for a PKCS#11 token. Applications find its keys by label and id, and look for public keys and certificates
   * beside them. A new key there gets the uses that keyferry asks for, and no others.
   */
  readonly isToken?: true;
}

interface Declaring {
  readonly adapter: string;
  readonly extends?: string | undefined;
  readonly conventions?: Conventions | undefined;
}

export function conventionsOf({ adapter, extends: base, conventions = {} }: Declaring): DeviceConventions {
  return adapter === 'pkcs11' || base === 'pkcs11' ? { ...conventions, isToken: true } : conventions;
}

/** True if an AES key on the device `to` cannot decrypt what the same key has encrypted on the device `from`. */
export const changesFormat = (from: Conventions, to: Conventions): boolean =>
  to.ciphertextFormat !== undefined && to.ciphertextFormat !== from.ciphertextFormat;

export const RSA_PADDINGS: readonly string[] = [
  'rsa-pkcs1',
  'rsa-oaep-sha1',
  'rsa-oaep-sha256',
  'rsa-oaep-sha384',
  'rsa-oaep-sha512',
];
