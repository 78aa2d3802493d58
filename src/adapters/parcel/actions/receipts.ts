/**
 * confirm-key writes a receipt for a key that the target has, and a rollback withdraws it. At the source, read-receipt
 * checks it, and require-successor lets the retirement of old keys go on. ask puts a question into the folder. Before
 * an old key is destroyed, a receipt has to answer it. A receipt is about the material in one file, never about a name.
 */
import { join } from 'node:path';
import { ABSENT, applied, block, done } from '../../../device/kit/action.ts';
import { key, optionalArtifact } from '../../../device/kit/arguments.ts';
import { changes, creates, REWRITTEN } from '../../../device/kit/predictions.ts';
import { isCertificates } from '../../../formats/certificates/certificates.ts';
import { type FingerprintMethod, sameFingerprint } from '../../../keys/fingerprint.ts';
import { type AttributeName, type KeyRef, labelText } from '../../../keys/key-record.ts';
import { object, required } from '../../../schema/shape.ts';
import { pathExists } from '../../../storage/write-file.ts';
import { RECEIPT } from '../contents.ts';
import { type Packed, revisionOf } from '../key-index.ts';
import type { Parcel } from '../parcel.ts';
import { ask, askedQuestion, QUESTION, receiptFor, receiptName, writeReceipt } from '../receipts.ts';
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
  async perform(parcel, { args: { key, arrived }, salt }) {
    const packed = parcel.intact(key);
    const expected = parcel.fingerprintIn(packed);
    const compared = parcel.isOwnSalt(salt) ? arrived.locator.fingerprint : null;
    if (!hasFingerprint(parcel, key)) throw parcel.fail('capability-missing', `${nameOf(key)}: ${NO_FINGERPRINT}.`);
    // compare-sealed gives its fingerprint to a key whose file shows none.
    if (packed.record.locator.fingerprint === null && compared === null)
      throw parcel.fail('capability-missing', `${nameOf(key)} gets no receipt, because no step has compared it.`);
    if (compared !== null && expected?.method === compared.method && !sameFingerprint(expected, compared))
      throw parcel.fail('verification-failed', `${nameOf(key)} gets no receipt, because its file holds another key.`);
    if (compared !== null && expected === null) await parcel.remember(packed, compared);
    return done({ receipt: await writeReceipt(parcel, packed, arrived.locator.serial) });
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

/** The use that a key needs for a fingerprint. The other methods work with retired keys too. */
const NEEDED_USE: Readonly<Partial<Record<FingerprintMethod, AttributeName>>> = {
  'encrypt-ecb': 'encrypt',
  'decrypt-ecb': 'decrypt',
  mac: 'sign',
  'wrap-kw': 'wrap',
};

/**
 * Says whether the file holds the material that the old key has now, or returns null if nothing can show it. The
 * retirement switches off the use that computed the packed fingerprint. Then the check value decides. If the device
 * shows none, the step that switched off the use was the last one that could compare the key.
 */
function holds(parcel: Parcel, packed: Packed, { locator, record }: KeyRef): boolean | null {
  const fingerprint = parcel.fingerprintIn(packed);
  if (fingerprint === null) return null;
  if (fingerprint.method === locator.fingerprint?.method) return sameFingerprint(fingerprint, locator.fingerprint);
  const { bits, kcv } = packed.record;
  if (record !== undefined && record.bits !== bits) return false;
  if (kcv !== null && (record?.kcv ?? null) !== null) return record?.kcv === kcv;
  const use = NEEDED_USE[fingerprint.method];
  return use !== undefined && record?.attributes[use] !== true ? true : null;
}

/** Finds the file with the material of a key that is on another device, or says why there is none. */
function fileOf(parcel: Parcel, old: KeyRef): Packed | string {
  const { folder } = parcel;
  const named = parcel.index.namesakes({ ...old.locator, serial: parcel.serial });
  const [unread] = named.length === 0 ? parcel.index.unread() : [];
  if (unread !== undefined) return `its file may be ${unread}, which cannot be read in ${folder}`;
  if (named.length === 0) return `no file of this key in ${folder}`;
  // The other place answers for the newest revision, so an older one counts only until that one has a receipt.
  const files = named
    .filter((packed) => holds(parcel, packed, old) === true)
    .sort((one, other) => revisionOf(other.file) - revisionOf(one.file));
  const [first, second] = files;
  if (first !== undefined) return (second && files.find((packed) => receiptFor(parcel, packed) !== null)) ?? first;
  return named.every((packed) => holds(parcel, packed, old) === false)
    ? `no file of this key in ${folder}: the key that was packed under its name has other material; pack it again`
    : `it cannot be compared with its file in ${folder}, so no receipt counts for it; use the state directory that packed it, or pack it again`;
}

/** Says why the receipt of this key does not count, or returns null if it does. */
function problemOf(parcel: Parcel, old: KeyRef): string | null {
  const packed = fileOf(parcel, old);
  if (typeof packed === 'string') return packed;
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
        certificates: optionalArtifact(isCertificates, 'Its certificates. They are in its file'),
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

/**
 * Returns the time at which the question was asked that the receipt for this key answers. 0: the receipt answers none
 * of this side. Null: no file of the parcel has the material of the key.
 */
export function confirmedAt(parcel: Parcel, old: KeyRef): number | null {
  const packed = fileOf(parcel, old);
  if (typeof packed === 'string') return null;
  const question = askedQuestion(parcel);
  const receipt = receiptFor(parcel, packed);
  return question !== null && receipt?.answers === question.number ? question.askedAt : 0;
}
