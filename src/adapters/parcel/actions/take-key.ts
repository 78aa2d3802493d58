/**
 * take-key reads the file of a key, for unwrap-key on the device that can open it. A file that was changed or lost on
 * its way blocks its key alone.
 */

import type { Outputs } from '../../../device/adapter.ts';
import { done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Certificates } from '../../../primitives/formats/certificates/certificates.ts';
import { type KeyRef, usageOf } from '../../../primitives/keys/key-record.ts';
import type { SealedFingerprint } from '../../../primitives/keys/sealed-fingerprint.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { KEY_FILE } from '../contents.ts';
import { allowUnsigned, requireOrigin } from '../file-origin.ts';
import type { PackedKey } from '../key-file.ts';
import type { Parcel } from '../parcel.ts';
import { parcelAction, refusal } from './parcel-action.ts';

/** The plan knows everything except the wrapped bytes, which it does not need. */
function companions(parcel: Parcel, key: KeyRef, { publicKey, certificates, issuers, sealed }: PackedKey): Outputs {
  const recorded = parcel.fingerprintIn(parcel.intact(key));
  const context = { sealedFor: parcel.spki, ...(recorded === null ? {} : { recorded }) };
  return {
    ...(publicKey === null ? {} : { public_key: publicKey }),
    ...(sealed === null ? {} : { fingerprint: { ...sealed, ...context } satisfies SealedFingerprint }),
    certificates: { kind: 'certificates', certificates, issuers } satisfies Certificates,
  };
}

export const takeKey = parcelAction({
  spec: {
    name: 'take-key',
    summary: 'Read a wrapped key from its file',
    effect: 'read',
    input: object({ key: key('The key in the parcel'), 'allow-lost': allowUnsigned }),
    outputs: {
      wrapped: { type: 'artifact', lifetime: 'run', description: 'The wrapped key' },
      public_key: { type: 'artifact', lifetime: 'run', description: 'The public key of a private key' },
      fingerprint: {
        type: 'artifact',
        lifetime: 'run',
        description: 'For secrets that people can guess: a fingerprint that only the device of the parcel can compare',
      },
      certificates: { type: 'artifact', lifetime: 'run', description: 'The certificates of a private key' },
    },
  },
  preview(parcel, args) {
    if (args.key === undefined) return [];
    try {
      requireOrigin(parcel, parcel.intact(args.key), KEY_FILE, args['allow-lost']);
      const outputs = companions(parcel, args.key, parcel.open(args.key));
      const later = parcel.index.after(parcel.intact(args.key).file).at(-1);
      const reason =
        later === undefined
          ? ''
          : `its later file ${later.file} cannot be used, so it gets earlier certificates and attributes`;
      return [{ level: 'note', reason, outputs }];
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      return [refusal(parcel, error)];
    }
  },
  async perform(parcel, { args }) {
    requireOrigin(parcel, parcel.intact(args.key), KEY_FILE, args['allow-lost']);
    const packed = parcel.open(args.key);
    const { class: keyClass, mechanism, wrapped, key, publicKey, sealed } = packed;
    const proof = publicKey ?? sealed ?? undefined;
    const { type, bits, attributes, restrictions, curve } = key;
    const payload = { class: keyClass, type, bits, usage: usageOf(attributes), restrictions, curve };
    return done({
      wrapped: { kind: 'wrapped-key', mechanism, bytes: wrapped, payload, proof },
      ...companions(parcel, args.key, packed),
    });
  },
});
