/**
 * Chooses the key spec and the usage of a successor, and says what it cannot do. KMS has few key lengths, so a
 * successor gets the next one that is not weaker.
 * https://docs.aws.amazon.com/kms/latest/developerguide/symm-asymm-choose-key-spec.html
 */

import type { Described } from '../../../device/kit/successors/kinds.ts';
import { type Difference, OWN_FORMAT, settingDifference } from '../../../device/properties/differences.ts';
import { neededUses } from '../../../primitives/keys/idle-uses.ts';
import { type KeyRef, type Usage, usesIn } from '../../../primitives/keys/key-record.ts';
import { hmacSpecOfSuccessor } from '../hmac-keys.ts';
import { isInChina } from '../identity.ts';
import { attributesOf, type ImportableSpec, type KeyUsage, SPEC_BY_CURVE, specModel } from '../key-model.ts';
import { useDifferences } from '../planned-uses.ts';
import { type Derivation, derive, noValue, usageFor } from '../routes.ts';

export interface SuccessorSpec {
  readonly spec: ImportableSpec;
  readonly usage: KeyUsage;
  /** The key that KMS will generate. */
  readonly described: Described;
}

const RSA_SPECS = ['RSA_2048', 'RSA_3072', 'RSA_4096'] as const;
const HMAC_SPECS = ['HMAC_256', 'HMAC_384', 'HMAC_512'] as const;

function symmetricSpec({ type, bits }: Described, region: string): Derivation<ImportableSpec> {
  const isChinese = isInChina(region);
  if (isChinese && type === 'aes' && bits > 128)
    return noValue(`the new key would be weaker: in the China Regions, symmetric KMS keys have 128 bits, not ${bits}`);
  const cipher = isChinese ? 'SM4' : 'AES-256';
  const isSame = !isChinese && type === 'aes' && bits === 256;
  const why = `its successor uses ${cipher}, because AWS KMS has no other symmetric cipher`;
  return derive('SYMMETRIC_DEFAULT', isSame ? null : why);
}

function specFor(wanted: Described, region: string): Derivation<ImportableSpec> {
  const { type, bits, curve } = wanted;
  const atLeast = (specs: readonly ImportableSpec[], least: number): ImportableSpec | undefined =>
    specs.find((spec) => specModel(spec, region).bits >= least);
  if (type === 'aes' || type === 'des3') return symmetricSpec(wanted, region);
  if (type === 'generic-secret') {
    // An HMAC is no stronger than its hash, so longer secrets lose nothing.
    return derive(atLeast(HMAC_SPECS, bits) ?? 'HMAC_512');
  }
  const spec = type === 'rsa' ? atLeast(RSA_SPECS, bits) : curve && SPEC_BY_CURVE[curve];
  if (spec !== undefined) return derive(spec);
  return noValue(
    type === 'rsa'
      ? `the new key would be weaker: RSA keys of AWS KMS have at most 4096 bits, not ${bits}`
      : `is on ${curve}, on which AWS KMS has no keys`,
  );
}

/**
 * KMS protects data keys by encrypting them, so a key that only wraps still has a use there. That does not hold for a
 * key with `rights`: a YubiHSM wraps only its own objects, and has other capabilities for data.
 */
const NEAREST_USE: Readonly<Partial<Record<Usage, Usage>>> = { wrap: 'encrypt', unwrap: 'decrypt' };

interface Choices {
  readonly region: string;
  /** Decides between several uses. */
  readonly wish: KeyUsage | null;
  /** The argument `hmac-hash`. */
  readonly hash?: string | undefined;
}

/** `wanted`: the successor of `old` on a device that has every kind of key. */
export function successorSpec(
  wanted: Described,
  old: KeyRef,
  { region, wish, hash }: Choices,
): Derivation<SuccessorSpec> {
  if (wanted.attributes.extractable === true)
    return noValue(
      'AWS KMS never exports a key, so its successor cannot be exportable; set extractable to false for it',
    );
  const {
    value: spec,
    note,
    problem,
  } = hmacSpecOfSuccessor({ like: old, 'hmac-hash': hash }) ?? specFor(wanted, region);
  if (spec === null) return noValue(problem ?? '');
  const record = old.record && { ...old.record, attributes: wanted.attributes };
  const { value: usage, problem: doubt, blockCause } = usageFor(spec, { ...old, ...(record && { record }) }, wish);
  if (usage === null) return noValue(doubt ?? '', blockCause);
  const attributes = attributesOf({ KeyId: '', Origin: 'AWS_KMS', KeySpec: spec, KeyUsage: usage });
  const uses = neededUses(old.record ?? old.locator, usesIn(wanted.attributes));
  const nearest = old.record?.rights === undefined ? NEAREST_USE : {};
  if (!uses.some((use) => attributes[nearest[use] ?? use] === true))
    return noValue(
      `a KMS key of the spec ${spec} for ${usage} would have none of its key usages (${uses.join(', ') || 'none'})`,
    );
  const { type, bits } = specModel(spec, region);
  const described = { ...wanted, type, bits, attributes };
  const remark = type === 'generic-secret' ? `its successor computes only HMACs with SHA-${bits}` : note;
  return derive({ spec, usage, described }, remark);
}

export function differencesOf(old: KeyRef, successor: SuccessorSpec): readonly Difference[] {
  const format = 'Only AWS KMS reads and writes it, so applications must call the service';
  return [
    ...useDifferences(old, 'successor', successor),
    ...(successor.spec === 'SYMMETRIC_DEFAULT' ? [settingDifference(OWN_FORMAT, format)] : []),
  ];
}
