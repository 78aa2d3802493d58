/**
 * Receipts say that a key of the parcel is on the device of the other place. They count only with a signature of
 * somebody whom this side knows. A receipt can also answer a question, which is a random number from the source. Then
 * it shows that the copy still existed after the question was asked. A denial takes the place of the receipt if the
 * other place cannot confirm the copy.
 */

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { readNamedFile } from '../../primitives/storage/read-file.ts';
import { statePath } from '../../primitives/storage/state-records.ts';
import { fileError, pathExists, writeWholeFile } from '../../primitives/storage/write-file.ts';
import { textAsWritten } from './carried-files.ts';
import { type Contents, KEY_FILE, RECEIPT } from './contents.ts';
import type { Packed } from './key-index.ts';
import type { Parcel } from './parcel.ts';
import { answerText, type Denial, parseAnswer, type Receipt } from './receipt-file.ts';

export const QUESTION = 'question.txt';

interface Question {
  /** A random number, in hex. */
  readonly number: string;
  /** Milliseconds since the epoch. */
  readonly askedAt: number;
}

export const receiptName = ({ file }: Pick<Packed, 'file'>): string => `${file.slice(0, -KEY_FILE.length)}${RECEIPT}`;

export async function writeReceipt(
  parcel: Parcel,
  { file, sha256 }: Packed,
  copy: Pick<Receipt, 'device' | 'examined'>,
): Promise<string> {
  const name = receiptName({ file });
  const answers = (await questionIn(parcel))?.number ?? null;
  await parcel.write(name, answerText({ kind: 'receipt', file, sha256, at: Date.now(), answers, ...copy }));
  return name;
}

/** Replaces the receipts of a key, also those of its earlier revisions. Without one, only a question gets an answer. */
export async function writeDenial(parcel: Parcel, { locator }: KeyRef, why: string): Promise<void> {
  const answers = (await questionIn(parcel))?.number ?? null;
  const reason = why.replace(/\.$/, '');
  const isMeant = ({ record }: Packed): boolean =>
    record.locator.uniqueId === locator.uniqueId && record.locator.fingerprint?.value === locator.fingerprint?.value;

  for (const packed of parcel.index.namesakes(locator)) {
    const { file } = packed;
    if (!isMeant(packed) && !parcel.index.after(file).some(isMeant)) continue;
    const name = receiptName(packed);
    if (answers !== null || (await pathExists(join(parcel.folder, name))))
      await parcel.write(name, answerText({ kind: 'denial', file, at: Date.now(), answers, reason }));
  }
}

function signedAnswer(receipts: Contents, name: string): Receipt | Denial | null {
  if (!receipts.has(name)) return null;
  const { sha256, bytes } = receipts.read(name);
  return receipts.standingOf(name, sha256) === 'signed' ? parseAnswer(textAsWritten(bytes)) : null;
}

/** Returns the answer for this file if it was signed by somebody of the other place, or null. */
export function answerFor(parcel: Parcel, packed: Packed): Receipt | Denial | null {
  const answer = signedAnswer(parcel.receipts(), receiptName(packed));
  if (answer?.file !== packed.file) return null;
  return answer.kind === 'denial' || answer.sha256 === packed.sha256 ? answer : null;
}

const EARLIER_ANSWERS = new WeakMap<Contents, ReadonlySet<string | null>>();

/** Release 0.5.0 writes no denials. Its only "no" is to answer for other keys, and to leave an older receipt. */
export function isAnsweredByEarlierRelease(parcel: Parcel, { number }: Question): boolean {
  const receipts = parcel.receipts();
  const numberIn = (name: string): string | null => {
    const answer = signedAnswer(receipts, name);
    return answer?.kind === 'receipt' && answer.examined === undefined ? answer.answers : null;
  };
  const numbers = EARLIER_ANSWERS.get(receipts) ?? new Set(receipts.names.map(numberIn));
  EARLIER_ANSWERS.set(receipts, numbers);
  return numbers.has(number);
}

const questionText = ({ number, askedAt }: Question): string =>
  `keyferry-question-v1\nnumber: ${number}\nasked: ${new Date(askedAt).toISOString()}\n`;

function parseQuestion(text: string): Question | null {
  const [, number, asked] = /^keyferry-question-v1\nnumber: ([0-9a-f]{32})\nasked: (\S+)\n$/.exec(text) ?? [];
  const askedAt = Date.parse(asked ?? '');
  return number === undefined || Number.isNaN(askedAt) ? null : { number, askedAt };
}

export async function questionIn({ folder }: Parcel): Promise<Question | null> {
  const path = join(folder, QUESTION);
  return (await pathExists(path)) ? parseQuestion(textAsWritten(readNamedFile(path))) : null;
}

/** The state directory remembers the question. Otherwise somebody could bring an old question with its old answers. */
const memoryOf = ({ home, serial }: Parcel): string => statePath(home, 'parcel-question', serial);

export async function ask(parcel: Parcel): Promise<void> {
  const path = memoryOf(parcel);
  const text = questionText({ number: randomBytes(16).toString('hex'), askedAt: Date.now() });
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    await writeWholeFile(path, text);
  } catch (error) {
    throw fileError(error, `${path} cannot be written`);
  }
  await parcel.write(QUESTION, text);
}

/** Returns the newest question that this side has asked, or null. */
export function askedQuestion(parcel: Parcel): Question | null {
  try {
    return parseQuestion(readFileSync(memoryOf(parcel), 'utf8'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw fileError(error, `${memoryOf(parcel)} cannot be read`);
  }
}
