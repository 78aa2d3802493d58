/** Reads a keystore file. The content shows its format, because names such as `.keystore` and `.key` do not. */
import { createHash } from 'node:crypto';
import { quoted as shellWord } from '../../encoding/shell-word.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { readNamedFile, textFrom } from '../../storage/read-file.ts';
import { requireTrustworthy } from '../../storage/trusted-file.ts';
import { type Contents, damaged, type Passwords, quoted, unreadable, wiping } from './contents.ts';
import { readJks } from './jks.ts';
import { readJwk } from './jwk.ts';
import { readPem } from './pem-file.ts';
import { fitsPublicKey } from './private-keys.ts';

const MAX_MEBIBYTES = 8;
const MAX_BYTES = MAX_MEBIBYTES * 2 ** 20;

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
      'is not PKCS#12, JKS, PEM or JWK',
      'Check the path. For a file with the raw bytes of a key, use the playbook import-plaintext-key.',
    );
  if (contents.entries.length === 0)
    throw unreadable('has no private or secret key', 'Set "path" to the file with the keys.');
  const broken = contents.entries.find(({ material }) => !fitsPublicKey(material));
  if (broken !== undefined) throw damaged(`the private key${quoted(broken.alias)} does not belong to its public key`);
  return contents;
}

async function contentsOf(path: string, bytes: Buffer, passwords: Passwords): Promise<Contents | null> {
  const start = bytes.toString('hex', 0, 12);
  if (start.startsWith('feedfeed')) return readJks(bytes, passwords);
  if (start.startsWith('cececece'))
    throw unreadable(
      'is a JCEKS file, which only Java can read',
      `Convert it, and set "path" to the new file: keytool -importkeystore -srcstoretype JCEKS -srckeystore ${shellWord(path)} -deststoretype PKCS12 -destkeystore ${shellWord(`${path}.p12`)}`,
    );
  // RFC 7292 §4: a SEQUENCE of any length, and the version 3. Only this branch and encrypted PEM load node-forge.
  if (/^30(?:[0-7].|80|81..|82.{4}|83.{6}|84.{8})02010330/.test(start))
    return (await import('./pkcs12.ts')).readPkcs12(bytes, passwords);
  const text = textFrom(bytes);
  return /^\s*\{|"kty"\s*:/.test(text) ? readJwk(text) : await readPem(bytes, passwords);
}
