/**
 * Says which keys a statement covers: those that it selected when keyferry first recorded it. A statement with another
 * text is a new one. One for a single name is bound by identity/row-statements.ts, and one for many keys by
 * identity/first-reading.ts.
 */
import { type DecisionKind, isStatementKind } from '../../playbook/answers/decision-kinds.ts';
import { type KeyRecord, labelHex } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { type FirstReadings, recordFirstReading, type StatedKey } from '../identity/first-reading.ts';
import type { Names } from '../identity/names.ts';
import type { RowStatement, RowStatements } from '../identity/row-statements.ts';
import type { Choices } from '../ledger/current-migration.ts';
import type { KeyView } from '../ledger/entry.ts';
import { type Decision, decisionInWords, valueAmong } from '../plans/decision.ts';
import { namedKey } from '../plans/key-list.ts';
import type { SelectedObject, Selection } from './decisions.ts';

export type AskedKey = Pick<KeyView, 'locator' | 'kcv' | 'versionOf' | 'versions'>;

const asNamed = ({ name = '', value }: Decision): RowStatement => ({ name, text: value });

/** The texts under which first readings are kept. That of the input `elsewhere` is the statement itself. */
const readingOf = (decision: Decision): string => `${decision.kind} for the ${decision.group}: ${wordsOf(decision)}`;
const wordsOf = (decision: Decision): string =>
  decision.by === undefined ? decision.value : decisionInWords(decision);
const readingOfEntry = ({ group, name }: Selection): string => `an entry for the ${group ?? `name ${name}`}`;
const readingOfUnused = (text: string): string => `unused: ${text}`;

export interface DeviceContents {
  readonly serial: string;
  readonly keys: readonly KeyRecord[];
  /** The objects that belong to no key. */
  readonly objects?: readonly SelectedObject[];
}

interface Records {
  readonly names: Names;
  readonly firstReadings: FirstReadings;
  readonly rowStatements: RowStatements;
}

/** leave-bindings.ts also binds `leave` and `destroy` to the content of each object. */
const isBound = ({ kind, group }: Decision): boolean =>
  isStatementKind(kind) || (kind === 'disposition' && group !== undefined);

export class Statements {
  readonly #records: Records;

  constructor(records: Records) {
    this.#records = records;
  }

  /** True unless the input `elsewhere` with this text is older than the key. */
  covers(statement: string, key: AskedKey): boolean {
    return this.#records.firstReadings.covers(statement, statedKey(key), this.#records.names);
  }

  /** False if the decision was first recorded without this key. Ask only about a key that it selects. */
  isAbout(decision: Decision, key: AskedKey): boolean {
    if (decision.group !== undefined) return this.covers(readingOf(decision), key);
    return this.#records.rowStatements.covers(asNamed(decision), statedKey(key));
  }

  isRecorded(decision: Decision, key: AskedKey): boolean {
    if (decision.group !== undefined) return Number.isFinite(this.#records.firstReadings.timeOf(readingOf(decision)));
    return this.#records.rowStatements.has(asNamed(decision), statedKey(key));
  }

  /** True if an entry has selected rows that people may have removed since, or an object that is no key. */
  hasRecorded(selection: Selection): boolean {
    return Number.isFinite(this.#records.firstReadings.timeOf(readingOfEntry(selection)));
  }

  /** Returns the decisions about the key that count. A statement counts only if it covers the key. */
  counting(key: AskedKey, { decisions }: Choices, kind?: DecisionKind): readonly Decision[] {
    const all = kind === undefined ? decisions.about(namedKey(key)) : decisions.of(kind, namedKey(key));
    const covering = all.length === 0 ? all : all.filter((each) => !isBound(each) || this.isAbout(each, key));
    // After a logged use, step 2 needs a new statement, which the screen adds below the earlier ones.
    const unused = covering.filter((each) => each.kind === 'unused');
    const newest = unused.findLast(({ group }) => group === undefined) ?? unused.at(-1);
    return unused.length < 2 ? covering : covering.filter((each) => each.kind !== 'unused' || each === newest);
  }

  /** Returns the statement that a decision makes about this very key. */
  ownOf(kind: 'elsewhere' | 'unused', key: AskedKey, choices: Choices): string | undefined {
    return valueAmong(this.counting(key, choices, kind), kind);
  }

  /** Like `ownOf`, but the input for the whole migration counts too. */
  of(kind: 'elsewhere' | 'unused', key: AskedKey, choices: Choices): string | undefined {
    const general = kind === 'elsewhere' ? choices.statement : choices.unused;
    const reading = kind === 'unused' && general !== undefined ? readingOfUnused(general) : general;
    return this.ownOf(kind, key, choices) ?? (reading !== undefined && this.covers(reading, key) ? general : undefined);
  }

  /** Binds the statements that are new to the keys that a device has now. `general` are the inputs `elsewhere`. */
  async bind(
    home: string,
    { serial, keys, objects = [], rank }: DeviceContents & { readonly rank: number },
    general: readonly (string | undefined)[],
    migrations: readonly Choices[],
  ): Promise<void> {
    const readings = new Map<string, KeyRecord[]>();
    const ofGroups = new Map<string, string>();
    const named: (readonly [RowStatement, StatedKey])[] = [];
    for (const { decisions } of migrations)
      for (const key of decisions.isEmpty ? [] : keys) {
        for (const selection of decisions.selectionsOf(namedKey(key)))
          if (selection.group !== undefined) readings.set(readingOfEntry(selection), []);
        for (const decision of decisions.about(namedKey(key))) {
          const { kind, group } = decision;
          if (!isBound(decision) || (kind === 'trust-statement' && key.class !== 'private')) continue;
          if (group === undefined) named.push([asNamed(decision), statedKey(key)]);
          else {
            addTo(readings, readingOf(decision), key);
            ofGroups.set(readingOf(decision), wordsOf(decision));
          }
        }
      }
    // The ledger forgets such an object when a check no longer finds it, and its entry must not become a mistake then.
    for (const { decisions } of migrations)
      for (const selection of objects.flatMap((object) => decisions.selectionsOf(object)))
        readings.set(readingOfEntry(selection), []);
    const unused = migrations.map((choices) => choices.unused && readingOfUnused(choices.unused));
    const ofAll = [...general, ...unused].flatMap((statement) => (statement ? [[statement, keys] as const] : []));
    const present = new Map<string, readonly KeyRecord[]>([...ofAll, ...readings]);
    const { firstReadings, names } = this.#records;
    const recorded = firstReadings.statementsAbout(names.serialsOf(serial));
    for (const [statement, selected] of present) {
      // An entry that has lost its place to the same words about the same keys was only renamed, and gains no key.
      const words = recorded.includes(statement) ? undefined : ofGroups.get(statement);
      const former = recorded.filter((each) => words && !present.has(each) && `: ${each}`.endsWith(`: ${words}`));
      const inherited = selected.filter((key) => former.some((each) => this.covers(each, key)));
      await recordFirstReading(home, { serial, statement, rank }, inherited.length > 0 ? inherited : selected);
      if (inherited.length > 0) await firstReadings.add(home, { serial, statement });
    }
    await this.#records.rowStatements.bind(home, named, rank);
  }
}

export function statedKey({ locator, kcv, versionOf, versions }: AskedKey): StatedKey {
  if ((versionOf ?? versions) === undefined) return { locator, kcv, hasVersions: false };
  const label = versionOf === undefined ? locator.label : labelHex(versionOf);
  return { locator: { ...locator, id: '', label }, kcv: null, hasVersions: true };
}
