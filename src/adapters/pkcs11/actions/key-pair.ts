/**
 * Shared code of the actions that generate a key pair. Both halves get the same id and label, and both are read back.
 * With the purpose `wrapping`, the public key only wraps, and the private key only unwraps and never leaves the
 * device. With `signing`, the private key only signs and the public key only verifies. The private key can be
 * extractable then, so that it can be moved.
 */

import { allOf } from '../../../device/in-parallel.ts';
import { type Action, block, done, note } from '../../../device/kit/action.ts';
import { permanent } from '../../../device/kit/arguments.ts';
import { planArguments } from '../../../device/kit/check-arguments.ts';
import { BACKUP_MARK } from '../../../device/names/backup-mark.ts';
import type { ErrorCode } from '../../../primitives/errors/codes.ts';
import { parametersOf } from '../../../primitives/keys/curve.ts';
import {
  type AttributeName,
  type Curve,
  type KeyAttributes,
  type KeyType,
  labelHex,
  labelText,
} from '../../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS, kindOnCurve } from '../../../primitives/keys/key-types.ts';
import { spkiSha256 } from '../../../primitives/keys/public-key.ts';
import type { LastingArgsOf, ObjectShape } from '../../../primitives/schema/shape.ts';
import { ulongAttribute } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Attribute, Cryptoki } from '../module/cryptoki.ts';
import { pkcs11Creation } from '../objects/creation.ts';
import { numbersOfCurve } from '../objects/key-algorithms.ts';
import { marksLocalKeys, originOf } from '../objects/local-keys.ts';
import { spkiAt } from '../objects/public-half.ts';
import { differences, makeWith, templateOf } from '../objects/template.ts';
import { UNWRAPPING_PRIVATE, WRAPPING_PUBLIC } from '../objects/wrapping-attributes.ts';
import { lacksCurve, missingCurve, ownEd25519 } from '../probes/curve-probe.ts';
import type { Token } from '../token.ts';
import { generating } from './generate-key.ts';

/** The algorithm of a key pair, and its strength. */
interface PairKind {
  readonly type: Extract<KeyType, 'rsa' | 'ec' | 'other'>;
  /** The exact type if `type` is `other`. */
  readonly algorithm?: string;
  readonly bits: number;
  readonly curve?: Curve | 'Ed25519';
  /** The key length or the curve, for messages. */
  readonly size: string;
  /** The attributes of the public key that set the key length or the curve. */
  readonly domain: readonly Attribute[];
}

export const rsaKind = (bits: number): PairKind => ({
  type: 'rsa',
  bits,
  size: `${bits}`,
  domain: [ulongAttribute(CKA.MODULUS_BITS, bits), { type: CKA.PUBLIC_EXPONENT, value: new Uint8Array([1, 0, 1]) }],
});

export const ecKind = (curve: Curve): PairKind => ({
  type: 'ec',
  bits: CURVE_PARAMETERS[curve].bits,
  curve,
  size: curve,
  domain: [{ type: CKA.EC_PARAMS, value: parametersOf(curve) }],
});

export const ED25519_KIND: PairKind = {
  ...kindOnCurve('Ed25519'),
  type: 'other',
  curve: 'Ed25519',
  size: 'Ed25519',
  domain: [{ type: CKA.EC_PARAMS, value: parametersOf('Ed25519') }],
};

/** For messages: RSA, EC or Ed25519. */
export const familyOf = ({ type, size }: PairKind): string => (type === 'other' ? size : type.toUpperCase());

/** A key pair to be generated. */
export interface NewPair {
  readonly kind: PairKind;
  /** Label bytes in hex. */
  readonly label: string;
  /** Absent if the public key has the label of the private key. */
  readonly publicLabel?: string | undefined;
  readonly attributes: Readonly<Record<'public' | 'private', KeyAttributes>>;
  /** The restrictions of the private key that the new private key replaces. */
  readonly restrictions?: readonly Attribute[];
}

/**
 * Returns the mechanism (CKM_…) that generates such a pair, or the reason why the token cannot generate it. Throws
 * CryptokiError.
 */
export async function pairGenerator(token: Token, kind: PairKind): Promise<number | string> {
  const { type, bits, curve, size } = kind;
  const words = familyOf(kind);
  const numbers = curve === undefined ? token.profile.rsaKeyPairGen : [numbersOfCurve(curve).generator];
  const generator = numbers.find((number) => token.mechanisms.has(number));
  if (generator === undefined && curve === 'Ed25519' && token.profile.hasOwnEd25519 === true) return ownEd25519(token);
  if (generator === undefined) return `${token.name} cannot generate ${words} keys`;
  // Modules count the size of Ed25519 keys as 255 bits, 256 bits or 32 bytes, so only a trial can tell.
  if (type === 'other') return generator;
  const { minKeySize = 0, maxKeySize = 0 } = (await token.mechanismInfo(generator)) ?? {};
  if (bits < minKeySize || (maxKeySize !== 0 && bits > maxKeySize))
    return `${token.name} generates ${words} keys of ${minKeySize} to ${maxKeySize} bits, not ${size}`;
  return curve !== undefined && (await lacksCurve(token, curve)) ? missingCurve(token, curve) : generator;
}

/**
 * The use of the private key that belongs to each use of the public key. What one key encrypts, the other must
 * be able to decrypt.
 */
const COUNTERPARTS = [
  ['sign', 'verify'],
  ['decrypt', 'encrypt'],
  ['unwrap', 'wrap'],
  ['derive', 'derive'],
] as const satisfies readonly (readonly [AttributeName, AttributeName])[];

/** Returns the uses of a public key whose private key has these uses. */
export const publicUsageFor = (privateUsage: KeyAttributes): KeyAttributes =>
  Object.fromEntries(COUNTERPARTS.map(([own, other]) => [other, privateUsage[own] === true]));

/**
 * Distributes the attributes that a playbook requests over the halves of a pair. `usage` has the uses of the private
 * key that apply if the playbook requests nothing. A use that is requested for one half also applies to its
 * counterpart, unless the playbook requests that one too.
 */
export function pairAttributesFor(usage: KeyAttributes, requested: KeyAttributes): NewPair['attributes'] {
  const privateUsage = COUNTERPARTS.map(([own, other]) => [own, requested[own] ?? requested[other] ?? usage[own]]);
  const common = { ...requested, ...Object.fromEntries(privateUsage) };
  const { encrypt, verify, wrap, ...privateHalf } = common;
  const requestedUses = { encrypt, verify, wrap };
  const publicUses = Object.entries(requestedUses).filter(([, value]) => value !== undefined);
  return {
    public: { ...publicUsageFor(privateHalf), ...Object.fromEntries(publicUses) },
    private: { private: true, sensitive: true, extractable: false, ...privateHalf },
  };
}

export function pairTemplates(token: Token, pair: NewPair, id: string) {
  const { kind, label, publicLabel = label, attributes, restrictions = [] } = pair;
  const common = { type: kind.type, algorithm: kind.algorithm, id, label, isGenerated: true };
  return {
    public: templateOf(token, {
      ...common,
      class: 'public',
      label: publicLabel,
      attributes: attributes.public,
      more: kind.domain,
    }),
    private: templateOf(token, { ...common, class: 'private', attributes: attributes.private, restrictions }),
  };
}

export async function generatePair(
  token: Token,
  pair: NewPair,
  id: string,
  mechanism: number,
): ReturnType<Cryptoki['C_GenerateKeyPair']> {
  const templates = pairTemplates(token, pair, id);
  const name = labelText(pair.label) ?? pair.label;
  return await generating(token, `${familyOf(pair.kind)} key pair "${name}"`, pair.attributes.private, () =>
    makeWith(token, [templates.public, templates.private], ([publicPart = [], privatePart = []]) =>
      token.pool.use((session) =>
        token.module.C_GenerateKeyPair(session, { type: mechanism }, publicPart, privatePart),
      ),
    ),
  );
}

interface PairRequest {
  readonly kind: PairKind;
  readonly purpose: 'wrapping' | 'signing';
  readonly label: string;
  readonly id?: string;
  readonly extractable: boolean;
  readonly 'opens-backup'?: boolean;
}

interface PairAction<Input extends ObjectShape> {
  readonly name: string;
  readonly summary: string;
  readonly input: Input;
  readonly type: PairKind['type'];
  request(args: LastingArgsOf<Input>): PairRequest;
}

/** Returns what the two halves are allowed to do. */
export const pairAttributes = (
  purpose: 'wrapping' | 'signing',
  extractable: boolean,
): { readonly public: KeyAttributes; readonly private: KeyAttributes } =>
  purpose === 'wrapping'
    ? { public: WRAPPING_PUBLIC, private: UNWRAPPING_PRIVATE }
    : { public: VERIFYING_PUBLIC, private: { ...SIGNING_PRIVATE, extractable } };

const VERIFYING_PUBLIC: KeyAttributes = { verify: true, encrypt: false, wrap: false, derive: false };
const SIGNING_PRIVATE: KeyAttributes = {
  private: true,
  sensitive: true,
  extractable: false,
  sign: true,
  decrypt: false,
  unwrap: false,
  derive: false,
};

const UNMARKED =
  'does not mark the keys that it generates (CKA_LOCAL), so the unwrapping key is recognised by the public key that this run has generated';

export function keyPairAction<Input extends ObjectShape>(action: PairAction<Input>): Action<Token, Input> {
  const { name, summary, input, type } = action;
  const words = type.toUpperCase();

  /** Returns the mechanism, or why the token cannot generate this pair. */
  async function generatorFor(
    token: Token,
    { purpose, extractable, kind }: PairRequest,
  ): Promise<number | { readonly code: ErrorCode; readonly reason: string }> {
    if (purpose === 'wrapping' && extractable) {
      return { code: 'argument-invalid', reason: 'the private key of a wrapping pair must not be extractable' };
    }
    const generator = await pairGenerator(token, kind);
    return typeof generator === 'number' ? generator : { code: 'capability-missing', reason: generator };
  }

  const newPair = ({ kind, label, purpose, extractable }: PairRequest): NewPair => ({
    kind,
    label: labelHex(label),
    attributes: pairAttributes(purpose, extractable),
  });

  return pkcs11Creation({
    spec: {
      name,
      summary,
      input,
      outputs: {
        public_key: permanent('key', 'The public key'),
        private_key: permanent('key', 'The private key'),
        spki_sha256: permanent('string', 'SHA-256 of the public key (SPKI), hex'),
        is_marked: permanent(
          'bool',
          'Whether the device marks pairs that it generates as its own (CKA_LOCAL); for wrapping pairs',
        ),
      },
      undo: [
        { action: 'delete-key', argument: 'key', output: 'private_key' },
        { action: 'delete-key', argument: 'key', output: 'public_key' },
      ],
    },
    async previewAll(token, calls) {
      return await token.guard('reading', `check ${words} key generation`, async () => {
        const requests = calls.map((args) => {
          const known = planArguments(input, args);
          return known === null ? null : action.request(known);
        });
        const generators = await Promise.all(
          requests.map((request) => (request === null ? 0 : generatorFor(token, request))),
        );
        const isUnmarked =
          requests.some((request) => request?.purpose === 'wrapping') && !(await marksLocalKeys(token));
        return generators.map((generator, index) => {
          if (typeof generator !== 'number') return [block(generator.reason)];
          const isAffected = isUnmarked && requests[index]?.purpose === 'wrapping';
          return isAffected ? [note(`${token.name} ${UNMARKED}`)] : [];
        });
      });
    },
    target(_token, args) {
      const { label, id, 'opens-backup': opensBackup } = action.request(args);
      const idEnd = opensBackup === true ? BACKUP_MARK : '';
      return {
        classes: ['public', 'private'],
        type,
        label: labelHex(label),
        id: id && id.toLowerCase() + idEnd,
        idEnd,
      };
    },
    async create(token, { args }, { id }) {
      const request = action.request(args);
      const type = await token.guard('reading', `check ${words} key generation`, () => generatorFor(token, request));
      if (typeof type !== 'number') throw token.fail(type.code, `${type.reason}.`);
      const { publicKey, privateKey } = await generatePair(token, newPair(request), id, type);
      return [publicKey, privateKey];
    },
    async compare(token, { args }, { name, handles: [publicKey, privateKey = 0n] }) {
      const request = action.request(args);
      const templates = pairTemplates(token, newPair(request), name.id);
      const isWrapping = request.purpose === 'wrapping';
      const code = isWrapping ? 'wrapping-key-widened' : 'attribute-mismatch';
      const [origin, spki, ofPublic, ofPrivate] = await allOf([
        isWrapping ? originOf(token, privateKey) : 'marked',
        spkiAt(token, publicKey, 'public'),
        differences(token, publicKey, templates.public, code),
        differences(token, privateKey, templates.private, code),
      ]);
      return done(
        {
          public_key: token.ref(name),
          private_key: token.ref({ ...name, class: 'private' }),
          spki_sha256: spkiSha256(spki),
          ...(isWrapping ? { is_marked: origin === 'marked' } : {}),
        },
        [...ofPublic, ...ofPrivate, ...(typeof origin === 'string' ? [] : [origin])],
      );
    },
  });
}
