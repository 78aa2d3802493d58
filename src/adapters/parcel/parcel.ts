/**
 * A parcel is a folder with wrapped keys. People carry it between HSMs that no computer can reach together, or keep it
 * as a backup. `to.pem` in it is the public key that wraps, and only the device with the private key can unwrap. For
 * playbooks, a parcel is a device that holds the packed keys.
 */
import { createHash, createPublicKey, type KeyObject, sign } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ActingConnection } from '../../device/kit/acting-device.ts';
import type { ErrorCode, ErrorScope } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { ADDRESS_FILE } from '../../primitives/keys/address-fingerprint.ts';
import { compactRecord, onlyCopy } from '../../primitives/keys/compact-record.ts';
import { type Fingerprint, fingerprintOf, sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import {
  isGuessable,
  isObjectClass,
  type KeyRecord,
  type KeyRef,
  type Locator,
  labelHex,
  labelText,
} from '../../primitives/keys/key-record.ts';
import { isPrivatePem, rsaFromSpki, spkiFromPem, spkiSha256 } from '../../primitives/keys/public-key.ts';
import {
  fileExists,
  pemFrom,
  readNamedFile,
  readRegularFile,
  systemReason,
  textFrom,
  unreadableFile,
} from '../../primitives/storage/read-file.ts';
import { fileError, writeWholeFile } from '../../primitives/storage/write-file.ts';
import { Contents, ENDINGS, type Ending, KEY_FILE, newList, RECEIPT, sha256Of, withPauses } from './contents.ts';
import { keyFileAsWritten, keyFileName, type PackedKey, readKeyFile, writeKeyFile } from './key-file.ts';
import { KeyIndex, type Packed, revisionOf } from './key-index.ts';
import { signatureOf } from './list-signature.ts';
import { KnownFingerprints, OwnFiles, SeenAnswers } from './own-files.ts';
import { PackedObjects } from './packed-objects.ts';
import { isBackupReadme, README_FILE } from './readme.ts';

export interface ParcelSettings {
  readonly name: string;
  readonly folder: string;
  /** Whose signatures count. Empty: nobody's are asked for. */
  readonly signers: readonly KeyObject[];
  /** Signs the lists that keyferry writes. */
  readonly signingKey: KeyObject | null;
  /** keyferry's state directory, which remembers the questions that this side has asked. */
  readonly home: string;
}

const derive = (purpose: string, spki: Uint8Array): string =>
  createHash('sha256').update(`keyferry parcel ${purpose}\n`).update(spki).digest('hex').slice(0, 32);

export class Parcel implements ActingConnection {
  readonly name: string;
  readonly folder: string;
  readonly home: string;
  /** The public key of the device that can unwrap (SPKI). */
  readonly spki: Uint8Array;
  /** Differs for each `to.pem`. It does not show the fingerprint, which people have to hear from the other place. */
  readonly serial: string;
  /** All fingerprints in the parcel have this salt, so that a key which is packed twice looks the same. */
  readonly salts: { readonly fingerprint: string };
  readonly objects = new PackedObjects(this);
  readonly parallel = 16;
  readonly keepsRestrictions = true;
  readonly hasSigners: boolean;
  readonly canSign: boolean;
  readonly seenAnswers: SeenAnswers;
  readonly #settings: ParcelSettings;
  readonly #own: OwnFiles;
  readonly #known: KnownFingerprints;
  #index: KeyIndex | undefined;
  /** Only lost files and interrupted calls need the lists after the index is made, so they are read again then. */
  #lists: Contents | undefined;
  #receipts: Contents | undefined;
  #loading: Promise<void> | undefined;
  /** Counts the files that this process has written or deleted. */
  #changes = 0;

  /** Throws `file-unreadable` or `argument-invalid` if the folder has no usable `to.pem`. */
  constructor(settings: ParcelSettings) {
    this.#settings = settings;
    this.name = settings.name;
    this.folder = settings.folder;
    this.home = settings.home;
    this.hasSigners = settings.signers.length > 0;
    this.canSign = settings.signingKey !== null;
    this.spki = readAddress(settings.folder);
    this.serial = `parcel-${derive('serial', this.spki)}`;
    this.#own = new OwnFiles(settings.home, this.serial);
    this.#known = new KnownFingerprints(settings.home, this.serial);
    this.seenAnswers = new SeenAnswers(settings.home);
    this.salts = { fingerprint: derive('salt', this.spki) };
  }

  /** The length of what wraps under the key in `to.pem`. */
  get wrappingBytes(): number {
    return rsaFromSpki(this.spki).modulus.length;
  }

  /** Only backups have the file that explains them to people. A CD may have changed the case of its name. */
  get isBackup(): boolean {
    return [README_FILE, README_FILE.toLowerCase(), README_FILE.toUpperCase()].some((name) => {
      const path = join(this.folder, name);
      return fileExists(path) && isBackupReadme(textFrom(readNamedFile(path)));
    });
  }

  isOwnSalt(salt: Uint8Array | undefined): boolean {
    return salt !== undefined && Buffer.from(salt).toString('hex') === this.salts.fingerprint;
  }

  /** Throws if the folder is gone or has another `to.pem`, for example because somebody changed the stick. */
  requireSame(): void {
    if (Buffer.compare(readAddress(this.folder), this.spki) !== 0)
      throw this.fail('device-lost', `${this.folder} has another to.pem than before.`);
  }

  fail(code: ErrorCode, message: string, scope?: ErrorScope): KeyferryError {
    return new KeyferryError(code, `${this.name}: ${message}`, { device: this.name, scope });
  }

  /** Reads the lists again. */
  contents(ending: Ending): Contents {
    const { folder, signers, signingKey } = this.#settings;
    return new Contents(folder, ending, [...signers, ...(signingKey === null ? [] : [createPublicKey(signingKey)])]);
  }

  /**
   * Only signatures of the other side count for receipts. The folder is read once, because there can be many thousand.
   */
  receipts(): Contents {
    this.#receipts ??= new Contents(this.folder, RECEIPT, this.#settings.signers);
    return this.#receipts;
  }

  /** Reads the folder again. A parcel can have many thousand keys, so their wrapped bytes are not kept. */
  async readAgain(): Promise<readonly Packed[]> {
    const changes = this.#changes;
    const index = new KeyIndex();
    for await (const packed of withPauses(this.#entries())) index.add(packed);
    // If this process has changed the folder in a pause, the new index may have missed it.
    this.#index = changes === this.#changes ? index : new KeyIndex(this.#entries());
    this.#lists = undefined;
    return this.#index.current();
  }

  /** Reads the folder ahead of the first use of `index`, which cannot pause. That use reports a failure. */
  async load(): Promise<void> {
    if (this.#index !== undefined) return;
    this.#loading ??= this.readAgain().then(
      () => undefined,
      () => undefined,
    );
    await this.#loading;
  }

  /** The files as they were when the folder was last read. */
  get index(): KeyIndex {
    this.#index ??= new KeyIndex(this.#entries());
    return this.#index;
  }

  /** The fingerprint that the file shows, or else the one that this side saw when it packed or compared the key. */
  fingerprintIn({ file, sha256, record }: Packed): Fingerprint | null {
    return (
      record.locator.fingerprint ?? this.#known.of(file).find((each) => each.sha256 === sha256)?.fingerprint ?? null
    );
  }

  /** Records in the state directory that the file holds the key with this fingerprint. */
  remember({ file, sha256 }: Pick<Packed, 'file' | 'sha256'>, fingerprint: Fingerprint): void {
    this.#known.add([{ file, sha256, fingerprint }]);
  }

  /**
   * Earlier releases have the fingerprints of guessable secrets only in their journals, so this takes them from there,
   * once. These releases wrote each such secret to the first file name, and replaced that file in every run.
   */
  async recall(packedKeys: () => Promise<readonly Locator[]>): Promise<void> {
    const written = this.#known.exists ? new Map<string, string>() : this.#own.all(KEY_FILE);
    if (written.size === 0) return;
    const entries = (await packedKeys()).filter(isGuessable).flatMap((locator) => {
      const { fingerprint } = locator;
      const nameOf = (copy: number): string => keyFileName({ ...locator, serial: this.serial }, copy);
      const file = nameOf(1);
      // With a second version, the newest run says nothing about the first file.
      const sha256 = written.has(nameOf(2)) ? undefined : written.get(file);
      return sha256 === undefined || fingerprint === null ? [] : [{ file, sha256, fingerprint }];
    });
    this.#known.add(entries);
  }

  /** Returns the name of the file for a key. No file with other material has this name, or is listed under it. */
  fileFor(key: Locator): string {
    const locator = { ...key, serial: this.serial };
    // This name follows from the material, so a file that has it is a damaged or unlisted copy of the same key.
    if (locator.fingerprint !== null && !isGuessable(locator)) return keyFileName(locator);
    for (let copy = 1; ; copy += 1) {
      const file = keyFileName(locator, copy);
      const packed = this.index.in(file);
      // Later revisions would hide the new file.
      if (this.index.after(file).length > 0) continue;
      if (packed === undefined ? !fileExists(join(this.folder, file)) : this.#wasWrittenFor(packed, key)) return file;
    }
  }

  /** A file that is lost or cannot be read has no SHA-256. Then the lists say which content it had. */
  #wasWrittenFor({ file, sha256 }: Packed, { fingerprint }: Locator): boolean {
    const isListed = (content: string): boolean =>
      ['signed', 'listed'].includes(this.#keyLists().standingOf(file, content));
    return this.#known
      .of(file)
      .filter((each) => sameFingerprint(each.fingerprint, fingerprint))
      .some((each) => (sha256 === '' ? isListed(each.sha256) : each.sha256 === sha256));
  }

  /** Yields the entry of every key file in the folder or in a list. */
  *#entries(): Iterable<Packed> {
    const contents = this.contents(KEY_FILE);
    for (const name of contents.names) yield this.#look(contents, name);
    for (const name of contents.missing)
      yield this.#unreadable(name, '', 'its file is missing, although a list names it');
  }

  #keyLists(): Contents {
    this.#lists ??= this.contents(KEY_FILE);
    return this.#lists;
  }

  /**
   * Reads one file again, to find out what a call has done. Returns undefined if it does not exist. Throws
   * `file-unreadable` if the folder or the file cannot be read, because that is no answer.
   */
  reread(file: string): Packed | undefined {
    const { index } = this;
    this.requireSame();
    const path = join(this.folder, file);
    try {
      readRegularFile(path);
    } catch (cause) {
      if (systemReason(cause) !== 'ENOENT') throw unreadableFile(path, 'The file', cause);
      if (index.in(file)?.sha256 !== '') index.delete(file);
      return undefined;
    }
    const packed = this.#look(this.#keyLists(), file);
    // This process may have written the file since the lists were read.
    if (packed.sha256 !== index.in(file)?.sha256) index.add(packed);
    return index.in(file);
  }

  #look(contents: Contents, name: string): Packed {
    const earlier = this.#index?.in(name);
    let sha256: string;
    let key: PackedKey;
    try {
      const content = contents.read(name);
      sha256 = content.sha256;
      // An unchanged file keeps its entry, so that the memory never holds two for each key.
      const isUnchanged = earlier?.problem === null && earlier.sha256 === sha256 && sha256Of(content.bytes) === sha256;
      const standing = contents.standingOf(name, sha256);
      if (isUnchanged && (standing === 'signed' || (standing === 'listed' && !this.hasSigners))) return earlier;
      key = readKeyFile(content.bytes, name);
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      const packed = this.#unreadable(name, '', error.message.replace(/\. Nothing was changed\.$|\.$/, ''));
      return error.code === 'file-unreadable' ? { ...packed, isUnread: true } : packed;
    }
    // Its content may say that it is another key. Then nobody would miss the one that was here.
    if (contents.standingOf(name, sha256) === 'changed')
      return this.#unreadable(name, sha256, `${name} was changed after it was packed`);
    return {
      file: name,
      sha256: onlyCopy(sha256),
      record: recordOf(key, name, this),
      problem: this.problemOf(contents, name, sha256, key),
    };
  }

  /** Says why a file that could be read must not be used, or returns null. */
  problemOf(contents: Contents, name: string, sha256: string, { address }: Pick<PackedKey, 'address'>): string | null {
    if (address !== spkiSha256(this.spki)) return `${name} was packed for another device than the one of to.pem`;
    const standing = contents.standingOf(name, sha256);
    if (standing === 'unlisted') return `${name} is in no list; finish the run that packed it, or remove the file`;
    if (standing === 'listed' && this.hasSigners)
      return `${name} is in no list with the signature of a person in signed-by`;
    return null;
  }

  /** Stands for a key whose file cannot be read, so that the plan names it. */
  #unreadable(file: string, sha256: string, problem: string): Packed {
    const label = file.slice(0, -KEY_FILE.length);
    const locator = {
      serial: this.serial,
      class: 'secret',
      type: 'other',
      id: '',
      label: labelHex(label),
      fingerprint: null,
    } as const;
    const record: KeyRecord = {
      locator,
      handle: '',
      label,
      labelIsHex: false,
      id: '',
      class: 'secret',
      type: 'other',
      bits: 0,
      kcv: null,
      attributes: {},
      isUnclear: true,
      exportable: false,
      reason: problem,
    };
    return { file, sha256, record, problem };
  }

  /** Throws `key-not-found` or `key-ambiguous`. */
  find({ locator }: KeyRef): Packed {
    const fingerprint = JSON.stringify(locator.fingerprint);
    const named = this.index
      .namesakes(locator)
      .filter((packed) =>
        locator.uniqueId === undefined
          ? !this.index.isReplaced(packed)
          : packed.record.locator.uniqueId === locator.uniqueId,
      );
    const same = named.filter(({ record }) => JSON.stringify(record.locator.fingerprint) === fingerprint);
    const found = same.length > 0 ? same : named;
    // Two carriers can bring the same key. Then one intact file is enough.
    const intact = found.filter(({ problem }) => problem === null);
    const [first, second] = intact.length > 0 ? intact : found;
    const what = `the key "${labelText(locator.label) ?? locator.label}"`;
    const [unread] = first === undefined ? this.index.unread() : [];
    if (unread !== undefined)
      throw this.fail('file-unreadable', `${what} may be in ${unread}. ${this.index.in(unread)?.problem}.`, 'item');
    if (first === undefined) throw this.fail('key-not-found', `${what} is not in ${this.folder}.`);
    if (second !== undefined && (same.length === 0 || locator.fingerprint === null))
      throw this.fail('key-ambiguous', `${what} is in two files: ${first.file} and ${second.file}.`);
    return first;
  }

  /** Throws `data-invalid` if the file was changed or lost. */
  intact(key: KeyRef): Packed {
    if (isObjectClass(key.locator.class)) return this.objects.intact(key.locator);
    const packed = this.find(key);
    if (packed.problem !== null) throw this.fail('data-invalid', `${packed.problem}.`);
    return packed;
  }

  /** Reads the file again, and refuses it if it is no longer the one of the plan. */
  open(key: KeyRef): PackedKey {
    return this.contentOf(this.intact(key));
  }

  /** Throws `file-changed` if the file is no longer the one of the index. */
  contentOf({ file, sha256 }: Packed): PackedKey {
    const bytes = readNamedFile(join(this.folder, file));
    if (sha256Of(bytes) !== sha256 && sha256Of(keyFileAsWritten(bytes)) !== sha256)
      throw this.fail('file-changed', `${file} has changed since the folder was read.`);
    return readKeyFile(bytes, file);
  }

  /** Writes the file of a key. `fingerprint` is for the state directory, if the file must not show it. */
  async pack(file: string, key: PackedKey, fingerprint: Fingerprint | null): Promise<KeyRef> {
    const text = writeKeyFile(key);
    const packed = {
      file: onlyCopy(file),
      sha256: onlyCopy(sha256Of(text)),
      record: recordOf(key, file, this),
      problem: null,
    };
    if (fingerprint !== null) this.remember(packed, fingerprint);
    await this.write(file, text);
    this.index.add(packed);
    return { kind: 'key', device: this.name, locator: packed.record.locator };
  }

  async remove(file: string): Promise<void> {
    await this.#change(file, () => rm(join(this.folder, file), { force: true }));
    // Reading the whole folder again after each file would make a rollback grow with the square of its keys.
    this.#index?.delete(file);
  }

  /**
   * Writes a file in one step. keyferry's state directory remembers it first, so that `writeList` names only files of
   * this side.
   */
  async write(file: string, text: string): Promise<void> {
    this.#own.add(file, sha256Of(text));
    await this.#replace(file, text);
  }

  /**
   * The temporary name is always the same. So after a crash, the resumed run deletes the unfinished file, also on
   * another computer.
   */
  #replace(file: string, content: string | Uint8Array): Promise<void> {
    const temporary = join(this.folder, `.${file}.part`);
    return this.#change(file, async () => {
      await rm(temporary, { force: true });
      try {
        await writeWholeFile(join(this.folder, file), content, { temporary });
      } catch (error) {
        await rm(temporary, { force: true }).catch(() => undefined);
        throw error;
      }
    });
  }

  async #change(file: string, change: () => Promise<void>): Promise<void> {
    try {
      await change();
    } catch (error) {
      throw fileError(error, `${this.name}: ${join(this.folder, file)} cannot be changed`);
    } finally {
      this.#changes += 1;
    }
  }

  /** The files that this side has written and no list of this side names. Maps names to SHA-256. */
  async unlisted(): Promise<ReadonlyMap<string, string>> {
    const files = new Map<string, string>();
    for (const ending of ENDINGS) {
      const own = this.#own.all(ending);
      if (own.size === 0) continue;
      const contents = this.contents(ending);
      for await (const [name, sha256] of withPauses(own)) {
        const standing = contents.has(name) ? contents.standingOf(name, sha256) : 'signed';
        const isListed = standing === 'signed' || (standing === 'listed' && !this.canSign);
        if (!isListed && contents.read(name).sha256 === sha256) files.set(name, sha256);
      }
    }
    return files;
  }

  /**
   * Lists the files that this side has written since the last list, and signs the list. Returns its name, or null if
   * there is nothing to list.
   */
  async writeList(): Promise<string | null> {
    const files = await this.unlisted();
    if (files.size === 0) return null;
    const { name, text } = newList(files);
    const { signingKey } = this.#settings;
    // The signature comes first. A list without its signature would look like a foreign one.
    if (signingKey !== null) {
      const signature = sign('sha256', text, signingKey);
      await this.#replace(signatureOf(name), signature);
    }
    await this.#replace(name, text);
    return name;
  }
}

function readAddress(folder: string): Uint8Array {
  const path = join(folder, ADDRESS_FILE);
  let pem = '';
  try {
    pem = pemFrom(readNamedFile(path));
    const spki = spkiFromPem(pem);
    rsaFromSpki(spki);
    return spki;
  } catch (cause) {
    if (!(cause instanceof KeyferryError)) throw cause;
    const message = cause.message.includes(path) ? cause.message : `${path} cannot be used. ${cause.message}`;
    const hint = isPrivatePem(pem)
      ? `Whoever has this file can read every key. Move it out of the folder, and write its public key: openssl pkey -in PRIVATE_KEY.pem -pubout -out ${ADDRESS_FILE}`
      : 'This is the public key that wraps the keys. Let handover-1-open write it on the HSM that will unwrap, or make an RSA key with openssl.';
    throw new KeyferryError(cause.code, message, { hint, cause });
  }
}

function recordOf(packed: PackedKey, file: string, parcel: Parcel): KeyRecord {
  const { class: keyClass, key, publicKey, kcv } = packed;
  const { label, id, type, ...rest } = key;
  const text = labelText(label);
  const salt = new Uint8Array(Buffer.from(parcel.salts.fingerprint, 'hex'));
  const ofHalf = publicKey === null ? null : fingerprintOf('public-key', salt, spkiFromPem(publicKey.pem));
  const fingerprint = packed.fingerprint ?? ofHalf;
  // Only their files tell revisions apart, and versions of a key without a fingerprint.
  const version = fingerprint === null || revisionOf(file) > 1 ? { uniqueId: sha256Of(file).slice(0, 32) } : {};
  const record: KeyRecord = {
    locator: { serial: parcel.serial, class: keyClass, type, id, label, fingerprint, ...version },
    handle: '',
    label: text ?? label,
    labelIsHex: text === undefined,
    id,
    class: keyClass,
    type,
    ...rest,
    kcv,
    exportable: true,
    reason: null,
  };
  // A text that was cut out of a file keeps the whole file in memory. Its clone does not.
  return compactRecord(structuredClone(record));
}
