/** The actions with which a KeyStore generates successors, signs their CSRs, and takes their certificates. */

import type { SignatureHash } from '../../primitives/formats/certificates/x509-parts.ts';
import { type KeyRef, labelText, serviceLabel } from '../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import type { LastingArgsOf, ObjectShape } from '../../primitives/schema/shape.ts';
import type { ActionSpec } from '../action-spec.ts';
import type { Finding, Outputs } from '../adapter.ts';
import { inParallel } from '../in-parallel.ts';
import { block, done, note } from '../kit/action.ts';
import { planArguments } from '../kit/check-arguments.ts';
import { gainFindings } from '../kit/lost-restrictions.ts';
import { GENERATE_SUCCESSOR, GENERATE_SUCCESSOR_PAIR } from '../kit/successor-contract.ts';
import { certificateIn, type KeyCertificate, storeNoCertificate } from '../kit/successors/certificate-file.ts';
import {
  type Described,
  type Generator,
  namesakeFinding,
  nameTaken,
  pairSuccessor,
  RENAME,
  secretSuccessor,
  successorNote,
} from '../kit/successors/kinds.ts';
import { requestCertificateBy } from '../kit/successors/request-certificate.ts';
import { writePublicKeyBy } from '../kit/successors/write-public-key.ts';
import { type Difference, plannedDifferences } from '../properties/differences.ts';
import { privateKeyWith } from './arrivals.ts';
import { unusableStateOf } from './key-states.ts';
import type { KeyOf, KeyStore, StoredKey } from './key-store.ts';
import type { KeyTarget } from './key-target.ts';
import { keyInWords, type OpenStore } from './open-store.ts';
import { creationsIn, type StoreAction } from './store-actions.ts';

/** The arguments that both actions have. */
interface PlannedArguments {
  readonly attributes?: Readonly<Record<string, boolean | undefined>>;
  readonly 'allow-lost'?: string;
}

export type { SignatureHash };

export interface KeyGenerator<Store extends KeyStore> {
  /** Generates the key that `key` describes, inside the device. It may return while the key is `pending`. */
  generate(store: Store, key: StoredKey): Promise<void>;
  /** Says why the device would not generate such a key, so that the plan blocks it. Null if it would. */
  refusal?(store: Store, key: StoredKey): string | null;
  /**
   * Signs `data` with a private key: PKCS#1 v1.5 or ECDSA with this hash, or Ed25519. An ECDSA signature is DER, or r
   * and s one after the other.
   */
  sign(store: Store, key: KeyOf<Store>, data: Uint8Array, hash: SignatureHash): Promise<Uint8Array>;
  /** True if the device has a certificate of the key, which then needs no CSR. Absent: it stores none. */
  isCertified?(store: Store, key: KeyOf<Store>): Promise<boolean>;
}

/**
 * For an adapter's own action `store-certificate`: returns the certificate in this file with its key and its issuers,
 * or the reason why the file has none for this device. `like` is the argument with that name.
 */
export const returnedCertificate = <Store extends KeyStore>(
  open: OpenStore<Store>,
  path: string,
  like?: string,
): Promise<KeyCertificate<KeyOf<Store>> | string> =>
  certificateIn(path, open.name, (spki) => privateKeyWith(open, spki), like);

/** A rotation can retire the first version of a key. The oldest version that still works then stands for the key. */
function isUsableVersion(candidate: StoredKey, { label, class: keyClass }: StoredKey): boolean {
  const { versions, versionOf } = candidate.declared ?? {};
  const isOfKey = versionOf === label || (versions !== undefined && candidate.label === label);
  return isOfKey && candidate.class === keyClass && unusableStateOf(candidate) === undefined;
}

/** Returns the key that has the name of this successor already. */
function candidateFor<Key extends StoredKey>(key: StoredKey, listed: readonly Key[]): Key | undefined {
  const isNamesake = (each: Key): boolean => each.class === key.class && each.label === key.label && each.id === key.id;
  return listed.find((each) => isUsableVersion(each, key)) ?? listed.find(isNamesake);
}

export function generatorActions<Store extends KeyStore>(
  generator: KeyGenerator<Store>,
  target: KeyTarget<Store> | undefined,
): readonly StoreAction<Store>[] {
  type Open = OpenStore<Store>;

  /** Returns the key as the device will list it, or the reason why there can be none. */
  function keyFor(open: Open, { locator, record }: KeyRef, described: Described | string): StoredKey | string {
    if (typeof described === 'string') return described;
    const label = labelText(target?.storedAs === undefined ? locator.label : serviceLabel({ locator, record }));
    if (label === undefined)
      return 'its label is no text; give the successor a name with the column new-label in a list of keys';
    const key = {
      ...described,
      class: locator.class === 'secret' ? 'secret' : 'private',
      label,
      id: locator.id,
      ...(record?.restrictions && { declared: { restrictions: record.restrictions } }),
    } as const;
    const refusal = generator.refusal?.(open.store, key) ?? null;
    return refusal === null
      ? (target?.storedAs?.(open.store, key) ?? key)
      : `${open.name} cannot generate its successor: ${refusal}`;
  }

  async function findingsFor(open: Open, key: StoredKey): Promise<readonly Finding[]> {
    const hasUniqueLabels = target?.storedAs !== undefined;
    const listed = await open.store.keys(key.label);
    const namesakes = listed.filter(({ label }) => label === key.label);
    const existing = candidateFor(key, listed);
    const other = existing ?? (hasUniqueLabels ? namesakes[0] : undefined);
    if (other === undefined) {
      const name = hasUniqueLabels ? [{ ...note(''), outputs: { name: key.label } }] : [];
      return [...name, ...(target?.notes?.(open.store, key) ?? []).map(note), successorNote(key)];
    }
    const state = unusableStateOf(other);
    if (existing === undefined || state !== undefined)
      return [
        nameTaken(
          `the name of its successor is taken on ${open.name} by the ${keyInWords(other)}${state ? `, which is ${state}` : ''}; ${RENAME}`,
        ),
      ];
    // A store need not report this attribute, and shows no key that cannot be exported.
    const attributes = { sensitive: existing.attributes.extractable === false, ...existing.attributes };
    const wanted = { ...key, attributes: { sensitive: key.attributes.extractable !== true, ...key.attributes } };
    return [namesakeFinding(open.name, { ...existing, attributes }, wanted, await outputsOf(open, existing))];
  }

  function successor<Input extends ObjectShape>(
    spec: ActionSpec<Input>,
    describe: (device: Generator, args: LastingArgsOf<Input>) => Described | string,
  ): StoreAction<Store> {
    const likeIn = (args: object): KeyRef => (args as { readonly like: KeyRef }).like;
    const planned = (open: Open, args: LastingArgsOf<Input>): StoredKey | string =>
      keyFor(open, likeIn(args), describe({ name: open.name, serial: open.facts.serial }, args));
    const required = (open: Open, args: LastingArgsOf<Input>): StoredKey => {
      const key = planned(open, args);
      if (typeof key === 'string') throw open.fail('capability-missing', `the key ${key}.`);
      return key;
    };
    const differencesOf = (open: Open, args: LastingArgsOf<Input>): readonly Difference[] => {
      const [key, old] = [planned(open, args), likeIn(args).record];
      if (typeof key === 'string' || old === undefined) return [];
      const { attributes: requested } = args as Pick<PlannedArguments, 'attributes'>;
      return plannedDifferences(old, { kind: 'successor', device: open.name, attributes: key.attributes, requested });
    };
    const creation = creationsIn<Store>()({
      spec: { ...spec, ...(target?.storedAs !== undefined && { unique: ['name'] }) },
      previewAll: (open, calls) =>
        inParallel(calls, open.parallel, async (given) => {
          const args = planArguments(spec.input, given);
          const key = args === null ? null : planned(open, args);
          if (args === null || key === null) return [];
          if (typeof key === 'string') return [block(key)];
          const findings = await findingsFor(open, key);
          if (findings.some(({ level }) => level !== 'note')) return findings;
          return [...gainFindings(differencesOf(open, args), (args as PlannedArguments)['allow-lost']), ...findings];
        }),
      async differences(open, given) {
        const args = planArguments(spec.input, given);
        return args === null ? [] : differencesOf(open, args);
      },
      target: required,
      create: (open, { args }) => generator.generate(open.store, required(open, args)),
      async compare(open, { args }, created) {
        const { bits, curve, type, attributes } = required(open, args);
        const isAsked =
          [created.type, created.bits || bits, created.curve].join() === [type, bits, curve].join() &&
          (created.attributes.extractable === true) === (attributes.extractable === true);
        const messages = [
          ...(isAsked
            ? []
            : [`the ${keyInWords(created)} on ${open.name} is not the key that keyferry has asked for.`]),
          ...[target?.whyChanged?.(open.store, created) ?? []].flat(),
        ];
        return done(
          await outputsOf(open, created),
          messages.map((message) => ({ code: 'attribute-mismatch', message })),
        );
      },
    });
    return {
      ...creation,
      // The run decides whether a key with this name is the successor, and then does the steps that it lacks.
      async expect(open, call, source) {
        const forecast = await creation.expect(open, call, source);
        const key = required(open, call.args as LastingArgsOf<Input>);
        const existing = candidateFor(key, await open.store.keys(key.label));
        if (existing === undefined || unusableStateOf(existing) !== undefined) return forecast;
        return { ...forecast, already: open.ref(existing), outputs: await outputsOf(open, existing) };
      },
    };
  }

  return [
    successor(GENERATE_SUCCESSOR, secretSuccessor),
    successor(GENERATE_SUCCESSOR_PAIR, pairSuccessor),
    requestCertificateBy<Open>({
      async keyOf(open, ref) {
        const key = await open.locate(ref);
        const spki = await open.store.publicKey(key);
        const isCertified = async (): Promise<boolean> => (await generator.isCertified?.(open.store, key)) === true;
        return { ...key, spki, isCertified, sign: (data, hash) => generator.sign(open.store, key, data, hash) };
      },
    }),
    writePublicKeyBy<Open>(async (open, ref) => await open.store.publicKey(await open.locate(ref))),
    storeNoCertificate<Open>(privateKeyWith),
  ];
}

async function outputsOf(open: OpenStore, key: StoredKey): Promise<Outputs> {
  if (key.class === 'secret') return { key: await open.arrivedRef(key, null) };
  return {
    private_key: open.ref(key),
    public_key: open.ref({ ...key, class: 'public' }),
    spki_sha256: spkiSha256(await open.store.publicKey(key)),
  };
}
