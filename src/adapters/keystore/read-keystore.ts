/** Reads a keystore file. The content shows its format, because names such as `.keystore` and `.key` do not. */
import { createHash } from 'node:crypto';
import { contentLines } from '../../primitives/encoding/text-form.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { readNamedFile, textFrom } from '../../primitives/storage/read-file.ts';
import { requireTrustworthy } from '../../primitives/storage/trusted-file.ts';
import { type Contents, damaged, type Passwords, unreadable, wiping } from './contents.ts';
import { readJks } from './jks.ts';
import { readJwk } from './jwk.ts';
import { readPem } from './pem-file.ts';
import { soundKey, withoutPssType } from './private-keys.ts';
import { SEQUENCE, unreadBinary, unreadText } from './unread-formats.ts';

const MAX_MEBIBYTES = 8;
export const MAX_BYTES = MAX_MEBIBYTES * 2 ** 20;

export interface KeystoreFile extends Contents {
  readonly path: string;
  readonly serial: string;
}

const bytesOf = (path: string): Buffer => readNamedFile(path, 'The keystore', MAX_BYTES);
const serialOf = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex').slice(0, 32);

/** A file with other content is another device, so a plan never runs with keys that nobody has reviewed. */
export const currentSerial = (path: string): string => wiping(bytesOf(path), serialOf);

export async function readKeystore(path: string, passwords: Passwords): Promise<KeystoreFile> {
  const bytes = bytesOf(path);
  try {
    return await keystoreIn(path, bytes, passwords);
  } finally {
    bytes.fill(0);
  }
}

async function keystoreIn(path: string, bytes: Buffer, passwords: Passwords): Promise<KeystoreFile> {
  // Somebody who can replace the file can put a key that they know into the HSM.
  requireTrustworthy(path, { isSecret: false });
  const contents = await checkedContents(path, bytes, passwords).catch((error: unknown) => {
    // Errors of parsers are not passed on, because they may quote the file.
    const { code, message, hint } = error instanceof KeyferryError ? error : damaged('its structure is not valid');
    throw new KeyferryError(code, `The keystore ${path} ${message}.`, { hint });
  });
  // keytool lets everybody read its files, and relies on the password.
  if (contents.entries.some(({ isEncrypted }) => !isEncrypted)) requireTrustworthy(path, { isSecret: true });
  return { ...contents, path, serial: serialOf(bytes) };
}

async function checkedContents(path: string, bytes: Buffer, passwords: Passwords): Promise<Contents> {
  if (bytes.length > MAX_BYTES)
    throw unreadable(`is larger than the limit of ${MAX_MEBIBYTES} MiB`, 'Check the path, or split the keystore.');
  const contents = await contentsOf(path, bytes, passwords);
  if (contents === null)
    throw unreadable(
      'is not PKCS#12, JKS, PEM or JWK, and no key of OpenSSH',
      'Check the path. For a file with the raw bytes of a key, use the playbook import-plaintext-key.',
    );
  if (contents.entries.length === 0)
    throw unreadable(
      `has no private or secret key${contents.others.some(({ kind }) => kind === 'data') ? ' in a form that keyferry reads' : ''}`,
      'Set "path" to the file with the keys.',
    );
  const entries = contents.entries.map(withoutPssType).map((entry) => ({ ...entry, material: soundKey(entry) }));
  return { ...contents, entries };
}

async function contentsOf(path: string, bytes: Buffer, passwords: Passwords): Promise<Contents | null> {
  const binary = await binaryContents(path, bytes, passwords);
  if (binary !== null) return binary;
  const text = textFrom(bytes);
  const unread = unreadText(text, path);
  if (unread !== undefined) throw unread;
  if (/^\s*\{|"kty"\s*:/.test(text)) return readJwk(text);
  const decoded = Buffer.from(base64In(text), 'base64');
  try {
    return (await binaryContents(`${path}.decoded`, decoded, passwords, path)) ?? (await readPem(bytes, passwords));
  } finally {
    decoded.fill(0);
  }
}

/**
 * Secret stores give out a binary file as base64, sometimes as a JSON string. GnuTLS and certutil put it into one PEM
 * block. Returns the empty text for any other file.
 */
function base64In(text: string): string {
  const whole = contentLines(text.replaceAll(/\\[rn]/g, '\n')).join('');
  const bare = whole.replace(/^"(.*)"$|^-----BEGIN [\w #]+-----(.*)-----END [\w #]+-----$/, '$1$2');
  return /^[\w+/ -]+=*$/.test(bare) && !bare.includes('-----') ? bare : '';
}

/** `encodedIn` is the file that has these bytes as base64. */
async function binaryContents(
  path: string,
  bytes: Buffer,
  passwords: Passwords,
  encodedIn?: string,
): Promise<Contents | null> {
  const start = bytes.toString('hex', 0, 12);
  if (start.startsWith('feedfeed')) return readJks(bytes, passwords);
  // RFC 7292 §4: a SEQUENCE of any length, and the version 3. Only this branch and encrypted PEM load node-forge.
  if (RegExp(`^${SEQUENCE}02010330`).test(start)) return (await import('./pkcs12.ts')).readPkcs12(bytes, passwords);
  const unread = unreadBinary(bytes, path);
  if (unread === undefined) return null;
  if (encodedIn === undefined) throw unread;
  throw unreadable(`${unread.message}, in base64`, `Decode it into ${path}. ${unread.hint}`);
}
