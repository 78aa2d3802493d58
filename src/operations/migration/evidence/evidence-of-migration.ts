/** Collects the files and the sentences for the evidence of a whole migration. */

import { isEditedSince } from '../../../gate/assessment/open-keys.ts';
import { groundsInWords } from '../../../gate/grounds.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { inBlocks, type NewFile } from '../../../primitives/storage/write-file.ts';
import { storedRecords } from '../../project/read-ledger.ts';
import { type AllRuns, allRunsCsv } from '../../report/all-runs.ts';
import { allRunsPage } from '../../report/all-runs-page.ts';
import { overrideSentences } from '../../report/audit-summary.ts';
import { overviewJson } from '../../report/overview-parts.ts';
import type { KnownRuns } from '../../status/known-runs.ts';
import { overviewOf } from '../../status/overview.ts';
import type { RunRecord } from '../../status/run-record.ts';
import {
  deviceVerdicts,
  doubtsAboutOthers,
  editedSentence,
  foundSentence,
  futureSentences,
  runsAfter,
} from '../../status/verdicts.ts';
import { type CheckRow, checkJson, checkReport, checkRow } from '../check/check-report.ts';
import { runningBuild } from './build.ts';
import { type JournalProof, OVERVIEW, PROOF, RUNS, runFiles, type Subject } from './evidence.ts';

/** Sentences for the screen, for VERIFY.txt and for the JSON record. */
export interface MigrationState {
  /** The checks that found no object for which their device was needed. */
  readonly checks: readonly string[];
  /** A check is missing, outdated or simulated, or it has found objects that need their device. */
  readonly warnings: readonly string[];
  readonly overrides: readonly string[];
}

export function stateOf(known: KnownRuns): MigrationState {
  const checks: string[] = [];
  const warnings = [...doubtsAboutOthers(known.ledger), ...futureSentences(known.records)];
  const verdicts = deviceVerdicts(known);
  if (verdicts.length === 0) warnings.push('No check is recorded, so nothing here shows that a device can go.');
  for (const { device: name, check, laterRuns: later, isEdited } of verdicts) {
    if (check === null) {
      warnings.push(`No check of ${name} is recorded, so nothing here shows that it can go.`);
      continue;
    }
    const { open, simulated } = check;
    (open === 0 ? checks : warnings).push(foundSentence(check, name));
    if (open === 0) checks.push(...groundsInWords(check.grounds));
    checks.push(...check.notes);
    if (simulated.length > 0)
      warnings.push(`The check of ${name} has read simulated devices: ${simulated.join(', ')}.`);
    if (isEdited) warnings.push(editedSentence(name));
    if (later.length > 0)
      warnings.push(`The check of ${name} is outdated, because these runs have worked since: ${later.join(', ')}.`);
  }
  return { checks, warnings, overrides: overrideSentences(known.records) };
}

/** The items of `record` can be read until `close` is called. */
export interface OpenRun {
  readonly record: RunRecord;
  readonly proof: JournalProof;
  close(): Promise<void>;
}

interface Migration {
  readonly home: string;
  readonly known: KnownRuns;
  readonly all: AllRuns;
  readonly state: MigrationState;
  readonly openRun: (run: string) => Promise<OpenRun>;
}

/** Opens one run after the other, so that only one record is in memory. */
export async function* migrationFiles({ home, known, all, state, openRun }: Migration): AsyncIterable<NewFile> {
  const found = overviewOf(known);
  // These files are the evidence that the overview suggests.
  const overview = found.next?.startsWith('evidence') ? { ...found, next: null } : found;
  const page = allRunsPage(all, { overview, verdicts: deviceVerdicts(known), build: await runningBuild() });
  yield { name: 'report.html', content: inBlocks(page) };
  // The page names the SHA-256 of this list.
  yield { name: 'keys.csv', content: inBlocks(allRunsCsv(all)) };
  all.latest.clear();
  yield jsonFile(OVERVIEW, {
    ...overviewJson(overview, { items: true, carried: '', decisions: all.decisions }),
    ...state,
  });
  yield* checkFiles(home, known);
  for (const seen of known.records) {
    const { record, proof, close } = await openRun(seen.run);
    try {
      if (record.sessions.length !== seen.sessions.length || record.checks.length !== seen.checks.length)
        throw changedMeanwhile(`Run ${seen.run}`);
      for await (const { name, content } of runFiles(record, proof))
        yield { name: `${RUNS}/${seen.run}/${name}`, content };
    } finally {
      await close();
    }
  }
}

const changedMeanwhile = (what: string): KeyferryError =>
  new KeyferryError('run-held', `${what} has changed while keyferry read it. Nothing was written.`, {
    hint: 'Write the evidence again when no other command is running.',
  });

const jsonFile = (name: string, value: WithItems): NewFile => ({ name, content: inBlocks(jsonLines(value)) });

type WithItems = Readonly<Record<string, unknown>> & { readonly items?: readonly object[] };

function* jsonLines({ items = [], ...rest }: WithItems): Iterable<string> {
  yield JSON.stringify({ ...rest, items: [] }).slice(0, -']}'.length);
  for (const [index, item] of items.entries()) yield `${index === 0 ? '' : ','}${JSON.stringify(item)}`;
  yield ']}';
}

/** The stored record of a check has a salt and fingerprints, so the folder gets only its report. */
async function* checkFiles(home: string, { ledger, records }: KnownRuns): AsyncIterable<NewFile> {
  let number = 0;
  const stored = await storedRecords(home, ledger, (error) => {
    throw error;
  });
  // If several computers have checked a device, the last record counts.
  const checks = stored.filter(({ head }) => head.kind === 'check');
  for (const { head, lines } of new Map(checks.map((record) => [record.head.device.serial, record])).values()) {
    const check = ledger.checks.get(head.device.serial);
    // A check with swapped names is no part of the migration, nor is that of a device which was restored since.
    if (check === undefined && ledger.devices.get(head.device.serial)?.isLeaving !== true) continue;
    if (check?.at !== head.at) throw changedMeanwhile(`The check of ${head.device.name}`);
    const rows: CheckRow[] = [];
    for await (const { result, ...object } of lines())
      if (result !== undefined) rows.push(checkRow({ ...object, result }));
    const report = checkReport(head, rows, ledger);
    number += 1;
    yield jsonFile(`checks/${number}-${head.device.name.replace(/[^\w.-]/g, '_')}.json`, {
      ...checkJson(report),
      devices: [head.device, ...head.others],
      laterRuns: runsAfter(check, records),
      editedSince: isEditedSince(check, ledger),
      items: report.groups.flatMap((group) => group.rows),
    });
  }
}

export const subjectOfMigration = ({ checks, warnings, overrides }: MigrationState): Subject => ({
  opening: `This folder shows a whole migration with keyferry. report.html is for reading.
${OVERVIEW} and keys.csv say where each object is. The folder "checks" has the
last check of each old device, and "${RUNS}" has the record of every run.

${[...warnings, ...checks, ...overrides].map(listItem).join('\n')}`,
  approvals: `Each .txt file in a folder "approvals" is a statement that an approver signed.
It must name the same run and plan as the file ${PROOF} of its run.
A statement without a run must name the migration-plan of that file.`,
  noApprovals: 'Nobody: no playbook needed an approval.',
  journal: `Each ${PROOF} has the hash of the last entry in the journal of its run.`,
});

/** Auditors run the indented lines of VERIFY.txt, so no text of an operator may begin such a line. */
const listItem = (text: string): string =>
  `- ${text.replace(/[\s\p{Cc}]+/gu, ' ').replace(/(.{1,76})(?: |$)/g, '$1\n  ')}`.trimEnd();
