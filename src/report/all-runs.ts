/**
 * Shows the latest state of each key after several runs, for `report --all`. A key that one run could not move may have
 * arrived with a later run.
 */

import { createHash } from 'node:crypto';
import { count, time } from '../encoding/quantities.ts';
import { targetKeyOf } from '../journal/journal.ts';
import { KeyNotes } from '../keys/key-notes.ts';
import { isEscrow } from '../plan-model/model.ts';
import type { Overview } from '../standing/overview.ts';
import { outcomeOf, overridesOf, type RunRecord } from '../standing/run-record.ts';
import { type CsvColumns, csvHeading, csvLine, REPORT_COLUMNS, type ReportRow, reportRow } from './csv.ts';
import { deviceTable, KEY_COLUMNS, keyRow, simulatedNote } from './html.ts';
import { itemJson, jsonListLines, summaryJson } from './json.ts';
import { type LatestItem, LatestItems } from './latest-items.ts';
import { type Mapping, type Mappings, mappingsOf } from './mapping.ts';
import { html, type Markup } from './markup.ts';
import { approvalsOfAll, headlineOf, stagesPicture } from './migration-summary.ts';
import { concernTexts, exceptionsOf } from './overview-parts.ts';
import { attention, pageLines, signatureLines, table } from './page.ts';

/** Collects runs, which must be added from the oldest to the newest. */
export class AllRuns {
  readonly latest = new LatestItems();
  readonly records: RunRecord[] = [];
  /** Messages about runs whose journals cannot be read. */
  readonly unreadable: string[] = [];
  readonly #mapped = new Map<string, Mapping>();
  readonly #isMapping: boolean;

  /**
   * `isMapping`: collects only the old and new place of each key, and no states. With 100,000 keys, the states would
   * need most of the memory.
   */
  constructor(isMapping = false) {
    this.#isMapping = isMapping;
  }

  get mappings(): Mappings {
    return { runs: this.records.map(({ run }) => run), keys: this.#mapped.values() };
  }

  /** Reads all keys of the record, so its journal must be open. */
  async add(record: RunRecord): Promise<void> {
    this.records.push(record);
    if (this.#isMapping) {
      // Applications must not be pointed to the escrow device.
      if (isEscrow(record.plan)) return;
      for await (const mapping of mappingsOf(record).keys) {
        const { old_device, old_id, label, class: keyClass, type, new_device } = mapping;
        const identity = JSON.stringify([old_device, old_id, label, keyClass, type, new_device]);
        // The run that brought the key there knows its alias and its CSR. A later run that only found
        // it does not.
        if (mapping.outcome !== 'already there' || !this.#mapped.has(identity)) this.#mapped.set(identity, mapping);
      }
      return;
    }
    await this.latest.add(record);
  }
}

/** The state `migrated` means only that a run has done its work on an item. This says what that work was. */
const resultOf = ({ stored, word }: LatestItem): string => outcomeOf(stored, word);

function targetDeviceOf({ stored, plan }: LatestItem): string | null {
  const serial = targetKeyOf(stored)?.locator.serial;
  return plan.devices.find((device) => device.serial === serial)?.name ?? null;
}

/** These columns follow those of a single run. They tell the rows of one key apart. */
export const ALL_RUNS_COLUMNS: CsvColumns<LatestItem> = { result: resultOf, target_device: targetDeviceOf };

const COLUMNS: CsvColumns<ReportRow & LatestItem> = { ...REPORT_COLUMNS, ...ALL_RUNS_COLUMNS };

export async function* allRunsCsv(all: AllRuns): AsyncIterable<string> {
  yield csvHeading(COLUMNS);
  for (const item of all.latest.all)
    yield csvLine(COLUMNS, { ...reportRow(item.run, item.stored, item.plan), ...item });
}

export async function* allRunsJson({ records, unreadable, latest }: AllRuns): AsyncIterable<string> {
  const listed = records.map((record) => ({
    ...summaryJson(record),
    startedAt: new Date(record.startedAt).toISOString(),
  }));
  yield `{"runs":${JSON.stringify(listed)},"unreadable":${JSON.stringify(unreadable)},"items":[`;
  yield* jsonListLines(latest.all, (item) => ({
    run: item.run,
    ...itemJson(item.stored, item.plan),
    result: resultOf(item),
  }));
  yield ']}';
}

/** Each device once, as the newest run has seen it. A role holds only for one playbook, so none is shown. */
function devicesOf(records: readonly RunRecord[]): Markup {
  const devices = new Map(records.flatMap((record) => record.devices.map((device) => [device.serial, device])));
  return deviceTable([...devices.values()].map((device) => ({ ...device, role: device.name })));
}

export const overrideSentences = (records: readonly RunRecord[]): readonly string[] =>
  records.flatMap((record) =>
    overridesOf(record).map((text) => `In run ${record.run}, the operator overrode the gate: ${text}`),
  );

/** `warnings`: more sentences about what needs attention. */
export async function* allRunsPage(
  all: AllRuns,
  overview: Overview,
  warnings: readonly string[] = [],
): AsyncIterable<string> {
  const { records, latest } = all;
  const overrides = overrideSentences(records);
  const notes = new KeyNotes();
  for (const { stored } of latest.all) if (stored.state === 'migrated') notes.add(stored.item.label, stored.item.notes);
  const list = createHash('sha256');
  for await (const line of allRunsCsv(all)) list.update(`${line}\n`);
  const [first, last] = [records[0], records.at(-1)];
  const period =
    first === undefined || last === undefined ? '' : ` · ${time(first.startedAt)} to ${time(last.startedAt)}`;
  yield* pageLines({
    title: 'The whole migration',
    banner: simulatedNote(overview.simulated)[0],
    subtitle: `The whole migration${period}`,
    sentence: headlineOf(overview),
    shares: stagesPicture(overview),
    sections: [
      [
        'What needs attention',
        attention(
          [...warnings, ...concernTexts(overview)],
          [...new Set([...overrides, ...notes.sentences, ...overview.knowledge])],
        ),
      ],
      ['Who approved what', approvalsOfAll(records, overview)],
      ['Keys that did not simply move', exceptionsOf(overview)],
      ['Devices', devicesOf(records)],
      [
        'Runs',
        table(
          ['Run', 'Started', 'State', 'Keys', 'Done', 'Failed', 'Playbook'],
          records.map(({ run, startedAt, state, counts, plan }) => [
            run,
            time(startedAt),
            state,
            count(counts.total),
            count(counts.migrated + (counts.replaced ?? 0)),
            count(counts.failed + counts.needsAttention),
            plan.playbook,
          ]),
        ),
      ],
    ],
    columns: [...KEY_COLUMNS, 'Run'],
    // A key has a row for each of its copies, and one for its retirement.
    noun: 'row',
    keys: latest.all,
    rowOf: (item) => {
      const { style, cells } = keyRow(item.stored, item.plan, item.word);
      const [device, at] = [targetDeviceOf(item), KEY_COLUMNS.indexOf('State')];
      const named = device === null ? cells : cells.with(at, `${cells[at]} (${device})`);
      return { style, cells: [...named, item.run] };
    },
    closing: [
      'Signatures',
      html`<p>The full list of keys is the output of <code>keyferry report --all --format csv</code>. Its SHA-256 is <code>${list.digest('hex')}</code>.</p>
${signatureLines(['Operator:', 'Witness:', 'Witness:'])}`,
    ],
  });
}
