/** Says what keyferry must know about a service to build a BYOK package for it. Each service has a file of its own. */
import type { KeyAttributes } from '../../keys/key-record.ts';
import type { WrappedPayload } from '../../keys/wrapped-key.ts';
import type { NameRule } from './cloud-key-name.ts';

export const SIGNATURE_PADDINGS = ['pss', 'pkcs1'] as const;
export const RAW_AES_MODES = ['none', 'gcm', 'cbc', 'ctr'] as const;

/** The source key, and the choices of the operator that nobody can change after the import. */
export interface CloudKey {
  /** `algorithm` is the exact type of a key whose type is `other`. */
  readonly payload: WrappedPayload & { readonly algorithm?: string | undefined };
  /** The padding of signatures with RSA keys, where the service wants to know it at the import. */
  readonly padding: (typeof SIGNATURE_PADDINGS)[number];
  /** The mode of AES keys for raw encryption in Google Cloud. Default: `none`. */
  readonly rawAes?: (typeof RAW_AES_MODES)[number] | undefined;
  /** Whether Vault and OpenBao may rotate the key. */
  readonly allowsRotation: boolean;
}

export interface PackageContent extends CloudKey {
  readonly destination: string;
  /** The groups of `CloudService.pattern` in the destination. */
  readonly parts: readonly string[];
  /** The name of the new key. */
  readonly name: string;
  readonly keyType: string;
  readonly mechanism: string;
  readonly bytes: Uint8Array;
  /** The id of the run. No two packages of a run have the same name, so id and name identify a package. */
  readonly run: string;
}

/** The uses that services can tell apart. Wrapping counts as encrypting, and unwrapping as decrypting. */
export type Use = 'encrypt' | 'decrypt' | 'sign' | 'verify' | 'derive';

export interface CloudService {
  readonly title: string;
  /** Describes the form of a destination. Operators see this text if their destination does not match `pattern`. */
  readonly destination: string;
  readonly pattern: RegExp;
  readonly wrappingKeyBits: readonly number[];
  readonly names: NameRule;
  /** The end of the package's file name, for example `.byok`. */
  readonly extension: string;
  mechanisms(key: CloudKey): readonly string[];
  /** Returns the service's own name for this type of key, or undefined if the service does not import such keys. */
  keyType(key: CloudKey): string | undefined;
  /** The uses of the new key. Empty if the service offers none of the uses that the source key has. */
  uses(key: CloudKey): readonly Use[];
  /** Continues the sentence "becomes the key … in …" with what nobody can change after the import. */
  fixedChoice?(key: CloudKey, keyType: string): string;
  /** Warns if the new key cannot decrypt the data of its source. */
  formatWarning?(keyType: string): string | null;
  content(content: PackageContent): Uint8Array;
  /** Returns the commands of the upload, which can use the functions of upload-script.ts. `file` is a shell word. */
  commands(content: PackageContent, file: string): string;
}

export const HYBRID_SHA1 = 'rsa-aes-kwp-sha1';
export const HYBRID_SHA256 = 'rsa-aes-kwp-sha256';
export const RSA_BITS: readonly number[] = [2048, 3072, 4096];

export const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

export const isHmacKey = ({ type, algorithm }: CloudKey['payload']): boolean =>
  type === 'generic-secret' || algorithm?.startsWith('hmac-sha') === true;

const ATTRIBUTES_OF: Readonly<Record<Use, readonly (keyof KeyAttributes)[]>> = {
  encrypt: ['encrypt', 'wrap'],
  decrypt: ['decrypt', 'unwrap'],
  sign: ['sign'],
  verify: ['verify'],
  derive: ['derive'],
};

/** The uses that a key of this type can have. A private key needs no permission for what its public key does. */
function possibleUses(payload: CloudKey['payload']): readonly Use[] {
  if (payload.class === 'private') return payload.type === 'rsa' ? ['decrypt', 'sign'] : ['sign', 'derive'];
  return isHmacKey(payload) ? ['sign', 'verify', 'derive'] : ['encrypt', 'decrypt', 'sign', 'derive'];
}

export const sourceUses = ({ payload }: CloudKey): readonly Use[] =>
  possibleUses(payload).filter((use) => ATTRIBUTES_OF[use].some((name) => payload.usage?.[name] === true));

/** The uses of a key in a service that has no flags for them. */
export function usesOfType({ payload }: CloudKey): readonly Use[] {
  if (payload.class === 'private') return payload.type === 'rsa' ? ['decrypt', 'sign'] : ['sign'];
  return isHmacKey(payload) ? ['sign', 'verify'] : ['encrypt', 'decrypt'];
}
