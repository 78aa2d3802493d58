/** The contents of a keystore file, whatever its format, and the errors with which its readers refuse a file. */
import { createPublicKey, createSecretKey, type KeyObject, type X509Certificate } from 'node:crypto';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { readable, type Usage } from '../../primitives/keys/key-record.ts';
import type { Restrictions } from '../../primitives/keys/restrictions.ts';

export interface Entry {
  readonly alias: string | undefined;
  /** Set if the format links the key to its certificate, which then has the same text. */
  readonly link?: string | undefined;
  readonly material: KeyObject;
  /** True if only somebody who knows a password can read the key from the file. */
  readonly isEncrypted: boolean;
  /** Only for secret keys. `other`: `algorithm` has the name that the file gives it. */
  readonly secretType?: 'aes' | 'des3' | 'generic-secret' | 'other';
  readonly algorithm?: string;
  /** Set if the file names the hash of an HMAC key. */
  readonly hmacHash?: string | undefined;
  /** Absent if the file does not restrict the key. */
  readonly uses?: readonly Usage[] | undefined;
  readonly restrictions?: Restrictions | undefined;
  /** Says why the plan must block the key until somebody completes the file. */
  readonly refusal?: string | undefined;
}

export interface NamedCertificate {
  readonly alias?: string | undefined;
  /** See `Entry`. */
  readonly link?: string | undefined;
  /** True if programs that use the file as their trust store accept the certificate as an authority. */
  readonly isTrusted?: boolean;
  readonly certificate: X509Certificate;
}

/** Anything that is neither a private key, a secret key nor an X.509 certificate. */
export interface Extra {
  readonly kind: 'public-key' | 'data';
  readonly label: string;
  /** Data may be a secret, so it is kept like a secret key. */
  readonly content: KeyObject;
}

/** Wipes the bytes after their use, also if it fails. */
export function wiping<Bytes extends Uint8Array, Result>(bytes: Bytes, use: (bytes: Bytes) => Result): Result {
  try {
    return use(bytes);
  } finally {
    bytes.fill(0);
  }
}

/** Wipes the bytes. */
export const dataExtra = (label: string, bytes: Uint8Array): Extra => ({
  kind: 'data',
  label,
  content: wiping(bytes, (each) => createSecretKey(each)),
});

/** Line ends and padding after a binary file mean nothing. Other bytes may be a second file, so a check counts them. */
export const trailingExtras = (bytes: Buffer): Extra[] =>
  bytes.every((byte) => byte <= 0x20) ? [] : [dataExtra('bytes after the end', Buffer.from(bytes))];

/** Returns null if Node.js cannot read the public key. */
export function publicKeyExtra(label: string, source: Parameters<typeof createPublicKey>[0]): Extra | null {
  try {
    return { kind: 'public-key', label, content: createPublicKey(source) };
  } catch {
    return null;
  }
}

export interface Contents {
  readonly format: 'PKCS#12' | 'JKS' | 'PEM' | 'JWK';
  readonly entries: readonly Entry[];
  readonly certificates: readonly NamedCertificate[];
  readonly others: readonly Extra[];
}

/** A password that the devices file does not set is empty. */
export interface Passwords {
  readonly store: string;
  /** The passwords to try on each key, in this order. */
  readonly keys: readonly string[];
}

/** The message continues a sentence that begins with the name of the file. */
export const unreadable = (message: string, hint: string): KeyferryError =>
  new KeyferryError('file-unreadable', message, { hint });

export const damaged = (why: string): KeyferryError =>
  unreadable(`is damaged: ${why}`, 'Copy the file again from its origin or from a backup, in binary mode.');

/** A changed byte looks the same as a checksum that has a password of its own. */
export const wrongChecksum = (): KeyferryError =>
  unreadable(
    'does not match its checksum, although the password decrypts a part of it',
    'If the file has another password than its keys, set it as "password", and theirs as "key-password". Otherwise the file is damaged: copy it again, in binary mode.',
  );

export const unsupported = (what: string): KeyferryError =>
  unreadable(
    `uses ${what}, which keyferry does not read`,
    'Export the keys again as PKCS#12 or PEM, with the default settings of OpenSSL 3 or keytool.',
  );

export const wrongPassword = (): KeyferryError =>
  new KeyferryError('credentials-refused', 'does not open: its password is wrong or missing', {
    hint: 'Set "password" of this device in the devices file, for example to { env: KEYSTORE_PASSWORD }.',
  });

export const wrongKeyPassword = (alias: string | undefined): KeyferryError =>
  new KeyferryError('credentials-refused', `has a key${quoted(alias)} whose own password is wrong or missing`, {
    hint: 'Set "key-password" of this device in the devices file, and "key-password-2" to "key-password-9" for further ones. Each key must open with one of them or with "password".',
  });

/** Returns the alias for a message, with a space before it. */
export const quoted = (alias: string | undefined): string => (alias === undefined ? '' : ` "${readable(alias)}"`);

/** Returns the result of the first password that opens something. `open` returns null for a wrong password. */
export function withAny<Password, Result>(
  passwords: readonly Password[],
  open: (password: Password) => Result | null,
): { readonly result: Result; readonly isEncrypted: boolean } | null {
  for (const password of passwords) {
    const result = open(password);
    if (result !== null) return { result, isEncrypted: Boolean(password) };
  }
  return null;
}
