/**
 * put-key writes the file of a wrapped key. remove-key undoes this. A key that is in the parcel already, with the same
 * fingerprint, is packed again only if its certificates or attributes have changed. Then it gets another file, as does
 * other material under the same name.
 */

import { ABSENT, applied, done, note } from '../../../device/kit/action.ts';
import { artifact, key, optionalArtifact } from '../../../device/kit/arguments.ts';
import { creates } from '../../../device/kit/predictions.ts';
import { type Certificate, isCertificates } from '../../../primitives/formats/certificates/certificates.ts';
import { sameFingerprint } from '../../../primitives/keys/fingerprint.ts';
import {
  ATTRIBUTE_NAMES,
  type AttributeName,
  isGuessable,
  type KeyRef,
  kebabName,
  labelText,
} from '../../../primitives/keys/key-record.ts';
import { isPublicKey, spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { RESTRICTION_NAMES } from '../../../primitives/keys/restrictions.ts';
import { sealFingerprint } from '../../../primitives/keys/sealed-fingerprint.ts';
import { traitsText } from '../../../primitives/keys/traits.ts';
import { isWrappedKey, type WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { type ArgsOf, object } from '../../../primitives/schema/shape.ts';
import type { PackedKey } from '../key-file.ts';
import type { Packed } from '../key-index.ts';
import { isPackingMechanism } from '../p11wrap-form.ts';
import type { Parcel } from '../parcel.ts';
import { parcelAction } from './parcel-action.ts';

const input = object({
  like: key('The key'),
  'wrapped-key': artifact(isWrappedKey, 'The same key, wrapped under the public key of the parcel'),
  'public-key': optionalArtifact(isPublicKey, 'For a private key: its public key'),
  certificates: optionalArtifact(isCertificates, 'For a private key: its certificates'),
});

const versionsOf = (parcel: Parcel, { locator }: KeyRef): readonly Packed[] =>
  parcel.index
    .namesakes({ ...locator, serial: parcel.serial })
    .filter((packed) => packed.problem === null && !parcel.index.isReplaced(packed));

/** Returns the files with the same material. The check value decides only for a key that has no fingerprint. */
function sameIn(parcel: Parcel, like: KeyRef): readonly Packed[] {
  const { fingerprint } = like.locator;
  const kcv = like.record?.kcv ?? null;
  return versionsOf(parcel, like).filter((packed) =>
    fingerprint === null
      ? kcv !== null && kcv === packed.record.kcv
      : sameFingerprint(fingerprint, parcel.fingerprintIn(packed)),
  );
}

/** The description of a key in its file, without the material. */
type KeyState = Pick<ArgsOf<typeof input>, 'like'> & Partial<Pick<ArgsOf<typeof input>, 'public-key' | 'certificates'>>;

/** These attributes say how a key came to its device. No copy gets them. */
const HISTORY: readonly AttributeName[] = ['local', 'alwaysSensitive', 'neverExtractable'];

const certificatesText = (...lists: readonly (readonly Certificate[] | undefined)[]): string =>
  lists
    .map((list = []) => list.map(({ der, label, id }) => `${label}:${id}:${Buffer.from(der).toString('hex')}`).sort())
    .join('\n');

/** Says what a file lacks of the present state of its key, or returns null if it lacks nothing. */
function changeSince(parcel: Parcel, packed: Packed, state: KeyState): string | null {
  const { like, certificates, 'public-key': publicKey } = state;
  const later = parcel.index.after(packed.file).at(-1);
  if (later !== undefined && later.problem !== null) return `${later.file} cannot be used and is written again`;
  const old = parcel.contentOf(packed);
  const { attributes, restrictions } = like.record ?? old.key;
  // An attribute that only one side knows is no change: devices and releases differ in what they read.
  const differs = (name: AttributeName): boolean =>
    !HISTORY.includes(name) && old.key.attributes[name] !== undefined && attributes[name] === !old.key.attributes[name];
  const [oldHalf, half] = [old.publicKey?.name ?? old.key, publicKey?.name ?? like.locator];
  const certificateTraits = (list: Partial<Pick<PackedKey, 'certificates' | 'issuers'>> = {}): string =>
    [...(list.certificates ?? []), ...(list.issuers ?? [])]
      .map(({ traits }) => traitsText(traits))
      .sort()
      .join(';');
  // The file of a pair states the traits of its public objects, unless an earlier release has written it.
  const hasTraits = [old.publicKey, ...old.certificates].some((each) => each?.traits !== undefined);
  const hasOtherTraits =
    traitsText(old.key.traits) !== traitsText(like.record?.traits) ||
    traitsText(old.publicKey?.traits) !== traitsText(publicKey?.traits) ||
    certificateTraits(old) !== certificateTraits(certificates);
  const changes = new Set([
    ...ATTRIBUTE_NAMES.filter(differs).map(kebabName),
    ...RESTRICTION_NAMES.filter((name) => restrictions?.[name] !== old.key.restrictions?.[name]),
    ...(oldHalf.label === half.label && oldHalf.id === half.id ? [] : ['the name of its public key']),
    ...(certificatesText(old.certificates, old.issuers) ===
    certificatesText(certificates?.certificates, certificates?.issuers)
      ? []
      : ['its certificates']),
  ]);
  if (changes.size === 0 && hasTraits && hasOtherTraits) changes.add('attributes of its objects');
  return changes.size === 0
    ? null
    : `changed since ${packed.file} was written, which stays: ${[...changes].join(', ')}`;
}

/** Either the parcel has the key as it is now, or the key needs the file `file`. `reason` is for the plan. */
type Placement =
  { readonly there: Packed } | { readonly there?: undefined; readonly file: string; readonly reason: string | null };

function placementOf(parcel: Parcel, state: KeyState): Placement {
  const files = sameIn(parcel, state.like).map((packed) => ({ packed, reason: changeSince(parcel, packed, state) }));
  const there = files.find(({ reason }) => reason === null)?.packed;
  if (there !== undefined) return { there };
  const [outdated] = files;
  return outdated === undefined
    ? { file: parcel.fileFor(state.like.locator), reason: whyAnotherFile(parcel, state.like) }
    : { file: parcel.index.nextRevision(outdated.packed), reason: outdated.reason };
}

const fileOf = (placement: Placement): string =>
  placement.there === undefined ? placement.file : placement.there.file;

/** Says why a key gets another file although the parcel has its name, or returns null if it has not. */
function whyAnotherFile(parcel: Parcel, like: KeyRef): string | null {
  const versions = versionsOf(parcel, like);
  if (versions.length === 0) return null;
  const method = like.locator.fingerprint?.method;
  return versions.every((packed) => method !== undefined && parcel.fingerprintIn(packed)?.method === method)
    ? `${parcel.name} has another key with this name, whose file stays`
    : `${parcel.name} has a key with this name that cannot be compared from this state directory, so its file stays and this key gets another`;
}

export const refTo = (parcel: Parcel, { record }: Packed): KeyRef => ({
  kind: 'key',
  device: parcel.name,
  locator: record.locator,
});

/**
 * The journal stores the file with the digest of its old content, which shows after a crash whether the file is new.
 */
const expected = (parcel: Parcel, file: string): string => `${file} ${parcel.index.in(file)?.sha256 ?? ''}`;

function packedKey(parcel: Parcel, args: ArgsOf<typeof input>, isOwnSalt: boolean): PackedKey {
  const { like, 'wrapped-key': wrapped, 'public-key': publicKey, certificates } = args;
  const { locator, record } = like;
  const { class: keyClass, type, label, id } = locator;
  if ((keyClass !== 'secret' && keyClass !== 'private') || record === undefined)
    throw parcel.fail(
      'argument-invalid',
      `a parcel has no place for the ${keyClass} key "${labelText(label) ?? label}".`,
    );
  const { bits, algorithm, curve, attributes, restrictions, traits, kcv } = record;
  return {
    class: keyClass,
    key: { type, label, id, bits, algorithm, curve, attributes, restrictions, traits },
    ...wrappedIn(parcel, wrapped),
    address: spkiSha256(parcel.spki),
    publicKey: publicKey ?? null,
    certificates: certificates?.certificates ?? [],
    issuers: certificates?.issuers ?? [],
    ...(isOwnSalt ? fingerprints(parcel, like) : { fingerprint: null, sealed: null }),
    salt: isOwnSalt ? parcel.salts.fingerprint : null,
    kcv,
  };
}

function wrappedIn(parcel: Parcel, { mechanism, bytes }: WrappedKey) {
  if (!isPackingMechanism(mechanism))
    throw parcel.fail('argument-invalid', `the files of a parcel cannot say that a key was wrapped with ${mechanism}.`);
  return { mechanism, wrapped: bytes, wrappingBytes: parcel.wrappingBytes };
}

/** People can guess some secrets, so the fingerprint of such a key is only for the device that unwraps it. */
function fingerprints(parcel: Parcel, { locator }: KeyRef): Pick<PackedKey, 'fingerprint' | 'sealed'> {
  const { fingerprint } = locator;
  return fingerprint !== null && isGuessable(locator)
    ? { fingerprint: null, sealed: sealFingerprint(fingerprint, parcel.spki) }
    : { fingerprint, sealed: null };
}

export const putKey = parcelAction({
  spec: {
    name: 'put-key',
    summary: 'Write a wrapped key to a file of the parcel',
    predict: ({ like }) => [creates('wrapped key', like)],
    effect: 'create',
    establishes: 'packed',
    input,
    outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The key in the parcel' } },
    undo: [{ action: 'remove-key', argument: 'key', output: 'key' }],
    role: { kind: 'pack', wrapped: 'wrapped-key', like: 'like', key: 'key' },
  },
  preview(parcel, { like, ...companions }) {
    if (like === undefined) return [];
    const placement = placementOf(parcel, { ...companions, like });
    if (placement.there === undefined) return placement.reason === null ? [] : [note(placement.reason)];
    const { there } = placement;
    return [
      {
        level: 'duplicate',
        reason: `already in ${parcel.name}: ${there.file}`,
        outputs: { key: refTo(parcel, there) },
      },
    ];
  },
  async expect(parcel, { args }) {
    const placement = placementOf(parcel, args);
    const already = placement.there === undefined ? null : refTo(parcel, placement.there);
    return {
      expectation: { kind: 'named', name: expected(parcel, fileOf(placement)), count: 0 },
      already,
      ...(already === null ? {} : { outputs: { key: already } }),
    };
  },
  async perform(parcel, { args, salt }) {
    const { locator } = args.like;
    const key = packedKey(parcel, args, parcel.isOwnSalt(salt));
    const hidden = key.sealed === null ? null : locator.fingerprint;
    return done({ key: await parcel.pack(fileOf(placementOf(parcel, args)), key, hidden) });
  },
  async reconcile(parcel, { args: { like }, expectation }) {
    const [file, before] = expectation?.kind === 'named' ? expectation.name.split(' ') : [];
    const now = file === undefined ? undefined : parcel.reread(file);
    return now === undefined || now.sha256 === before || now.sha256 === '' || like === undefined
      ? ABSENT
      : applied(done({ key: refTo(parcel, now) }));
  },
});

/** Returns the files of exactly this key, without its other versions and revisions. */
const filesOf = (parcel: Parcel, { locator }: KeyRef): readonly Packed[] =>
  parcel.index
    .namesakes(locator)
    .filter(({ record: { locator: own } }) =>
      locator.fingerprint === null
        ? own.fingerprint === null && (locator.uniqueId ?? own.uniqueId) === own.uniqueId
        : sameFingerprint(locator.fingerprint, own.fingerprint) && locator.uniqueId === own.uniqueId,
    );

export const removeKey = parcelAction({
  spec: {
    name: 'remove-key',
    summary: 'Delete the file of a key from the parcel',
    effect: 'destroy',
    input: object({ key: key('The key in the parcel') }),
    outputs: {},
    establishes: 'destroyed',
    pointOfNoReturn: true,
  },
  async perform(parcel, { args }) {
    const found = parcel.find(args.key);
    const files = filesOf(parcel, args.key);
    const own = files.includes(found) ? found : files[0];
    if (own === undefined)
      throw parcel.fail('key-not-found', `${found.file} holds another version of the key, so it was not deleted.`);
    await parcel.remove(own.file);
    return done({});
  },
  async reconcile(parcel, { args }) {
    const files = filesOf(parcel, args.key).map(({ file }) => file);
    // A file that could not be read is in the index without its key.
    for (const file of files.length > 0 ? files : parcel.index.unread()) parcel.reread(file);
    return filesOf(parcel, args.key).length > 0 ? ABSENT : applied(done({}));
  },
});
