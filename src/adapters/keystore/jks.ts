/** Reads JKS, the older format of Java. Its only specification is OpenJDK's JavaKeyStore.java and KeyProtector.java. */
import { createHash, X509Certificate } from 'node:crypto';
import { contentOf, elementsOf } from '../../primitives/encoding/der.ts';
import {
  type Contents,
  damaged,
  type Entry,
  type NamedCertificate,
  type Passwords,
  trailingExtras,
  wiping,
  withAny,
  wrongChecksum,
  wrongKeyPassword,
  wrongPassword,
} from './contents.ts';
import { privateKeyFrom } from './private-keys.ts';

const SHA1_BYTES = 20;
const DATE_BYTES = 8;
const TAG = { privateKey: 1, trustedCertificate: 2 } as const;

const sha1 = (password: string, ...parts: readonly Uint8Array[]): Buffer =>
  wiping(Buffer.from(password, 'utf16le').swap16(), (start) =>
    parts.reduce((hash, part) => hash.update(part), createHash('sha1').update(start)).digest(),
  );

export function readJks(bytes: Buffer, passwords: Passwords): Contents {
  const { keys, certificates, length } = recordsOf(bytes.subarray(0, -SHA1_BYTES));
  const digest = sha1(passwords.store, Buffer.from('Mighty Aphrodite'), bytes.subarray(0, length));
  if (!digest.equals(bytes.subarray(length, length + SHA1_BYTES))) {
    // A wrong password and a changed byte both break the digest. Only the right password decrypts a key.
    const isRight = keys.some(({ encrypted }) => decrypt(encrypted, passwords.store)?.fill(0) !== undefined);
    throw isRight ? wrongChecksum() : wrongPassword();
  }
  const entries = keys.map(({ alias, encrypted }): Entry => {
    const opened = withAny(passwords.keys, (password) => decrypt(encrypted, password));
    if (opened === null) throw wrongKeyPassword(alias);
    return { alias, link: alias, isEncrypted: opened.isEncrypted, material: privateKeyFrom(opened.result, alias) };
  });
  return { format: 'JKS', entries, certificates, others: trailingExtras(bytes.subarray(length + SHA1_BYTES)) };
}

interface Records {
  readonly keys: { readonly alias: string; readonly encrypted: Uint8Array }[];
  readonly certificates: NamedCertificate[];
}

function recordsOf(body: Buffer): Records & { readonly length: number } {
  let at = 4;
  const take = (length: number): Buffer => {
    at += length;
    if (at > body.length) throw damaged('it ends too early');
    return body.subarray(at - length, at);
  };
  const number = (): number => take(4).readUInt32BE();
  const text = (): string => javaText(take(take(2).readUInt16BE()));
  const version = number();
  const certificate = (): X509Certificate => {
    // Version 2 names the type of each certificate, which is always X.509.
    if (version === 2) text();
    return new X509Certificate(take(number()));
  };
  const records: Records = { keys: [], certificates: [] };
  for (let entries = number(); entries > 0; entries -= 1) {
    const tag = number();
    const alias = text();
    take(DATE_BYTES);
    if (tag === TAG.trustedCertificate)
      records.certificates.push({ alias, isTrusted: true, certificate: certificate() });
    else if (tag === TAG.privateKey) {
      const [, data = body.subarray(0, 0)] = elementsOf(take(number()));
      records.keys.push({ alias, encrypted: contentOf(data) });
      for (let position = 0, length = number(); position < length; position += 1)
        records.certificates.push({ link: position === 0 ? alias : undefined, certificate: certificate() });
    } else throw damaged('it has an entry of an unknown type');
  }
  return { ...records, length: at };
}

/** Java's "modified UTF-8" encodes each UTF-16 code unit by itself, so a decoder for UTF-8 rejects emoji. */
const javaText = (bytes: Buffer): string =>
  bytes.toString('latin1').replace(/[\xc0-\xef][\x80-\xbf]{1,2}/g, (sequence) => {
    const [first = 0, ...rest] = Buffer.from(sequence, 'latin1');
    return String.fromCharCode(rest.reduce((unit, byte) => (unit << 6) | (byte & 0x3f), first & 0x1f));
  });

/** The data is a salt, the key XOR a chain of SHA-1 digests, and a checksum. Returns null if the password is wrong. */
function decrypt(data: Uint8Array, password: string): Buffer | null {
  const key = Buffer.from(data.subarray(SHA1_BYTES, -SHA1_BYTES));
  let block: Buffer = Buffer.from(data.subarray(0, SHA1_BYTES));
  for (const [index, byte] of key.entries()) {
    if (index % SHA1_BYTES === 0) block = wiping(block, (last) => sha1(password, last));
    key[index] = byte ^ (block[index % SHA1_BYTES] ?? 0);
  }
  block.fill(0);
  if (sha1(password, key).equals(data.subarray(-SHA1_BYTES))) return key;
  key.fill(0);
  return null;
}
