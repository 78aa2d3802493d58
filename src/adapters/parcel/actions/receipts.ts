/**
 * confirm-key writes a receipt for a key that the target has, and a rollback withdraws it. At the source, read-receipt
 * checks it, and require-successor lets the retirement of old keys go on. ask puts a question into the folder. Before
 * an old key is destroyed, a receipt has to answer it. A receipt is about the material in one file, never about a name.
 */

import { join } from 'node:path';
import { ABSENT, applied, block, done } from '../../../device/kit/action.ts';
import { key, optionalArtifact } from '../../../device/kit/arguments.ts';
import { changes, creates, REWRITTEN } from '../../../device/kit/predictions.ts';
import type { Examination } from '../../../device/receipts.ts';
import { isCertificates } from '../../../primitives/formats/certificates/certificates.ts';
import { sameFingerprint } from '../../../primitives/keys/fingerprint.ts';
import { type KeyRef, labelText } from '../../../primitives/keys/key-record.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { pathExists } from '../../../primitives/storage/write-file.ts';
import { RECEIPT } from '../contents.ts';
import type { Parcel } from '../parcel.ts';
import { ask, QUESTION, receiptName, writeReceipt } from '../receipts.ts';
import { answerAbout, packedKeyOf } from '../site-answer.ts';
import { parcelAction } from './parcel-action.ts';

const NO_FINGERPRINT = 'it gets no receipt, because its file has no fingerprint to compare it with; pack it again';

const hasFingerprint = (parcel: Parcel, key: KeyRef): boolean =>
  parcel.intact(key).record.locator.fingerprint !== null || parcel.open(key).sealed !== null;

export const confirmKey = parcelAction({
  spec: {
    name: 'confirm-key',
    summary: 'Write a receipt: the key is on the device, and was compared with its file',
    predict: ({ key: ref }) => [creates('receipt', ref)],
    effect: 'change',
    establishes: 'receipt',
    input: object({ key: key('The key in the parcel'), arrived: key('The same key on the device') }),
    outputs: { receipt: { type: 'string', lifetime: 'permanent', description: 'The file with the receipt' } },
    undo: [{ action: 'withdraw-receipt', argument: 'receipt', output: 'receipt' }],
  },
  preview(parcel, { key }) {
    // The step that reads a damaged file reports it.
    if (key === undefined || parcel.find(key).problem !== null) return [];
    return hasFingerprint(parcel, key) ? [] : [block(NO_FINGERPRINT)];
  },
  async perform(parcel, call) {
    const {
      args: { key, arrived },
      salt,
    } = call;
    const { examined }: Examination = call;
    const packed = parcel.intact(key);
    const expected = parcel.fingerprintIn(packed);
    const compared = parcel.isOwnSalt(salt) ? arrived.locator.fingerprint : null;
    if (!hasFingerprint(parcel, key)) throw parcel.fail('capability-missing', `${nameOf(key)}: ${NO_FINGERPRINT}.`);
    // compare-sealed gives its fingerprint to a key whose file shows none.
    if (packed.record.locator.fingerprint === null && compared === null)
      throw parcel.fail('capability-missing', `${nameOf(key)} gets no receipt, because no step has compared it.`);
    if (compared !== null && expected?.method === compared.method && !sameFingerprint(expected, compared))
      throw parcel.fail('verification-failed', `${nameOf(key)} gets no receipt, because its file holds another key.`);
    if (compared !== null && expected === null) parcel.remember(packed, compared);
    return done({ receipt: await writeReceipt(parcel, packed, { device: arrived.locator.serial, examined }) });
  },
  /** After a lost answer, the receipt may be an older one that answers no question. A second one does no harm. */
  async reconcile(parcel, { args, wasAnswered }) {
    const receipt = wasAnswered && args.key !== undefined ? receiptName(parcel.find(args.key)) : null;
    return receipt !== null && (await isIn(parcel, receipt)) ? applied(done({ receipt })) : ABSENT;
  },
});

const isIn = ({ folder }: Parcel, file: string): Promise<boolean> => pathExists(join(folder, file));

export const withdrawReceipt = parcelAction({
  spec: {
    name: 'withdraw-receipt',
    summary: 'Delete a receipt from the parcel, because its key is deleted again',
    effect: 'destroy',
    input: object({
      receipt: required({
        kind: 'string',
        pattern: `^[^/]+${RECEIPT.replaceAll('.', '\\.')}$`,
        description: 'The output receipt of confirm-key',
      }),
    }),
    outputs: {},
  },
  async perform(parcel, { args }) {
    await parcel.remove(args.receipt);
    return done({});
  },
  reconcile: async (parcel, { args }) => ((await isIn(parcel, args.receipt)) ? ABSENT : applied(done({}))),
});

/** Says why the receipt of this key does not count, or returns null if it does. */
async function problemOf(parcel: Parcel, old: KeyRef): Promise<string | null> {
  const answer = await answerAbout(parcel, packedKeyOf(parcel, old));
  if (typeof answer === 'string') return answer;
  return answer.isConfirmed ? null : answer.reason;
}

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
        certificates: optionalArtifact(isCertificates, 'Its certificates. They are in its file'),
      }),
      outputs: {},
    },
    async preview(parcel, { like }) {
      const problem = like === undefined ? null : await problemOf(parcel, like);
      return problem === null ? [] : [{ level: 'skip', reason: problem }];
    },
    async perform(parcel, { args: { like } }) {
      const problem = await problemOf(parcel, like);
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
    predict: () => [changes('question', QUESTION, REWRITTEN)],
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
