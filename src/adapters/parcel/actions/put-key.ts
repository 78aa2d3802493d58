/**
 * put-key writes the file of a wrapped key. remove-key undoes this. A key that is in the parcel already, with the same
 * fingerprint, is not packed again.
 */
import { isCertificates } from '../../../certificates/certificates.ts';
import { type KeyRef, type Locator, labelText } from '../../../keys/key-record.ts';
import { isPublicKey, spkiSha256 } from '../../../keys/public-key.ts';
import { sealFingerprint } from '../../../keys/sealed-fingerprint.ts';
import { isWrappedKey, type WrappedKey } from '../../../keys/wrapped-key.ts';
import { type ArgsOf, object, optional } from '../../../schema/shape.ts';
import { ABSENT, applied, done } from '../../actions/action.ts';
import { artifact, key } from '../../actions/arguments.ts';
import { isGuessable, keyFileName, type PackedKey } from '../key-file.ts';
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

/**
 * Returns the same key in the parcel. Nobody can say whether a secret that may be a password is still the same, so it
 * is packed again.
 */
function sameIn(parcel: Parcel, { locator }: KeyRef): Packed | undefined {
  if (locator.fingerprint === null || isGuessable(locator)) return undefined;
  const fingerprint = JSON.stringify(locator.fingerprint);
  return parcel
    .namesakes({ ...locator, serial: parcel.serial })
    .find(({ record, problem }) => problem === null && JSON.stringify(record.locator.fingerprint) === fingerprint);
}

const refTo = (parcel: Parcel, { record }: Packed): KeyRef => ({
  kind: 'key',
  device: parcel.name,
  locator: record.locator,
});

const fileOf = (parcel: Parcel, locator: Locator): string => keyFileName({ ...locator, serial: parcel.serial });

/**
 * The journal stores the file with the digest of its old content, which shows after a crash whether the file is new.
 */
const expected = (parcel: Parcel, locator: Locator): string => {
  const file = fileOf(parcel, locator);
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
    const there = like === undefined ? undefined : sameIn(parcel, like);
    if (there === undefined) return [];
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
    const isOwnSalt = salt !== undefined && Buffer.from(salt).toString('hex') === parcel.salts.fingerprint;
    const key = packedKey(parcel, args, isOwnSalt);
    return done({ key: await parcel.pack(fileOf(parcel, args.like.locator), key) });
  },
  async reconcile(parcel, { args: { like }, expectation }) {
    const [file, before] = expectation?.kind === 'named' ? expectation.name.split(' ') : [];
    const now = parcel.packed(true).find((each) => each.file === file);
    return now === undefined || now.sha256 === before || now.sha256 === '' || like === undefined
      ? ABSENT
      : applied(done({ key: refTo(parcel, now) }));
  },
});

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
    await parcel.remove(parcel.find(args.key).file);
    return done({});
  },
  async reconcile(parcel, { args }) {
    parcel.packed(true);
    return parcel.namesakes(args.key.locator).length === 0 ? applied(done({})) : ABSENT;
  },
});
