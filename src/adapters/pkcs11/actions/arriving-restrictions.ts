/**
 * Gives a new key the restrictions of the key that it is a copy or a successor of. The plan blocks a key if the device
 * cannot do this, and the run reads the restrictions back. A key never arrives with fewer restrictions unless
 * `allow-lost` names them.
 */

import type { Finding, Mark, Violation } from '../../../device/adapter.ts';
import { block, note } from '../../../device/kit/action.ts';
import { allowedLosses, allowing, allowLost, lossFindings } from '../../../device/kit/lost-restrictions.ts';
import { plannedOperations } from '../../../device/properties/differences.ts';
import { requestedAttributes } from '../../../device/properties/kept-protection.ts';
import { isReadable, type KeyClass, type KeyRef, usesIn } from '../../../primitives/keys/key-record.ts';
import { listedMechanisms, mechanismsLike, mustRefuseRawRsa } from '../../../primitives/keys/operation-limits.ts';
import {
  HIDDEN,
  isAbility,
  isInheritable,
  namesOf,
  type RestrictionName,
  type Restrictions,
  withoutRestrictions,
} from '../../../primitives/keys/restrictions.ts';
import type { WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { optional } from '../../../primitives/schema/shape.ts';
import { CKM } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { restrictionAttributes } from '../objects/restrictions.ts';
import { isLost, type KeyKind } from '../probes/restriction-probe.ts';
import type { Token } from '../token.ts';
import { protectionOn } from './arriving-traits.ts';

/** The arguments of actions that create a key like another one. */
export const RESTRICTION_ARGUMENTS = {
  'allow-lost': allowLost,
  'allow-undeletable': optional({
    kind: 'boolean',
    description:
      'Whether a key that nobody can delete (destroyable is false) gets a copy that nobody can delete either, not even a rollback',
  }),
} as const;

export interface RestrictedArrival {
  readonly like?: KeyRef;
  readonly 'wrapped-key'?: WrappedKey;
  readonly keep?: string | undefined;
  readonly 'keep-protection'?: boolean | undefined;
  readonly 'allow-lost'?: string;
  readonly 'allow-undeletable'?: boolean;
  readonly attributes?: Readonly<Record<string, boolean | undefined>>;
}

const statedRestrictions = (args: RestrictedArrival): Restrictions =>
  args['wrapped-key']?.payload?.restrictions ?? args.like?.record?.restrictions ?? {};

/** The list of mechanisms that stands for restrictions for which PKCS#11 has no attribute. */
interface OwnList {
  readonly mechanisms: string;
  /** The words that `allow-lost` needs if the token cannot hold the list. Another mode or padding needs none. */
  readonly words: readonly RestrictionName[];
}

function ownList(args: RestrictedArrival): OwnList | undefined {
  const { like } = args;
  const restrictions = statedRestrictions(args);
  if (like === undefined || restrictions['allowed-mechanisms'] !== undefined) return undefined;
  const key = { type: like.locator.type, restrictions };
  const uses = usesIn({ ...like.record?.attributes, ...args.attributes });
  const isOaepOnly = restrictions['oaep-only'] !== undefined;
  const onlyOaep = isOaepOnly && !uses.includes('sign') ? `0x${CKM.RSA_PKCS_OAEP.toString(16)}` : undefined;
  const mechanisms = mechanismsLike(key, uses) ?? onlyOaep;
  if (mechanisms === undefined) return undefined;

  // CKM_RSA_PKCS both signs and decrypts, so a key that signs with it decrypts PKCS#1 v1.5 too.
  const keepsOaepOnly = isOaepOnly && !listedMechanisms({ 'allowed-mechanisms': mechanisms })?.includes(CKM.RSA_PKCS);
  const words: RestrictionName[] = keepsOaepOnly ? ['oaep-only'] : [];
  if (mustRefuseRawRsa(key)) words.push('allowed-mechanisms');
  return { mechanisms, words };
}

/** Returns the restrictions of the source key, as attributes wherever PKCS#11 has one. */
function sourceRestrictions(args: RestrictedArrival): Restrictions {
  const list = ownList(args);
  if (list === undefined) return statedRestrictions(args);
  const others = withoutRestrictions(statedRestrictions(args), (name) => list.words.includes(name));
  return { ...others, 'allowed-mechanisms': list.mechanisms };
}

/** Returns the words in `allow-lost` for one of the `sourceRestrictions`. */
const wordsFor = (name: RestrictionName, args: RestrictedArrival): readonly RestrictionName[] =>
  (name === 'allowed-mechanisms' && ownList(args)?.words) || [name];

/** A successor has new material, which nobody needs to read. Whoever hardens a copy has asked for this loss. */
async function losesReadability(token: Token, { isGenerated }: KeyKind, args: RestrictedArrival): Promise<boolean> {
  if (isGenerated === true || args.like?.record?.restrictions?.readable === undefined) return false;
  const { extractable, sensitive } = requestedAttributes(args) ?? {};
  return extractable !== false && sensitive !== true && !isReadable(await protectionOn(token, args));
}

const KEEP_READABLE = '; to keep it readable, set keep-protection in the playbook';

/** The mechanisms of a triple-DES key are of no use to its AES successor. */
const hasOtherMechanisms = ({ type }: KeyKind, { like }: RestrictedArrival): boolean =>
  like !== undefined && like.locator.type !== type;

/** True if the operator wants a copy that can be deleted. */
const becomesDeletable = (args: RestrictedArrival): boolean =>
  args['allow-undeletable'] !== true &&
  args.attributes?.destroyable === undefined &&
  allowedLosses(args['allow-lost']).has('destroyable');

/**
 * Returns the restrictions that the new key should have. Keys that the run deletes again have none, because they could
 * prevent that.
 */
function arrivingRestrictions(kind: KeyKind, args: RestrictedArrival, mark?: Mark): Restrictions {
  if (mark?.isTemporary === true) return {};
  return withoutRestrictions(
    sourceRestrictions(args),
    (name) =>
      isAbility(name) ||
      // An attribute that the playbook sets itself replaces that of the source key.
      args.attributes?.[name] !== undefined ||
      (name === 'destroyable' && becomesDeletable(args)) ||
      (name === 'allowed-mechanisms' && hasOtherMechanisms(kind, args)),
  );
}

/**
 * Returns the restrictions that the device would not give to the new key, as far as this is known before the key is
 * created.
 */
async function foreseenLosses(token: Token, kind: KeyKind, restrictions: Restrictions): Promise<RestrictionName[]> {
  const lost: RestrictionName[] = [];
  for (const name of namesOf(restrictions)) if (await isLost(token, kind, name, restrictions)) lost.push(name);
  return lost;
}

const undeletable = (allowed: string | undefined): string =>
  `keyferry could not delete its copy, because destroyable is false; for a copy that can be deleted, set ${allowing(['destroyable'], allowed)}; for one that keeps this restriction, set allow-undeletable (-i allow_undeletable=true)`;

/** Throws CryptokiError. */
export async function restrictionFindings(
  token: Token,
  kind: KeyKind,
  args: RestrictedArrival,
): Promise<readonly Finding[]> {
  const restrictions = arrivingRestrictions(kind, args);
  const lost = await foreseenLosses(token, kind, restrictions);
  if (hasOtherMechanisms(kind, args) && sourceRestrictions(args)['allowed-mechanisms'] !== undefined)
    lost.push('allowed-mechanisms');
  if (sourceRestrictions(args).destroyable !== undefined && becomesDeletable(args)) lost.push('destroyable');
  const words = lost.flatMap((name) => wordsFor(name, args));
  const isUndeletable = restrictions.destroyable !== undefined && args['allow-undeletable'] !== true;
  return [
    ...lossFindings(
      {
        ...withoutRestrictions(
          { ...sourceRestrictions(args), ...statedRestrictions(args) },
          (name) => !words.includes(name),
        ),
        ...((await losesReadability(token, kind, args)) && { readable: 'true' }),
      },
      token.name,
      args['allow-lost'],
      args['keep-protection'] === undefined ? KEEP_READABLE : '',
    ),
    ...(isUndeletable ? [block(undeletable(args['allow-lost']))] : []),
    ...operationFindings(token, args, lost.includes('allowed-mechanisms') ? {} : restrictions),
  ];
}

function operationFindings(token: Token, { like }: RestrictedArrival, restrictions: Restrictions): readonly Finding[] {
  const old = like?.record;
  if (old?.restrictions?.capabilities === undefined) return [];
  const differences = plannedOperations(old, { attributes: old.attributes, restrictions, isOnToken: true }, token.name);
  return differences.length === 0 ? [] : [{ ...note(''), differences }];
}

/**
 * Returns the attributes for the template of the new key. Throws `key-not-permitted` if the new key would lack a
 * restriction.
 */
export async function restrictionTemplate(
  token: Token,
  kind: KeyKind,
  args: RestrictedArrival,
  mark?: Mark,
): Promise<readonly Attribute[]> {
  if (mark?.isTemporary === true || namesOf(sourceRestrictions(args)).length === 0) return [];
  const problem = (await restrictionFindings(token, kind, args)).find(({ level }) => level === 'block');
  if (problem !== undefined) throw token.fail('key-not-permitted', `${problem.reason}. Nothing was changed.`);
  const restrictions = arrivingRestrictions(kind, args);
  const lost = await foreseenLosses(token, kind, restrictions);
  return restrictionAttributes(
    withoutRestrictions(restrictions, (name) => lost.includes(name)),
    kind.class,
  );
}

/**
 * Reads the restrictions of the new key, and sets those that the device has ignored. Returns a violation for each one
 * that is still missing.
 */
export async function lostRestrictions(
  token: Token,
  handle: Handle,
  kind: KeyKind,
  args: RestrictedArrival,
  mark?: Mark,
): Promise<readonly Violation[]> {
  const restrictions = arrivingRestrictions(kind, args, mark);
  const missingNames = async (): Promise<readonly RestrictionName[]> => {
    const { restrictions: actual = {} } = await token.recentFacts(handle, kind.class);
    return namesOf(restrictions).filter((name) => actual[name] !== restrictions[name]);
  };
  if (namesOf(restrictions).length === 0) return [];
  // The absence of a restriction that cannot be set says nothing about this device.
  const isKnown = (name: RestrictionName): boolean => isInheritable(name) && restrictions[name] !== HIDDEN;
  const missing = await missingNames();
  const ignored = missing.filter(isKnown);
  if (ignored.length > 0) await setSingly(token, handle, kind.class, restrictions, ignored);
  const allowed = allowedLosses(args['allow-lost']);
  const lost = ignored.length === 0 ? missing : await missingNames();
  for (const name of lost.filter(isKnown)) token.restrictionMemory.add(kind.class, name);
  const words = lost.flatMap((name) => wordsFor(name, args));
  return lost
    .filter((name) => wordsFor(name, args).some((word) => !allowed.has(word)))
    .map((name) => ({
      code: 'attribute-mismatch',
      message: `${token.name}: the new key lacks the restriction ${name} (${restrictions[name]}) of its source. To accept this, make a new plan with ${allowing(words, args['allow-lost'])}.`,
    }));
}

async function setSingly(
  token: Token,
  handle: Handle,
  keyClass: KeyClass,
  restrictions: Restrictions,
  names: readonly RestrictionName[],
): Promise<void> {
  if (!token.profile.canSetAttributes) return;
  for (const name of names) {
    const attributes = restrictionAttributes({ [name]: restrictions[name] }, keyClass);
    try {
      await token.pool.use((session) => token.module.C_SetAttributeValue(session, handle, attributes));
    } catch (error) {
      if (!(error instanceof CryptokiError)) throw error;
    }
  }
  token.cache.forget(handle);
}
