/** Narrows the state of a migration to the objects that a filter selects. Verdicts still concern all objects. */
import { basename } from 'node:path';
import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import { type Places, placesIn } from '../../gate/assessment/places.ts';
import type { MigrationEdit } from '../../playbook/migration-edit.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import { shownObject } from '../../primitives/keys/other-object.ts';
import type { StoredItem } from '../../records/journal/journal.ts';
import type { FileState } from '../../records/ledger/listed-files.ts';
import type { FollowedMigration } from './followed-migration.ts';
import { HiddenNames } from './hidden-names.ts';
import type { KnownRuns } from './known-runs.ts';
import { type Overview, overviewOf } from './overview.ts';
import type { Ownership } from './ownership.ts';
import { blockOf } from './remedies.ts';
import type { RunRecord } from './run-record.ts';
import { type Standing, standingOf } from './standing.ts';
import type { FilterNotice, ViewFilter } from './view-filter.ts';

/** `filter` is absent if the record has all its items. */
export type FilteredRecord = RunRecord & { readonly filter?: FilterNotice };

const WITHOUT_BLOCK = 'The lines to paste would repeat entries about other keys. To get them, leave out the filter.';

export class FilteredView {
  readonly filter: ViewFilter;
  readonly ownership: Ownership;
  readonly hidden = new HiddenNames();
  /** Has only the objects that are shown. */
  readonly places: Places;
  readonly #known: KnownRuns;
  readonly #all: Places;

  constructor(known: KnownRuns, ownership: Ownership, filter: ViewFilter) {
    this.filter = filter;
    this.ownership = ownership;
    this.#known = known;
    this.#all = placesIn(known.ledger);
    const files = new Set<FileState>();
    const keys = this.#all.keys.filter((key) => {
      const isShown = filter.shows(ownership.ofKey(key.view));
      const paths = ownership.filesOf(key.view, key.substitute?.locator);
      this.hidden.add([...this.#namesOf(key), ...paths.map((path) => basename(path))], !isShown);
      for (const state of isShown ? paths.flatMap((path) => known.ledger.files.stateOf(path) ?? []) : [])
        files.add(state);
      return isShown;
    });
    const objects = this.#all.objects.filter(({ entry: { serial, object } }) => {
      const isShown = filter.shows(ownership.ofObject(serial, object));
      this.hidden.add([shownObject(object)], !isShown);
      return isShown;
    });
    this.places = { keys, objects, unnamed: [], files: [...files] };
  }

  get ledger(): KnownRuns['ledger'] {
    return this.#known.ledger;
  }

  #namesOf({ view, substitute }: AssessedKey): readonly string[] {
    const others = [...this.#known.ledger.names.allNames(view.locator), substitute?.locator ?? []].flat();
    return [shownName(view), view.versionOf ?? '', ...others.map((locator) => shownName({ locator }))];
  }

  documentWith(sentence: string): FilterNotice {
    return { owner: this.filter.owner, wave: this.filter.wave, sentence };
  }

  get document(): FilterNotice {
    const sizeOf = ({ keys, objects, unnamed }: Places): number =>
      unnamed.reduce((sum, each) => sum + each.count, keys.length + objects.length);
    const share = `${count(sizeOf(this.places))} of ${quantity(sizeOf(this.#all), 'object')}`;
    return this.documentWith(`This shows only the objects ${this.filter.words}: ${share}.`);
  }

  overview(): Overview {
    const own = overviewOf(this.#known, this.places);
    const standing = own.standing && this.#withWholeNext(own.standing);
    return {
      ...own,
      filter: this.document,
      sentence: own.total === 0 ? 'No run or check has seen such an object.' : own.sentence,
      knowledge: own.knowledge.map((line) => this.hidden.text(line)),
      concerns: own.concerns.map((concern) => ({ ...concern, text: this.hidden.text(concern.text) })),
      standing,
      // The command for single playbooks selects its keys by itself, so only the whole overview can suggest it.
      next: standing === undefined ? 'overview' : standing.next.command,
    };
  }

  standing(migration: FollowedMigration): Standing {
    return this.#withWholeNext(standingOf(this.#known, migration, { places: this.places }));
  }

  /** A command that suits the shown keys could retire the others too, so the whole migration chooses the next one. */
  #withWholeNext({ migration, tasks }: Standing): Standing {
    const { next } = standingOf(this.#known, migration, { places: this.#all });
    const isTelling = this.#namesOthers(blockOf(tasks, migration));
    const before = [...(isTelling ? [WITHOUT_BLOCK] : []), ...next.before.map((line) => this.hidden.text(line))];
    return {
      migration,
      tasks: tasks.map((task) => ({
        ...task,
        remarks: task.remarks.map((remark) => this.hidden.text(remark)),
        edit: isTelling ? [] : task.edit,
      })),
      next: { ...next, before, purpose: `${next.purpose ?? 'go on'} for the whole migration` },
    };
  }

  /** A block that replaces lines of the file repeats them, also if they are about other keys, owners or waves. */
  #namesOthers(block: MigrationEdit | undefined): boolean {
    const { lines = [], replacedLines = 0 } = block ?? {};
    const isSelecting = (line: string): boolean => replacedLines > 0 && /\b(owner|wave):/.test(line);
    return lines.some((line) => isSelecting(line) || this.hidden.text(line) !== line);
  }

  /** The counts and the state of the result still concern the whole run. */
  record(record: RunRecord): FilteredRecord {
    const { plan } = record;
    const { filter, ownership, hidden } = this;
    const withoutNames = <Value>(value: Value): Value =>
      JSON.parse(JSON.stringify(value), (_name, part) => (typeof part === 'string' ? hidden.text(part) : part));
    const shown = (stored: StoredItem): StoredItem => this.item(stored);
    const { reason, leftovers, held, checks } = record;
    return {
      ...record,
      filter: this.documentWith(`This lists only the items ${filter.words}. Its counts concern the whole run.`),
      ...withoutNames({ reason, leftovers, held, checks }),
      plan: { ...plan, inputs: withoutNames(plan.inputs) },
      async *items(states) {
        for await (const stored of record.items(states))
          if (filter.shows(ownership.ofItem(stored.item, plan))) yield shown(stored);
      },
    };
  }

  /** Returns an item that is shown, without the names of other keys in its sentences. */
  item(stored: StoredItem): StoredItem {
    const { item, reason, error } = stored;
    const cells = Object.entries((item.source.kind === 'key' && item.source.columns) || {});
    const columns = Object.fromEntries(cells.map(([title, text]) => [title, this.hidden.text(text)]));
    const source = cells.length === 0 ? item.source : { ...item.source, columns };
    return {
      ...stored,
      item: { ...item, source, notes: item.notes.map((note) => this.hidden.text(note)) },
      reason: reason && this.hidden.text(reason),
      error: error && { ...error, message: this.hidden.text(error.message), hint: this.hidden.text(error.hint) },
    };
  }
}
