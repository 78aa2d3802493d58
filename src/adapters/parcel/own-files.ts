/**
 * Remembers in the state directory what this side knows about the files of a parcel:
 * - Which files it has written. Lists name only these, so that nobody signs what others have put into the folder.
 * - The fingerprints of secrets that people can guess. The folder has them only sealed, so neither the side that packs
 *   nor a side that has closed the handover could compare such a key with its file.
 * - The denials that it has read. An older copy of the folder still has the receipts, with valid signatures.
 */

import { appendFileSync, readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { onlyCopy } from '../../keys/compact-record.ts';
import { FINGERPRINT_METHODS, type Fingerprint } from '../../keys/fingerprint.ts';
import { addTo } from '../../lists-by-key.ts';
import { fileExists } from '../../storage/read-file.ts';
import { createPrivateFile, fileError } from '../../storage/write-file.ts';
import type { Ending } from './contents.ts';
import { answerText, type Denial, parseAnswer } from './receipt-file.ts';

async function append(path: string, lines: readonly string[]): Promise<void> {
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    createPrivateFile(path);
    // A killed process can leave a part of the last line, so each entry begins with a line end.
    appendFileSync(path, `\n${lines.join('\n')}\n`);
  } catch (error) {
    throw fileError(error, `${path} cannot be written`);
  }
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return '';
    throw fileError(error, `${path} cannot be read`);
  }
}

export class OwnFiles {
  readonly #path: string;

  /** `parcel`: the serial number of the parcel. */
  constructor(home: string, parcel: string) {
    this.#path = join(home, 'parcels', `${parcel}.txt`);
  }

  /** Called before the file is written. */
  add(name: string, sha256: string): Promise<void> {
    return append(this.#path, [`${sha256}  ${name}`]);
  }

  /** Maps the names with this ending to the SHA-256 of their newest content. */
  all(ending: Ending): ReadonlyMap<string, string> {
    const files = new Map<string, string>();
    for (const [, sha256 = '', name = ''] of textOf(this.#path).matchAll(/^([0-9a-f]{64}) {2}(\S+)$/gm))
      if (name.endsWith(ending)) files.set(onlyCopy(name), onlyCopy(sha256));
    return files;
  }
}

/** The fingerprint of the key in one content of a file, with the salt of the parcel. */
export interface KnownFingerprint {
  readonly file: string;
  readonly sha256: string;
  readonly fingerprint: Fingerprint;
}

export class KnownFingerprints {
  readonly #path: string;
  #byFile: Map<string, KnownFingerprint[]> | undefined;

  /** `parcel`: the serial number of the parcel. */
  constructor(home: string, parcel: string) {
    this.#path = join(home, 'parcels', `${parcel}.fingerprints.txt`);
  }

  /** False until the first call of `add`, also if that call adds nothing. */
  get exists(): boolean {
    return fileExists(this.#path);
  }

  async add(entries: readonly KnownFingerprint[]): Promise<void> {
    const byFile = this.#read();
    await append(
      this.#path,
      entries.map(({ file, sha256, fingerprint: { method, value } }) => `${sha256}  ${file}  ${method} ${value}`),
    );
    for (const entry of entries) addTo(byFile, entry.file, entry);
  }

  /** A file can have had several contents, for example on two sticks with the same `to.pem`. */
  of(file: string): readonly KnownFingerprint[] {
    return this.#read().get(file) ?? [];
  }

  #read(): Map<string, KnownFingerprint[]> {
    if (this.#byFile !== undefined) return this.#byFile;
    const byFile = new Map<string, KnownFingerprint[]>();
    const rows = textOf(this.#path).matchAll(/^([0-9a-f]{64}) {2}(.+) {2}(\S+) ([0-9a-f]{64})$/gm);
    for (const [, sha256 = '', file = '', name, value = ''] of rows) {
      const method = FINGERPRINT_METHODS.find((each) => each === name);
      if (method !== undefined) addTo(byFile, file, { file, sha256, fingerprint: { method, value } });
    }
    this.#byFile = byFile;
    return byFile;
  }
}

export class KnownDenials {
  readonly #path: string;
  #byFile: Map<string, Denial> | undefined;

  /** `parcel`: the serial number of the parcel. */
  constructor(home: string, parcel: string) {
    this.#path = join(home, 'parcels', `${parcel}.denials.txt`);
  }

  /** Keeps only a denial that is newer than the known one. */
  async add(denial: Denial): Promise<void> {
    if (denial.at <= (this.of(denial.file)?.at ?? 0)) return;
    await append(this.#path, [answerText(denial)]);
    this.#read().set(denial.file, denial);
  }

  of(file: string): Denial | undefined {
    return this.#read().get(file);
  }

  #read(): Map<string, Denial> {
    if (this.#byFile !== undefined) return this.#byFile;
    const byFile = new Map<string, Denial>();
    for (const text of textOf(this.#path).split(/^(?=keyferry-)/m)) {
      const answer = parseAnswer(`${text.trim()}\n`);
      if (answer?.kind === 'denial') byFile.set(answer.file, answer);
    }
    this.#byFile = byFile;
    return byFile;
  }
}
