/**
 * Gives the copy of a secret or private key the other attributes of its source, and says which ones differ. A copy is
 * protected more strictly than its source may be, unless the arguments `keep-protection` or `keep` say otherwise.
 */

import type { Finding, Mark } from '../../../device/adapter.ts';
import { block } from '../../../device/kit/action.ts';
import { allowedLosses } from '../../../device/kit/lost-restrictions.ts';
import {
  type Difference,
  plannedDifferences,
  traitDifference,
  unavoidableDifferences,
  whyNeverCopied,
} from '../../../device/properties/differences.ts';
import { keptSource, type Protecting, requestedAttributes } from '../../../device/properties/kept-protection.ts';
import {
  isReadable,
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  keyAttributes,
  usageOf,
} from '../../../primitives/keys/key-record.ts';
import type { TraitName, Traits } from '../../../primitives/keys/traits.ts';
import { optional } from '../../../primitives/schema/shape.ts';
import { boolAttribute, CKA_OF } from '../module/attribute-codec.ts';
import type { Attribute } from '../module/cryptoki.ts';
import { limitedUses, performedOn } from '../probes/key-limits.ts';
import { temporaryKey } from '../probes/session-objects.ts';
import { type ArrivingTraits, arrivingTraits, fateOn, type Sample } from '../probes/trait-probe.ts';
import type { Token } from '../token.ts';

/** `extractable` has an input of its own in the playbooks that come with keyferry. */
const KEPT = ['private', 'sensitive', 'sign-recover'] as const;
const NAME = `(${KEPT.join('|')})`;

export const keep = optional({
  kind: 'string',
  pattern: `^(${NAME}(, *${NAME})*)?$`,
  description: `Attributes that keep the value of the key in like, with commas between them: ${KEPT.join(', ')}`,
});

export interface Arrival extends Protecting {
  readonly like?: KeyRef | undefined;
  readonly keep?: string | undefined;
  readonly 'allow-lost'?: string | undefined;
}

const keeps = (args: Arrival, name: string): boolean => (args.keep ?? '').split(/, */).includes(name);

const keepsRecovery = (token: Token, args: Arrival): boolean =>
  keeps(args, 'sign-recover') || (keptSource(args) !== undefined && token.profile.lacksRecovery !== true);

/** Returns how the new key is protected, unless the argument `attributes` says otherwise. */
export function protectionOf(args: Arrival): KeyAttributes {
  const source = args.like?.record?.attributes ?? {};
  const protects = (name: 'private' | 'sensitive'): boolean => !keeps(args, name) || source[name] !== false;
  return { private: protects('private'), sensitive: protects('sensitive'), extractable: false };
}

/** Returns the protection of the new key, and the other attributes that the playbook sets. Throws CryptokiError. */
export async function protectionOn(token: Token, args: Arrival): Promise<KeyAttributes> {
  const kept = (await staysReadable(token, args)) && { sensitive: false };
  return Object.assign(protectionOf(args), kept, keyAttributes(requestedAttributes(args)));
}

/** Many devices make every key sensitive. Where nothing can be tried, `allow-lost` decides. */
async function staysReadable(token: Token, args: Arrival): Promise<boolean> {
  const [record, source] = [args.like?.record, keptSource(args)];
  if (record === undefined || source === undefined || !isReadable(source)) return false;
  const fate = await fateOn(token, sampleFor(token, record), boolAttribute(CKA_OF.sensitive, false));
  return fate === 'untested' ? !allowedLosses(args['allow-lost']).has('readable') : fate !== 'lost';
}

/** An EC pair stands for every private key, because RSA pairs take long to generate. Only RSA can recover. */
function sampleFor(token: Token, record: KeyRecord, needsType = false): Sample {
  const type = record.class === 'secret' ? 'aes' : needsType && record.type === 'rsa' ? 'rsa' : 'ec';
  return {
    object: 'key',
    kind: `${record.class}/${type}`,
    create: (attributes) => temporaryKey(token, { class: record.class, type }, attributes),
  };
}

async function traitsOn(token: Token, args: Arrival, record: KeyRecord): Promise<ArrivingTraits> {
  const wanted: Traits = Object.fromEntries(
    Object.entries(record.traits ?? {}).filter(
      ([name, value]) =>
        whyNeverCopied(name as TraitName, value) === null && (name !== 'sign-recover' || keepsRecovery(token, args)),
    ),
  );
  return await arrivingTraits(token, sampleFor(token, record, 'sign-recover' in wanted), wanted);
}

/** Returns the attributes for the template of the new key. Throws CryptokiError. */
export async function traitTemplate(token: Token, args: Arrival, mark?: Mark): Promise<readonly Attribute[]> {
  const record = args.like?.record;
  if (record?.traits === undefined || mark?.isTemporary === true) return [];
  return (await traitsOn(token, args, record)).attributes;
}

/** Blocks a key that the device would not create with as little protection as `keep` asks for. Throws CryptokiError. */
export async function keptFindings(token: Token, args: Arrival): Promise<readonly Finding[]> {
  const record = args.like?.record;
  const findings: Finding[] = [];
  for (const name of ['private', 'sensitive'] as const) {
    if (record === undefined || protectionOf(args)[name] || args.attributes?.[name] !== undefined) continue;
    if ((await fateOn(token, sampleFor(token, record), boolAttribute(CKA_OF[name], false))) === 'lost')
      findings.push(block(`on ${token.name}, ${name} is true for every key; remove ${name} from keep`));
  }
  return findings;
}

function recoveryDifferences(token: Token, args: Arrival, { type, traits = {} }: KeyRecord): readonly Difference[] {
  if (traits['sign-recover'] !== 'true' || keepsRecovery(token, args)) return [];
  const effect = type === 'rsa' ? 'can-do-less' : 'none';
  return [traitDifference('key', traits, 'sign-recover', 'The copy makes no raw signatures with recovery', effect)];
}

const LOCKED_BY_STEP = 'The step locks its copy, unless it has keep-protection: true';

/** Says which attributes of the key in `like` will differ on its copy. Throws CryptokiError. */
export async function keyDifferences(token: Token, args: Arrival): Promise<readonly Difference[]> {
  const record = args.like?.record;
  if (record === undefined) return [];
  const { class: keyClass, type, algorithm } = record;
  const asked = Object.assign(usageOf(record.attributes), await protectionOn(token, args));
  const attributes = performedOn(token, { class: keyClass, type, algorithm, attributes: asked });
  const requested = requestedAttributes(args);
  const extractable = requested?.extractable === undefined ? LOCKED_BY_STEP : undefined;
  const reasons = Object.assign({ extractable }, limitedUses(token, record));
  return [
    ...plannedDifferences(record, { kind: 'copy', device: token.name, attributes, requested, reasons }),
    ...recoveryDifferences(token, args, record),
    ...(await traitsOn(token, args, record)).differences,
    ...unavoidableDifferences(record),
  ];
}
