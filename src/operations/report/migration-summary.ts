/** Creates the first part of the page of a whole migration, for readers who will not read the rest. */
import { count, keys, time } from '../../primitives/encoding/quantities.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { inWaveOrder } from '../../records/plans/wave-order.ts';
import { nounOf, verbsOf } from '../../records/plans/work.ts';
import type { Milestones } from '../status/milestones.ts';
import type { Overview } from '../status/overview.ts';
import type { RunRecord } from '../status/run-record.ts';
import { isAboutWholePlan } from '../status/signed-plans.ts';
import type { AllRuns } from './all-runs.ts';
import { html, type Markup } from './markup.ts';
import { table } from './page.ts';
import { leavesKeys } from './target-uri.ts';

const MILESTONES = {
  arrived: ['Moved or replaced', 'with a copy or a successor on the target'],
  finished: ['Data and certificates', 'for which no known data, certificate or verifier needs the old key'],
  decryptOnly: ['Stopped encrypting', 'no longer able to encrypt or sign on the old device'],
  switchedOff: ['Disabled', 'no longer usable on the old device'],
  statedUnused: ['Stated to be unused', 'cannot be disabled, and a person says that no application uses them'],
  destroyed: ['Destroyed', 'deleted from the old device'],
} as const;

const totalOf = ({ total, places }: Overview): string => keys(total, places.objects.length === 0 ? 'key' : 'object');

export const WHOLE = 'The whole migration';

/** For example `Migration exit, from old to new`. Without a migration, the runs name the devices. */
export function migrationInWords({ standing }: Overview, records: readonly RunRecord[]): string {
  if (standing !== undefined) {
    const { name, from, to } = standing.migration;
    return `Migration ${name}, from ${from.name} to ${to.name}`;
  }
  const plans = records.map(({ plan }) => plan).filter((plan) => leavesKeys(plan) && plan.inventory);
  const namesOf = (isOld: boolean): string => {
    const devices = plans.flatMap((plan) =>
      plan.devices.filter(({ serial }) => (serial === plan.inventory?.serial) === isOld),
    );
    return [...new Set(devices.map(({ name }) => name))].join(' and ');
  };
  const [from, to] = [namesOf(true), namesOf(false)];
  return from === '' || to === '' ? WHOLE : `Migration from ${from} to ${to}`;
}

/** Returns for example `wave pilot`, or the empty text if none of the keys has a wave. */
export function wavesInWords(waves: readonly string[]): string {
  const named = inWaveOrder(waves.filter(Boolean));
  if (named.length === 0) return '';
  return `${named.length === 1 ? 'wave' : 'waves'} ${named.join(', ')}${waves.includes('') ? ', and keys without a wave' : ''}`;
}

/** Returns one sentence. Its second half names the worst open point, and tells of progress only if there is none. */
export function headlineOf(overview: Overview): string {
  const { total, milestones, counts, places, concerns, sentence } = overview;
  if (total === 0) return sentence.replaceAll('. ', ', and ');
  const { arrived, finished, decryptOnly, switchedOff, statedUnused, destroyed } = milestones;
  const hasSuccessors = places.keys.some(({ arrival }) => arrival === 'replaced');
  const lost = places.keys.filter(
    ({ isDestroyed, arrival, discard }) => isDestroyed && arrival === null && !discard,
  ).length;
  // Nobody waits for the data of a replaced key that a decision has left behind.
  const left = places.keys.filter(({ place, arrival, finding }) => place === 'leftBehind' && arrival && finding);
  const failed = counts.needsAttention;
  const endings: readonly (readonly [many: number, one: string, several: string])[] = [
    [lost, 'and # was destroyed without a known copy', 'and # were destroyed without a known copy'],
    [failed, 'and # has failed or is missing', 'and # have failed or are missing'],
    [counts.openTrust, 'but verifiers may still need # old key', 'but verifiers may still need # old keys'],
    [
      arrived - finished - left.length,
      'but # still waits for data or a certificate',
      'but # still wait for data or certificates',
    ],
    [
      arrived === total || decryptOnly > 0 ? concerns.length : 0,
      'but # point needs attention',
      'but # points need attention',
    ],
    [destroyed, 'and # old key is destroyed', 'and # old keys are destroyed'],
    [switchedOff, 'and # old key is disabled', 'and # old keys are disabled'],
    [statedUnused, 'and # old key is stated to be unused', 'and # old keys are stated to be unused'],
    [decryptOnly, 'and # old key has stopped encrypting', 'and # old keys have stopped encrypting'],
  ];
  const [many = 0, one = '', several = ''] = endings.find(([number]) => number > 0) ?? [];
  const ending = many === 0 ? '' : `, ${(many === 1 ? one : several).replace('#', count(many))}`;
  const verb = arrived === 1 || total === 1 ? 'is' : 'are';
  return `${count(arrived)} of ${totalOf(overview)} ${verb} ${hasSuccessors ? 'moved or replaced' : 'on the target'}${ending}.`;
}

export function stagesPicture(overview: Overview): Markup {
  const { total, milestones, sentence, places } = overview;
  if (total === 0) return html``;
  const all = Object.keys(MILESTONES) as (keyof Milestones)[];
  const shown = all.filter((milestone) => milestone !== 'statedUnused' || milestones.statedUnused > 0);
  const cards = shown.map((milestone) => {
    const [name, meaning] = MILESTONES[milestone];
    const many = milestones[milestone];
    // One missing key among thousands must not look like a full bar, nor one finished key like an empty one.
    const width = many === 0 || many === total ? (100 * many) / total : 3 + (94 * many) / total;
    return html`<li><b>${name}</b> <strong>${count(many)}</strong> <svg viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true"><rect class="${many === total ? 'moved' : 'already-there'}" width="${width.toFixed(1)}" height="1"/></svg> <span class="soft">${meaning}</span></li>`;
  });
  const others = places.objects.length === 0 ? '' : ' Only keys are retired and destroyed.';
  return html`<p class="soft">Each bar stands for all ${totalOf(overview)}.${others}</p>
<ol class="stages">${cards}</ol>
<p>${sentence === headlineOf(overview) ? '' : sentence}</p>`;
}

const NAMED_KEYS = 100;

interface AskedApproval {
  /** The first run that has recorded the request. */
  readonly record: RunRecord;
  readonly approval: RunRecord['approvals']['records'][number];
  readonly runs: string[];
}

/** Every run of a signed plan records the same request, which is listed only once. */
function askedApprovals(records: readonly RunRecord[]): readonly AskedApproval[] {
  const all = new Map<string, AskedApproval>();
  for (const record of records) {
    for (const approval of record.approvals.records) {
      const { nonce } = approval.request;
      const subject = isAboutWholePlan(record, nonce) ? record.plan.migrationPlan?.digest : record.run;
      const name = [subject, nonce, approval.state, ...approval.approvers].join('\n');
      const asked = all.get(name) ?? { record, approval, runs: [] };
      all.set(name, asked);
      asked.runs.push(record.run);
    }
  }
  return [...all.values()];
}

const workInWords = (plan: RunRecord['plan']): string =>
  plan.summary.move === 0 ? '' : `${keys(plan.summary.move, nounOf(plan))} to ${verbsOf(plan).will}`;

function subjectOf({ record, approval, runs }: AskedApproval, all: AllRuns): Markup {
  const { plan } = record;
  const waves = wavesInWords(all.wavesOf(runs));
  if (isAboutWholePlan(record, approval.request.nonce)) {
    const work = all.records.flatMap(({ run, plan }) => (runs.includes(run) && workInWords(plan)) || []);
    return html`<div><b>The plan ${waves === '' ? 'of the migration' : `for ${waves}`}</b></div><div class="soft">${work.join('; ')}</div><code>${plan.migrationPlan?.digest ?? ''}</code>`;
  }
  return html`<div><b>${[workInWords(plan), waves].filter(Boolean).join(', ')}</b></div><div class="soft">${plan.title}</div><code>${plan.digest}</code>`;
}

function approvalRow(asked: AskedApproval, all: AllRuns): Markup {
  const { signatures, isOver } = asked.record;
  const { request, state, approvers } = asked.approval;
  const signers = signatures
    .filter(({ nonce }) => nonce === request.nonce)
    .map(({ approver, at }) => html`<div><b>${approver}</b> <span class="time">${time(at)}</span></div>`);
  const unapproved = isOver ? 'not used' : state;
  const result = state === 'granted' ? 'approved' : unapproved;
  return html`<tr><td class="long">${subjectOf(asked, all)}</td>
<td class="long">${signers.length === 0 ? 'nobody' : signers}</td>
<td>${result} (${approvers.length} of ${request.quorum})</td><td>${asked.runs.map((run) => html`<div>${run}</div>`)}</td></tr>`;
}

/** Lists the valid signatures, and the statements about data on which the second stage rests. */
export function approvalsOfAll(all: AllRuns, { assurances }: Overview): Markup {
  const { records } = all;
  const rows = askedApprovals(records).map((asked) => approvalRow(asked, all));
  const unasked = records.filter(({ approvals }) => approvals.records.length === 0).length;
  const { statements, cutOvers } = assurances;
  const signatures =
    rows.length === 0
      ? html`<p>No run has asked for an approval.</p>`
      : html`<div class="wide"><table><thead><tr><th>Request, with the digest of its plan</th><th>Signed by, and when the run recorded it</th><th>State</th><th>Runs</th></tr></thead>
<tbody>${rows}</tbody></table></div>
<p class="soft">${unasked === 0 ? '' : `${keys(unasked, 'other run')} did not ask for an approval.`}</p>`;
  const stated = [...statements].map(([text, at]) => {
    if (at === null) return [text, 'in the files of the migration'];
    // A run has the statement from its start on, long before it may destroy a key.
    const first = records.find(({ plan }) => plan.inputs.elsewhere === text);
    return [text, time(Math.min(at, first?.startedAt ?? at))];
  });
  const signers = [...assurances.trust].map(([text, names]) => [text, namesAndMore(names, NAMED_KEYS)]);
  const trusted = signers.length === 0 ? '' : table(['The operator’s statement about trust', 'Signing keys'], signers);
  const working = [...assurances.unused].map(([text, names]) => [text, namesAndMore(names, NAMED_KEYS)]);
  const unused =
    working.length === 0
      ? ''
      : table(['The operator’s statement that keys are unused', 'Keys that cannot be disabled'], working);
  const confirmed =
    cutOvers === 0
      ? ''
      : html`<p>With <code>migrate --cut-over</code>, the operator has confirmed that the applications no longer use ${keys(cutOvers, 'replaced key')}.</p>`;
  return html`${signatures}${stated.length === 0 ? '' : table(['The operator’s statement about data that no list names', 'First recorded'], stated)}${trusted}${unused}${confirmed}`;
}
