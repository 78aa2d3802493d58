/**
 * Writes the plan of a migration as a page for a change board. Its first sheet is for readers who do not know keyferry:
 * what will happen, what cannot be undone, what needs consent, and what stays behind. Then each object has one row.
 */

import { count, quantity, time } from '../encoding/quantities.ts';
import { capitalised, namesAndMore } from '../encoding/wording.ts';
import { groupBy } from '../lists-by-key.ts';
import { finalSentences, notableDifferences } from '../plan/highlights.ts';
import { type MigrationPlan, mayExpose, promisedItems, type SavedStage } from '../plan-model/migration-plan.ts';
import { mechanismSentences } from '../plan-model/model.ts';
import { EXPOSED, nounOf } from '../plan-model/work.ts';
import { simulatedNote } from './html.ts';
import { PRINTED_KEYS } from './key-list.ts';
import { type Content, html, type Markup } from './markup.ts';
import { FATES, type Fate, type ObjectLine, objectLines, wordsOf } from './migration-plan-lines.ts';
import { facts, pageLines, signatureLines, table } from './page.ts';
import { stepsOf } from './plan-page.ts';

const STYLES: Readonly<Record<Fate, string>> = {
  work: 'moved',
  done: 'already-there',
  stays: 'cannot-leave',
  blocked: 'failed',
};
/** The first sheet has room for this many reasons of each kind. The rows have all of them. */
const REASONS = 4;

const list = (texts: readonly string[], none: string): Markup =>
  texts.length === 0 ? html`<p>${none}</p>` : html`<ul>${texts.map((text) => html`<li>${text}</li>`)}</ul>`;

const sizeOf = (stage: SavedStage): number => stage.oldKeys?.length ?? promisedItems(stage).length;

function whatHappens({ head }: MigrationPlan, working: readonly SavedStage[]): Markup {
  const sentences = working.map((stage) => {
    const renamed = promisedItems(stage).filter(({ source }) => source.kind === 'key' && source.newName).length;
    const { all, noun = nounOf(stage.plan.head) } = wordsOf(stage, head);
    const names = renamed === 0 ? '' : ` A new name is given to ${count(renamed)} of them.`;
    return html`<li>${quantity(sizeOf(stage), noun)} ${all}${names}</li>`;
  });
  return html`<p>This plan brings cryptographic keys from the old device ${head.from} to the new device ${head.to}.</p>
${sentences.length === 0 ? html`<p>It has nothing to do.</p>` : html`<ol>${sentences}</ol>`}
<p>No key on ${head.from} is switched off or destroyed. That is a later decision, which this plan does not cover.</p>`;
}

function whatIsFinal(working: readonly SavedStage[]): readonly string[] {
  const sentences = working.flatMap((stage) => {
    const { head } = stage.plan;
    const steps = [...head.prepare, ...head.each, ...(head.afterEach ?? []), ...head.finally];
    return [
      // A change board can do nothing with the name of an input.
      ...finalSentences({ ...head, inputs: {} }),
      ...notableDifferences(head).map((text) => `Copies differ for ${text}`),
      ...steps
        .filter(({ pointOfNoReturn, deletes }) => pointOfNoReturn && deletes !== 'temporary')
        .map(({ summary, device }) => `This step on ${device} is final: ${summary}.`),
    ];
  });
  return [...new Set(sentences)];
}

function whatNeedsConsent({ head }: MigrationPlan, working: readonly SavedStage[]): readonly string[] {
  const exposed = new Set(working.filter(mayExpose).map(({ plan }) => EXPOSED[nounOf(plan.head)]));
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
    ...(head.quorum === 0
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

function reasonsOf(lines: readonly ObjectLine[], fate: Fate): readonly string[] {
  const groups = [...groupBy(lines, (line) => (line.fate === fate ? line.why : undefined))].flatMap(([why, group]) =>
    why === undefined ? [] : [{ why, names: group.map(({ label }) => label) }],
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

function stageDetails({ plan: { head } }: SavedStage, at: number): Markup {
  const inputs = Object.entries(head.inputs).filter(([, value]) => value !== '');
  return html`<h3>${at + 1}. ${head.title} (${head.playbook})</h3>${stepsOf(head)}${facts(
    [
      ['Inputs', inputs.length === 0 ? ['none'] : inputs.map(([name, value]) => `${name}: ${JSON.stringify(value)}`)],
      ['Notes', [...mechanismSentences(head), ...head.warnings.map((warning) => `${capitalised(warning)}.`)]],
    ].filter(([, lines = []]) => lines.length > 0) as [string, string[]][],
  )}`;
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
    'What happens': line.what,
    Why: line.why,
    Files: line.files.length === 0 ? '' : namesAndMore(line.files, 5),
  });
  const used = new Set(['Name']);
  for (const line of lines) for (const [name, cell] of Object.entries(cellsOf(line))) if (cell !== '') used.add(name);
  const columns = ['Name', 'New name', 'Type', 'Wave', 'Owner', 'What happens', 'Why', 'Files'].filter((name) =>
    used.has(name),
  );
  const rowOf = (line: ObjectLine) => {
    const cells = cellsOf(line);
    return { style: STYLES[line.fate], cells: columns.map((name) => cells[name] ?? '') };
  };
  const having = (fate: Fate): number => lines.filter((line) => line.fate === fate).length;
  const blocks = blocksOf(plan, lines);
  const [simulated] = simulatedNote(head.devices.filter(({ trust }) => trust === 'simulated').map(({ name }) => name));
  const hidden = lines.length - PRINTED_KEYS;
  const sections: readonly (readonly [string, Content])[] = [
    ['What will happen', whatHappens(plan, working)],
    [
      'What cannot be undone',
      html`<div class="attention">${list(whatIsFinal(working), 'Nothing. A rollback takes back what the runs have done.')}</div>`,
    ],
    [
      'What needs consent',
      list(whatNeedsConsent(plan, working), 'Nothing, apart from the operator’s answer on the day.'),
    ],
    ...(blocks.length === 0
      ? []
      : [['What is blocked', html`<div class="attention">${list(blocks, '')}</div>`] as const]),
    [`What stays behind on ${head.from}`, list(reasonsOf(lines, 'stays'), 'Nothing.')],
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
    sentence: `From ${head.from} to ${head.to}: ${count(having('work'))} of ${quantity(lines.length, 'object')} will be copied or replaced.`,
    shares: (Object.keys(FATES) as Fate[]).map((fate) => ({
      name: FATES[fate],
      style: STYLES[fate],
      count: having(fate),
    })),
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
${table(
  ['Device', 'Adapter', 'Token', 'Serial number', 'Kind'],
  head.devices.map(({ name, adapter, label, serial, trust }) => [name, adapter, label, serial, trust]),
)}${working.map(stageDetails)}<p class="soft">keyferry ${head.version} has made this plan. Its digest is <code>${head.digest}</code>.</p>`,
    ],
    isClosingLong: true,
  });
}
