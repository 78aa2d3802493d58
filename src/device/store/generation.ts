/** The actions that generate keys in a KeyStore: the unwrapping pair of a target, and the canaries of a source. */

import { CURVES } from '../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS } from '../../primitives/keys/key-types.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import { type LastingArgsOf, type ObjectShape, object, required } from '../../primitives/schema/shape.ts';
import type { ActionSpec } from '../action-spec.ts';
import { blocks, done } from '../kit/action.ts';
import { extractablePair, label } from '../kit/arguments.ts';
import { planArguments } from '../kit/check-arguments.ts';
import { GENERATE_KEY, GENERATE_RSA_KEY_PAIR } from '../kit/contracts.ts';
import type { KeySource } from './key-source.ts';
import type { KeyStore, StoredKey } from './key-store.ts';
import type { KeyTarget } from './key-target.ts';
import type { OpenStore } from './open-store.ts';
import { creationsIn, type StoreAction } from './store-actions.ts';

const RSA_PAIR = {
  ...GENERATE_RSA_KEY_PAIR,
  input: object({
    ...GENERATE_RSA_KEY_PAIR.input.fields,
    purpose: required({ kind: 'enum', values: ['wrapping', 'signing'], description: 'The use of the private key' }),
    extractable: extractablePair,
  }),
} as const;

const EC_PAIR = {
  ...GENERATE_RSA_KEY_PAIR,
  name: 'generate-ec-key-pair',
  summary: 'Generate an elliptic curve key pair on the device',
  input: object({
    curve: required({ kind: 'enum', values: CURVES, description: 'Named curve' }),
    label,
    extractable: extractablePair,
  }),
} as const;

type NewKey = Omit<StoredKey, 'id'>;

export function generatingActions<Store extends KeyStore>(
  source: KeySource<Store> | undefined,
  target: KeyTarget<Store> | undefined,
): readonly StoreAction<Store>[] {
  /** Returns undefined if the device cannot generate this key. */
  const generatorOf = (key: NewKey): KeySource<Store>['generate'] | undefined => {
    if (key.attributes.unwrap === true) return target?.generatePair;
    return source?.canGenerate({ ...key, id: '' }) ? source.generate : undefined;
  };
  const refusalOf = ({ facts }: OpenStore<Store>, key: NewKey): string | null => {
    if (generatorOf(key) === undefined) return 'keyferry cannot generate such a key there';
    const { wrappingBits: sizes } = facts.capabilities;
    if (key.attributes.unwrap !== true || sizes === undefined || sizes.includes(key.bits)) return null;
    return `its wrapping keys have ${sizes.join(' or ')} bits, not ${key.bits}; with to-hsm, set the input wrapping_bits=${sizes[0]}`;
  };
  const generation = <Input extends ObjectShape>(
    spec: ActionSpec<Input>,
    keyOf: (args: LastingArgsOf<Input>) => NewKey,
  ): StoreAction<Store> =>
    creationsIn<Store>()({
      spec,
      preview(open, given) {
        const args = planArguments(spec.input, given);
        const refusal = args && refusalOf(open, keyOf(args));
        return blocks(refusal && `${open.name}: ${refusal}`);
      },
      target: (_open, args) => ({ ...keyOf(args), id: undefined }),
      async create(open, { args }, { id }) {
        const generate = generatorOf(keyOf(args));
        const refusal = refusalOf(open, keyOf(args));
        if (generate === undefined || refusal !== null) throw open.fail('capability-missing', `${refusal}.`);
        await generate(open.store, { ...keyOf(args), id });
      },
      async compare(open, _call, key) {
        if (key.class === 'secret') return done({ key: open.ref(key) });
        const spki = await open.store.publicKey(key);
        return done({
          public_key: open.ref({ ...key, class: 'public' }),
          private_key: open.ref(key),
          spki_sha256: spkiSha256(spki),
        });
      },
    });

  const rsa = generation(RSA_PAIR, ({ label, purpose, extractable, 'modulus-bits': bits }) => ({
    ...{ class: 'private', type: 'rsa', label, bits },
    attributes:
      purpose === 'wrapping' ? { unwrap: true, extractable: false, local: true } : { sign: true, extractable },
  }));
  if (source === undefined) return target?.generatePair === undefined ? [] : [rsa];
  return [
    rsa,
    generation(EC_PAIR, ({ label, curve, extractable }) => ({
      ...{ class: 'private', type: 'ec', label, curve, bits: CURVE_PARAMETERS[curve].bits },
      attributes: { sign: true, extractable },
    })),
    generation(GENERATE_KEY, ({ label, type, bits, extractable }) => ({
      ...{ class: 'secret', type, label, bits },
      attributes: {
        ...(type === 'generic-secret' ? { sign: true, verify: true } : { encrypt: true, decrypt: true }),
        extractable,
      },
    })),
  ];
}
