/** Writes the record of a run as an HTML page for people: what happened, what needs attention, and every key. */

import { createHash } from 'node:crypto';
import { KeyNotes } from '../../device/properties/key-notes.ts';
import { isMissed, missedCount } from '../../plan/selection/missed-keys.ts';
import { count, keys, time } from '../../primitives/encoding/quantities.ts';
import { keyKind, locatorName } from '../../primitives/keys/key-record.ts';
import { VERIFY_CHECK } from '../../records/journal/entry.ts';
import type { StoredItem } from '../../records/journal/journal.ts';
import {
  destructionsOf,
  lastingFactsOf,
  lastingPhrases,
  makesCopies,
  withLastingReason,
} from '../../records/ledger/lasting-facts.ts';
import { Ledger } from '../../records/ledger/ledger.ts';
import { addRun } from '../../records/ledger/run-facts.ts';
import { isEnding, readReason } from '../../records/plans/causes.ts';
import { itemName, type PlanHead } from '../../records/plans/model.ts';
import {
  FOR_PEOPLE,
  isForPeople,
  nothingToDo,
  nounOf,
  outcomeWord,
  shownOutcome,
  TRIAL,
  workOf,
} from '../../records/plans/work.ts';
import type { FilteredRecord } from '../status/filtered-view.ts';
import { type Overview, overviewOf } from '../status/overview.ts';
import {
  isOver,
  machineEvents,
  nothingLeft,
  overridesOf,
  presentReason,
  type RunRecord,
  shownOutcomeOf,
  shownSkips,
  targetOf,
  verificationsOf,
  type WorkSession,
} from '../status/run-record.ts';
import { isAboutWholePlan } from '../status/signed-plans.ts';
import { filterArguments } from '../status/view-filter.ts';
import { type Course, courseChart, type Share } from './charts.ts';
import { csvReport } from './csv.ts';
import { publicResult } from './guessable.ts';
import { keyList, PRINTED_KEYS } from './key-list.ts';
import { type Content, html, type Markup } from './markup.ts';
import { concernTexts, exceptionsOf } from './overview-parts.ts';
import {
  attention,
  facts,
  type KeyRow,
  labelOf,
  NOT_RECORDED,
  pageLines,
  signatureLines,
  table,
  withoutOwnName,
} from './page.ts';
import { targetUri } from './target-uri.ts';

/** The facts about all keys that the page needs. They are collected in a single pass over the keys. */
interface KeyFacts extends Course {
  readonly rows: KeyRow[];
  readonly failed: StoredItem[];
  /** The notes of the plan about the keys that have arrived. */
  readonly notes: KeyNotes;
  /** The number of keys that were compared with their sources when they arrived. */
  compared: number;
  /** The `locatorName` of every key that is not in `failed`. */
  readonly others: Set<string>;
  /** SHA-256 of the CSV report, hex. */
  readonly listSha256: string;
}

export const KEY_COLUMNS = [
  'Label',
  'Type',
  'State',
  'Source id',
  'Target id',
  'KCV',
  'Compared by',
  'Why',
  'URI',
] as const;

export function keyRow(stored: StoredItem, plan: PlanHead, word: string | null = null): KeyRow {
  const { item, reason, error, verification } = publicResult(stored);
  const record = item.source.kind === 'key' ? item.source.record : null;
  const locator = targetOf(stored)?.locator;
  const outcome = shownOutcomeOf(stored, plan, word);
  return {
    style: outcome === 'non-exportable' ? 'cannot-leave' : outcome.replaceAll(' ', '-'),
    cells: [
      labelOf(item),
      record === null ? 'file' : keyKind(record),
      outcome,
      record?.locator.id ?? '',
      typeof locator === 'object' && locator !== null && 'id' in locator ? String(locator.id) : '',
      record?.kcv ?? '',
      verification === null ? '' : `${verification.method} (${verification.result})`,
      withoutOwnName(readReason(reason ?? error?.message).text, item),
      targetUri(stored, plan) ?? '',
    ],
  };
}

async function factsOf(record: RunRecord): Promise<KeyFacts> {
  const found: KeyFacts = {
    rows: [],
    failed: [],
    notes: new KeyNotes(nounOf(record.plan)),
    arrivals: [],
    failures: [],
    compared: 0,
    others: new Set(),
    listSha256: '',
  };
  const destructions = destructionsOf(record);
  /** Passes the keys to the CSV report and collects the facts at the same time, so that the keys are read only once. */
  async function* items(): AsyncIterable<StoredItem> {
    for await (const stored of record.items()) {
      addKey(found, withLastingReason(stored, record.plan, destructions), record.plan);
      yield stored;
    }
  }
  const list = createHash('sha256');
  for await (const line of csvReport({ ...record, items })) list.update(`${line}\n`);
  return { ...found, listSha256: list.digest('hex') };
}

function addKey(found: KeyFacts, stored: StoredItem, plan: PlanHead): void {
  const { rows, failed, arrivals, failures, others } = found;
  const { state, at, verification, item } = stored;
  if (state === 'migrated' && verification?.result === 'same') found.compared += 1;
  if (state === 'migrated') found.notes.add(itemName(item), item.notes);
  const isFailure = state === 'failed' || state === 'needs-attention';
  const isMissing = isFailure || isMissed(plan, stored);
  rows.push(keyRow(stored, plan, outcomeWord(plan)));
  if (isMissing && failed.length < PRINTED_KEYS) failed.push(stored);
  else if (item.source.kind === 'key') others.add(locatorName(item.source.record.locator));
  if (at !== null && isFailure) failures.push(at);
  if (at !== null && (state === 'migrated' || state === 'replaced')) arrivals.push(at);
}

const ENDINGS: Readonly<Record<string, string>> = {
  done: '',
  failed: 'The run failed: ',
  cancelled: 'The run was cancelled: ',
};

function sentence(record: RunRecord): string {
  const { counts, skippedBy, state, isOwned, plan } = record;
  const idle = state === 'done' && missedCount(plan, skippedBy) === 0 ? nothingLeft(record) : null;
  if (idle !== null) return idle;
  const word = shownOutcome(plan);
  const { noun, undoes } = workOf(plan);
  const bad = counts.failed + counts.needsAttention + missedCount(plan, skippedBy);
  const { replaced = 0 } = counts;
  if (state === 'rolled-back') {
    const stay = counts.migrated + replaced + counts.needsAttention;
    const left = stay === 0 ? '' : `, and ${keys(stay)} ${stay === 1 ? 'stays' : 'stay'} on the target`;
    if (noun === 'file')
      return `The run was rolled back: ${keys(counts.rolledBack ?? 0, noun)} ${undoes === 'files' ? 'have their old content again' : 'lost their results'}${stay === 0 ? '' : `, and ${keys(stay, noun)} stay as they are`}.`;
    if (undoes === 'usage')
      return `The run was rolled back: ${keys(counts.rolledBack ?? 0)} can be used again as before${stay === 0 ? '' : `, and ${keys(stay)} cannot`}.`;
    if (!makesCopies(plan) && plan.effects?.some(({ attribute }) => attribute !== undefined))
      return `The run was rolled back for ${keys(counts.rolledBack ?? 0)}${stay === 0 ? '' : `, but not for ${keys(stay)}`}.`;
    const fate = record.leftovers.some(isEnding) ? 'deleted or scheduled for deletion' : 'deleted';
    return `The run was rolled back: the objects that it had created for ${keys(counts.rolledBack ?? 0)} were ${fate}${left}.`;
  }
  const total = keys(counts.total, noun);
  const successors =
    replaced === 0 ? [] : [`${count(replaced)} of ${total} ${replaced === 1 ? 'was' : 'were'} replaced`];
  const done = word === null ? 'moved' : `${counts.migrated === 1 ? 'was' : 'were'} ${word}`;
  const copies = replaced > 0 && counts.migrated === 0 ? [] : [`${count(counts.migrated)} of ${total} ${done}`];
  const moved = counts.total === 0 ? `there were ${nothingToDo(plan)}` : [...copies, ...successors].join(', ');
  const good = state === 'done' ? ', and nothing failed' : '';
  const end = bad === 0 ? good : `, and ${keys(bad, noun)} ${bad === 1 ? 'needs' : 'need'} attention`;
  const text = `${isOwned && !isOver(state) ? 'so far, ' : (ENDINGS[state] ?? `The run is not finished (${state}): `)}${moved}${end}.`;
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}`;
}

/** `total` is the number of all failed keys, including those that are not in `failed`. */
function failedKeys(failed: readonly StoredItem[], total: number, plan: PlanHead): Markup | '' {
  const listed = failed.map((stored) => {
    const { cells } = keyRow(stored, plan);
    const [label = '', type = '', state = '', id = ''] = cells;
    const why = cells[KEY_COLUMNS.indexOf('Why')] ?? '';
    return { group: why === '' ? state : `${state} (${why})`, cells: [label, type, id] };
  });
  return keyList(['Label', 'Type', 'Id'], listed, { total, noun: nounOf(plan) });
}

/** Nobody may read "Nothing." while keys stay behind, nor take the failures of other runs for those of this one. */
function concernsBeside({ run }: RunRecord, whole: Overview): readonly Content[] {
  const texts = concernTexts(whole, run);
  if (texts.length === 0 || whole.runs < 2) return texts;
  if (run === whole.newestRun)
    return [html`<b>In the whole migration, after all ${count(whole.runs)} runs:</b>`, ...texts];
  return [
    html`Later runs exist, and the whole migration has ${keys(texts.length, 'open point')}. Next: <code>keyferry overview</code>`,
  ];
}

function attentionOf(record: RunRecord, { failed, notes: keyNotes }: KeyFacts, whole: Overview | null): Markup {
  const { counts, leftovers, held, checks, plan, state, isOwned } = record;
  const verified = verificationsOf(record).at(-1);
  const problems = [
    ...(state === 'done' || state === 'rolled-back' || isOwned
      ? []
      : [`The run is ${[state, presentReason(record) ?? []].flat().join(': ')}.`]),
    ...(counts.pending > 0 && !isOwned ? [`${keys(counts.pending)} were not processed.`] : []),
    ...(verified !== undefined && verified.different > 0 && counts.needsAttention > 0
      ? [
          `The comparison of ${time(verified.at)} found ${keys(verified.different)} missing or different. Do not rely on them.`,
        ]
      : []),
    ...checks
      .filter(({ name, result }) => result === 'failed' && name !== VERIFY_CHECK)
      .map(({ name, at }) => `The check "${name}" failed at ${time(at)}.`),
    ...leftovers.map(
      ({ device, object, reason }) =>
        `${device === 'file' ? 'Still there' : `Still on ${device}`}: ${object} (${reason}).`,
    ),
    ...overridesOf(record).map((text) => `The operator overrode the gate, and said: ${text}`),
    ...(whole === null ? [] : concernsBeside(record, whole)),
  ];
  const notes = [
    ...(whole === null || whole.runs < 2
      ? []
      : [
          `This page is about one of ${count(whole.runs)} runs. For the state of all keys after all runs: keyferry report --all --format html --out all.html`,
        ]),
    ...held.map(({ device, object }) => `On ${device} until the run ends: ${object}.`),
    ...keyNotes.sentences,
    ...machineEvents(record, time),
  ];
  return attention(
    problems,
    notes,
    failedKeys(failed, counts.failed + counts.needsAttention + missedCount(plan, record.skippedBy), plan),
  );
}

const EXPOSED_IN_RUN = {
  key: 'Key bytes were',
  file: 'The content of the files was',
  object: 'The values of data objects were',
} as const;

function plaintextOf(plan: PlanHead): Markup {
  const here = `${EXPOSED_IN_RUN[nounOf(plan)]} in plaintext on the operator’s computer during this run.`;
  return html`<div class="verdict"><p>${isForPeople(plan) ? FOR_PEOPLE : here}</p></div>`;
}

export function simulatedNote(names: readonly string[]): readonly string[] {
  const last = names.at(-1);
  if (last === undefined) return [];
  const subject = names.length === 1 ? `${last} is` : `${names.slice(0, -1).join(', ')} and ${last} are`;
  return [`${subject} simulated, so this is a rehearsal, not a real migration.`];
}

function courseOf(record: RunRecord, found: KeyFacts): Markup {
  const { sessions, startedAt } = record;
  const pauses = sessions.length > 1 ? `, ${sessions.length - 1} ${sessions.length === 2 ? 'pause' : 'pauses'}` : '';
  const end = sessions.at(-1)?.endedAt ?? null;
  const failures = found.failures.length === 0 ? '' : html`, <span class="bad">failures in red</span>`;
  return html`<figure><p class="scale">${keys(found.arrivals.length, nounOf(record.plan))} ${shownOutcome(record.plan) ?? 'arrived'}${failures}</p>${courseChart(record, found)}<figcaption><span>${time(startedAt)}</span>
<span>${Math.round(record.seconds * 10) / 10} s of work${pauses}</span><span>${end === null ? 'no end recorded' : time(end)}</span></figcaption></figure>`;
}

function runFacts({ run, plan, sessions, helpers, version }: RunRecord): Markup {
  const person = ({ operator, host, startedAt }: WorkSession): string =>
    `${operator ?? NOT_RECORDED} on ${host ?? `a host that was ${NOT_RECORDED}`}, ${time(startedAt)}`;
  const people = [...sessions.map(person), ...helpers.map((helper) => `${person(helper)} (worker)`)];
  const inputs = Object.entries(plan.inputs).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
  return facts([
    ['Run', [run]],
    ['Playbook', [`${plan.playbook}: ${plan.title}`]],
    ['Inputs', inputs.length === 0 ? ['none'] : inputs],
    ['Plan digest', [plan.digest]],
    ['Digest of the migration’s plan', plan.migrationPlan === undefined ? [] : [plan.migrationPlan.digest]],
    ['Operator', people.length === 0 ? [NOT_RECORDED] : people],
    ['keyferry', [version]],
  ]);
}

export function deviceTable(devices: RunRecord['devices']): Markup {
  const rows = devices.map(({ role, name, label, manufacturer, model, firmware, serial, trust }) => [
    role === name ? name : `${name} (${role})`,
    label,
    model === null ? NOT_RECORDED : `${manufacturer} ${model}`.trim(),
    firmware === null ? NOT_RECORDED : firmware || 'none',
    serial,
    trust,
  ]);
  return table(['Device', 'Token', 'Model', 'Firmware', 'Serial number', 'Kind'], rows);
}

function approvalsOf(record: RunRecord): Markup {
  const { approvals, signatures } = record;
  if (approvals.records.length === 0) return html`<p>The playbook needed no approval.</p>`;
  const rows = approvals.records.map(({ request, state, approvers }) => [
    isAboutWholePlan(record, request.nonce) ? 'the plan of the migration' : request.step,
    state,
    `${approvers.length} of ${request.quorum}`,
    signatures
      .filter(({ nonce }) => nonce === request.nonce)
      .map(({ approver, at, keySha256 }) => `${approver}, ${time(at)}, key ${keySha256.slice(0, 16)}`)
      .join('; '),
  ]);
  return table(['Step', 'State', 'Signatures', 'Signed by'], rows);
}

function verifiedOf(record: RunRecord, { compared }: KeyFacts): Markup {
  const rows = verificationsOf(record).map(({ at, same, different, notCompared, replaced = 0 }) => [
    time(at),
    count(same),
    count(different),
    count(notCompared + replaced),
  ]);
  const { kind, isComparable } = workOf(record.plan);
  if (kind === 'try' || kind === 'rotate')
    return html`<p>${kind === 'try' ? `${TRIAL} ` : ''}${count(compared)} of ${keys(record.counts.migrated)} had the same material as their sources.</p>`;
  const { counts, skippedBy } = record;
  const hasCopies = counts.migrated + counts.needsAttention + skippedBy.alreadyThere > 0;
  if (!isComparable || (rows.length === 0 && !hasCopies))
    return html`<p>No key was moved, so there is nothing to compare.</p>`;
  const arrived =
    compared === 0
      ? ''
      : html`<p>The run compared ${count(compared)} of ${keys(record.counts.migrated, nounOf(record.plan))} with the source on arrival: all the same.</p>`;
  if (rows.length === 0)
    return html`${arrived}<p>Nobody has compared them again since then with <code>keyferry verify</code>.</p>`;
  return html`${arrived}${table(['Compared again', 'Same', 'Missing or different', 'Not comparable'], rows)}`;
}

/**
 * Returns the names below the lines for signatures. The witnesses are the people who approved a step. If there are
 * none, two lines stay empty.
 */
function signersOf({ sessions, approvals }: RunRecord): readonly string[] {
  const approvers = [...new Set(approvals.records.flatMap((approval) => approval.approvers))];
  const witnesses = approvers.length === 0 ? ['', ''] : approvers;
  return [`Operator: ${sessions[0]?.operator ?? ''}`, ...witnesses.map((name) => `Witness: ${name}`)];
}

export const sharesOf = ({
  counts,
  skippedBy,
  plan,
}: Pick<RunRecord, 'counts' | 'skippedBy' | 'plan'>): readonly Share[] => [
  { name: shownOutcome(plan) ?? 'moved', style: 'moved', count: counts.migrated },
  { name: 'replaced', style: 'replaced', count: counts.replaced ?? 0 },
  { name: 'rolled back', style: 'rolled-back', count: counts.rolledBack ?? 0 },
  { name: 'already there', style: 'already-there', count: skippedBy.alreadyThere },
  { name: 'non-exportable', style: 'cannot-leave', count: shownSkips({ plan, skippedBy }).cannotLeave },
  { name: 'left out', style: 'left-out', count: shownSkips({ plan, skippedBy }).leftOut },
  { name: 'to do', style: 'to-do', count: counts.pending },
  { name: 'failed', style: 'failed', count: counts.failed },
  {
    name: counts.needsAttention === 1 ? 'needs attention' : 'need attention',
    style: 'needs-attention',
    count: counts.needsAttention,
  },
];

/** The statement of a run about its keys, for the case that the other runs are not known. */
async function overviewOfRun(record: RunRecord): Promise<Overview> {
  const ledger = new Ledger();
  await addRun(ledger, record);
  return overviewOf({ ledger, records: [record], unreadable: [] });
}

/** The rows of the page name all these keys. */
const NAMED_LASTING = 5;

export interface HtmlOptions {
  /** The page updates itself while the run continues. */
  readonly isLive?: boolean;
  /** The state of all keys after all runs. Default: only this run is known. */
  readonly whole?: Overview;
}

export async function* htmlReport(
  record: FilteredRecord,
  { isLive = false, whole }: HtmlOptions = {},
): AsyncIterable<string> {
  const { plan, run, filter } = record;
  const found = await factsOf(record);
  const lasting = lastingPhrases(await lastingFactsOf(record), NAMED_LASTING);
  const overview = isLive ? null : (whole ?? (await overviewOfRun(record)));
  const { failed, others } = found;
  const exceptions = overview === null || others.size === 0 ? '' : exceptionsOf(overview, (name) => others.has(name));
  yield* pageLines({
    title: `${plan.title}, run ${run}`,
    banner: simulatedNote(record.devices.filter(({ trust }) => trust === 'simulated').map(({ name }) => name))[0],
    subtitle: `${plan.title} · ${time(record.startedAt)}${filter === undefined ? '' : ` · ${filter.sentence}`}`,
    sentence: [sentence(record), ...lasting.map((phrase) => `${phrase}.`)].join(' '),
    shares: sharesOf(record),
    sections: [
      ['What needs attention', attentionOf(record, found, overview)],
      ['Plaintext', plan.exposesPlaintext ? plaintextOf(plan) : ''],
      [`${failed.length === 0 ? 'Keys' : 'Other keys'} that did not simply move, and where they are now`, exceptions],
      ['How the run went', courseOf(record, found)],
      ['Devices', deviceTable(record.devices)],
      ['Comparison with the source', verifiedOf(record, found)],
      ['Approvals', approvalsOf(record)],
      ['The run', runFacts(record)],
    ],
    columns: KEY_COLUMNS,
    keys: found.rows,
    rowOf: (row) => row,
    closing: [
      'Signatures',
      html`<p>The full list of keys is the output of <code>keyferry report ${run}${filterArguments(filter)} --format csv</code>. Its SHA-256 is <code>${found.listSha256}</code>.</p>
${signatureLines(signersOf(record))}`,
    ],
    isLive,
  });
}
