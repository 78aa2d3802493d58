/**
 * Receipts say that a key of the parcel is on the device of the other place. They count only with a signature of
 * somebody whom this side knows. A receipt can also answer a question, which is a random number from the source. Then
 * it shows that the copy still existed after the question was asked.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { readNamedFile } from '../../storage/read-file.ts';
import { fileError, pathExists, writeWholeFile } from '../../storage/write-file.ts';
import { textAsWritten } from './carried-files.ts';
import { KEY_FILE, RECEIPT } from './contents.ts';
import type { Packed } from './key-index.ts';
import type { Parcel } from './parcel.ts';

export const QUESTION = 'question.txt';

interface Question {
  /** A random number, in hex. */
  readonly number: string;
  /** Milliseconds since the epoch. */
  readonly askedAt: number;
}

export interface Receipt {
  readonly file: string;
  /** SHA-256 of the key file. */
  readonly sha256: string;
  /** Serial number of the device that has the key. */
  readonly device: string;
  readonly at: number;
  /** The number of the question that it answers. */
  readonly answers: string | null;
}

const FORM =
  /^keyferry-receipt-v1\nfile: (\S+)\nsha256: ([0-9a-f]{64})\ndevice: (.*)\nat: (\S+)\n(?:answers: ([0-9a-f]{32})\n)?$/;

const receiptText = ({ file, sha256, device, at, answers }: Receipt): string =>
  `keyferry-receipt-v1\nfile: ${file}\nsha256: ${sha256}\ndevice: ${device}\nat: ${new Date(at).toISOString()}\n${answers === null ? '' : `answers: ${answers}\n`}`;

export const receiptName = ({ file }: Pick<Packed, 'file'>): string => `${file.slice(0, -KEY_FILE.length)}${RECEIPT}`;

/** Serial numbers come from devices, so they could contain anything. */
const oneLine = (text: string): string => JSON.stringify(text).slice(1, -1).trim();

export async function writeReceipt(parcel: Parcel, packed: Packed, device: string): Promise<string> {
  const name = receiptName(packed);
  const question = await questionIn(parcel);
  const { file, sha256 } = packed;
  const receipt = { file, sha256, device: oneLine(device), at: Date.now(), answers: question?.number ?? null };
  await parcel.write(name, receiptText(receipt));
  return name;
}

/** Returns the receipt for this file if it was signed by somebody of the other place, or null. */
export function receiptFor(parcel: Parcel, packed: Packed): Receipt | null {
  const name = receiptName(packed);
  const receipts = parcel.receipts();
  if (!receipts.has(name)) return null;
  const content = receipts.read(name);
  if (receipts.standingOf(name, content.sha256) !== 'signed') return null;
  const [, file, sha256, device = '', at = '', answers = null] = FORM.exec(textAsWritten(content.bytes)) ?? [];
  return file === packed.file && sha256 === packed.sha256
    ? { file, sha256, device, at: Date.parse(at), answers }
    : null;
}

const questionText = ({ number, askedAt }: Question): string =>
  `keyferry-question-v1\nnumber: ${number}\nasked: ${new Date(askedAt).toISOString()}\n`;

function parseQuestion(text: string): Question | null {
  const [, number, asked] = /^keyferry-question-v1\nnumber: ([0-9a-f]{32})\nasked: (\S+)\n$/.exec(text) ?? [];
  const askedAt = Date.parse(asked ?? '');
  return number === undefined || Number.isNaN(askedAt) ? null : { number, askedAt };
}

async function questionIn({ folder }: Parcel): Promise<Question | null> {
  const path = join(folder, QUESTION);
  return (await pathExists(path)) ? parseQuestion(textAsWritten(readNamedFile(path))) : null;
}

/** The state directory remembers the question. Otherwise somebody could bring an old question with its old answers. */
const memoryOf = ({ home, serial }: Parcel): string => join(home, 'parcels', `${serial}.question.txt`);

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
