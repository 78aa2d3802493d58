/**
 * check-contents says in the plan whether the device has the private key for the files of a parcel.
 * It blocks if the folder has no key. write-list names the files that this side has written, with its
 * signature if the devices file has a signing key. Before that, it denies each key that its run could not confirm.
 */

import type { Finding } from '../../../device/adapter.ts';
import { ABSENT, applied, block, done, note } from '../../../device/kit/action.ts';
import { optionalArtifact } from '../../../device/kit/arguments.ts';
import { changes } from '../../../device/kit/predictions.ts';
import type { Examination } from '../../../device/receipts.ts';
import { isPublicKey, spkiFromPem } from '../../../primitives/keys/public-key.ts';
import { object, optional } from '../../../primitives/schema/shape.ts';
import { KEY_FILE, namesIn } from '../contents.ts';
import type { Parcel } from '../parcel.ts';
import { writeDenial } from '../receipts.ts';
import { parcelAction } from './parcel-action.ts';

const isFor = ({ spki }: Parcel, pem: string): boolean => Buffer.compare(spki, spkiFromPem(pem)) === 0;

const notFor = ({ folder }: Parcel): string =>
  `${folder} was packed for another key pair; choose the name of its handover, or the right folder`;

/** ISO 9660 shortens the ending of a key file, writes it in capitals, and may add a version. */
const RENAMED = /^[^.].*\.wrap?(;\d+)?$/i;

/** Blocks a folder without keys, and names the files that would be overlooked because of their names. */
function fileFindings(parcel: Parcel, isForObjects: boolean): readonly Finding[] {
  const { folder } = parcel;
  const renamed = namesIn(folder, (name) => RENAMED.test(name) && !name.endsWith(KEY_FILE));
  const [first] = renamed;
  const files = renamed.length === 1 ? `${first} is` : `${first} and ${renamed.length - 1} more files are`;
  const overlooked = `${files} not read, because the names of key files end in ${KEY_FILE}; use a copy of the folder that has kept its long names`;
  if (first !== undefined) return [block(`in ${folder}, ${overlooked}`)];
  if (isForObjects) return [];
  const objects = parcel.objects.current().length;
  const others = `${folder} also has objects that no key takes along (${objects}); hsm-restore-objects restores them`;
  return [
    ...(objects > 0 ? [note(others)] : []),
    ...(parcel.index.current().length > 0
      ? []
      : [block(`${folder} has no file of a key (*${KEY_FILE}); choose the right folder`)]),
  ];
}

export const checkContents = parcelAction({
  spec: {
    name: 'check-contents',
    summary: 'Check that a device has the key pair for the parcel',
    effect: 'read',
    role: { kind: 'check' },
    input: object({
      'public-key': optionalArtifact(isPublicKey, 'The public key of the key pair that will unwrap'),
      objects: optional({ kind: 'boolean', description: 'true: the run takes other objects, so it needs no key file' }),
    }),
    outputs: {},
  },
  preview(parcel, { 'public-key': publicKey, objects }) {
    if (publicKey !== undefined && !isFor(parcel, publicKey.pem)) return [block(notFor(parcel))];
    return fileFindings(parcel, objects === true);
  },
  async perform(parcel, { args: { 'public-key': publicKey } }) {
    if (publicKey !== undefined && !isFor(parcel, publicKey.pem))
      throw parcel.fail('argument-invalid', `${notFor(parcel)}. Nothing was unpacked.`);
    return done({});
  },
});

export const writeList = parcelAction({
  spec: {
    name: 'write-list',
    summary: 'List the files that this side has written, and sign the list',
    predict: () => [changes('list', undefined, 'List the files of the folder')],
    effect: 'change',
    input: object({}),
    outputs: {
      list: { type: 'string', lifetime: 'permanent', description: 'The name of the list. Empty if nothing is new' },
    },
  },
  preview: (parcel) =>
    parcel.canSign
      ? []
      : [
          note(
            `the list of files gets no signature, so another state directory needs consent to unpack them; name a signing-key for ${parcel.name} in the devices file, or sign the list with: openssl dgst -sha256 -sign KEY.pem -out LIST.sig LIST.txt`,
          ),
        ],
  async perform(parcel, { unconfirmed = [] }: Examination) {
    for (const { key, reason } of unconfirmed) await writeDenial(parcel, key, reason);
    return done({ list: (await parcel.writeList()) ?? '' });
  },
  /** An interrupted call may not have written its denials, and a second call does no harm. */
  reconcile: async (parcel, { wasAnswered }) =>
    wasAnswered && (await parcel.unlisted()).size === 0 ? applied(done({ list: '' })) : ABSENT,
});
