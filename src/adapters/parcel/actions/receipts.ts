/**
 * confirm-key writes a receipt for a key that the target has. At the source, read-receipt checks it, and
 * require-successor lets the retirement of old keys go on. ask puts a question into the folder. Before an old key is
 * destroyed, a receipt has to answer it.
 */
import { isCertificates } from '../../../certificates/certificates.ts';
import { type KeyRef, type Locator, labelText } from '../../../keys/key-record.ts';
import { object, optional } from '../../../schema/shape.ts';
import { ABSENT, done } from '../../actions/action.ts';
import { key } from '../../actions/arguments.ts';
import type { Packed, Parcel } from '../parcel.ts';
import { ask, askedQuestion, receiptFor, writeReceipt } from '../receipts.ts';
import { parcelAction } from './parcel-action.ts';

export const confirmKey = parcelAction({
  spec: {
    name: 'confirm-key',
    summary: 'Write a receipt: the key is on the device, and was compared with its file',
    effect: 'change',
    establishes: 'receipt',
    input: object({ key: key('The key in the parcel'), arrived: key('The same key on the device') }),
    outputs: { receipt: { type: 'string', lifetime: 'permanent', description: 'The file with the receipt' } },
  },
  async perform(parcel, { args }) {
    const receipt = await writeReceipt(parcel, parcel.intact(args.key), args.arrived.locator.serial);
    return done({ receipt });
  },
  /** An older receipt can be there, which does not answer the question. A second one does no harm. */
  reconcile: async () => ABSENT,
});

/**
 * Finds the file of a key that is on another device. Two keys with the same name are told apart by their fingerprint.
 */
function fileOf(parcel: Parcel, { locator }: KeyRef): Packed | undefined {
  const named = parcel.namesakes({ ...locator, serial: parcel.serial });
  const isOther = (other: Locator): boolean =>
    locator.fingerprint !== null &&
    other.fingerprint?.method === locator.fingerprint.method &&
    other.fingerprint.value !== locator.fingerprint.value;
  return named.find(({ record }) => !isOther(record.locator));
}

/** Says why the receipt of this key does not count, or returns null if it does. */
function problemOf(parcel: Parcel, old: KeyRef): string | null {
  const packed = fileOf(parcel, old);
  if (packed === undefined) return `no file of this key in ${parcel.folder}`;
  if (packed.problem !== null) return `its file in ${parcel.folder} does not count: ${packed.problem}`;
  if (!parcel.hasSigners)
    return `receipts count only with a signature; add signed-by to ${parcel.name} in the devices file`;
  return receiptFor(parcel, packed) === null ? 'no receipt with the signature of a person in signed-by' : null;
}

export const hasReceipt = (parcel: Parcel, old: KeyRef): boolean => problemOf(parcel, old) === null;

const nameOf = ({ locator }: KeyRef): string => `"${labelText(locator.label) ?? locator.label}"`;

const receiptCheck = (name: 'read-receipt' | 'require-successor', summary: string, more: object) =>
  parcelAction({
    spec: {
      name,
      summary,
      effect: 'read',
      role: { kind: 'check' },
      claimsCopy: true,
      ...more,
      input: object({
        like: key('The old key'),
        certificates: optional({
          kind: 'opaque',
          type: 'artifact',
          accepts: isCertificates,
          description: 'Its certificates. They are in its file',
        }),
      }),
      outputs: {},
    },
    preview(parcel, { like }) {
      const problem = like === undefined ? null : problemOf(parcel, like);
      return problem === null ? [] : [{ level: 'skip', reason: problem }];
    },
    async perform(parcel, { args: { like } }) {
      const problem = problemOf(parcel, like);
      if (problem !== null) throw parcel.fail('key-not-found', `${nameOf(like)}: ${problem}.`);
      return done({});
    },
  });

export const readReceipt = receiptCheck('read-receipt', 'Check that the other place has confirmed a key', {
  establishes: 'receipt',
});

export const requireSuccessor = receiptCheck(
  'require-successor',
  'Check that the other place has confirmed a key, before it is retired here',
  {},
);

export const askAgain = parcelAction({
  spec: {
    name: 'ask',
    summary: 'Ask the other place whether it still has the keys. Its next receipts answer this question',
    effect: 'change',
    input: object({}),
    outputs: {},
  },
  async perform(parcel) {
    await ask(parcel);
    return done({});
  },
  /** A new question does no harm. */
  reconcile: async () => ABSENT,
});

/**
 * Returns the time at which the question was asked that the receipt for this key answers. 0: the receipt answers none
 * of this side. Null: the key is not in the parcel.
 */
export function confirmedAt(parcel: Parcel, old: KeyRef): number | null {
  const packed = fileOf(parcel, old);
  if (packed === undefined) return null;
  const question = askedQuestion(parcel);
  const receipt = receiptFor(parcel, packed);
  return question !== null && receipt?.answers === question.number ? question.askedAt : 0;
}
