/**
 * Says to which owner and wave each object and file belongs. The present list of keys decides. The row that a run has
 * recorded counts only for an object that no present list names.
 */
import { isPublicObject } from '../../device/adapter.ts';
import { formsOfKey, formsOfName } from '../../primitives/keys/key-name.ts';
import { isOtherKcv, type KeyRef, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../primitives/lists-by-key.ts';
import type { Sighting } from '../../records/identity/names.ts';
import type { KeyView, ObjectEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import type { KeyWhereabouts } from '../../records/ledger/whereabouts.ts';
import { type Moment, rankOf } from '../../records/order/moment.ts';
import { type NamedObject, namedKey } from '../../records/plans/key-list.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';
import { type Membership, membershipIn, type RecordedRows } from './recorded-rows.ts';
import type { SuccessorFiles } from './successor-files.ts';

type Key = Pick<KeyView, 'locator' | 'kcv' | 'versionOf' | 'versions'>;

const NOBODY: Membership = { wave: '', owner: '' };

export class Ownership {
  readonly #ledger: Ledger;
  readonly #recorded: RecordedRows;
  readonly #successorFiles: SuccessorFiles;
  /** The recorded rows, by the `locatorName` that their keys have today. */
  #rows: ReadonlyMap<string, readonly (Sighting & Membership)[]> | undefined;
  /** The private keys, by their serial number and id. */
  #pairs: ReadonlyMap<string, readonly KeyWhereabouts[]> | undefined;
  /** The keys, by the paths of their files and by the forms of their names. */
  #keysOfFiles: Map<string, KeyWhereabouts[]> | undefined;

  constructor(ledger: Ledger, recorded: RecordedRows, successorFiles: SuccessorFiles) {
    this.#ledger = ledger;
    this.#recorded = recorded;
    this.#successorFiles = successorFiles;
  }

  /** `key` has its present name. */
  ofKey(key: Key): Membership {
    const { whereabouts } = this.#ledger;
    const { locator } = key;
    // The row is about the key that has taken this name.
    const isDisplaced = whereabouts.find(key) === undefined && whereabouts.findOrNamesake(key) !== undefined;
    const own = (isDisplaced ? undefined : this.#listed(locator.serial, namedKey(key))) ?? this.#recordedRow(key);
    if (own !== undefined) return own;
    const old = whereabouts.originOf(locator) ?? whereabouts.predecessorOf(locator);
    return (old && (this.#listed(old.locator.serial, namedKey(old)) ?? this.#recordedRow(old))) ?? NOBODY;
  }

  /** A certificate or public key without a row belongs to the key with its id. */
  ofObject(serial: string, { kind, id, label }: Pick<ObjectEntry['object'], 'kind' | 'id' | 'label'>): Membership {
    const listed = this.#listed(serial, { class: kind, id, label });
    if (listed !== undefined) return listed;
    const [recorded] = this.#rowsByName.get(objectPlace({ serial, class: kind, id, label })) ?? [];
    if (recorded !== undefined || id === '' || !isPublicObject({ kind })) return recorded ?? NOBODY;
    this.#pairs ??= groupBy(
      [...this.#ledger.whereabouts.keys()].filter(({ locator }) => locator.class === 'private'),
      ({ locator }) => `${locator.serial}/${locator.id}`,
    );
    const [key, ...others] = this.#pairs.get(`${serial}/${id}`) ?? [];
    return key === undefined || others.length > 0 ? NOBODY : this.ofKey(key);
  }

  ofItem({ source }: Pick<PlanItem, 'source'>, plan: PlanHead): Membership {
    if (source.kind === 'file') return this.ofFile(source.path, source.row?.values.key);
    const { record, otherHalf } = source;
    return this.ofRecorded({ ...record, otherHalf }, plannedMoment(plan), membershipIn(source));
  }

  /** For an object with the name that it had at this moment. `then` counts if another key has taken the name since. */
  ofRecorded(record: Key & Pick<KeyRef, 'otherHalf'>, moment: Moment, then: Membership): Membership {
    const { serial, class: kind, id, label } = record.locator;
    if (kind === 'certificate' || kind === 'data' || kind === 'public-key')
      return this.ofObject(serial, { kind, id, label });
    const rank = rankOf(moment);
    const { locator, displacedAt } = this.#ledger.names.trace({ locator: record.locator, kcv: record.kcv, rank });
    if (displacedAt !== undefined) return then;
    const key = { ...record, locator };
    const pair = kind === 'public' ? this.#privateKeyOf(locator, record.otherHalf, rank) : undefined;
    return this.ofKey(pair ?? this.#ledger.whereabouts.find(key) ?? key);
  }

  /** `keyName` is the cell of the manifest. It counts only for a file that no list names any more. */
  ofFile(path: string, keyName = ''): Membership {
    this.#keysOfFiles ??= this.#indexFiles();
    const index = this.#keysOfFiles;
    const named = formsOfName(keyName).flatMap((form) => index.get(form) ?? []);
    const keys = index.get(this.#ledger.files.pathOf(path)) ?? (named.length === 1 ? named : []);
    const all = keys.map((key) => this.ofKey(key));
    const owners = new Set(all.map(({ owner }) => owner).filter(Boolean));
    return { wave: all[0]?.wave ?? '', owner: [...owners].join('; ') };
  }

  /** Returns the waves that the keys of a run had then, or undefined if the run had no list or no key. */
  wavesOf(run: string): ReadonlySet<string> | undefined {
    return this.#recorded.wavesOf(run);
  }

  /** Returns the paths of the listed files of a key, and the certificate of its successor. */
  filesOf(key: Key, successor: Locator | undefined): readonly string[] {
    const listed = this.#ledger.namesFiles ? this.#ledger.filesOf(key).map(({ path }) => path) : [];
    const certificate = successor && this.#successorFiles.of(successor).certificate;
    return certificate ? [...listed, certificate] : listed;
  }

  #indexFiles(): Map<string, KeyWhereabouts[]> {
    const index = new Map<string, KeyWhereabouts[]>();
    const old = new Set(this.#ledger.oldDevices.map(({ device }) => device.serial));
    for (const key of this.#ledger.whereabouts.keys()) {
      if (!old.has(key.locator.serial) || key.locator.class === 'public') continue;
      for (const name of [...this.filesOf(key, key.successor?.locator), ...formsOfKey(key.locator)])
        addTo(index, name, key);
    }
    return index;
  }

  #privateKeyOf(publicKey: Locator, name: Pick<Locator, 'id' | 'label'> | undefined, rank: number): Key | undefined {
    const { whereabouts, names } = this.#ledger;
    const present = names.presentName({ ...publicKey, ...name, class: 'private' }, rank);
    return whereabouts.find({ locator: present }) ?? whereabouts.privateKeyOf(publicKey, name);
  }

  #listed(serial: string, name: NamedObject): Membership | undefined {
    for (const choices of this.#ledger.choicesOf(serial)) {
      const owner = choices.ownerOf(name);
      if (owner !== undefined) return { wave: choices.waveOf(name) ?? '', owner };
    }
    return undefined;
  }

  #recordedRow({ locator, kcv }: Key): Membership | undefined {
    return this.#rowsByName.get(locatorName(locator))?.findLast((row) => !isOtherKcv(row.kcv, kcv));
  }

  get #rowsByName(): ReadonlyMap<string, readonly (Sighting & Membership)[]> {
    this.#rows ??= groupBy([...this.#recorded.rows], (row) => {
      if (row.locator.class !== 'secret' && row.locator.class !== 'private') return objectPlace(row.locator);
      const { locator, displacedAt } = this.#ledger.names.trace(row);
      return displacedAt === undefined ? locatorName(locator) : '';
    });
    return this.#rows;
  }
}

const objectPlace = ({ serial, class: kind, id, label }: NamedObject & { readonly serial: string }): string =>
  [serial, kind, id, label].join(' ');
