/**
 * put-object writes a certificate, a public key or a data object to a file of a backup, and remove-object undoes this.
 * take-object reads the file. The value of a data object is in the folder only encrypted.
 */

import type { Outputs } from '../../../device/adapter.ts';
import { ABSENT, applied, block, done, note } from '../../../device/kit/action.ts';
import { artifact, asObject, key } from '../../../device/kit/arguments.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { orError } from '../../../primitives/errors/or-error.ts';
import { sameFingerprint } from '../../../primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { isObjectContent, sealContent } from '../../../primitives/keys/other-object.ts';
import { spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { traitsText } from '../../../primitives/keys/traits.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { allowUnsigned, requireOrigin } from '../file-origin.ts';
import type { Packed } from '../key-index.ts';
import { OBJECT_FILE } from '../object-file.ts';
import type { Parcel } from '../parcel.ts';
import { parcelAction, refusal } from './parcel-action.ts';
import { refTo } from './put-key.ts';

/** Returns the file that has the object as it is now, or undefined. */
function fileWith(parcel: Parcel, { locator, record }: KeyRef): Packed | undefined {
  const latest = parcel.objects.revisionsOf(locator).at(-1);
  if (latest === undefined || latest.problem !== null) return undefined;
  const hasContent = locator.class !== 'data' || sameFingerprint(parcel.fingerprintIn(latest), locator.fingerprint);
  return hasContent && traitsText(latest.record.traits) === traitsText(record?.traits) ? latest : undefined;
}

export const putObject = parcelAction({
  spec: {
    name: 'put-object',
    summary: 'Write a certificate, a public key or an encrypted data object to a file of the parcel',
    effect: 'create',
    takesObjects: true,
    establishes: 'object-packed',
    input: object({ like: key('The object'), content: artifact(isObjectContent, 'Its content') }),
    outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The object in the parcel' } },
    undo: [{ action: 'remove-object', argument: 'key', output: 'key' }],
    role: { kind: 'pack', wrapped: 'content', like: 'like', key: 'key' },
  },
  preview(parcel, { like }) {
    if (like === undefined) return [];
    const there = fileWith(parcel, asObject(like));
    if (there !== undefined) {
      const reason = `already in ${parcel.name}: ${there.file}`;
      return [{ level: 'duplicate', reason, outputs: { key: refTo(parcel, there) } }];
    }
    const earlier = parcel.objects.revisionsOf(like.locator).at(-1);
    return earlier === undefined ? [] : [note(`may differ from ${earlier.file}, which stays`)];
  },
  async expect(parcel, { args: { like } }) {
    const there = fileWith(parcel, asObject(like));
    const expectation = { kind: 'named', name: parcel.objects.nextFile(like.locator), count: 0 } as const;
    if (there === undefined) return { expectation, already: null };
    return { expectation, already: refTo(parcel, there), outputs: { key: refTo(parcel, there) } };
  },
  async perform(parcel, { args: { like, content }, salt }) {
    const { locator, record } = asObject(like);
    const { class: objectClass, id, label } = locator;
    const packed = await parcel.objects.pack(parcel.isOwnSalt(salt) ? locator : { ...locator, fingerprint: null }, {
      class: objectClass,
      id,
      label,
      traits: record?.traits ?? {},
      content: objectClass === 'data' ? sealContent(content.bytes, parcel.spki) : content,
      address: spkiSha256(parcel.spki),
    });
    return done({ key: refTo(parcel, packed) });
  },
  async reconcile(parcel, { args: { like }, expectation, wasAnswered }) {
    parcel.objects.current(wasAnswered !== true);
    const name = expectation?.kind === 'named' ? expectation.name : '';
    const written = parcel.objects.revisionsOf(like.locator).find(({ file }) => file === name);
    return written === undefined || written.sha256 === '' ? ABSENT : applied(done({ key: refTo(parcel, written) }));
  },
});

/** All revisions of a certificate or a public key have one locator, and the latest one is meant. */
const fileOf = (parcel: Parcel, { locator }: KeyRef): Packed | undefined =>
  parcel.objects
    .revisionsOf(locator)
    .findLast(({ record, sha256 }) => sha256 !== '' && record.locator.uniqueId === locator.uniqueId);

export const removeObject = parcelAction({
  spec: {
    name: 'remove-object',
    summary: 'Delete the file of an object from the parcel',
    effect: 'destroy',
    takesObjects: true,
    input: object({ key: key('The object in the parcel') }),
    outputs: {},
    establishes: 'destroyed',
    pointOfNoReturn: true,
  },
  async perform(parcel, { args }) {
    const packed = fileOf(parcel, asObject(args.key));
    if (packed === undefined) throw parcel.fail('key-not-found', `the object is not in ${parcel.folder}.`);
    await parcel.objects.remove(packed.file);
    return done({});
  },
  async reconcile(parcel, { args }) {
    parcel.objects.current(true);
    return fileOf(parcel, args.key) === undefined ? applied(done({})) : ABSENT;
  },
});

function contentOf(parcel: Parcel, key: KeyRef, allowLost: string | undefined): Outputs {
  const packed = parcel.objects.intact(asObject(key).locator);
  requireOrigin(parcel, packed, OBJECT_FILE, allowLost);
  const { content } = parcel.objects.contentOf(packed);
  return content.kind === 'sealed-content' ? { sealed: content } : { content };
}

export const takeObject = parcelAction({
  spec: {
    name: 'take-object',
    summary: 'Read a certificate, a public key or an encrypted data object from its file',
    effect: 'read',
    takesObjects: true,
    input: object({ key: key('The object in the parcel'), 'allow-lost': allowUnsigned }),
    outputs: {
      content: { type: 'artifact', lifetime: 'run', description: 'The content of a certificate or a public key' },
      sealed: { type: 'artifact', lifetime: 'run', description: 'The encrypted value of a data object' },
    },
  },
  preview(parcel, { key, 'allow-lost': allowLost }) {
    if (key === undefined) return [];
    const problem = key.record?.reason ?? null;
    if (problem !== null) return [block(problem)];
    const outputs = orError(() => contentOf(parcel, key, allowLost));
    return [outputs instanceof KeyferryError ? refusal(parcel, outputs) : { ...note(''), outputs }];
  },
  perform: async (parcel, { args }) => done(contentOf(parcel, args.key, args['allow-lost'])),
});
