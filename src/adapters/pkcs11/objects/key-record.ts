/** Describes a key for people, plans and playbooks, and says whether it is exportable. */

import type { Fingerprint } from '../../../primitives/keys/fingerprint.ts';
import { isGuessable, type KeyClass, type KeyRecord, labelText } from '../../../primitives/keys/key-record.ts';
import { boolAttribute } from '../module/attribute-codec.ts';
import { CKA, ckrName } from '../module/constants.ts';
import { privateKeyPolicy } from '../probes/private-key-probe.ts';
import type { Token } from '../token.ts';
import { restrictionsOfKey } from './attribute-table.ts';
import { certificateLabelOf } from './certificates.ts';
import { whyUnmovable } from './key-algorithms.ts';
import type { KeyFacts } from './key-facts.ts';

/**
 * Returns the reason why the key itself says that it is non-exportable, or null. `hasTrustedKey`: the wrapping key has
 * CKA_TRUSTED.
 */
export function whyNotExportable(facts: KeyFacts, hasTrustedKey = false): string | null {
  if (facts.failure !== undefined)
    return `has a type that the module cannot report (C_GetAttributeValue: ${facts.failure})`;
  if (facts.unread !== undefined)
    return `has an attribute that the module keeps failing to read: ${facts.unread.name} (C_GetAttributeValue: ${ckrName(facts.unread.failure)}); if the device is busy, try again later`;
  if (facts.class === 'public') return null;
  if (facts.attributes.extractable !== true) {
    return facts.attributes.extractable === undefined
      ? 'the device does not report it as extractable'
      : 'not extractable';
  }
  if (facts.attributes.wrapWithTrusted === true && !hasTrustedKey) return 'only a trusted wrapping key may wrap it';
  return facts.type === 'other' ? whyUnmovable(facts.algorithm) : null;
}

/** Like `whyNotExportable`, but also considers what the device allows. Throws CryptokiError. */
export async function whyStaying(token: Token, facts: KeyFacts, hasTrustedKey: boolean): Promise<string | null> {
  return whyNotExportable(facts, hasTrustedKey) ?? (facts.class === 'private' ? await privateKeyPolicy(token) : null);
}

const TRUSTED_WRAPPER = [boolAttribute(CKA.TRUSTED, true), boolAttribute(CKA.WRAP, true)];
const TRUSTED_KEYS = new WeakMap<Token, { readonly version: number; readonly isThere: Promise<boolean> }>();

/**
 * True if the device has a key that may wrap those with CKA_WRAP_WITH_TRUSTED. The result is kept until the index
 * changes.
 */
function hasTrustedKey(token: Token): Promise<boolean> {
  const { version } = token.index;
  const known = TRUSTED_KEYS.get(token);
  if (known?.version === version) return known.isThere;
  const find = (keyClass: KeyClass) => token.find(keyClass, TRUSTED_WRAPPER);
  const isThere = Promise.all([find('secret'), find('public')]).then((handles) => handles.flat().length > 0);
  TRUSTED_KEYS.set(token, { version, isThere });
  isThere.catch(() => TRUSTED_KEYS.delete(token));
  return isThere;
}

const hasRefusedType = ({ type, algorithm, attributes, unread }: KeyFacts): boolean =>
  type === 'other' &&
  algorithm !== undefined &&
  whyUnmovable(algorithm) !== null &&
  attributes.extractable === true &&
  unread === undefined;

async function borrowedLabel(token: Token, facts: KeyFacts): Promise<string | undefined> {
  if (facts.class !== 'private' || facts.label !== '' || facts.id === '') return undefined;
  return await certificateLabelOf(token, facts.id);
}

export async function recordOf(
  token: Token,
  facts: KeyFacts,
  kcv: string | null,
  fingerprint: Fingerprint | null,
): Promise<KeyRecord> {
  const text = labelText(facts.label);
  const isTied = facts.attributes.wrapWithTrusted === true;
  const reason = await whyStaying(token, facts, isTied && (await hasTrustedKey(token)));
  const certificateLabel = await borrowedLabel(token, facts);
  const restrictions = facts.class === 'public' ? facts.restrictions : restrictionsOfKey(facts);
  return {
    locator: {
      ...token.ref(facts, fingerprint).locator,
      ...(facts.uniqueId === undefined ? {} : { uniqueId: facts.uniqueId }),
    },
    handle: facts.handle.toString(),
    label: text ?? facts.label,
    labelIsHex: text === undefined,
    ...(certificateLabel === undefined ? {} : { certificateLabel }),
    id: facts.id,
    class: facts.class,
    type: facts.type,
    bits: facts.bits,
    algorithm: facts.algorithm,
    curve: facts.curve,
    // The check value of a generic secret is the beginning of its unsalted SHA-1.
    kcv: isGuessable(facts) ? null : kcv,
    attributes: facts.attributes,
    ...(restrictions === undefined ? {} : { restrictions }),
    ...(facts.traits === undefined ? {} : { traits: facts.traits }),
    ...(facts.failure === undefined && facts.unread === undefined ? {} : { isUnclear: true }),
    ...(token.canSwitchOff === false && { isOnFixedDevice: true }),
    ...(hasRefusedType(facts) && { hasRefusedType: true }),
    exportable: reason === null,
    reason,
  };
}
