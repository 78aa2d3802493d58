/** The inputs that shape a new key, so that a later change of them comes too late for it. */
import { lossesIn } from '../../../primitives/keys/allowed-losses.ts';
import { CURVES, type KeyRecord, usesIn } from '../../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS } from '../../../primitives/keys/key-types.ts';

interface LastingInput {
  /** Returns what the value means for this old key. Values with the same effect are no correction. */
  effect?(value: string, key: KeyRecord): unknown;
  /** The value that asks for nothing, so that every existing key fits it. */
  readonly indifferent?: string;
  /** A sentence about changing the key where it is. Absent: only another key helps. */
  readonly way?: string;
}

const sorted = (list: string): string =>
  list
    .split(',')
    .map((part) => part.trim())
    .sort()
    .join();

function curveBits(value: string, { type, bits }: KeyRecord): number {
  const curve = CURVES.find((name) => name === value);
  return type === 'ec' && curve !== undefined ? Math.max(bits, CURVE_PARAMETERS[curve].bits) : 0;
}

function cipherType(value: string, { type, bits, algorithm }: KeyRecord): string {
  if (type === 'generic-secret' || algorithm?.startsWith('hmac-')) return '';
  return value === 'same' ? `${type}-${bits}` : value;
}

function hasSeveralUsages({ type, attributes }: KeyRecord): boolean {
  const others = usesIn(attributes, type === 'rsa' ? ['decrypt', 'unwrap'] : ['derive']);
  return (type === 'rsa' || type === 'ec') && attributes.sign === true && others.length > 0;
}

const POLICY = { effect: sorted, indifferent: '', way: 'Change the key policy with aws kms put-key-policy.' };

/** The gate compares `hmac_hash` and `allow_lost` with the key itself, and late-corrections.ts has `extractable`. */
export const LASTING_INPUTS: Readonly<Record<string, LastingInput>> = {
  exportable: {},
  // A key of a YubiHSM keeps its own domains, and the gate compares them.
  domains: { effect: (value, { rights }) => rights === undefined && sorted(value), indifferent: '' },
  keep: { effect: (value) => lossesIn(value).toSorted().join() },
  type: { effect: cipherType },
  rsa_bits: { effect: (value, { type, bits }) => type === 'rsa' && Math.max(bits, Number(value)) },
  curve: { effect: curveBits },
  usage: { effect: (value, key) => hasSeveralUsages(key) && value, indifferent: 'none' },
  multi_region: { indifferent: 'any' },
  expires: { indifferent: 'keep', way: 'Change the expiry with the playbook kms-reimport.' },
  alias_prefix: { way: 'Add the alias with aws kms create-alias.' },
  administrators: POLICY,
  users: POLICY,
  tags: { effect: sorted, indifferent: '', way: 'Change the tags with aws kms tag-resource.' },
};
