/**
 * Gives the copy of a secret or private key the other attributes of its source, and says which ones differ. keyferry
 * protects a copy more strictly than its source may be, unless the argument `keep` names the attribute.
 */

import type { Finding, Mark } from '../../../device/adapter.ts';
import { block } from '../../../device/kit/action.ts';
import {
  type Difference,
  keyDifference,
  unavoidableDifferences,
  whyNeverCopied,
} from '../../../device/properties/differences.ts';
import {
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  USAGE_ATTRIBUTES,
} from '../../../primitives/keys/key-record.ts';
import type { TraitName, Traits } from '../../../primitives/keys/traits.ts';
import { optional } from '../../../primitives/schema/shape.ts';
import { boolAttribute, CKA_OF } from '../module/attribute-codec.ts';
import type { Attribute } from '../module/cryptoki.ts';
import { idleDifferences } from '../probes/key-limits.ts';
import { temporaryKey } from '../probes/session-objects.ts';
import { type ArrivingTraits, arrivingTraits, fateOn, type Sample } from '../probes/trait-probe.ts';
import type { Token } from '../token.ts';

/** The consequences of the values that keyferry gives to a copy on purpose. */
const TIGHTENED = {
  extractable: 'Nobody can ever export the copy',
  sensitive: 'Nobody can read the value of the copy',
  private: 'Applications see the copy only after a login',
  'sign-recover': 'The copy makes no raw signatures with recovery',
} as const;
type Tightened = keyof typeof TIGHTENED;

/** `extractable` has an input of its own in the playbooks that come with keyferry. */
const KEPT = ['private', 'sensitive', 'sign-recover'] as const;
const NAME = `(${KEPT.join('|')})`;

export const keep = optional({
  kind: 'string',
  pattern: `^(${NAME}(, *${NAME})*)?$`,
  description: `Attributes that keep the value of the key in like, with commas between them: ${KEPT.join(', ')}`,
});

interface Arrival {
  readonly like?: KeyRef | undefined;
  readonly keep?: string | undefined;
  readonly attributes?: Readonly<Record<string, boolean | undefined>> | undefined;
}

const keeps = (args: Arrival, name: string): boolean => (args.keep ?? '').split(/, */).includes(name);

/** Returns how the new key is protected, unless the argument `attributes` says otherwise. */
export function protectionOf(args: Arrival): KeyAttributes {
  const source = args.like?.record?.attributes ?? {};
  const protects = (name: 'private' | 'sensitive'): boolean => !keeps(args, name) || source[name] !== false;
  return { private: protects('private'), sensitive: protects('sensitive'), extractable: false };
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
        whyNeverCopied(name as TraitName, value) === null && (name !== 'sign-recover' || keeps(args, name)),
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

function tightening(args: Arrival, name: Tightened, from: boolean): Difference {
  const kept = [...KEPT.filter((each) => each === name || keeps(args, each))].join();
  const inputs = [
    ...(name === 'extractable' ? [] : [`-i keep=${kept}`]),
    // PKCS#11 shows the value of a key only if the key is extractable too.
    ...(name === 'extractable' || (name === 'sensitive' && args.attributes?.extractable !== true)
      ? ['-i extractable=true']
      : []),
  ];
  return keyDifference(name, from, `${TIGHTENED[name]}; to keep the value of the source, use ${inputs.join(' ')}`);
}

/** Says which attributes of the key in `like` will differ on its copy. Throws CryptokiError. */
export async function keyDifferences(token: Token, args: Arrival): Promise<readonly Difference[]> {
  const record = args.like?.record;
  if (record === undefined) return [];
  const arriving = { ...protectionOf(args), ...args.attributes };
  const differences = idleDifferences(token, record).filter(({ attribute }) => args.attributes?.[attribute] !== false);
  for (const name of ['extractable', 'sensitive', 'private', ...USAGE_ATTRIBUTES] as const) {
    const [from, to] = [record.attributes[name], arriving[name]];
    if (from === undefined || to === undefined || from === to) continue;
    const isOwnChoice = name === 'extractable' ? from : name in TIGHTENED && args.attributes?.[name] === undefined;
    differences.push(
      isOwnChoice
        ? tightening(args, name as Tightened, from)
        : keyDifference(name, from, `The playbook sets it to ${to}`),
    );
  }
  if (record.traits?.['sign-recover'] === 'true' && !keeps(args, 'sign-recover'))
    differences.push(tightening(args, 'sign-recover', true));
  return [...differences, ...(await traitsOn(token, args, record)).differences, ...unavoidableDifferences(record)];
}
