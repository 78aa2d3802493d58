/**
 * Creates a SoftHSM token with keys that the test knows, so that it can search for them in other places. Also reads
 * what is on the token afterwards. Use only one such token in each process, because SoftHSM reads its configuration
 * only once.
 */
import { generateKeyPairSync, type JsonWebKey, randomBytes } from 'node:crypto';
import { CK, CLASS, type Handle, KEY, PlainModule, type Template } from '../modules/plain-module.ts';
import { makeSoftHsmToken, type SoftHsmToken, useSoftHsm } from '../modules/softhsm.ts';
import type { Canary } from '../secrets/canary-search.ts';

export const TOKEN_PIN = 'src-pin-62951413';

export interface KnownKey {
  readonly label: string;
  /** SubjectPublicKeyInfo, DER: what KMS must show of it afterwards; null for AES. */
  readonly publicKey: Buffer | null;
  /** Bytes that nobody but the token and KMS may have. */
  readonly secrets: readonly Canary[];
}

export interface KnownCurve {
  readonly name: string;
  readonly parameters: Buffer;
  readonly pointBytes: number;
}

export const P256: KnownCurve = {
  name: 'P-256',
  parameters: Buffer.from('06082a8648ce3d030107', 'hex'),
  pointBytes: 65,
};
/** The PKCS#8 that SoftHSM makes of it has 80 bytes: a multiple of 8, as KMS needs it from SoftHSM. */
export const P384: KnownCurve = { name: 'P-384', parameters: Buffer.from('06052b81040022', 'hex'), pointBytes: 97 };

/**
 * A pair whose PKCS#8 has a multiple of 8 bytes: to any other SoftHSM adds zero bytes when it wraps, and KMS may refuse
 * those.
 */
function evenRsaPair() {
  for (let attempt = 0; ; attempt += 1) {
    // The stored keys of costly-crypto.mjs repeat, and none of them may fit. An unknown option gives a new key.
    const options = { modulusLength: 2048, ...(attempt < 24 ? {} : { isNew: true }) };
    const pair = generateKeyPairSync('rsa', options);
    if (pair.privateKey.export({ type: 'pkcs8', format: 'der' }).length % 8 === 0) return pair;
  }
}

const bytesOf = (value: string | undefined): Buffer => Buffer.from(value ?? '', 'base64url');

export class KnownToken {
  readonly token: SoftHsmToken;
  readonly #module: PlainModule;
  #session: Handle;

  constructor(label: string) {
    this.token = makeSoftHsmToken({ label, pin: TOKEN_PIN });
    useSoftHsm(this.token);
    this.#module = PlainModule.load(this.token.module);
    this.#session = this.#module.open(label, TOKEN_PIN);
  }

  makeAes(label: string): KnownKey {
    const value = randomBytes(32);
    this.#create(label, CLASS.SECRET_KEY, KEY.AES, [
      [CK.ENCRYPT, true],
      [CK.DECRYPT, true],
      [CK.VALUE, value],
    ]);
    return { label, publicKey: null, secrets: [{ name: label, bytes: value }] };
  }

  makeHmac(label: string, bytes = 32): KnownKey {
    const value = randomBytes(bytes);
    this.#create(label, CLASS.SECRET_KEY, KEY.GENERIC_SECRET, [
      [CK.SIGN, true],
      [CK.VALUE, value],
    ]);
    return { label, publicKey: null, secrets: [{ name: label, bytes: value }] };
  }

  makeRsa(label: string): KnownKey {
    const { privateKey, publicKey } = evenRsaPair();
    const jwk: JsonWebKey = privateKey.export({ format: 'jwk' });
    const parts = [
      [CK.MODULUS, jwk.n],
      [CK.PUBLIC_EXPONENT, jwk.e],
      [CK.PRIVATE_EXPONENT, jwk.d],
      [CK.PRIME_1, jwk.p],
      [CK.PRIME_2, jwk.q],
      [CK.EXPONENT_1, jwk.dp],
      [CK.EXPONENT_2, jwk.dq],
      [CK.COEFFICIENT, jwk.qi],
    ] as const;
    // A KMS key does one thing, so this one does; SoftHSM lets it do everything that is not ruled out.
    this.#create(label, CLASS.PRIVATE_KEY, KEY.RSA, [
      [CK.SIGN, true],
      [CK.DECRYPT, false],
      [CK.UNWRAP, false],
      ...parts.map(([type, value]) => [type, bytesOf(value)] as const),
    ]);
    const secrets = (['d', 'p', 'q'] as const).map((name) => ({
      name: `${name} of ${label}`,
      bytes: bytesOf(jwk[name]).subarray(0, 32),
    }));
    return { label, publicKey: publicKey.export({ type: 'spki', format: 'der' }), secrets };
  }

  makeEc(label: string, curve: KnownCurve = P384): KnownKey {
    const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: curve.name });
    const value = bytesOf(privateKey.export({ format: 'jwk' }).d);
    this.#create(label, CLASS.PRIVATE_KEY, KEY.EC, [
      [CK.SIGN, true],
      [CK.EC_PARAMS, curve.parameters],
      [CK.VALUE, value],
    ]);
    const spki = publicKey.export({ type: 'spki', format: 'der' });
    // Beside the private key, for SoftHSM computes none from it.
    const point = spki.subarray(-curve.pointBytes);
    this.#module.create(this.#session, [
      ...this.#common(label, CLASS.PUBLIC_KEY, KEY.EC),
      [CK.PRIVATE, false],
      [CK.VERIFY, true],
      [CK.EC_PARAMS, curve.parameters],
      [CK.EC_POINT, Buffer.concat([Buffer.from([0x04, point.length]), point])],
    ]);
    return { label, publicKey: spki, secrets: [{ name: `d of ${label}`, bytes: value }] };
  }

  /** Class and label of every object, looked at anew. */
  objects(): string[] {
    this.#module.close(this.#session);
    this.#session = this.#module.open(this.token.token, TOKEN_PIN);
    return this.#module.objects(this.#session).map((handle) => {
      const read = (type: number): Buffer => this.#module.read(this.#session, handle, type);
      return `${read(CK.CLASS).readBigUInt64LE()}/${read(CK.LABEL).toString('utf8')}`;
    });
  }

  #common(label: string, objectClass: number, type: number): Template {
    return [
      [CK.CLASS, objectClass],
      [CK.KEY_TYPE, type],
      [CK.TOKEN, true],
      [CK.LABEL, label],
      [CK.ID, Buffer.from(label)],
    ];
  }

  #create(label: string, objectClass: number, type: number, rest: Template): void {
    this.#module.create(this.#session, [
      ...this.#common(label, objectClass, type),
      [CK.PRIVATE, true],
      [CK.SENSITIVE, true],
      [CK.EXTRACTABLE, true],
      ...rest,
    ]);
  }
}
