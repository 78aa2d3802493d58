/**
 * Finds listed files by the keys that their records name. A row is not enough: it names only the old key, and people
 * can change it after the conversion.
 */

import { requireFiles } from '../../device/built-in/built-ins.ts';
import {
  type Encryption,
  earlierRecords,
  hasRecordedName,
  type ReencryptionRecord,
} from '../../device/built-in/file-record.ts';
import type { FileStates, OpenDevices } from '../../device/built-in/file-states.ts';
import type { FilesAdapter } from '../../device/built-in/files-adapter.ts';
import { orNull } from '../../primitives/errors/or-error.ts';
import { labelWithoutVersion } from '../../primitives/keys/key-name.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { type Ledger, manifestsIn } from '../../records/ledger/ledger.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';

interface RecordedKey {
  readonly encryption: Encryption;
  readonly files: ListedFile[];
}

const namesOf = (key: Locator): readonly string[] => [
  ...(key.label === '' ? [] : [`${key.serial} label ${labelWithoutVersion(key)}`]),
  ...(key.id === '' ? [] : [`${key.serial} id ${key.id}`]),
];

export class FilesByRecord {
  readonly #adapter: FilesAdapter;
  readonly #owner: FileStates;
  readonly #keys = new Map<string, RecordedKey>();
  readonly #byName = new Map<string, RecordedKey[]>();

  /** Reads the record of every file that a run or a migration of this state directory lists. */
  constructor(ledger: Ledger, owner: FileStates) {
    this.#adapter = requireFiles(ledger.files.adapter);
    this.#owner = owner;
    for (const file of allFiles(ledger)) {
      // The gate reports a damaged record for the keys that the rows and the journals name.
      const record = orNull(() => owner.recordOf(file.path));
      for (const encryption of record === null ? [] : versionsIn(record)) this.#add(encryption, file);
    }
  }

  /** A key that has got another label or id since is recognised by its material. */
  async of(key: Locator, devices: OpenDevices): Promise<readonly ListedFile[]> {
    const found: RecordedKey[] = [];
    for (const recorded of new Set(namesOf(key).flatMap((name) => this.#byName.get(name) ?? [])))
      if (hasRecordedName(recorded.encryption, key) || (await this.#isRenamed(recorded, key, devices)))
        found.push(recorded);
    return found.flatMap(({ files }) => files);
  }

  async #isRenamed({ files: [file] }: RecordedKey, key: Locator, devices: OpenDevices): Promise<boolean> {
    const record = file && this.#owner.recordOf(file.path);
    if (file === undefined || !record) return false;
    return await this.#adapter.isResultKey(file.path, record, key, devices);
  }

  #add(encryption: Encryption, file: ListedFile): void {
    const name = locatorName(encryption.key);
    let key = this.#keys.get(name);
    if (key === undefined) {
      key = { encryption, files: [] };
      this.#keys.set(name, key);
      for (const each of namesOf(encryption.key)) addTo(this.#byName, each, key);
    }
    key.files.push(file);
  }
}

function versionsIn({ original, result, replaces }: ReencryptionRecord): readonly Encryption[] {
  return [original, result, ...(replaces === undefined ? [] : versionsIn(replaces))];
}

function allFiles(ledger: Ledger): Iterable<ListedFile> {
  const files = ledger.files.all();
  for (const manifest of ledger.migrations.flatMap(manifestsIn))
    for (const row of [...manifest.byName.values()].flat()) {
      const path = manifest.pathOf(row);
      if (!files.has(path)) files.set(path, { path, manifest: manifest.path, algorithm: row.algorithm, place: 'old' });
    }
  return files.values();
}

/** Returns the serial numbers of the devices to which later migrations have taken files of these old devices. */
export function laterSerials(ledger: Ledger, old: readonly string[], owner: FileStates): ReadonlySet<string> {
  const serials = new Set<string>();
  for (const { path } of allFiles(ledger)) {
    const record = orNull(() => owner.recordOf(path));
    if (record === null || !earlierRecords(record).some(({ original }) => old.includes(original.key.serial))) continue;
    serials.add(record.original.key.serial).add(record.result.key.serial);
  }
  return serials;
}
