/** The actions that read the recipient's wrapping key from a folder, and compare it with its fingerprint. */

import type { Outputs } from '../../../device/adapter.ts';
import { block, done } from '../../../device/kit/action.ts';
import { type Keeper, keeperOf, readFingerprint } from '../../../primitives/keys/address-fingerprint.ts';
import { pemFromSpki } from '../../../primitives/keys/public-key.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { isWritable } from '../../../primitives/storage/write-file.ts';
import type { Parcel } from '../parcel.ts';
import { parcelAction } from './parcel-action.ts';

const input = object({
  fingerprint: required({
    kind: 'string',
    description: 'The fingerprint of the public key, as the people with the private key read it out',
  }),
});

/** Returns the reason why nothing may be wrapped with this key, or null. */
function problemOf({ spki, folder }: Parcel, fingerprint: string, keepers: readonly Keeper[]): string | null {
  if (!isWritable(folder))
    return `keyferry cannot write to the folder ${folder}; check its permissions, and whether it is read-only`;
  if (readFingerprint(fingerprint) === null)
    return 'a fingerprint has 32 digits from 0 to 9 and a to f; ask for all of them';
  const keeper = keeperOf(spki, fingerprint);
  if (keeper === null)
    return `to.pem in ${folder} does not have this fingerprint. Call the other place again, and ask who has had the folder. If the fingerprint is right there, somebody has replaced the file`;
  return keepers.includes(keeper)
    ? null
    : 'this fingerprint does not say that the private key is in a device, so its owner may be able to read every key. If custodians shall keep it, use hsm-backup with -i custodians=true';
}

const outputsOf = ({ spki }: Parcel): Outputs => ({ public_key: { kind: 'public-key', pem: pemFromSpki(spki) } });

const addressCheck = (name: string, summary: string, keepers: readonly Keeper[], exposes?: 'plaintext') =>
  parcelAction({
    spec: {
      name,
      summary,
      effect: 'read',
      ...(exposes === undefined ? {} : { exposes, isForPeople: true }),
      input,
      outputs: { public_key: { type: 'artifact', lifetime: 'run', description: 'The public key' } },
    },
    preview(parcel, { fingerprint }) {
      const problem = fingerprint === undefined ? null : problemOf(parcel, fingerprint, keepers);
      return [problem === null ? { level: 'note', reason: '', outputs: outputsOf(parcel) } : block(problem)];
    },
    async perform(parcel, { args: { fingerprint } }) {
      const problem = problemOf(parcel, fingerprint, keepers);
      if (problem !== null) throw parcel.fail('argument-invalid', `${problem}. Nothing was wrapped.`);
      return done(outputsOf(parcel));
    },
  });

export const readAddress = parcelAction({
  spec: {
    name: 'read-address',
    summary: "Read the recipient's wrapping key from the parcel. An earlier step must have compared its fingerprint",
    effect: 'read',
    input: object({}),
    outputs: { public_key: { type: 'artifact', lifetime: 'run', description: 'The public key' } },
  },
  preview: (parcel) => [{ level: 'note', reason: '', outputs: outputsOf(parcel) }],
  perform: async (parcel) => done(outputsOf(parcel)),
});

export const checkAddress = addressCheck(
  'check-address',
  "Compare the recipient's wrapping key in the parcel with its fingerprint. Its private key must be in a device",
  ['hsm'],
);

export const checkCustodiansAddress = addressCheck(
  'check-custodians-address',
  'Compare the public key of custodians with its fingerprint. Whoever has their private key can read every key',
  ['hsm', 'file'],
  'plaintext',
);
