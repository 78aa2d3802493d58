/**
 * Objects of all kinds that move between PKCS#11 devices, with known values. They are written to a token and read from
 * it without keyferry's code, and signatures of private keys are checked by `openssl`.
 */
import { execFileSync } from 'node:child_process';
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
} from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '../runner/temporary-folder.ts';
import { CK, CLASS, type Handle, KEY, MECHANISM, type PlainModule, type Template } from './plain-module.ts';

export interface SecretKind {
  readonly kind: 'secret';
  readonly label: string;
  readonly id: Buffer;
  readonly type: number;
  readonly value: Buffer;
  /** True if the key cannot be exported. */
  readonly isLocked?: boolean;
}

export interface PairKind {
  readonly kind: 'pair';
  readonly label: string;
  readonly id: Buffer;
  readonly privateKey: KeyObject;
  readonly publicKey: KeyObject;
  /** DER of the certificates with the id of the pair. */
  readonly certificates: readonly Buffer[];
  readonly hasPublicObject: boolean;
  /** True if the private key cannot be exported. */
  readonly isLocked?: boolean;
}

export function aSecret(label: string, type: number, bytes: number): SecretKind {
  const value = randomBytes(bytes);
  // The parity bits of triple DES.
  if (type === KEY.DES3) for (let at = 0; at < bytes; at += 1) value[at] = withOddParity(value[at] ?? 0);
  return { kind: 'secret', label, id: randomBytes(8), type, value };
}

const withOddParity = (byte: number): number => {
  const ones = [...(byte >> 1).toString(2)].filter((digit) => digit === '1').length;
  return (byte & 0xfe) | (ones % 2 === 0 ? 1 : 0);
};

export type PairType = 'rsa-2048' | 'rsa-4096' | 'P-256' | 'P-384' | 'P-521';

export function aPair(
  label: string,
  type: PairType,
  options: Partial<Pick<PairKind, 'hasPublicObject'>> & { certificates?: number } = {},
): PairKind {
  const { hasPublicObject = true, certificates = 0 } = options;
  const generated = type.startsWith('rsa-')
    ? generateKeyPairSync('rsa', { modulusLength: Number(type.slice(4)) })
    : generateKeyPairSync('ec', { namedCurve: type });
  // Node.js 20 can hang while it exports a generated key as JWK, but not with one that it has read.
  const privateKey = createPrivateKey(generated.privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const keys = { privateKey, publicKey: createPublicKey(privateKey) };
  const made = Array.from({ length: certificates }, () => selfSigned(keys.privateKey, label));
  return { kind: 'pair', label, id: randomBytes(8), ...keys, certificates: made, hasPublicObject };
}

function selfSigned(key: KeyObject, name: string): Buffer {
  const dir = temporaryFolder();
  try {
    const file = join(dir, 'key.pem');
    writeFileSync(file, key.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
    const args = ['req', '-x509', '-key', file, '-subj', `/CN=${name}`, '-days', '30', '-outform', 'DER'];
    return execFileSync('openssl', args, { stdio: ['ignore', 'pipe', 'pipe'] });
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

const OIDS: Readonly<Record<string, string>> = {
  'P-256': '06082a8648ce3d030107',
  'P-384': '06052b81040022',
  'P-521': '06052b81040023',
};

const number = (text: string | undefined): Buffer => Buffer.from(text ?? '', 'base64url');

/** Writes the objects of one kind: a secret key, or a private key with its public key and certificates. */
export function write(module: PlainModule, session: Handle, object: SecretKind | PairKind, isNss = false): void {
  const common: Template = [
    [CK.TOKEN, true],
    [CK.LABEL, object.label],
    [CK.ID, object.id],
  ];
  const hidden: Template = [
    [CK.PRIVATE, true],
    [CK.SENSITIVE, true],
    [CK.EXTRACTABLE, object.isLocked !== true],
  ];
  if (object.kind === 'secret') {
    const isGeneric = object.type === KEY.GENERIC_SECRET;
    module.create(session, [
      [CK.CLASS, CLASS.SECRET_KEY],
      [CK.KEY_TYPE, object.type],
      ...common,
      ...hidden,
      [CK.SIGN, isGeneric],
      [CK.VERIFY, isGeneric],
      [CK.ENCRYPT, !isGeneric],
      [CK.DECRYPT, !isGeneric],
      [CK.VALUE, object.value],
    ]);
    return;
  }
  const jwk = object.privateKey.export({ format: 'jwk' });
  const isRsa = jwk.kty === 'RSA';
  const coordinates = Buffer.concat([Buffer.from([4]), number(jwk.x), number(jwk.y)]);
  const header = coordinates.length < 128 ? [4, coordinates.length] : [4, 0x81, coordinates.length];
  const parameters = Buffer.from(OIDS[jwk.crv ?? ''] ?? '', 'hex');
  if (object.hasPublicObject) {
    module.create(session, [
      [CK.CLASS, CLASS.PUBLIC_KEY],
      [CK.KEY_TYPE, isRsa ? KEY.RSA : KEY.EC],
      ...common,
      [CK.VERIFY, true],
      ...((isRsa
        ? [
            [CK.MODULUS, number(jwk.n)],
            [CK.PUBLIC_EXPONENT, number(jwk.e)],
          ]
        : [
            [CK.EC_PARAMS, parameters],
            [CK.EC_POINT, Buffer.concat([Buffer.from(header), coordinates])],
          ]) as Template),
    ]);
  }
  module.create(session, [
    [CK.CLASS, CLASS.PRIVATE_KEY],
    [CK.KEY_TYPE, isRsa ? KEY.RSA : KEY.EC],
    ...common,
    ...hidden,
    [CK.SIGN, true],
    ...((isRsa
      ? [
          [CK.MODULUS, number(jwk.n)],
          [CK.PUBLIC_EXPONENT, number(jwk.e)],
          [CK.PRIVATE_EXPONENT, number(jwk.d)],
          [CK.PRIME_1, number(jwk.p)],
          [CK.PRIME_2, number(jwk.q)],
          [CK.EXPONENT_1, number(jwk.dp)],
          [CK.EXPONENT_2, number(jwk.dq)],
          [CK.COEFFICIENT, number(jwk.qi)],
        ]
      : [
          [CK.EC_PARAMS, parameters],
          [CK.VALUE, number(jwk.d)],
          ...(isNss ? [[CK.NSS_DB, coordinates]] : []),
        ]) as Template),
  ]);
  for (const der of object.certificates) writeCertificate(module, session, der, object);
}

export function writeCertificate(
  module: PlainModule,
  session: Handle,
  der: Buffer,
  { label, id }: Pick<PairKind, 'label' | 'id'>,
): void {
  const { issuer, serial } = namesIn(der);
  module.create(session, [
    [CK.CLASS, CLASS.CERTIFICATE],
    [CK.CERTIFICATE_TYPE, 0],
    [CK.TOKEN, true],
    [CK.LABEL, label],
    [CK.ID, id],
    [CK.SUBJECT, issuer],
    [CK.ISSUER, issuer],
    [CK.SERIAL_NUMBER, serial],
    [CK.VALUE, der],
  ]);
}

/** Reads issuer and serial number of a self-signed certificate with the program `openssl`. */
function namesIn(der: Buffer): { issuer: Buffer; serial: Buffer } {
  const lines = execFileSync('openssl', ['asn1parse', '-inform', 'DER'], { input: der }).toString().split('\n');
  const part = (line = ''): Buffer => {
    const [, offset = '', header = '', length = ''] = /^ *(\d+):d=\d+ +hl=(\d+) l= *(\d+)/.exec(line) ?? [];
    return der.subarray(Number(offset), Number(offset) + Number(header) + Number(length));
  };
  const top = lines.filter((line) => /:d=2 /.test(line));
  const serial = top.find((line) => line.includes('INTEGER'));
  const issuer = top.filter((line) => line.includes('SEQUENCE'))[1];
  return { issuer: part(issuer), serial: part(serial) };
}

/** What a token shows of one object. Equal for the same object on two tokens. */
export type Seen = Readonly<Record<'class' | 'label' | 'id' | 'value', string>>;

/**
 * Reads every object whose label begins with `prefix`. Private keys sign, and `openssl` checks the signature with the
 * public key in `pairs`.
 */
export function see(module: PlainModule, session: Handle, pairs: readonly PairKind[], prefix = ''): Seen[] {
  return Object.values(CLASS)
    .flatMap((keyClass) => module.objects(session, [[CK.CLASS, keyClass]]))
    .flatMap((object) => {
      const read = (type: number): Buffer => {
        try {
          return module.read(session, object, type);
        } catch {
          return Buffer.alloc(0);
        }
      };
      const label = read(CK.LABEL).toString();
      const keyClass = Number(read(CK.CLASS).readBigUInt64LE());
      const id = read(CK.ID).toString('hex');
      if (!label.startsWith(prefix) || label === '' || keyClass > 4) return [];
      const base = { class: String(keyClass), label, id };
      if (keyClass === CLASS.SECRET_KEY) return [{ ...base, value: module.digestKey(session, object).toString('hex') }];
      if (keyClass === CLASS.CERTIFICATE) return [{ ...base, value: sha256(read(CK.VALUE)) }];
      if (keyClass === CLASS.PUBLIC_KEY)
        return [{ ...base, value: sha256(Buffer.concat([read(CK.MODULUS), read(CK.EC_POINT)])) }];
      const pair = pairs.find((candidate) => candidate.id.toString('hex') === id);
      return [{ ...base, value: pair === undefined ? 'unknown' : signs(module, session, object, pair) }];
    })
    .sort((one, other) => JSON.stringify(one).localeCompare(JSON.stringify(other)));
}

const sha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');

/** Signs on the token, and returns what `openssl` says about the signature. */
function signs(module: PlainModule, session: Handle, key: Handle, { publicKey }: PairKind): string {
  const dir = temporaryFolder();
  try {
    const data = randomBytes(32);
    const isRsa = publicKey.asymmetricKeyType === 'rsa';
    const signature = isRsa
      ? module.sign(session, MECHANISM.SHA256_RSA_PKCS, key, data)
      : derSignature(module.sign(session, MECHANISM.ECDSA, key, createHash('sha256').update(data).digest()));
    const files = { 'public.pem': publicKey.export({ type: 'spki', format: 'pem' }), signature, data };
    for (const [name, content] of Object.entries(files)) writeFileSync(join(dir, name), content);
    const args = ['dgst', '-sha256', '-verify', 'public.pem', '-signature', 'signature', 'data'];
    return execFileSync('openssl', args, { cwd: dir }).toString().trim();
  } catch (error) {
    return String(error);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

/** r ‖ s as an ASN.1 SEQUENCE, which `openssl` wants. */
function derSignature(raw: Buffer): Buffer {
  const integer = (bytes: Buffer): Buffer => {
    const start = bytes.findIndex((byte) => byte !== 0);
    const digits = bytes.subarray(start);
    const value = (digits[0] ?? 0) < 0x80 ? digits : Buffer.concat([Buffer.from([0]), digits]);
    return Buffer.concat([Buffer.from([2, value.length]), value]);
  };
  const body = Buffer.concat([integer(raw.subarray(0, raw.length / 2)), integer(raw.subarray(raw.length / 2))]);
  return Buffer.concat([Buffer.from(body.length < 128 ? [0x30, body.length] : [0x30, 0x81, body.length]), body]);
}
