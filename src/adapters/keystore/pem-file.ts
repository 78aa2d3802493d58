/** Reads PEM (RFC 7468) with any number of keys and certificates, and a single key in DER or bare base64. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { certificatesOfPkcs7 } from '../../formats/certificates/pkcs7.ts';
import { pemFrom, textFrom } from '../../storage/read-file.ts';
import {
  type Contents,
  damaged,
  type Entry,
  type NamedCertificate,
  type Passwords,
  unsupported,
  withAny,
  wrongPassword,
} from './contents.ts';
import type { PasswordSchemes } from './password-schemes.ts';
import { privateKeyFrom } from './private-keys.ts';

interface Block {
  readonly label: string;
  readonly pem: string;
  readonly der: Buffer;
  readonly alias: string | undefined;
}

const PLAIN_KEY = /^(RSA |EC |DSA )?PRIVATE KEY$/;

/** Returns null if the file has no PEM block. */
export async function readPem(bytes: Buffer, passwords: Passwords): Promise<Contents | null> {
  const blocks = blocksOf(bytes);
  if (blocks.length === 0) return null;
  const encrypted: { readonly alias: string | undefined; open(password: string): KeyObject | null }[] = [];
  const entries: Entry[] = [];
  const certificates: NamedCertificate[] = [];
  const others: string[] = [];
  let schemes: PasswordSchemes | undefined;
  for (const { label, pem, der, alias } of blocks) {
    if (label === 'ENCRYPTED PRIVATE KEY') {
      schemes ??= new (await import('./password-schemes.ts')).PasswordSchemes();
      const decrypt = schemes.keyDecryption(der);
      const open = (password: string): KeyObject | null => {
        const info = decrypt(password);
        return info && privateKeyFrom(info.der, alias);
      };
      encrypted.push({ alias, open });
    } else if (PLAIN_KEY.test(label) && pem.includes('DEK-Info:'))
      encrypted.push({ alias, open: (password) => openTraditional(pem, password) });
    else if (PLAIN_KEY.test(label)) entries.push({ alias, isEncrypted: false, material: privateKeyFrom(pem, alias) });
    else if (/PRIVATE|SECRET/.test(label)) throw unsupported(`a block of the type ${label}`);
    else if (label.endsWith('CERTIFICATE')) certificates.push({ alias, certificate: new X509Certificate(pem) });
    else if (label === 'PKCS7')
      for (const each of certificatesOfPkcs7(der) ?? []) certificates.push({ certificate: new X509Certificate(each) });
    else if (label !== 'EC PARAMETERS') others.push(label);
  }
  for (const { alias, open } of encrypted) {
    const opened = withAny(passwords.keys, open);
    if (opened === null) throw wrongPassword();
    entries.push({ alias, isEncrypted: opened.isEncrypted, material: opened.result });
  }
  return { format: 'PEM', entries, certificates, others };
}

function blocksOf(bytes: Buffer): Block[] {
  const text = textFrom(bytes);
  const isArmored = /-----(BEGIN|END) /.test(text);
  // Each piece ends with one block. The text before the block may name it, as `openssl pkcs12` does.
  return (isArmored ? text.split(/(?<=-----END [A-Z0-9 ]{1,64}-----)/) : [text]).flatMap((piece) => {
    const marks = piece.match(/-----(BEGIN|END) /g)?.length ?? 0;
    const pem = pemFrom(isArmored ? Buffer.from(piece) : bytes);
    const [, label, body = ''] = /^-----BEGIN ([A-Z0-9 ]+)-----\n(.*)-----END \1-----\n$/s.exec(pem) ?? [];
    if (marks > 0 && (marks !== 2 || label === undefined)) throw damaged('a PEM block lacks its first or last line');
    if (label === undefined || (isArmored && marks === 0)) return [];
    const alias = /^[ \t]*friendlyName: (.*\S)/m.exec(piece)?.[1];
    return { label, pem, der: Buffer.from(body, 'base64'), alias };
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
