/** Writes the page of a whole migration, for the evidence, `report --all` and `overview`. */

import { createHash } from 'node:crypto';
import { KeyNotes } from '../../device/properties/key-notes.ts';
import { count, time } from '../../primitives/encoding/quantities.ts';
import { isEscrow, itemName } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import type { Overview } from '../status/overview.ts';
import { lastWorkOf, type RunRecord, shownOutcomeOf } from '../status/run-record.ts';
import { wordsOf } from '../status/task-words.ts';
import type { DeviceVerdict } from '../status/verdicts.ts';
import { type AllRuns, allRunsCsv, targetDeviceOf } from './all-runs.ts';
import { auditSummary, missingChecks, verdictSentences } from './audit-summary.ts';
import { deviceTable, KEY_COLUMNS, keyRow, simulatedNote } from './html.ts';
import { decisionTable } from './key-decisions.ts';
import type { LatestItem } from './latest-items.ts';
import { html, type Markup } from './markup.ts';
import { approvalsOfAll, headlineOf, migrationInWords, stagesPicture, WHOLE } from './migration-summary.ts';
import { concernTexts, exceptionsOf } from './overview-parts.ts';
import { ownerChanges } from './owner-changes.ts';
import { attention, bullets, facts, type KeyRow, pageLines, signatureLines, table } from './page.ts';
import { type WaveMember, waveTable } from './wave-table.ts';

export interface PageFacts {
  readonly overview: Overview;
  readonly verdicts: readonly DeviceVerdict[];
  /** The build that writes the page. `code` is the digest of its files, and `commit` is null unless it is a release. */
  readonly build: { readonly version: string; readonly commit: string | null; readonly code: string };
}

/** Each device once, as the newest run has seen it. A role holds only for one playbook, so none is shown. */
function devicesOf(records: readonly RunRecord[]): Markup {
  const devices = new Map(records.flatMap((record) => record.devices.map((device) => [device.serial, device])));
  return deviceTable([...devices.values()].map((device) => ({ ...device, role: device.name })));
}

function runsOf(records: readonly RunRecord[]): Markup {
  return table(
    ['Run', 'Started', 'State', 'Keys', 'Done', 'Failed', 'Playbook'],
    records.map(({ run, startedAt, state, counts, plan }) => [
      run,
      time(startedAt),
      state,
      count(counts.total),
      count(counts.migrated + (counts.replaced ?? 0)),
      count(counts.failed + counts.needsAttention),
      isEscrow(plan) ? `${plan.playbook} (escrow)` : plan.playbook,
    ]),
  );
}

function buildOf({ version, commit, code }: PageFacts['build'], records: readonly RunRecord[]): Markup {
  return facts([
    ['This page', [`keyferry ${version}`]],
    [
      'Commit',
      [commit === null ? 'none, because this is not the unchanged code of a release' : html`<code>${commit}</code>`],
    ],
    ['Digest of the code', [html`<code>${code}</code>`]],
    ['The runs began with', [...new Set(records.map((record) => `keyferry ${record.version}`))]],
  ]);
}

/** A copy for escrow and a retirement are further rows of a key, so they do not count. */
function wavesOf(items: readonly LatestItem[], { standing }: Overview): Markup | null {
  const members: WaveMember[] = [];
  for (const item of items) {
    const { kind, noun } = workOf(item.plan);
    if (noun === 'file' || isEscrow(item.plan) || (kind !== 'move' && kind !== 'replace')) continue;
    members.push({ wave: item.wave, owner: item.owner, result: shownOutcomeOf(item.stored, item.plan, item.word) });
  }
  return waveTable(members, standing?.migration.choices.waves ?? [], [
    ...new Set(['moved', 'replaced', ...members.map(({ result }) => result)]),
  ]);
}

/** Routine notes come last, so that many of them cannot push another note out of the list. */
function notesOf(items: readonly LatestItem[], { overview, verdicts }: PageFacts): Markup {
  const [notable, routine] = [new KeyNotes(), new KeyNotes()];
  for (const { stored } of items) {
    if (stored.state !== 'migrated') continue;
    const { notes, routineNotes = [] } = stored.item;
    for (const [at, note] of notes.entries())
      (routineNotes.includes(at) ? routine : notable).add(itemName(stored.item), [note]);
  }
  const inVerdict = new Set(verdicts.flatMap(verdictSentences));
  const knowledge = overview.knowledge.filter((sentence) => !inVerdict.has(sentence));
  return html`${bullets([...notable.sentences, ...knowledge])}<div class="soft">${bullets(routine.sentences)}</div>`;
}

/** The other tasks of a migration stand under "What needs attention". */
function nextOf({ next, standing, concerns }: Overview): Markup {
  const tasks = standing?.tasks.filter(({ kind }) => concerns.every(({ task }) => task !== kind)) ?? [];
  const sentences =
    standing === undefined ? [] : [...tasks.map((task) => wordsOf(task, standing.migration)), ...standing.next.before];
  return html`${bullets(sentences)}<p>The next command is <code>keyferry ${next ?? ''}</code></p>`;
}

const COLUMNS = [...KEY_COLUMNS, 'Wave', 'Owner', 'Run'];
const STATE = COLUMNS.indexOf('State');

function rowOf(item: LatestItem): KeyRow {
  const { style, cells } = keyRow(item.stored, item.plan, item.word);
  const device = targetDeviceOf(item);
  const named = device === null ? cells : cells.with(STATE, `${cells[STATE]} (${device})`);
  return { style, cells: [...named, item.wave, item.owner, item.run] };
}

/** Returns the positions of the columns that some row fills. The others would only take room. */
function filledColumns(items: readonly LatestItem[]): ReadonlySet<number> {
  const filled = new Set([0]);
  for (const item of items) for (const [at, cell] of rowOf(item).cells.entries()) if (cell !== '') filled.add(at);
  return filled;
}

export async function* allRunsPage(all: AllRuns, pageFacts: PageFacts): AsyncIterable<string> {
  const { records, latest } = all;
  const { overview, verdicts, build } = pageFacts;
  const list = createHash('sha256');
  for await (const line of allRunsCsv(all)) list.update(`${line}\n`);
  const [first] = records;
  const end = records.reduce((last, record) => Math.max(last, lastWorkOf(record)), 0);
  const period = first === undefined ? '' : ` · ${time(first.startedAt)} to ${time(end)}`;
  const waves = wavesOf(latest.all, overview);
  const migration = migrationInWords(overview, records);
  const changes = ownerChanges(all, overview);
  const filled = filledColumns(latest.all);
  const shown = (cells: readonly string[]): readonly string[] => cells.filter((_, at) => filled.has(at));
  yield* pageLines({
    title: migration,
    banner: simulatedNote(overview.simulated)[0],
    subtitle: `${WHOLE}${period}`,
    sentence: `${migration === WHOLE ? '' : `${migration}: `}${headlineOf(overview)}`,
    shares: auditSummary(verdicts, all, overview),
    sections: [
      ['What needs attention', attention([...concernTexts(overview), ...missingChecks(verdicts)], [])],
      ['What comes next', overview.next === null ? '' : nextOf(overview)],
      ['How far the migration has come', overview.total === 0 ? '' : stagesPicture(overview)],
      ['The waves that runs have worked on', waves ?? ''],
      ['Who approved what', approvalsOfAll(all, overview)],
      [
        'What people have decided about particular keys',
        all.decisions === undefined ? '' : decisionTable(all.decisions, overview),
      ],
      ['Keys that did not simply move', exceptionsOf(overview)],
      ['What the owners of applications must change', changes ?? ''],
      ['Devices', devicesOf(records)],
      ['Runs', runsOf(records)],
      ['Notes', notesOf(latest.all, pageFacts)],
      ['The build of keyferry', buildOf(build, records)],
    ],
    columns: shown(COLUMNS),
    // A key has a row for each of its copies, and one for its retirement.
    noun: 'row',
    keys: latest.all,
    rowOf: (item) => {
      const { style, cells } = rowOf(item);
      return { style, cells: shown(cells) };
    },
    closing: [
      'Signatures',
      html`<p>The full list of keys is the output of <code>keyferry report --all --format csv</code>. Its SHA-256 is <code>${list.digest('hex')}</code>.</p>
${signatureLines(['Operator:', 'Witness:', 'Witness:'])}`,
    ],
  });
}
