/** The actions with which a KeyStore hands out its keys, wrapped under the public key of another device. */
import type { Certificates } from '../../primitives/formats/certificates/certificates.ts';
import { type Usage, usageOf, usesIn } from '../../primitives/keys/key-record.ts';
import { modulusBits, rsaFromSpki, spkiFromPem, spkiSha256 } from '../../primitives/keys/public-key.ts';
import type { WrappedKey } from '../../primitives/keys/wrapped-key.ts';
import { blockMechanism } from '../adapter.ts';
import { blocks, done, note } from '../kit/action.ts';
import { sourceCompanions } from '../kit/companions.ts';
import { IMPORT_PUBLIC_KEY, WRAP_KEY } from '../kit/contracts.ts';
import type { KeyOf, KeyStore, StoredKey } from './key-store.ts';
import { keyInWords, type OpenStore } from './open-store.ts';
import { actionsIn, creationsIn, type StoreAction } from './store-actions.ts';

export type { Certificates };

export interface KeySource<Store extends KeyStore> {
  /** Generates the throw-away key that `key` describes, for the canary. It is exportable if `key` says so. */
  generate(store: Store, key: StoredKey): Promise<void>;
  /** False if `generate` cannot create such a key. Keys of that kind then move without a canary of their own. */
  canGenerate(key: StoredKey): boolean;
  /** Stores the RSA public key (SubjectPublicKeyInfo, DER) of the other device, as the key that `key` describes. */
  importPublicKey(store: Store, key: StoredKey, spki: Uint8Array): Promise<void>;
  /** Returns the secret, or the private key as PKCS#8, wrapped with one of the mechanisms in `capabilities.wrap`. */
  wrap(store: Store, key: KeyOf<Store>, wrappingKey: KeyOf<Store>, mechanism: string): Promise<Uint8Array>;
  /** Says why the device would not wrap this key with this mechanism, so that the plan tries another. */
  refusal?(store: Store, key: KeyOf<Store>, mechanism: string): string | null;
  /** Uses that the attributes of the key leave out. A copy gets them if its device has them, and needs none. */
  furtherUses?(store: Store, key: KeyOf<Store>): readonly Usage[];
  /** Sentences for the plan and the check about this key, for example about a part of it that cannot travel. */
  notes?(store: Store, key: KeyOf<Store>): readonly string[];
  /** The certificates of a private key. Absent: the device has none. */
  certificates?(store: Store, key: KeyOf<Store>): Promise<Certificates>;
  /** Sentences about the objects that no key takes along, for the plan, and for a check without `otherObjects`. */
  leftBehind?(store: Store): Promise<readonly string[]>;
  /** True if `wrap` sees the key in plaintext. The operator must then allow each run. */
  readonly isPlaintext?: boolean;
}

export function sourceActions<Store extends KeyStore>(source: KeySource<Store>): readonly StoreAction<Store>[] {
  const { certificates, leftBehind } = source;
  return [
    importPublicKey(source),
    wrapKey(source),
    ...sourceCompanions<OpenStore<Store>>({
      read: certificates && (async (open, key) => await certificates(open.store, await open.locate(key))),
      report: leftBehind && ((open) => leftBehind(open.store)),
    }),
  ];
}

const importPublicKey = <Store extends KeyStore>(source: KeySource<Store>): StoreAction<Store> =>
  creationsIn<Store>()({
    spec: IMPORT_PUBLIC_KEY,
    target: (_open, { label }) => ({ class: 'public', type: 'rsa', label, id: undefined }),
    create({ store }, { args }, name) {
      const spki = spkiFromPem(args['public-key'].pem);
      const bits = modulusBits(rsaFromSpki(spki).modulus);
      return source.importPublicKey(store, { ...name, bits, attributes: { wrap: true } }, spki);
    },
    async compare(open, { args: { 'public-key': given } }, created) {
      const actual = spkiSha256(await open.store.publicKey(created));
      const isGiven = given !== undefined && actual === spkiSha256(spkiFromPem(given.pem));
      const message = `${open.name} has the public key ${actual}, and keyferry cannot see that this is the given key.`;
      return done(
        { key: open.ref(created), spki_sha256: actual },
        isGiven ? [] : [{ code: 'wrapping-key-swapped', message }],
      );
    },
  });

function usesNote({ attributes }: StoredKey, further: readonly Usage[] = []): readonly string[] {
  if (further.length === 0) return [];
  const [usual, more] = [usesIn(attributes).join(' and '), further.join(' and ')];
  return [`its source names no key usages, so its copy may ${usual}, and on a PKCS#11 device also ${more}`];
}

function wrapKey<Store extends KeyStore>(source: KeySource<Store>): StoreAction<Store> {
  const unfit = (open: OpenStore<Store>, key: KeyOf<Store>, mechanism: string): string | null => {
    if (open.facts.capabilities.wrap?.includes(mechanism) !== true) return `${open.name} cannot wrap with ${mechanism}`;
    return key.class === 'private' && mechanism.startsWith('rsa-oaep') ? 'RSA-OAEP wraps only secret keys' : null;
  };
  const refusal = (open: OpenStore<Store>, key: KeyOf<Store>, mechanism: string): string | null =>
    open.record(key).reason ?? source.refusal?.(open.store, key, mechanism) ?? null;
  return actionsIn<Store>()({
    spec: { ...WRAP_KEY, ...(source.isPlaintext === true ? { exposes: 'plaintext' } : {}) },
    async preview(open, { key: ref, mechanism }) {
      if (ref === undefined || mechanism === undefined) return [];
      const key = await open.locate(ref);
      const notes = [
        ...(source.notes?.(open.store, key) ?? []),
        ...usesNote(key, source.furtherUses?.(open.store, key)),
      ];
      // A key that no mechanism can move gets the offer of a successor.
      const fact = unfit(open, key, mechanism);
      return [...(fact === null ? blocks(refusal(open, key, mechanism)) : [blockMechanism(fact)]), ...notes.map(note)];
    },
    async perform(open, { args }) {
      const { mechanism } = args;
      const key = await open.locate(args.key);
      const reason = unfit(open, key, mechanism) ?? refusal(open, key, mechanism);
      if (reason !== null) {
        const code = open.record(key).exportable ? 'capability-missing' : 'key-not-extractable';
        throw open.fail(code, `the ${keyInWords(key)} cannot be wrapped: ${reason}.`);
      }
      const wrappingKey = await open.locate(args['wrapping-key']);
      if (wrappingKey.class !== 'public')
        throw open.fail('argument-invalid', `the ${keyInWords(wrappingKey)} is no wrapping key.`);
      const bytes = await source.wrap(open.store, key, wrappingKey, mechanism);
      const further = (source.furtherUses?.(open.store, key) ?? []).map((use) => [use, true] as const);
      const payload = {
        class: key.class,
        type: key.type,
        bits: key.bits,
        curve: key.curve,
        usage: Object.assign(usageOf(key.attributes), Object.fromEntries(further)),
      };
      return done({ data: { kind: 'wrapped-key', mechanism, bytes, payload } satisfies WrappedKey });
    },
  });
}
