/**
 * Writes and reads the text of `NAME.receipt.txt`, which confirms a copy or denies it. The two sites may have different
 * releases. Release 0.5.0 accepts no further line in a receipt, but any text after `device:`, so the examination
 * follows the serial number there. That release takes a denial for a missing receipt.
 */
import type { ExaminedCopy } from '../../device/receipts.ts';

interface Answer {
  /** The file of the key. */
  readonly file: string;
  /** Milliseconds since the epoch, by the clock of the receiving site. */
  readonly at: number;
  /** The number of the question that it answers. */
  readonly answers: string | null;
}

export interface Receipt extends Answer {
  readonly kind: 'receipt';
  /** SHA-256 of the key file. */
  readonly sha256: string;
  /** Serial number of the device that has the key. */
  readonly device: string;
  readonly examined: ExaminedCopy | undefined;
}

/** A denial names no content of the key file, because the reason may be that this file cannot be read. */
export interface Denial extends Answer {
  readonly kind: 'denial';
  readonly reason: string;
}

const END = 'at: (?<at>\\S+)\\n(?:answers: (?<answers>[0-9a-f]{32})\\n)?$';
const RECEIPT_FORM = new RegExp(
  '^keyferry-receipt-v1\\nfile: (?<file>\\S+)\\nsha256: (?<sha256>[0-9a-f]{64})\\n' +
    `device: (?<device>.*?)(?: (?<copy>\\{".*))?\\n${END}`,
);
const DENIAL_FORM = new RegExp(`^keyferry-denial-v1\\nfile: (?<file>\\S+)\\nreason: (?<reason>[ -~]*)\\n${END}`);

/** Serial numbers and names come from devices, so they could contain anything. */
const asciiJson = (value: unknown): string =>
  JSON.stringify(value).replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

const oneLine = (text: string): string => asciiJson(text).slice(1, -1).trim();

export function answerText(answer: Receipt | Denial): string {
  const lines = [`keyferry-${answer.kind}-v1`, `file: ${answer.file}`];
  if (answer.kind === 'denial') lines.push(`reason: ${oneLine(answer.reason.replaceAll('"', "'"))}`);
  else {
    const copy = answer.examined === undefined ? '' : ` ${asciiJson(answer.examined)}`;
    lines.push(`sha256: ${answer.sha256}`, `device: ${oneLine(answer.device)}${copy}`);
  }
  lines.push(`at: ${new Date(answer.at).toISOString()}`);
  if (answer.answers !== null) lines.push(`answers: ${answer.answers}`);
  return `${lines.join('\n')}\n`;
}

/** Returns null for any other text. */
export function parseAnswer(text: string): Receipt | Denial | null {
  const fields = (RECEIPT_FORM.exec(text) ?? DENIAL_FORM.exec(text))?.groups;
  if (fields === undefined) return null;
  const { file = '', sha256 = '', device = '', answers = null, copy, reason } = fields;
  const at = Date.parse(fields.at ?? '');
  if (Number.isNaN(at)) return null;
  if (reason !== undefined) return { kind: 'denial', file, at, answers, reason };

  const examined = copy === undefined ? undefined : parseCopy(copy);
  return examined === null ? null : { kind: 'receipt', file, at, answers, sha256, device, examined };
}

const LISTS = ['uses', 'users', 'certificates', 'paddings'] as const;
const FLAGS = ['isSimulated', 'isExportable', 'isCertified', 'refusesCertificates', 'hasForeignNamesake'] as const;

const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every((each) => typeof each === 'string');

/** A missing field must not pass for "false". A later release may add fields. */
function parseCopy(json: string): ExaminedCopy | null {
  let copy: ExaminedCopy;
  try {
    copy = JSON.parse(json);
  } catch {
    return null;
  }
  const isComplete =
    typeof copy.adapter === 'string' &&
    LISTS.every((name) => isTexts(copy[name])) &&
    isTexts(copy.publicUses ?? []) &&
    isTexts([copy.foreignId ?? '', copy.name === undefined ? '' : copy.name?.label]) &&
    FLAGS.every((name) => typeof copy[name] === 'boolean');
  return isComplete ? copy : null;
}
