/**
 * Writes the plan of a migration as a page for a change board. Its first part is for readers who do not know keyferry:
 * what will happen, what cannot be undone, how to back out, what needs consent, and what stays behind. Then each object
 * has one row.
 */

import { finalSentences, notableDifferences } from '../../plan/forecast/highlights.ts';
import { wavesOf } from '../../plan/selection/read-key-list.ts';
import { count, duration, quantity, time } from '../../primitives/encoding/quantities.ts';
import { capitalised, compareNames, namesAndMore } from '../../primitives/encoding/wording.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { oldKeysSentence } from '../../records/plans/effects.ts';
import { comparableName } from '../../records/plans/key-list.ts';
import {
  effectsOfStage,
  type MigrationPlan,
  mustExpose,
  type SavedStage,
  sizeOf,
} from '../../records/plans/migration-plan.ts';
import { hasOwnPlaybook, mechanismSentences } from '../../records/plans/model.ts';
import { EXPOSED, nounOf } from '../../records/plans/work.ts';
import { backingOut } from './backing-out.ts';
import { simulatedNote } from './html.ts';
import { PRINTED_KEYS } from './key-list.ts';
import { type Content, html, type Markup } from './markup.ts';
import { type ObjectLine, objectLines, stageInWords } from './migration-plan-lines.ts';
import { bullets, facts, pageLines, signatureLines, table } from './page.ts';
import { stepsOf } from './plan-page.ts';
import { waveTable } from './wave-table.ts';

/** The parts of the bar, in their order. Replacements have a colour of their own, because they are the risk. */
const RESULTS = {
  copied: { name: 'will be copied', style: 'moved' },
  replaced: { name: 'will be replaced by new keys', style: 'to-do' },
  done: { name: 'will need nothing more', style: 'already-there' },
  later: { name: 'will go with another wave', style: 'left-out' },
  toDestroy: { name: 'will be destroyed later, without a copy', style: 'left-out' },
  stays: { name: 'will stay behind', style: 'cannot-leave' },
  blocked: { name: 'blocked', style: 'failed' },
} as const;
type Result = keyof typeof RESULTS;

/** Plan files have only this reason to tell such an object from one that stays for good. */
const OF_OTHER_WAVE = 'it belongs to another wave';

function resultOf({ fate, isReplaced, isToDestroy, why }: ObjectLine): Result {
  if (isToDestroy) return 'toDestroy';
  if (fate === 'stays' && why === OF_OTHER_WAVE) return 'later';
  if (fate !== 'work') return fate;
  return isReplaced ? 'replaced' : 'copied';
}

const countOf = (lines: readonly ObjectLine[], result: Result): number =>
  lines.filter((line) => resultOf(line) === result).length;

/** The first sheet has room for this many reasons of each kind. The rows have all of them. */
const REASONS = 4;

function whatHappens({ head, stages }: MigrationPlan, working: readonly SavedStage[]): Markup {
  const effects = stages.flatMap(({ plan }) => plan.head.effects ?? []);
  const sentences = working.map((stage) => {
    const effects = hasOwnPlaybook(stage.plan.head) ? bullets(effectsOfStage(stage)) : '';
    return html`<li>${stageInWords(stage, head)}${effects}</li>`;
  });
  return html`<p>This plan brings cryptographic keys from the old device ${head.from} to the new device ${head.to}${working.length > 1 ? ', in these stages' : ''}.</p>
${sentences.length === 0 ? html`<p>It has nothing to do.</p>` : html`<ol>${sentences}</ol>`}
<p>${oldKeysSentence(head.from, effects)} To retire the old keys is a later decision, which this plan does not cover.</p>`;
}

function whatIsFinal(working: readonly SavedStage[]): readonly string[] {
  return working.flatMap((stage, at) => {
    const { head } = stage.plan;
    const steps = [...head.prepare, ...head.each, ...(head.afterEach ?? []), ...head.finally];
    const sentences = [
      ...finalSentences(head),
      ...notableDifferences(head).map((text) => `Difference: ${text}`),
      ...steps
        .filter(({ pointOfNoReturn, deletes }) => pointOfNoReturn && deletes !== 'temporary')
        .map(({ summary, device }) => `This step on ${device} is final: ${summary}.`),
    ];
    // Two stages can have the same sentence about different keys.
    const prefix = working.length > 1 ? `Stage ${at + 1}: ` : '';
    return [...new Set(sentences)].map((sentence) => `${prefix}${sentence}`);
  });
}

function whatNeedsConsent({ head }: MigrationPlan, working: readonly SavedStage[]): readonly string[] {
  const exposed = new Set(working.filter(mustExpose).map(({ plan }) => EXPOSED[nounOf(plan.head)]));
  const allowed = new Set(
    working.flatMap(({ plan }) =>
      Object.entries(plan.head.inputs).flatMap(([name, value]) =>
        name.startsWith('allow_') && value
          ? `The plan accepts a loss or a weakness with the input ${name}: ${value}.`
          : [],
      ),
    ),
  );
  const approvers = Object.keys(head.approvers).join(', ');
  return [
    ...(head.quorum === 0 || working.length === 0
      ? []
      : [`Before the run, ${head.quorum} of these approvers must sign the plan: ${approvers}.`]),
    ...[...exposed].map(
      (what) =>
        `The operator’s computer will see ${what} in plaintext. The operator allows this with --allow-plaintext.`,
    ),
    ...(head.consents.includes('cut-over')
      ? [`After the old files are replaced, applications need ${head.to}. The operator allows this with --cut-over.`]
      : []),
    ...allowed,
  ];
}

function reasonsOf(lines: readonly ObjectLine[], result: Result): readonly string[] {
  const groups = [...groupBy(lines, (line) => (resultOf(line) === result ? line.why : undefined))].flatMap(
    ([why, group]) => (why === undefined ? [] : [{ why, names: group.map(({ label }) => label) }]),
  );
  const shown = groups.sort((one, other) => other.names.length - one.names.length).slice(0, REASONS);
  const rest = groups.slice(REASONS).reduce((sum, { names }) => sum + names.length, 0);
  return [
    ...shown.map(({ why, names }) => `${quantity(names.length, 'object')} (${namesAndMore(names, 3)}): ${why}.`),
    ...(rest === 0 ? [] : [`${quantity(rest, 'more object')}, for the reasons in the list below.`]),
  ];
}

function blocksOf({ stages }: MigrationPlan, lines: readonly ObjectLine[]): readonly string[] {
  const whole = stages.flatMap(({ plan, waiting, oldKeys }) =>
    waiting.length > 0 || oldKeys !== undefined ? [] : plan.head.blocks,
  );
  return [...new Set(whole.map((reason) => `${capitalised(reason)}.`)), ...reasonsOf(lines, 'blocked')];
}

function stageDetails(stage: SavedStage, at: number): Markup {
  const { head } = stage.plan;
  const inputs = Object.entries(head.inputs).filter(([, value]) => value !== '');
  return html`<h3>${at + 1}. ${head.title} (${head.playbook})</h3>${stepsOf(head)}${facts([
    ['Inputs', inputs.length === 0 ? ['none'] : inputs.map(([name, value]) => `${name}: ${JSON.stringify(value)}`)],
    ['Effects', effectsOfStage(stage)],
    ['Notes', [...mechanismSentences(head), ...head.warnings.map((warning) => `${capitalised(warning)}.`)]],
  ])}`;
}

function headlineOf({ head }: MigrationPlan, lines: readonly ObjectLine[]): string {
  const [copied, replaced] = [countOf(lines, 'copied'), countOf(lines, 'replaced')];
  const ofAll = (many: number): string =>
    `From ${head.from} to ${head.to}: ${count(many)} of ${quantity(lines.length, 'object')}`;
  if (replaced === 0) return `${ofAll(copied)} will be copied.`;
  if (copied === 0) return `${ofAll(replaced)} will be replaced.`;
  return `${ofAll(copied)} will be copied, and ${count(replaced)} will be replaced.`;
}

function durationOf(working: readonly SavedStage[]): readonly string[] {
  if (working.length === 0) return [];
  const seconds = working.reduce((sum, { plan }) => sum + plan.head.estimateSeconds, 0);
  const isPartial = working.some(({ waiting, oldKeys }) => waiting.length > 0 || oldKeys !== undefined);
  const missing = isPartial ? ', and the work that depends on an earlier stage' : '';
  return [`About ${duration(seconds)}. This is an estimate, which leaves out the waits for people${missing}.`];
}

function devicesAndDuration({ head }: MigrationPlan, working: readonly SavedStage[]): Markup {
  const roles = new Map([
    [head.from, 'old device'],
    [head.to, 'new device'],
    [head.escrow, 'escrow device'],
  ]);
  const devices = table(
    ['Device', 'Role', 'Adapter', 'Token', 'Serial number', 'Kind'],
    head.devices.map(({ name, adapter, label, serial, trust }) => [
      name,
      roles.get(name) ?? '',
      adapter,
      label,
      serial,
      trust,
    ]),
  );
  return html`${devices}<div class="answers">${facts([
    ['Duration', durationOf(working)],
    ['Digest', [html`<code>${head.digest}</code>`]],
  ])}</div>`;
}

/** Has one line for each team on whose objects the plan works. It is empty if the list of keys names no owner. */
function whoIsAffected(lines: readonly ObjectLine[]): Content {
  const touched = lines.filter((line) => line.fate === 'work' || line.fate === 'blocked' || line.files.length > 0);
  if (touched.every(({ owner }) => owner === '')) return '';
  const teams = [...groupBy(touched, ({ owner }) => comparableName(owner))].sort(([one], [other]) =>
    compareNames(one, other),
  );
  return facts(
    teams.map(([, own]) => {
      const files = own.reduce((sum, line) => sum + line.files.length, 0);
      const parts = (['copied', 'replaced', 'blocked'] as const).flatMap((result) => {
        const many = countOf(own, result);
        return many === 0 ? [] : `${quantity(many, 'object')} ${RESULTS[result].name}`;
      });
      if (files > 0) parts.push(`${quantity(files, 'file')} will be converted`);
      return [own[0]?.owner || 'No owner', [`${new Intl.ListFormat('en').format(parts)}.`]];
    }),
  );
}

/** Returns null if the list of keys has no waves. */
function wavesOfPlan({ head, rows }: MigrationPlan, lines: readonly ObjectLine[]): Markup | null {
  const members = lines.map((line) => ({ wave: line.wave, owner: line.owner, result: RESULTS[resultOf(line)].name }));
  const results = Object.values(RESULTS).map(({ name }) => name);
  const summary = waveTable(members, wavesOf(rows), results);
  if (summary === null) return null;
  const scope =
    head.wave === null
      ? 'This plan does the work of all waves at once.'
      : `This plan is only for the wave ${head.wave}.`;
  return html`<p>${scope}</p>${summary}`;
}

function whatStays({ head }: MigrationPlan, lines: readonly ObjectLine[]): readonly string[] {
  const replaced = lines.filter((line) => resultOf(line) === 'replaced').map(({ label }) => label);
  const blocked = countOf(lines, 'blocked');
  const sentences = [...reasonsOf(lines, 'stays')];
  if (replaced.length > 0)
    sentences.unshift(
      `${quantity(replaced.length, 'old key')} (${namesAndMore(replaced, 3)}): the successors have other key material. Keep ${head.from} as long as data or verifiers need such a key.`,
    );
  if (blocked > 0) sentences.push(`${quantity(blocked, 'blocked object')}, for the reasons above.`);
  return sentences;
}

export function* migrationPlanPage(plan: MigrationPlan): Iterable<string> {
  const { head, stages } = plan;
  const working = stages.filter((stage) => sizeOf(stage) > 0);
  const lines = objectLines(plan);
  const cellsOf = (line: ObjectLine): Readonly<Record<string, string>> => ({
    Name: line.label,
    'New name': line.newName,
    Type: line.type,
    Wave: line.wave,
    Owner: line.owner,
    'What happens': resultOf(line) === 'later' ? 'goes with its own wave' : line.what,
    Effects: line.effects?.join('. ') ?? '',
    Why: line.why,
    Files: line.files.length === 0 ? '' : namesAndMore(line.files, 5),
  });
  const used = new Set(['Name']);
  for (const line of lines) for (const [name, cell] of Object.entries(cellsOf(line))) if (cell !== '') used.add(name);
  const columns = ['Name', 'New name', 'Type', 'Wave', 'Owner', 'What happens', 'Effects', 'Why', 'Files'].filter(
    (name) => used.has(name),
  );
  const rowOf = (line: ObjectLine) => {
    const cells = cellsOf(line);
    return { style: RESULTS[resultOf(line)].style, cells: columns.map((name) => cells[name] ?? '') };
  };
  const waves = wavesOfPlan(plan, lines);
  const blocks = blocksOf(plan, lines);
  const toDestroy = reasonsOf(lines, 'toDestroy');
  const [simulated] = simulatedNote(head.devices.filter(({ trust }) => trust === 'simulated').map(({ name }) => name));
  const hidden = lines.length - PRINTED_KEYS;
  const asks = (head.asks ?? []).map((text) => html`<li>${text}</li>`);
  const sections: readonly (readonly [string, Content])[] = [
    ['Which teams are affected', whoIsAffected(lines)],
    ['What is blocked', blocks.length === 0 ? '' : html`<div class="attention">${bullets(blocks)}</div>`],
    ['What will happen', whatHappens(plan, working)],
    ['The waves', waves ?? ''],
    ['Devices and duration', devicesAndDuration(plan, working)],
    [
      'What cannot be undone',
      html`<div class="attention">${bullets(whatIsFinal(working), 'No step of this plan is marked as final. The next section has the limits of a rollback.')}</div>`,
    ],
    ['How to back out', backingOut(plan, working)],
    [
      'What needs consent',
      bullets(whatNeedsConsent(plan, working), 'Nothing, apart from the operator’s answer on the day.'),
    ],
    ['What gets no copy, and will be destroyed later', toDestroy.length === 0 ? '' : bullets(toDestroy)],
    [
      `What stays behind on ${head.from}`,
      bullets(
        whatStays(plan, lines),
        countOf(lines, 'later') === 0
          ? 'This plan leaves out no object.'
          : 'Nothing, apart from the objects of other waves.',
      ),
    ],
    [
      'Signatures',
      html`<p>This digest covers the devices, the steps and every row of this plan: <code>${head.digest}</code></p>
${signatureLines(['Prepared by:', 'Reviewed by:', 'Approved by:'])}`,
    ],
  ];
  yield* pageLines({
    title: `Plan of the migration ${head.migration}`,
    banner: simulated,
    subtitle: `Plan of the migration ${head.migration}${head.wave === null ? '' : `, wave ${head.wave}`} · ${time(Date.parse(head.createdAt))}`,
    sentence: headlineOf(plan, lines),
    shares: (Object.keys(RESULTS) as Result[]).map((result) => ({ ...RESULTS[result], count: countOf(lines, result) })),
    sections,
    columns,
    keys: lines,
    rowOf,
    closing: [
      'Details',
      html`<div class="paper">${table(
        columns,
        lines.slice(0, PRINTED_KEYS).map((line) => rowOf(line).cells),
      )}
${hidden > 0 ? html`<p>The page on a screen has ${quantity(hidden, 'more row')}.</p>` : ''}</div>
${asks.length === 0 ? '' : html`<h3>What keyferry will ask of the operator</h3><ol>${asks}</ol>`}${working.map(stageDetails)}<p class="soft">keyferry ${head.version} has made this plan. Its digest is <code>${head.digest}</code>.</p>`,
    ],
    isClosingLong: true,
  });
}
