/**
 * put-key writes the file of a wrapped key. remove-key undoes this. A key that is in the parcel already, with the same
 * fingerprint, is not packed again. Other material under the same name gets another file.
 */
import { isCertificates } from '../../../certificates/certificates.ts';
import { sameFingerprint } from '../../../keys/fingerprint.ts';
import { type KeyRef, type Locator, labelText } from '../../../keys/key-record.ts';
import { isPublicKey, spkiSha256 } from '../../../keys/public-key.ts';
import { sealFingerprint } from '../../../keys/sealed-fingerprint.ts';
import { isWrappedKey, type WrappedKey } from '../../../keys/wrapped-key.ts';
import { type ArgsOf, object, optional } from '../../../schema/shape.ts';
import { ABSENT, applied, done, note } from '../../actions/action.ts';
import { artifact, key } from '../../actions/arguments.ts';
import { isGuessable, type PackedKey } from '../key-file.ts';
import { isPackingMechanism } from '../p11wrap-form.ts';
import type { Packed, Parcel } from '../parcel.ts';
import { parcelAction } from './parcel-action.ts';

const input = object({
  like: key('The key'),
  'wrapped-key': artifact(isWrappedKey, 'The same key, wrapped under the public key of the parcel'),
  'public-key': optional({
    kind: 'opaque',
    type: 'artifact',
    accepts: isPublicKey,
    description: 'For a private key: its public half',
  }),
  certificates: optional({
    kind: 'opaque',
    type: 'artifact',
    accepts: isCertificates,
    description: 'For a private key: its certificates',
  }),
});

const versionsOf = (parcel: Parcel, { locator }: KeyRef): readonly Packed[] =>
  parcel.namesakes({ ...locator, serial: parcel.serial }).filter(({ problem }) => problem === null);

/** Returns the same key in the parcel. The check value decides only for a key that has no fingerprint. */
function sameIn(parcel: Parcel, like: KeyRef): Packed | undefined {
  const { fingerprint } = like.locator;
  const kcv = like.record?.kcv ?? null;
  return versionsOf(parcel, like).find((packed) =>
    fingerprint === null
      ? kcv !== null && kcv === packed.record.kcv
      : sameFingerprint(fingerprint, parcel.fingerprintIn(packed)),
  );
}

/** Says why a key gets another file although the parcel has its name, or returns null if it has not. */
function whyAnotherFile(parcel: Parcel, like: KeyRef): string | null {
  const versions = versionsOf(parcel, like);
  if (versions.length === 0) return null;
  const method = like.locator.fingerprint?.method;
  return versions.every((packed) => method !== undefined && parcel.fingerprintIn(packed)?.method === method)
    ? `${parcel.name} has another key with this name, whose file stays`
    : `${parcel.name} has a key with this name that cannot be compared from this home folder, so its file stays and this key gets another`;
}

const refTo = (parcel: Parcel, { record }: Packed): KeyRef => ({
  kind: 'key',
  device: parcel.name,
  locator: record.locator,
});

/**
 * The journal stores the file with the digest of its old content, which shows after a crash whether the file is new.
 */
const expected = (parcel: Parcel, locator: Locator): string => {
  const file = parcel.fileFor(locator);
  return `${file} ${parcel.in(file)?.sha256 ?? ''}`;
};

function packedKey(parcel: Parcel, args: ArgsOf<typeof input>, isOwnSalt: boolean): PackedKey {
  const { like, 'wrapped-key': wrapped, 'public-key': publicKey, certificates } = args;
  const { locator, record } = like;
  const { class: keyClass, type, label, id } = locator;
  if (keyClass === 'public' || record === undefined)
    throw parcel.fail(
      'argument-invalid',
      `a parcel has no place for the ${keyClass} key "${labelText(label) ?? label}".`,
    );
  const { bits, algorithm, curve, attributes, restrictions, kcv } = record;
  return {
    class: keyClass,
    key: { type, label, id, bits, algorithm, curve, attributes, restrictions },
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
    effect: 'create',
    establishes: 'packed',
    input,
    outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The key in the parcel' } },
    undo: [{ action: 'remove-key', argument: 'key', output: 'key' }],
    role: { kind: 'pack', wrapped: 'wrapped-key', like: 'like', key: 'key' },
  },
  preview(parcel, { like }) {
    if (like === undefined) return [];
    const there = sameIn(parcel, like);
    if (there === undefined) {
      const reason = whyAnotherFile(parcel, like);
      return reason === null ? [] : [note(reason)];
    }
    return [
      {
        level: 'duplicate',
        reason: `already in ${parcel.name}: ${there.file}`,
        outputs: { key: refTo(parcel, there) },
      },
    ];
  },
  async expect(parcel, { args: { like } }) {
    const there = sameIn(parcel, like);
    const already = there === undefined ? null : refTo(parcel, there);
    return {
      expectation: { kind: 'named', name: expected(parcel, like.locator), count: 0 },
      already,
      ...(already === null ? {} : { outputs: { key: already } }),
    };
  },
  async perform(parcel, { args, salt }) {
    const { locator } = args.like;
    const key = packedKey(parcel, args, parcel.isOwnSalt(salt));
    const hidden = key.sealed === null ? null : locator.fingerprint;
    return done({ key: await parcel.pack(parcel.fileFor(locator), key, hidden) });
  },
  async reconcile(parcel, { args: { like }, expectation }) {
    const [file, before] = expectation?.kind === 'named' ? expectation.name.split(' ') : [];
    const now = parcel.packed(true).find((each) => each.file === file);
    return now === undefined || now.sha256 === before || now.sha256 === '' || like === undefined
      ? ABSENT
      : applied(done({ key: refTo(parcel, now) }));
  },
});

/** False if the parcel has only other versions of the key. */
const isPacked = (parcel: Parcel, { locator }: KeyRef): boolean =>
  parcel
    .namesakes(locator)
    .some(({ record: { locator: own } }) =>
      locator.fingerprint === null
        ? own.fingerprint === null && (locator.uniqueId ?? own.uniqueId) === own.uniqueId
        : sameFingerprint(locator.fingerprint, own.fingerprint),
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
    const { file } = parcel.find(args.key);
    if (!isPacked(parcel, args.key))
      throw parcel.fail('key-not-found', `${file} holds another version of the key, so it was not deleted.`);
    await parcel.remove(file);
    return done({});
  },
  async reconcile(parcel, { args }) {
    parcel.packed(true);
    return isPacked(parcel, args.key) ? ABSENT : applied(done({}));
  },
});
