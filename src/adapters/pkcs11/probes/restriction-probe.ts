/**
 * Tests with temporary keys whether a device takes a restriction. The list of mechanisms does not say so, and devices
 * answer an attribute that they do not know with a refusal, or ignore it. Each value is tested once.
 */
import { parametersOf } from '../../../keys/curve.ts';
import type { KeyClass, KeyType } from '../../../keys/key-record.ts';
import { HIDDEN, type RestrictionName, type Restrictions } from '../../../keys/restrictions.ts';
import { boolAttribute, ckkOf, KEY_GENERATION, ulongAttribute } from '../module/attribute-codec.ts';
import { isTemplateRefusal } from '../module/ckr-errors.ts';
import { CKA, CKM, CKO } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { readFacts } from '../objects/key-facts.ts';
import { restrictionAttributes } from '../objects/restrictions.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { withTrialKey } from './trial-key.ts';

export interface KeyKind {
  readonly class: KeyClass;
  readonly type: KeyType;
  /** True for a key that the device generates. Absent: the device unwraps it. */
  readonly isGenerated?: true;
}

/** Temporary keys never get these, because they could outlive their test. */
const UNTESTED: ReadonlySet<RestrictionName> = new Set([
  'modifiable',
  'copyable',
  'destroyable',
  'start-date',
  'end-date',
]);

const TESTS = new Answers<boolean>();

/**
 * True if the device would not give this restriction to a new key of this kind, as far as earlier keys and the test
 * show. Throws CryptokiError.
 */
export async function isLost(
  token: Token,
  kind: KeyKind,
  name: RestrictionName,
  restrictions: Restrictions,
): Promise<boolean> {
  const attributes = restrictionAttributes({ [name]: restrictions[name] }, kind.class);
  // Keys of this class do not have the attribute, or the source does not show its value.
  if (attributes.length === 0 || token.restrictionMemory.hasLost(kind.class, name)) return true;
  if (!token.isProbing || UNTESTED.has(name)) return false;
  const test = `${kind.class}/${kind.type}/${kind.isGenerated}/${name}/${restrictions[name]}`;
  return await TESTS.get(token, test, () => isRefused(token, kind, name, attributes));
}

/** True only if the device creates such a key without the restriction, but not with it. */
async function isRefused(
  token: Token,
  kind: KeyKind,
  name: RestrictionName,
  attributes: readonly Attribute[],
): Promise<boolean> {
  const canHave = async (more: readonly Attribute[]): Promise<boolean | null> => {
    const isKept = async (handle: Handle): Promise<boolean> => {
      const request = { handle, keyClass: kind.class, withCheckValue: false };
      const { facts } = await token.pool.use((session) => readFacts(token.module, session, request));
      return more.length === 0 || (facts.restrictions?.[name] ?? HIDDEN) !== HIDDEN;
    };
    let handles: readonly Handle[] = [];
    try {
      // Other devices get a restriction afterwards if they refuse it in the template of C_UnwrapKey.
      const needsTemplate = kind.isGenerated !== true && !token.profile.canSetAttributes;
      const trialKind = { class: kind.class, type: kind.type, bits: TRIAL_BITS[kind.type] ?? 256 };
      const unwrapped = needsTemplate ? await withTrialKey(token, trialKind, more, isKept) : null;
      if (unwrapped !== null) return unwrapped;
      handles = await temporaryKey(token, kind, more);
      return handles[0] === undefined ? null : await isKept(handles[0]);
    } catch (error) {
      if (isTemplateRefusal(error)) return false;
      if (error instanceof CryptokiError) return null;
      throw error;
    } finally {
      for (const handle of handles) await token.destroy(handle).catch(ignoreRefusal);
    }
  };
  return (await canHave(attributes)) === false && (await canHave([])) === true;
}

const TRIAL_BITS: Readonly<Partial<Record<KeyType, number>>> = { des3: 192, rsa: 2048 };

/** If the object cannot be destroyed, it is deleted when its session ends. */
function ignoreRefusal(error: unknown): void {
  if (!(error instanceof CryptokiError)) throw error;
}

/** Returns the new session objects. The first one has the attributes. Empty: this device cannot generate such keys. */
export async function temporaryKey(
  token: Token,
  kind: KeyKind,
  more: readonly Attribute[],
): Promise<readonly Handle[]> {
  const { module, pool, mechanisms, profile } = token;
  const protections = [CKA.PRIVATE, CKA.SENSITIVE].filter((type) => !more.some((each) => each.type === type));
  const own = [boolAttribute(CKA.TOKEN, false), ...protections.map((type) => boolAttribute(type, true)), ...more];
  const secretType = KEY_GENERATION[kind.type];
  if (kind.class === 'secret') {
    if (secretType === undefined || !mechanisms.has(secretType)) return [];
    const kindAttributes = [
      ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
      ulongAttribute(CKA.KEY_TYPE, ckkOf(kind.type) ?? 0),
      ...(kind.type === 'des3' ? [] : [ulongAttribute(CKA.VALUE_LEN, 32)]),
    ];
    return [
      await pool.use((session) => module.C_GenerateKey(session, { type: secretType }, [...kindAttributes, ...own])),
    ];
  }
  const pairType =
    kind.type === 'rsa' ? profile.rsaKeyPairGen.find((type) => mechanisms.has(type)) : CKM.EC_KEY_PAIR_GEN;
  if (kind.class !== 'private' || pairType === undefined || !mechanisms.has(pairType)) return [];
  const domain =
    kind.type === 'rsa'
      ? [ulongAttribute(CKA.MODULUS_BITS, 2048), { type: CKA.PUBLIC_EXPONENT, value: new Uint8Array([1, 0, 1]) }]
      : [{ type: CKA.EC_PARAMS, value: parametersOf('P-256') }];
  const { publicKey, privateKey } = await pool.use((session) =>
    module.C_GenerateKeyPair(session, { type: pairType }, [boolAttribute(CKA.TOKEN, false), ...domain], own),
  );
  return [privateKey, publicKey];
}
