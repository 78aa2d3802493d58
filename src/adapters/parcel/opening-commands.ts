/**
 * The commands with which a custodian opens a key file in an emergency, with nothing but OpenSSL and the private key.
 * They are for the README of a folder.
 */
import { WRAP_MECHANISMS } from '../../primitives/keys/wrap-mechanism.ts';
import type { PackingMechanism } from './p11wrap-form.ts';

/** Returns text for a POSIX shell. The first commands set names that the reader replaces. */
export function openingCommands(mechanism: PackingMechanism): string {
  const { kind, hash } = WRAP_MECHANISMS[mechanism];
  const decrypt = `openssl pkeyutl -decrypt -inkey "$private_key" -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:${hash} -pkeyopt rsa_mgf1_md:${hash}`;
  return `${[...BEGINNING, ...(kind === 'rsa-oaep' ? [`block 'WRAPPED KEY' | ${decrypt} -out key.bin`] : hybrid(decrypt)), ...END].join('\n')}\n`;
}

const BEGINNING = [
  '# These commands write the key in clear to the file key.bin. Use a computer without a network, and delete key.bin afterwards.',
  '# They need OpenSSL 3. LibreSSL, which macOS has, cannot do it.',
  'file=FILE.wrap',
  'private_key=PRIVATE_KEY.pem',
  'umask 077',
  `block() { tr -d '\\r' < "$file" | sed -n "/^-----BEGIN $1-----/,/^-----END $1-----/p" | sed '1d;$d;/^#/d' | openssl base64 -d; }`,
];

/**
 * RFC 5649 §3 defines the IV. OpenSSL takes a key from its arguments only, and it has to read the wrapped key in one
 * piece, so from a file.
 */
const hybrid = (decrypt: string): readonly string[] => [
  '# The last command has an AES key in its arguments. While it runs, everybody who is logged in to this computer can see this AES key,',
  '# and open this one file with it. OpenSSL has no other way, so nobody else may use the computer.',
  '# OpenSSL cannot open RSA keys of 8192 bits like this. p11unwrap of pkcs11-tools can.',
  `aes_key=$(block 'OUTER WRAPPED KEY' | ${decrypt} | od -An -v -tx1 | tr -d ' \\n')`,
  "block 'INNER WRAPPED KEY' > wrapped.bin",
  'openssl enc -d -id-aes256-wrap-pad -K "$aes_key" -iv A65959A6 -in wrapped.bin -out key.bin',
];

const END = [
  '# For an AES key or another secret, key.bin has its bytes. For a private key (RSA or EC), this command converts it:',
  '# openssl pkey -inform DER -in key.bin -out key.pem',
];
