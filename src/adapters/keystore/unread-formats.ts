/** Recognises the key files that keyferry does not read, and says how to convert each. */
import { quoted as shellWord } from '../../primitives/encoding/shell-word.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { unreadable } from './contents.ts';

/** The tag and the length of an ASN.1 SEQUENCE, in hex. */
export const SEQUENCE = '30(?:[0-7].|80|81..|82.{4}|83.{6}|84.{8})';
/** A version, a salt of 20 bytes and a number of iterations. */
const BOUNCY_CASTLE = '^0000000[0-2]00000014.{40}0000.{4}';
const CONVERT = 'Convert it, and set "path" to the new file';

const keytool = (type: string, path: string): string =>
  `keytool -importkeystore -srcstoretype ${type} -srckeystore ${shellWord(path)} -deststoretype PKCS12 -destkeystore ${shellWord(`${path}.p12`)}`;

const withProvider =
  (type: string) =>
  (path: string): string =>
    `Convert it with Bouncy Castle's bcprov.jar, and set "path" to the new file: ${keytool(type, path)} -providerclass org.bouncycastle.jce.provider.BouncyCastleProvider -providerpath bcprov.jar`;

type Format = readonly [start: RegExp, name: string, advice: (path: string) => string];

/** By the first bytes in hex. The first match counts. */
const BINARY: readonly Format[] = [
  [/^cececece/, 'a JCEKS file, which only Java can read', (path) => `${CONVERT}: ${keytool('JCEKS', path)}`],
  // The store is encrypted with PBES2, one level deeper than a key in PKCS#8.
  [RegExp(`^(?:${SEQUENCE}){3}06092a864886f70d01050d`), 'a BCFKS file of Bouncy Castle', withProvider('BCFKS')],
  // BKS goes on with the type and the alias of an entry, and UBER with ciphertext.
  [RegExp(`${BOUNCY_CASTLE}(?:0[1-4]00|00.{40}$)`), 'a BKS file of Bouncy Castle', withProvider('BKS')],
  [RegExp(BOUNCY_CASTLE), 'an UBER file of Bouncy Castle', withProvider('UBER')],
  [
    /^37480.0[12]/,
    'a key database (KDB) of IBM GSKit',
    (path) =>
      `Export each key, and set "path" to the new file: gsk8capicmd_64 -cert -export -db ${shellWord(path)} -label LABEL -target ${shellWord(`${path}.p12`)} -target_type pkcs12`,
  ],
  [
    /^1ef1b5b0/,
    'a PVK file of Microsoft',
    (path) =>
      `${CONVERT}: openssl rsa -provider default -provider legacy -inform PVK -in ${shellWord(path)} -aes256 -out ${shellWord(`${path}.pem`)}`,
  ],
];

const TEXT: readonly Format[] = [
  [
    /^\s*\{(?!.*"kty")(?=.*"[Cc]rypto"\s*:).*"kdf"\s*:/s,
    'an Ethereum keystore',
    () => 'Export the private key with your wallet, convert it to PEM, and set "path" to the new file.',
  ],
  [
    /^\s*eyJ[\w-]*(?:\.[\w-]*){4}\s*$|^\s*\{(?!.*"kty")(?=.*"(?:protected|unprotected|header)"\s*:).*"ciphertext"\s*:/s,
    'an encrypted JWK (JWE)',
    () => 'Decrypt it with the program that wrote it, and set "path" to the JWK.',
  ],
  [
    /^\s*PuTTY-User-Key-File-/,
    'a key file of PuTTY',
    () => 'Export it as an OpenSSH key with PuTTYgen, and set "path" to the new file.',
  ],
];

function refusal(formats: readonly Format[], content: string, path: string): KeyferryError | undefined {
  const [, name, advice] = formats.find(([start]) => start.test(content)) ?? [];
  return advice && unreadable(`is ${name}`, advice(path));
}

export const unreadBinary = (bytes: Buffer, path: string): KeyferryError | undefined =>
  refusal(BINARY, bytes.toString('hex', 0, 64), path);

export const unreadText = (text: string, path: string): KeyferryError | undefined => refusal(TEXT, text, path);
