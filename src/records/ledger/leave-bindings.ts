/**
 * Binds each row of the list `leave`, and each disposition `leave` or `destroy`, to the objects that it named at its
 * first check. If such an object changes, or another object takes its name, the row no longer covers it, and somebody
 * must edit the row. The state directory remembers every row that has ever named an object of the device. So deleting
 * the row, or using another list, does not remove the binding. A row that another computer of the same database has
 * bound is not bound again. If two computers have bound it without knowing of each other, both bindings must fit, so
 * the later one never undoes the earlier one.
 */

import { createHash } from 'node:crypto';
import { type BoundDevice, isPublicObject, type OtherObject } from '../../device/adapter.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { type Content, contentsOfObject, type Seal } from './content-seals.ts';
import type { Justification } from './entry.ts';
import { formsOfObject, type LeaveList, type NamedObject, type NamingRow } from './leave-list.ts';
import { typesOf } from './leave-types.ts';
import { type FileForm, readWhole } from './ledger-file.ts';
import { ledgerPath, writeLines } from './records.ts';
import { versionsOf } from './shared-folder.ts';

const FORMAT = STATE_RECORDS.decisions.version;

/** A line of the file. `row` and `object` are digests of public names and texts. */
interface Binding extends Seal {
  readonly row: string;
  readonly object: string;
}

export interface GivenUp extends Justification {
  /** False if the object stays on the old device. */
  readonly isDestroy: boolean;
}

export interface Subject {
  readonly object: NamedObject;
  /** The decision that the last check has recorded under the name of the object. */
  readonly earlier: Justification | undefined;
  /** True if the record of the last check shows that `earlier` is about other material. */
  readonly isEarlierAboutOther?: boolean;
  /** Is called only if a decision names the object. A decision must cover all of the contents. */
  contents(salt: string): readonly Content[];
}

const digestOf = (...parts: readonly string[]): string =>
  createHash('sha256').update(JSON.stringify(parts)).digest('base64url').slice(0, 16);

const rowName = ({ form, id, by, reason, type }: NamingRow): string =>
  type === undefined ? digestOf(form, id, by, reason) : digestOf(form, id, by, reason, type);

/**
 * A keystore is identified by its name and label. Its serial number changes with its content, so the bindings would be
 * lost exactly when they must detect a change.
 */
const subjectOf = ({ settings, description }: BoundDevice): string =>
  description.adapter === 'keystore' ? `${settings.name}/${description.label}` : description.serial;

/** The bindings of one computer. */
interface BindingFile {
  readonly path: string;
  /** The salt of its seals, in hex. */
  readonly salt: string;
  readonly rows: ReadonlySet<string>;
  /** Maps a row and an object to the bindings. Several objects can have one name. */
  readonly bindings: ReadonlyMap<string, readonly Binding[]>;
}

const nameOfObject = ({ kind, id, label }: OtherObject): string => `${kind}/${id}/${label}`;

export class LeaveBindings {
  readonly #home: string;
  readonly #path: string;
  readonly #leave: LeaveList | null;
  /** The salt of new seals, in hex. */
  readonly salt: string;
  /** The bindings from before this check. Those of this computer come first. */
  readonly #files: BindingFile[];
  /** Maps each of `otherSalts` to the objects of the device, by their names. */
  readonly #objects = new Map<string, ReadonlyMap<string, readonly OtherObject[]>>();
  readonly #added: Binding[] = [];

  private constructor(
    { home, path }: Record<'home' | 'path', string>,
    leave: LeaveList | null,
    salt: string,
    files: BindingFile[],
  ) {
    this.#home = home;
    this.#path = path;
    this.#leave = leave;
    this.#files = files;
    this.salt = files[0]?.salt ?? salt;
  }

  /**
   * Without a list, the decisions of the last check count. The first seals get `salt`, which is that of the check, so
   * that no key is used twice. Rejects with `journal-damaged` or `journal-newer`.
   */
  static async open(home: string, old: BoundDevice, leave: LeaveList | null, salt: string): Promise<LeaveBindings> {
    const path = ledgerPath(home, 'decisions', subjectOf(old));
    const files = await Promise.all((await versionsOf(home, path)).map(readBindings));
    return new LeaveBindings({ home, path }, leave, salt, files);
  }

  /** The bindings follow the keys of a device that was restored under another serial number. */
  async addFormerDevices(serials: readonly string[]): Promise<void> {
    for (const serial of serials)
      for (const path of await versionsOf(this.#home, ledgerPath(this.#home, 'decisions', serial)))
        this.#files.push(await readBindings(path));
  }

  /** Computers that have begun alone have different salts. Give `noteObjects` the list of the device for each. */
  get otherSalts(): ReadonlySet<string> {
    return new Set(this.#files.map(({ salt }) => salt).filter((salt) => salt !== this.salt));
  }

  noteObjects(salt: string, objects: readonly OtherObject[]): void {
    this.#objects.set(salt, groupBy(objects, nameOfObject));
  }

  /** The digest of a possible secret depends on the salt. `object` was listed with the salt of new seals. */
  contentsOf(object: OtherObject, salt: string): readonly Content[] {
    const namesakes = isPublicObject(object) ? undefined : this.#objects.get(salt)?.get(nameOfObject(object));
    return (namesakes ?? [object]).flatMap((each) => contentsOfObject(each, salt));
  }

  /**
   * Returns the decision that covers the object, and prefers `leave`. Returns `changed` if rows name the object but
   * are bound to other content, and undefined if no row names it. A row that fits several objects gives a refusal.
   */
  async about(subject: Subject): Promise<GivenUp | { readonly refusal: string } | 'changed' | undefined> {
    const { object, earlier, isEarlierAboutOther = false } = subject;
    const all = this.#leave?.rowsFor(object) ?? (earlier === undefined ? [] : rowsBehind(earlier, object));
    const rows = all.filter(({ refusal }) => refusal === undefined);
    if (rows.length === 0) return all[0]?.refusal === undefined ? undefined : { refusal: all[0].refusal };
    const contents = subject.contents(this.salt);
    const contentsWith = (salt: string) => (salt === this.salt ? contents : subject.contents(salt));
    const isBound = (name: string): boolean => this.#files.some((file) => file.rows.has(name));
    const isBoundElsewhere = this.#leave === null && rows.map(rowName).some(isBound);
    let decision: GivenUp | undefined;
    for (const row of rows) {
      // A row that gains or loses its type is no new decision. Versions up to 0.5.0 have bound every row without one.
      const spellings = [row.type, undefined, ...typesOf(object)].map((type) => rowName({ ...row, type }));
      const isEarlier = row.by === earlier?.by && row.reason === earlier.reason;
      if (spellings.some(isBound)) {
        if (!(await this.#covers(spellings, contentsWith))) continue;
      } else if (isBoundElsewhere) continue;
      else if (isEarlier && isEarlierAboutOther) {
        // The row is bound to no content, so that the next check does not bind it to the other material.
        this.#added.push({ row: rowName(row), object: '', method: '', tag: '' });
        continue;
      } else
        for (const content of contents)
          this.#added.push({ row: rowName(row), object: digestOf(content.name), ...(await content.seal()) });
      if (decision?.isDestroy !== false)
        decision = { by: row.by, reason: row.reason, isDestroy: row.isDestroy === true };
    }
    return decision ?? 'changed';
  }

  /** Call this before the check is recorded, so that no recorded decision lacks its binding. */
  async save(): Promise<void> {
    if (this.#added.length === 0) return;
    const own = this.#files.find(({ path }) => path === this.#path);
    const all = [...[...(own?.bindings.values() ?? [])].flat(), ...this.#added];
    await writeLines(this.#path, 'The decisions', { format: FORMAT, salt: this.salt, total: all.length }, all);
  }

  async #covers(spellings: readonly string[], contentsWith: Subject['contents']): Promise<boolean> {
    for (const { salt, rows, bindings } of this.#files) {
      const row = spellings.find((each) => rows.has(each));
      for (const content of row === undefined ? [] : contentsWith(salt))
        if (!(await content.fitsAny(bindings.get(`${row}/${digestOf(content.name)}`) ?? []))) return false;
    }
    return true;
  }
}

const BINDINGS: FileForm<{ readonly salt: string }, Binding> = {
  isHead: ({ salt }) => typeof salt === 'string',
  isLine: ({ row, object, method, tag }) => [row, object, method, tag].every((field) => typeof field === 'string'),
  length: 'counted',
  remedy:
    'Make sure that the objects in the list for leave may still stay behind. Then delete this file, and check again.',
};

async function readBindings(path: string): Promise<BindingFile> {
  const { head, lines } = await readWhole(path, BINDINGS);
  const bindings = groupBy(lines, ({ row, object }) => `${row}/${object}`);
  return { path, salt: head.salt, rows: new Set(lines.map(({ row }) => row)), bindings };
}

/**
 * Rebuilds the rows of the list for `leave` from a decision that a check has recorded. The record does not say by which
 * name the row referred to the object, so the result has one row for each possible name and type.
 */
function rowsBehind({ by, reason }: Justification, object: NamedObject): readonly NamingRow[] {
  const ids = [...new Set(['', object.id])];
  const names = formsOfObject(object).flatMap((form) => ids.map((id) => ({ form, id })));
  return [undefined, ...typesOf(object)].flatMap((type) => names.map((name) => ({ by, reason, type, ...name })));
}
