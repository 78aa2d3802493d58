/**
 * Reads PKCS#12 (RFC 7292). The reader of node-forge fails on Java's secret keys and on passwords that are not ASCII,
 * and it leaves EC keys empty, so this file walks through the bags itself.
 */
import { createSecretKey, X509Certificate } from 'node:crypto';
import { Ber } from './ber.ts';
import {
  type Contents,
  dataExtra,
  type Entry,
  type Extra,
  type NamedCertificate,
  type Passwords,
  trailingExtras,
  unsupported,
  wiping,
  withAny,
  wrongChecksum,
  wrongKeyPassword,
  wrongPassword,
} from './contents.ts';
import { type Decryption, HMACS, type Password, PasswordSchemes } from './password-schemes.ts';
import { privateKeyFrom } from './private-keys.ts';

const DATA = '1.2.840.113549.1.7.1';
const ENCRYPTED_DATA = '1.2.840.113549.1.7.6';
const FRIENDLY_NAME = '1.2.840.113549.1.9.20';
const LOCAL_KEY_ID = '1.2.840.113549.1.9.21';
/** Java marks a trusted entry with this attribute (TrustedKeyUsage in OpenJDK's PKCS12KeyStore.java). */
const JAVA_TRUST = '2.16.840.1.113894.746875.1.1';
const X509 = '1.2.840.113549.1.9.22.1';
const BAG = {
  key: '1.2.840.113549.1.12.10.1.1',
  shroudedKey: '1.2.840.113549.1.12.10.1.2',
  certificate: '1.2.840.113549.1.12.10.1.3',
  crl: '1.2.840.113549.1.12.10.1.4',
  secret: '1.2.840.113549.1.12.10.1.5',
  nested: '1.2.840.113549.1.12.10.1.6',
} as const;

/** Java names an AES key by this arc, or by a mode below it. */
const AES = /^2\.16\.840\.1\.101\.3\.4\.1(\.\d+)?$/;
const TRIPLE_DES = ['1.3.14.3.2.17', '1.2.840.113549.3.7'];

interface Bag {
  readonly type: string;
  readonly value: Ber;
  readonly alias: string | undefined;
  /** The localKeyId, in hex. */
  readonly link: string | undefined;
  readonly isTrusted: boolean;
  /** True if the bag is inside an encrypted part of the file. */
  readonly isEncrypted: boolean;
  /** Null unless the bag is a key with an encryption of its own. */
  readonly decryption: Decryption | null;
}

/** Programs disagree about an empty password. OpenSSL before 1.1 took each byte of UTF-8 as a character. */
const formsOf = (password: string): readonly Password[] =>
  password === '' ? ['', null] : [...new Set([password, Buffer.from(password).toString('latin1')])];

export function readPkcs12(bytes: Buffer, passwords: Passwords): Contents {
  const [file, rest] = Ber.parseStart(bytes);
  const [, authenticated, mac] = file.children;
  if (authenticated?.at(0).oid !== DATA) throw unsupported('a signature in place of a password');
  const contents = wiping(authenticated.at(1, 0).bytes, (content) => contentsOf(content, mac, passwords));
  return { ...contents, others: [...contents.others, ...trailingExtras(rest)] };
}

function contentsOf(content: Buffer, mac: Ber | undefined, passwords: Passwords): Contents {
  const schemes = new PasswordSchemes();
  const isMacOf = mac && schemes.macCheck(mac, content);
  const parts = Ber.parse(content).children;
  const unknown = parts.find((part) => ![DATA, ENCRYPTED_DATA].includes(part.at(0).oid));
  if (unknown !== undefined) throw unsupported(`the content type ${unknown.at(0).oid}`);
  const ofType = (type: string): Ber[] => parts.filter((part) => part.at(0).oid === type).map((part) => part.at(1, 0));
  const bags = ofType(DATA).flatMap((data) => bagsOf(wiping(data.bytes, Ber.parse), false, schemes));
  const encrypted = ofType(ENCRYPTED_DATA).map((data) => schemes.decryption(data.at(1, 1), data.at(1, 2).bytes));

  const forms = formsOf(passwords.store);
  if (isMacOf !== undefined && !forms.some(isMacOf)) {
    // A wrong password and a changed byte both break the MAC. Only the right password decrypts something.
    const samples = [...encrypted, ...bags.flatMap(({ decryption }) => decryption ?? [])].slice(0, 3);
    const isRight = samples.some((decryption) => withAny(forms, decryption) !== null);
    throw isRight ? wrongChecksum() : wrongPassword();
  }
  for (const decryption of encrypted) {
    const opened = withAny(forms, decryption);
    if (opened === null) throw wrongPassword();
    bags.push(...bagsOf(opened.result, opened.isEncrypted, schemes));
  }

  const entries: Entry[] = [];
  const certificates: NamedCertificate[] = [];
  const others: Extra[] = [];
  for (const { type, value, alias, link, isTrusted, isEncrypted, decryption } of bags) {
    if (decryption !== null) {
      const opened = withAny(passwords.keys.flatMap(formsOf), decryption);
      if (opened === null) throw mac === undefined ? wrongPassword() : wrongKeyPassword(alias);
      const key =
        type === BAG.secret ? secretOf(opened.result) : { material: privateKeyFrom(opened.result.der, alias) };
      entries.push({ alias, link, isEncrypted: isEncrypted || opened.isEncrypted, ...key });
    } else if (type === BAG.key) entries.push({ alias, link, isEncrypted, material: privateKeyFrom(value.der, alias) });
    else if (type === BAG.certificate && value.at(0).oid === X509)
      certificates.push({ alias, link, isTrusted, certificate: new X509Certificate(value.at(1, 0).bytes) });
    else if (type === BAG.certificate || type === BAG.crl)
      others.push(dataExtra(alias || `a bag of the type ${type}`, value.der));
    // An unknown bag may be a key, and no key may be left out silently.
    else throw unsupported(`a bag of the type ${type === BAG.secret ? value.at(0).oid : type}`);
  }
  return { format: 'PKCS#12', entries, certificates, others };
}

function bagsOf(safeContents: Ber, isEncrypted: boolean, schemes: PasswordSchemes): Bag[] {
  return safeContents.children.flatMap((bag) => {
    const type = bag.at(0).oid;
    const value = bag.at(1, 0);
    if (type === BAG.nested) return bagsOf(value, isEncrypted, schemes);
    const attribute = (oid: string): Ber | undefined =>
      bag.children[2]?.children.find((each) => each.at(0).oid === oid);
    const alias = attribute(FRIENDLY_NAME)?.at(1, 0).text;
    const link = attribute(LOCAL_KEY_ID)?.at(1, 0).bytes.toString('hex');
    // Java stores a secret key like an encrypted private key, inside a secret bag.
    const isJavaSecret = type === BAG.secret && value.at(0).oid === BAG.shroudedKey;
    const shrouded = isJavaSecret ? value.at(1, 0).bytes : type === BAG.shroudedKey ? value.der : null;
    const decryption = shrouded && schemes.keyDecryption(shrouded);
    return { type, value, alias, link, isTrusted: attribute(JAVA_TRUST) !== undefined, isEncrypted, decryption };
  });
}

/** `info` has the form of PKCS#8, with the raw key in place of a private key. */
function secretOf(info: Ber): Pick<Entry, 'material' | 'secretType' | 'algorithm' | 'hmacHash'> {
  const { oid } = info.at(1, 0);
  const material = wiping(info.at(2).bytes, (bytes) => createSecretKey(bytes));
  if (AES.test(oid)) return { material, secretType: 'aes' };
  if (TRIPLE_DES.includes(oid)) return { material, secretType: 'des3' };
  if (oid in HMACS) return { material, secretType: 'generic-secret', hmacHash: HMACS[oid] };
  return { material, secretType: 'other', algorithm: oid };
}
