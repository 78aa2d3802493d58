/**
 * Tests with temporary keys whether a device takes a restriction. The list of mechanisms does not say so, and devices
 * answer an attribute that they do not know with a refusal, or ignore it. Each value is tested once.
 */
import type { KeyClass, KeyType } from '../../../primitives/keys/key-record.ts';
import { HIDDEN, type RestrictionName, type Restrictions } from '../../../primitives/keys/restrictions.ts';
import { isRefusal } from '../module/ckr-errors.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { discard } from '../module/optional-calls.ts';
import { withRetry } from '../module/retried-reads.ts';
import { readFacts } from '../objects/key-facts.ts';
import { restrictionAttributes } from '../objects/restrictions.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { temporaryKey } from './session-objects.ts';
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
  if (token.profile.lackedRestrictions?.includes(name) === true) return true;
  if (!token.isProbing || UNTESTED.has(name)) return false;
  const test = `${kind.class}/${kind.type}/${kind.isGenerated}/${name}/${restrictions[name]}`;
  return await TESTS.get(token, test, () => isRefused(token, kind, name, attributes));
}

/** True only if the device creates such a key without the restriction, but neither before nor afterwards with it. */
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
      const unwrapped = needsTemplate ? await withRetry(() => withTrialKey(token, trialKind, more, isKept)) : null;
      if (unwrapped !== null) return unwrapped;
      handles = await withRetry(() => temporaryKey(token, kind, more));
      return handles[0] === undefined ? null : await isKept(handles[0]);
    } catch (error) {
      if (isRefusal(error)) return false;
      if (error instanceof CryptokiError) return null;
      throw error;
    } finally {
      await discard(token, ...handles);
    }
  };
  return (await canHave(attributes)) === false && (await canHave([])) === true && (await canHave(attributes)) === false;
}

const TRIAL_BITS: Readonly<Partial<Record<KeyType, number>>> = { des3: 192, rsa: 2048 };
