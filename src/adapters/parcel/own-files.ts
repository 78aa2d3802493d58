/**
 * Remembers in the state directory what this side knows about the files of a parcel:
 * - Which files it has written. Lists name only these, so that nobody signs what others have put into the folder.
 * - The fingerprints of secrets that people can guess. The folder has them only sealed, so neither the side that packs
 *   nor a side that has closed the handover could compare such a key with its file.
 * - The answers that it has read. An older copy of the folder, or the folder of an earlier handover, still has earlier
 *   receipts with valid signatures.
 */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { onlyCopy } from '../../primitives/keys/compact-record.ts';
import { FINGERPRINT_METHODS, type Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { appendLines, matchingLines } from '../../primitives/storage/line-file.ts';
import { fileExists } from '../../primitives/storage/read-file.ts';
import { ledgerKindOf, stateFolder, statePath } from '../../primitives/storage/state-records.ts';
import { fileError } from '../../primitives/storage/write-file.ts';
import type { Ending } from './contents.ts';

export class OwnFiles {
  readonly #path: string;

  /** `parcel`: the serial number of the parcel. */
  constructor(home: string, parcel: string) {
    this.#path = statePath(home, 'parcel-files', parcel);
  }

  /** Called before the file is written. */
  add(name: string, sha256: string): void {
    appendLines(this.#path, [`${sha256}  ${name}`]);
  }

  /** Maps the names with this ending to the SHA-256 of their newest content. */
  all(ending: Ending): ReadonlyMap<string, string> {
    const files = new Map<string, string>();
    for (const [, sha256 = '', name = ''] of matchingLines(this.#path, /^([0-9a-f]{64}) {2}(\S+)$/gm))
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
    this.#path = statePath(home, 'parcel-fingerprints', parcel);
  }

  /** False until the first call of `add`, also if that call adds nothing. */
  get exists(): boolean {
    return fileExists(this.#path);
  }

  add(entries: readonly KnownFingerprint[]): void {
    const byFile = this.#read();
    appendLines(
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
    const rows = matchingLines(this.#path, /^([0-9a-f]{64}) {2}(.+) {2}(\S+) ([0-9a-f]{64})$/gm);
    for (const [, sha256 = '', file = '', name, value = ''] of rows) {
      const method = FINGERPRINT_METHODS.find((each) => each === name);
      if (method !== undefined) addTo(byFile, file, { file, sha256, fingerprint: { method, value } });
    }
    this.#byFile = byFile;
    return byFile;
  }
}

/** An answer of the other site. Its texts are short digests, because there is one answer for each key. */
export interface SeenAnswer {
  /** The name of the old key. */
  readonly key: string;
  readonly parcel: string;
  /** Tells keys with one name apart, but only within one parcel, because each parcel has its own salt. */
  readonly material: string;
  /** The device that has the copy, or `DENIED`. */
  readonly holder: string;
  /** Milliseconds since the epoch, by the clock of the other site. */
  readonly at: number;
  /** When this side has first read the answer, by its own clock. */
  readonly readAt: number;
}

export const DENIED = 'denied';

const isSameSubject = (one: SeenAnswer, other: SeenAnswer): boolean =>
  one.parcel === other.parcel && one.material === other.material && one.holder === other.holder;

/** The copies from a database have each line in quotation marks. */
const ANSWER_LINE = /^"?(\d+ \d+ (\S+) \S+ \S+ [^\s"]+)"?$/gm;

/** An object for each answer would take three times the memory, so the lines stay text, in 4,096 groups. */
const groupOf = (key: string): string => key.slice(0, 2);

/** The answers that this computer has read in any parcel, and those of the other computers of its database. */
export class SeenAnswers {
  readonly #home: string;
  #own: Map<string, string> | undefined;
  #shared: readonly Map<string, string>[] | undefined;

  constructor(home: string) {
    this.#home = home;
  }

  add(answer: SeenAnswer): void {
    const { key, parcel, material, holder, at, readAt } = answer;
    if (answersIn(this.#ownGroups(), key).some((known) => isSameSubject(known, answer) && known.at === at)) return;
    const line = `${at} ${readAt} ${key} ${parcel} ${material} ${holder}`;
    appendLines(statePath(this.#home, 'parcel-answers'), [line]);
    keepLine(this.#ownGroups(), key, line);
  }

  /** Returns the answer that each computer has read last for each subject. */
  about(key: string): readonly SeenAnswer[] {
    this.#shared ??= sharedAnswerFiles(this.#home).map(groupsIn);
    return [this.#ownGroups(), ...this.#shared].flatMap((groups) => answersIn(groups, key));
  }

  #ownGroups(): Map<string, string> {
    this.#own ??= groupsIn(statePath(this.#home, 'parcel-answers'));
    return this.#own;
  }
}

function sharedAnswerFiles(home: string): readonly string[] {
  const folder = stateFolder(home, 'shared-copy');
  try {
    const names = existsSync(folder) ? readdirSync(folder) : [];
    return names.filter((name) => ledgerKindOf(name) === 'parcel-answers').map((name) => join(folder, name));
  } catch (error) {
    throw fileError(error, `${folder} cannot be read`);
  }
}

function groupsIn(path: string): Map<string, string> {
  const groups = new Map<string, string>();
  for (const [, line = '', key = ''] of matchingLines(path, ANSWER_LINE)) keepLine(groups, key, line);
  return groups;
}

function answersIn(groups: ReadonlyMap<string, string>, key: string): readonly SeenAnswer[] {
  let answers: readonly SeenAnswer[] = [];
  for (const line of groups.get(groupOf(key))?.split('\n') ?? []) {
    if (!line.includes(key)) continue;
    const [at, readAt, own, parcel = '', material = '', holder = ''] = line.split(' ');
    const answer = { key, parcel, material, holder, at: Number(at), readAt: Number(readAt) };
    if (own === key) answers = [...answers.filter((known) => !isSameSubject(known, answer)), answer];
  }
  return answers;
}

function keepLine(groups: Map<string, string>, key: string, line: string): void {
  groups.set(groupOf(key), `${groups.get(groupOf(key)) ?? ''}\n${line}`);
}
