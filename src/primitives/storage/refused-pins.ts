/**
 * Remembers PINs that a device has refused, so that keyferry does not try them again and lock the token. A refused PIN
 * may be the right one of another device, and PINs are short. So the file has only eight bits of a hash, which one in
 * 256 of all PINs shares, and which costs such a PIN a `--retry-pin`. The hash has no salt, so that several records of
 * one PIN reveal no more than one does. Every change is on disk before the call returns.
 */

import { createHmac, hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { KeyferryError } from '../errors/keyferry-error.ts';
import type { Secret } from '../keys/secret.ts';
import { withLock } from './lock.ts';
import { STATE_RECORDS, statePath } from './state-records.ts';
import { fileError, writeWholeFile } from './write-file.ts';

const FORMAT = STATE_RECORDS['refused-pins'].version;
const TAG_DIGITS = 2;

/** trying: a login with this PIN was started, and its result is unknown. refused: the device refused the PIN. */
export type PinState = 'trying' | 'refused';

export interface RememberedPin {
  readonly state: PinState;
  /** The name of the device in the devices file at that time, for messages. */
  readonly device: string;
  readonly serial: string;
  /** Date and time in ISO 8601. */
  readonly at: string;
  /** Number of consecutive logins with an unknown result. Only with `trying`. */
  readonly unanswered?: number;
}

interface PinFile {
  readonly format: typeof FORMAT;
  /** Only for entries from format 1, which has HMAC-SHA-256 of serial number and PIN: that key in base64. */
  readonly key?: string | undefined;
  readonly pins: Readonly<Record<string, RememberedPin>>;
}

/** The devices of one command log in at the same time, and each waits until the disk has the changes of the others. */
const LOCK_WAIT_MS = 50_000;

export class RefusedPins {
  readonly #path: string;
  readonly #lockPath: string;

  constructor(home: string) {
    this.#path = statePath(home, 'refused-pins');
    this.#lockPath = statePath(home, 'refused-pins-lock');
  }

  /** Returns undefined if this PIN was never refused, and has no attempt without an answer. */
  recall(serial: string, pin: Subject): RememberedPin | undefined {
    const file = this.#read();
    return file?.pins[entryName(file, serial, pin)];
  }

  async remember(serial: string, pin: Subject, device: string, state: PinState): Promise<void> {
    await this.#change((file) => {
      const name = entryName(file, serial, pin);
      const entry: RememberedPin = {
        state,
        device,
        serial,
        at: new Date().toISOString(),
        ...(state === 'trying' ? { unanswered: (file.pins[name]?.unanswered ?? 0) + 1 } : {}),
      };
      return { ...file, pins: { ...file.pins, [name]: entry } };
    });
  }

  async forget(serial: string, pin: Subject): Promise<void> {
    await this.#change((file) => {
      const { [entryName(file, serial, pin)]: _forgotten, ...pins } = file.pins;
      return { ...file, pins };
    });
  }

  /** Writes an answer of `recall` back, for example to take back an attempt that the device has not judged. */
  async restore(serial: string, pin: Subject, earlier: RememberedPin | undefined): Promise<void> {
    if (earlier === undefined) return await this.forget(serial, pin);
    await this.#change((file) => ({ ...file, pins: { ...file.pins, [entryName(file, serial, pin)]: earlier } }));
  }

  async #change(edit: (file: PinFile) => PinFile): Promise<void> {
    const lock = { path: this.#lockPath, waitMs: LOCK_WAIT_MS, purpose: 'the memory of refused PINs' };
    await withLock(lock, async () => {
      const file = this.#read() ?? { format: FORMAT, pins: {} };
      try {
        await writeWholeFile(this.#path, `${JSON.stringify(edit(file), null, 2)}\n`);
      } catch (error) {
        throw fileError(error, `${this.#path} cannot be written`);
      }
    });
  }

  #read(): PinFile | undefined {
    let text: string;
    try {
      text = readFileSync(this.#path, 'utf8');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw new KeyferryError('file-unreadable', `${this.#path} cannot be read: ${(error as Error).message}`, {
        cause: error,
      });
    }
    const file = parse(text);
    if (file !== undefined) return file;
    const hint = `Find out which PINs were refused before, then delete ${this.#path}.`;
    // Without this memory, keyferry could lock a token. A damaged file therefore prevents every login.
    throw new KeyferryError('file-unreadable', `${this.#path} was changed or damaged; no PIN was tried`, { hint });
  }
}

/** The name of a key, which is no secret, takes the place of a PIN if the key asks for a PIN of its own. */
type Subject = Secret | string;

function entryName({ key, pins }: PinFile, serial: string, pin: Subject): string {
  const text = typeof pin === 'string' ? pin : pin.reveal();
  if (key !== undefined) {
    const hmac = createHmac('sha256', Buffer.from(key, 'base64')).update(`${serial}\0${text}`);
    const name = formerName(serial, hmac.digest('hex'));
    if (name in pins) return name;
  }
  const digest = hash('sha256', `keyferry refused PIN ${text}`);
  return `${serial}/${typeof pin === 'string' ? digest : digest.slice(0, TAG_DIGITS)}`;
}

const formerName = (serial: string, hmac: string): string => `${serial}/hmac-${hmac.slice(0, TAG_DIGITS)}`;

function parse(text: string): PinFile | undefined {
  try {
    const { format, key, pins } = JSON.parse(text) as Omit<PinFile, 'format'> & { format: unknown };
    const entries = Object.entries(pins);
    if (format === FORMAT) return { format, key, pins };
    if (format !== 1 || typeof key !== 'string') return undefined;
    const shortened = entries.map(([hmac, entry]) => [formerName(entry.serial, hmac), entry]);
    return { format: FORMAT, key: entries.length > 0 ? key : undefined, pins: Object.fromEntries(shortened) };
  } catch {
    return undefined;
  }
}
