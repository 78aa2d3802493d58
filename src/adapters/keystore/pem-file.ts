/** Reads PEM (RFC 7468) with any keys and certificates, also of OpenSSH, and one key in DER or bare base64. */

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { elementsOf } from '../../primitives/encoding/der.ts';
import { PEM_DESCRIPTION, PEM_LABEL } from '../../primitives/encoding/pem.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { certificatesOfPkcs7 } from '../../primitives/formats/certificates/pkcs7.ts';
import { pemFrom, textFrom } from '../../primitives/storage/read-file.ts';
import {
  type Contents,
  damaged,
  dataExtra,
  type Entry,
  type Extra,
  type NamedCertificate,
  type Passwords,
  publicKeyExtra,
  unreadable,
  unsupported,
  wiping,
  withAny,
  wrongPassword,
} from './contents.ts';
import type { OpenSshKeys } from './openssh.ts';
import type { PasswordSchemes } from './password-schemes.ts';
import { privateKeyFrom } from './private-keys.ts';

interface Block {
  readonly label: string;
  readonly pem: string;
  /** The lines between the first and the last one. */
  readonly body: string;
  readonly alias: string | undefined;
}

/** An object identifier in base64. Each key names its curve itself. */
const NAMED_CURVE = /^Bg[\w+/=]{1,18}\s*$/;
const COSIGN_KEY = /^ENCRYPTED (COSIGN|SIGSTORE) PRIVATE KEY$/;

const cosignKey = (): KeyferryError =>
  unreadable(
    "has a key in cosign's own format, which keyferry does not read",
    'If the key was imported into cosign, use the PEM file from which it came. Otherwise generate a new key on the new device, and give its public key to the verifiers.',
  );

const PLAIN_KEY = /^(RSA |EC |DSA )?PRIVATE KEY$/;
const ANY_BLOCK = RegExp(`-----BEGIN ${PEM_LABEL}-----.*?-----END ${PEM_LABEL}-----`, 's');
const BLOCK_END = RegExp(`-----END ${PEM_LABEL}-----`, 'g');
const CLEAN_BLOCK = RegExp(`^-----BEGIN (${PEM_LABEL})-----\\n(.*)-----END \\1-----\\n$`, 's');

/** Returns null if the file has no PEM block. */
export async function readPem(bytes: Buffer, passwords: Passwords): Promise<Contents | null> {
  const blocks = blocksOf(bytes);
  if (blocks.length === 0) return null;
  const encrypted: { readonly alias: string | undefined; open(password: string): KeyObject | null }[] = [];
  const entries: Entry[] = [];
  const certificates: NamedCertificate[] = [];
  const others: Extra[] = [];
  let schemes: PasswordSchemes | undefined;
  let openSsh: OpenSshKeys | undefined;
  for (const { label, pem, body, alias } of blocks) {
    const der = (): Buffer => Buffer.from(body, 'base64');
    if (label === 'ENCRYPTED PRIVATE KEY') {
      schemes ??= new (await import('./password-schemes.ts')).PasswordSchemes();
      const decrypt = schemes.keyDecryption(der());
      const open = (password: string): KeyObject | null => {
        const info = decrypt(password);
        return info && privateKeyFrom(info.der, alias);
      };
      encrypted.push({ alias, open });
    } else if (label === 'OPENSSH PRIVATE KEY') {
      openSsh ??= new (await import('./openssh.ts')).OpenSshKeys();
      const key = openSsh.read(der());
      if ('open' in key) encrypted.push({ alias, ...key });
      else entries.push({ alias, isEncrypted: false, ...key });
    } else if (PLAIN_KEY.test(label) && pem.includes('DEK-Info:'))
      encrypted.push({ alias, open: (password) => openTraditional(pem, password) });
    else if (PLAIN_KEY.test(label)) entries.push({ alias, isEncrypted: false, material: privateKeyFrom(pem, alias) });
    else if (COSIGN_KEY.test(label)) throw cosignKey();
    else if (/PRIVATE|SECRET/i.test(label)) throw unsupported(`a block of the type ${label}`);
    else if (label.endsWith('CERTIFICATE'))
      certificates.push({ alias, isTrusted: label === 'TRUSTED CERTIFICATE', certificate: new X509Certificate(pem) });
    else if (label === 'PKCS7') {
      const bundle = certificatesOfPkcs7(der());
      for (const each of bundle ?? []) certificates.push({ certificate: new X509Certificate(each) });
      if (bundle === null || hasMoreThanCertificates(der())) others.push(dataExtra(alias ?? label, der()));
    } else if (label !== 'EC PARAMETERS' || !NAMED_CURVE.test(body)) {
      const publicKey = label.endsWith('PUBLIC KEY') ? publicKeyExtra(alias ?? label, pem) : null;
      others.push(publicKey ?? dataExtra(alias ?? label, body.includes(':') ? Buffer.from(body) : der()));
    }
  }
  const text = foreignText(bytes);
  if (text !== '') others.push(dataExtra('text outside the blocks', Buffer.from(text)));
  for (const { alias, open } of encrypted) {
    const opened = withAny(passwords.keys, open);
    if (opened === null) throw wrongPassword();
    entries.push({ alias, isEncrypted: opened.isEncrypted, material: opened.result });
  }
  return { format: 'PEM', entries, certificates, others };
}

/** People keep passwords and other secrets beside their keys. */
function foreignText(bytes: Buffer): string {
  const pieces = textFrom(bytes).split(ANY_BLOCK);
  const rest = pieces.length === 1 ? '' : pieces.join('\n').replaceAll('\\n', '\n').replace(PEM_DESCRIPTION, '');
  return /[\p{L}\p{N}]/u.test(rest) ? rest.trim() : '';
}

/** True if SignedData (RFC 5652 §5.1) has content, revocation lists or signatures. */
function hasMoreThanCertificates(der: Uint8Array): boolean {
  const [, , content, ...sets] = elementsOf(der).slice(1).flatMap(elementsOf).flatMap(elementsOf);
  const isFilled = (set: Uint8Array): boolean => set[0] !== 0xa0 && elementsOf(set).length > 0;
  return content === undefined || elementsOf(content).length > 1 || sets.some(isFilled);
}

const incomplete = (): Error => damaged('a PEM block lacks its first or last line');

function blocksOf(bytes: Buffer): Block[] {
  const text = textFrom(bytes);
  const isArmored = /-----(BEGIN|END) /.test(text);
  // Each piece ends with one block. The text before the block may name it, as `openssl pkcs12` does.
  const ends = [...text.matchAll(BLOCK_END)].map(({ index, 0: line }) => index + line.length);
  const pieces = [0, ...ends].map((start, at) => text.slice(start, ends[at]));
  return pieces.flatMap((piece) => {
    const marks = piece.match(/-----(BEGIN|END) /g)?.length ?? 0;
    if (marks !== 0 && marks !== 2) throw incomplete();
    const pem = isArmored ? wiping(Buffer.from(piece), pemFrom) : pemFrom(bytes);
    const [, label, body = ''] = CLEAN_BLOCK.exec(pem) ?? [];
    if (marks > 0 && label === undefined) throw incomplete();
    // Without a PEM label, every unknown structure looks like a public key.
    if (!isArmored && label === 'PUBLIC KEY' && publicKeyExtra(label, pem) === null) return [];
    if (label === undefined || (isArmored && marks === 0)) return [];
    const alias = /^[ \t]*friendlyName: (.*\S)/m.exec(piece)?.[1];
    return { label, pem, body, alias };
  });
}

/** The encryption of RFC 1421, which has no iterations. Returns null if the password is wrong. */
function openTraditional(pem: string, passphrase: string): KeyObject | null {
  try {
    return createPrivateKey({ key: pem, passphrase });
  } catch {
    if (/DEK-Info: *(AES-\d+|DES-EDE3)-CBC/.test(pem)) return null;
    throw unsupported('a cipher other than AES and triple DES');
  }
}
