/** Certificate authorities that need no other program, and certified keys on the simulated HSMs of a fixture. */
import {
  createCipheriv,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  X509Certificate,
} from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CKK, CKM, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import { certificateTemplate } from '../../../src/adapters/pkcs11/objects/certificate-template.ts';
import { derElement, elementsOf, TAG } from '../../../src/primitives/encoding/der.ts';
import { labelHex } from '../../../src/primitives/keys/key-record.ts';
import {
  type CertificateParts,
  issueCertificate,
  nameOf,
  validityOf,
} from '../../../src/simulators/issue-certificate.ts';
import { inHsm } from '../../sequences/device-keys.ts';
import { template } from '../pkcs11/cryptoki-templates.ts';

type Folder = { readonly dir: string };
export type Pair = Readonly<Record<'publicKey' | 'privateKey', KeyObject>>;

const DAY_MS = 86_400_000;
const constraints = (hex: string) => [{ oid: '551d13', value: Buffer.from(hex, 'hex') }];

/** The days count from today. */
export const days = (from: number, to: number): Pick<CertificateParts, 'validity'> => ({
  validity: validityOf(new Date(Date.now() + from * DAY_MS), new Date(Date.now() + to * DAY_MS)),
});

export const newPair = (namedCurve = 'P-256'): Pair => generateKeyPairSync('ec', { namedCurve });

export class Authority {
  readonly pair = newPair();
  readonly #name: string;

  constructor(name: string) {
    this.#name = name;
  }

  /** Returns a new self-signed certificate of the authority. */
  root(parts: Partial<CertificateParts> = {}): X509Certificate {
    return this.issue(this.#name, this.pair.publicKey, { extensions: constraints('30030101ff'), ...parts });
  }

  issue(name: string, publicKey: KeyObject, parts: Partial<CertificateParts> = {}): X509Certificate {
    const names = { subject: nameOf(name), issuer: nameOf(this.#name) };
    const usual = { ...names, ...days(-1, 900), extensions: constraints('3000'), signingKey: this.pair.privateKey };
    return new X509Certificate(issueCertificate({ ...usual, publicKey, ...parts }));
  }
}

export const successorOf = ({ dir }: Folder, label: string): KeyObject =>
  createPublicKey(readFileSync(join(dir, `requests/${label}.pub.pem`)));

/** By default, the label of each object here is also its id. The device must have been opened once. */
export async function putCertificate(
  { dir }: Folder,
  device: string,
  label: string,
  { raw }: X509Certificate,
  id = label,
): Promise<void> {
  const attributes = certificateTemplate({ der: raw, label: labelHex(label) }, labelHex(id));
  await inHsm(join(dir, 'simulated', device), ({ module, session }) => module.C_CreateObject(session, attributes));
}

/** Puts a signing pair, RSA or EC, on the device `source`. A simulator takes an EC private key only wrapped. */
export async function putPair(
  { dir }: Folder,
  label: string,
  pair: Pair,
  isExportable = false,
  id = label,
): Promise<void> {
  const name = { TOKEN: true, LABEL: label, ID: Buffer.from(id) };
  const ofPublic = numbersOf(pair);
  const secret = randomBytes(32);
  const cipher = createCipheriv('id-aes256-wrap-pad', secret, Buffer.from('a65959a6', 'hex'));
  const wrapped = cipher.update(pair.privateKey.export({ type: 'pkcs8', format: 'der' }));
  const uses = {
    SIGN: true,
    SIGN_RECOVER: false,
    DECRYPT: false,
    UNWRAP: false,
    DERIVE: false,
    SENSITIVE: true,
    EXTRACTABLE: isExportable,
  };
  await inHsm(join(dir, 'simulated/source'), async ({ module, session }) => {
    const kek = await module.C_CreateObject(
      session,
      template({ CLASS: CKO.SECRET_KEY, KEY_TYPE: CKK.AES, VALUE: secret, UNWRAP: true }),
    );
    const ofPrivate = template({ CLASS: CKO.PRIVATE_KEY, KEY_TYPE: ofPublic.KEY_TYPE, ...name, ...uses });
    await module.C_UnwrapKey(session, { type: CKM.AES_KEY_WRAP_PAD }, kek, wrapped, ofPrivate);
    const verifying = { VERIFY: true, ENCRYPT: false, WRAP: false };
    await module.C_CreateObject(session, template({ CLASS: CKO.PUBLIC_KEY, ...name, ...verifying, ...ofPublic }));
  });
}

function numbersOf({ publicKey }: Pair): Parameters<typeof template>[0] & { readonly KEY_TYPE: number } {
  const jwk = publicKey.export({ format: 'jwk' });
  const bytes = (text = ''): Buffer => Buffer.from(text, 'base64url');
  if (jwk.kty === 'RSA') return { KEY_TYPE: CKK.RSA, MODULUS: bytes(jwk.n), PUBLIC_EXPONENT: bytes(jwk.e) };
  const [algorithm = bytes()] = elementsOf(publicKey.export({ type: 'spki', format: 'der' }));
  const point = derElement(TAG.OCTET_STRING, Uint8Array.of(4), bytes(jwk.x), bytes(jwk.y));
  return { KEY_TYPE: CKK.EC, EC_PARAMS: elementsOf(algorithm)[1] ?? bytes(), EC_POINT: point };
}
