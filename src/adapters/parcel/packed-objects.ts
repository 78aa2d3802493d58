/**
 * The certificates, public keys and data objects in a backup. An object that has changed gets another file with the
 * next revision in its name, and the earlier file stays. Only the latest revision counts, even if it is damaged, so
 * that nobody gets an outdated value without noticing.
 */
import { join } from 'node:path';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { type Locator, labelHex } from '../../primitives/keys/key-record.ts';
import { contentFingerprint, objectRecord, sha256Hex } from '../../primitives/keys/other-object.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { readNamedFile } from '../../primitives/storage/read-file.ts';
import type { Ending } from './contents.ts';
import { type Contents, KEY_FILE, sha256Of } from './contents.ts';
import { keyFileName } from './key-file.ts';
import type { Packed } from './key-index.ts';
import { OBJECT_FILE, objectFileAsWritten, type PackedObject, readObjectFile, writeObjectFile } from './object-file.ts';

/** The part of a `Parcel` that its objects need. */
interface Folder {
  readonly folder: string;
  readonly serial: string;
  readonly salts: { readonly fingerprint: string };
  fail(code: ErrorCode, message: string): KeyferryError;
  contents(ending: Ending): Contents;
  problemOf(contents: Contents, name: string, sha256: string, packed: Pick<PackedObject, 'address'>): string | null;
  remember(packed: Pick<Packed, 'file' | 'sha256'>, fingerprint: Fingerprint): void;
  write(file: string, text: string): Promise<void>;
  remove(file: string): Promise<void>;
}

const NAME = /^(.*)\.(\d+)\.object$/;
const stemOf = (file: string): string => NAME.exec(file)?.[1] ?? file;
const revisionOf = (file: string): number => Number(NAME.exec(file)?.[2] ?? 0);

export class PackedObjects {
  readonly #parcel: Folder;
  #revisions: Map<string, Packed[]> | undefined;

  constructor(parcel: Folder) {
    this.#parcel = parcel;
  }

  /** Returns the latest revision of each object. `isFresh`: reads the folder again. */
  current(isFresh = false): readonly Packed[] {
    return [...this.#read(isFresh).values()].flatMap((revisions) => revisions.at(-1) ?? []);
  }

  /** Returns the files of the object, oldest first. */
  revisionsOf(locator: Locator): readonly Packed[] {
    const namesFile = locator.serial === this.#parcel.serial && locator.uniqueId?.endsWith(OBJECT_FILE) === true;
    return this.#read(false).get(namesFile ? stemOf(locator.uniqueId ?? '') : this.#stemFor(locator)) ?? [];
  }

  nextFile(locator: Locator): string {
    const latest = this.revisionsOf(locator).at(-1);
    return `${this.#stemFor(locator)}.${latest === undefined ? 1 : revisionOf(latest.file) + 1}${OBJECT_FILE}`;
  }

  /** Throws `key-not-found`, or `data-invalid` if the file was changed or lost. */
  intact(locator: Locator): Packed {
    const revisions = this.revisionsOf(locator);
    const packed = revisions.find(({ file }) => file === locator.uniqueId) ?? revisions.at(-1);
    if (packed === undefined) throw this.#parcel.fail('key-not-found', `the object is not in ${this.#parcel.folder}.`);
    if (packed.problem !== null) throw this.#parcel.fail('data-invalid', `${packed.problem}.`);
    return packed;
  }

  /** Throws `file-changed` if the file is no longer the one that was read. */
  contentOf({ file, sha256 }: Packed): PackedObject {
    const bytes = readNamedFile(join(this.#parcel.folder, file));
    if (sha256Of(bytes) !== sha256 && sha256Of(objectFileAsWritten(bytes)) !== sha256)
      throw this.#parcel.fail('file-changed', `${file} has changed since the folder was read.`);
    return readObjectFile(bytes, file);
  }

  /** `fingerprint` of the source is for the state directory, because the file of a data object must not show it. */
  async pack(source: Locator, object: PackedObject): Promise<Packed> {
    const [file, text] = [this.nextFile(source), writeObjectFile(object)];
    const packed = this.#packed(file, sha256Of(text), object, null);
    if (object.class === 'data' && source.fingerprint !== null) this.#parcel.remember(packed, source.fingerprint);
    await this.#parcel.write(file, text);
    addTo(this.#read(false), stemOf(file), packed);
    return packed;
  }

  async remove(file: string): Promise<void> {
    await this.#parcel.remove(file);
    const revisions = this.#read(false);
    revisions.set(stemOf(file), revisions.get(stemOf(file))?.filter((packed) => packed.file !== file) ?? []);
  }

  /** Different certificates or public keys may share a name. A data object has one value at a time. */
  #stemFor(locator: Locator): string {
    const fingerprint = locator.class === 'data' ? null : ({ method: 'digest', value: `${locator.uniqueId}` } as const);
    return keyFileName({ ...locator, serial: this.#parcel.serial, fingerprint }).slice(0, -KEY_FILE.length);
  }

  #read(isFresh: boolean): Map<string, Packed[]> {
    if (!isFresh && this.#revisions !== undefined) return this.#revisions;
    const contents = this.#parcel.contents(OBJECT_FILE);
    const files = [...contents.names, ...contents.missing];
    const revisions = new Map<string, Packed[]>();
    for (const file of files.sort((a, b) => revisionOf(a) - revisionOf(b)))
      addTo(revisions, stemOf(file), this.#look(contents, file));
    this.#revisions = revisions;
    return revisions;
  }

  #look(contents: Contents, file: string): Packed {
    if (!contents.has(file)) return this.#unreadable(file, `${file} is missing, although a list names it`);
    try {
      const { bytes, sha256 } = contents.read(file);
      const object = readObjectFile(bytes, file);
      if (contents.standingOf(file, sha256) === 'changed')
        return this.#unreadable(file, `${file} was changed after it was packed`);
      const packed = this.#packed(file, sha256, object, this.#parcel.problemOf(contents, file, sha256, object));
      const isRenamed = stemOf(file) !== this.#stemFor(packed.record.locator);
      return isRenamed ? this.#unreadable(file, `${file} has another name than keyferry gave it`) : packed;
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      return this.#unreadable(file, error.message.replace(/\.$/, ''));
    }
  }

  /** The file stands for the content of a data object, as the digest does for other objects. */
  #packed(file: string, sha256: string, { content, ...object }: PackedObject, problem: string | null): Packed {
    const { serial, salts } = this.#parcel;
    const isOpen = content.kind === 'object-content';
    const fingerprint = isOpen ? contentFingerprint(Buffer.from(salts.fingerprint, 'hex'), content.bytes) : null;
    const digest = isOpen ? sha256Hex(content.bytes) : file;
    return { file, sha256, problem, record: objectRecord({ ...object, serial, fingerprint, digest, problem }) };
  }

  /** Stands for an object whose file cannot be read, so that the plan names it. */
  #unreadable(file: string, problem: string): Packed {
    const name = { serial: this.#parcel.serial, class: 'data', id: '', label: labelHex(stemOf(file)) } as const;
    const record = objectRecord({ ...name, traits: {}, fingerprint: null, digest: file, problem });
    return { file, sha256: '', problem, record: { ...record, isUnclear: true } };
  }
}
