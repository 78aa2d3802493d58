/**
 * Writes a plan as an HTML page that looks like the report of a run. It shows people who review or approve the plan
 * what would happen to every key.
 */

import { finalSentences } from '../../plan/forecast/highlights.ts';
import { count, keys, time } from '../../primitives/encoding/quantities.ts';
import { capitalised } from '../../primitives/encoding/wording.ts';
import { keyKind } from '../../primitives/keys/key-record.ts';
import { splitWarnings } from '../../records/plans/causes.ts';
import { differenceSentences, hasEffect } from '../../records/plans/difference-sentences.ts';
import { effectLines, effectsOfItem } from '../../records/plans/effects.ts';
import {
  mechanismSentences,
  type Plan,
  type PlanHead,
  type PlanItem,
  type PlanStepLine,
  playbookFileText,
  unusedFileNotes,
} from '../../records/plans/model.ts';
import {
  EXPOSED,
  FOR_PEOPLE,
  isForPeople,
  nothingToDo,
  nounOf,
  sourceFate,
  verbsOf,
} from '../../records/plans/work.ts';
import { simulatedNote } from './html.ts';
import { keyList, PRINTED_KEYS } from './key-list.ts';
import { html, type Markup } from './markup.ts';
import { listed } from './migration-plan-lines.ts';
import {
  attention,
  bullets,
  facts,
  type KeyRow,
  labelOf,
  pageLines,
  signatureLines,
  table,
  withoutOwnName,
} from './page.ts';

/**
 * The page prints at most this many keys that simply move, and as many that are already there. The full list is only on
 * the screen.
 */
const PRINTED_COPIES = 100;

const ACTIONS: Readonly<Record<Exclude<PlanItem['action'], 'move'>, string>> = {
  duplicate: 'already there',
  skip: 'stays',
  block: 'blocked',
};
const STYLES: Readonly<Record<PlanItem['action'], string>> = {
  move: 'moved',
  duplicate: 'already-there',
  skip: 'left-out',
  block: 'failed',
};

/** Warnings begin in lower case, because the terminal writes "Note:" before them. */
const asSentence = (text: string): string => `${capitalised(text)}.`;

const whyOf = (item: PlanItem): string =>
  withoutOwnName([item.reason, ...item.notes].filter((text) => text !== null).join('; '), item);

const LISTING_COLUMNS = { newName: 'New name', wave: 'Wave', owner: 'Owner' } as const;
type ListingField = keyof typeof LISTING_COLUMNS;

const listingOf = ({ source }: PlanItem): Record<ListingField, string> => listed(source.kind === 'key' ? source : {});

/** A column that the list of keys does not fill is left out. */
const usedFields = (items: readonly PlanItem[]): readonly ListingField[] =>
  (Object.keys(LISTING_COLUMNS) as ListingField[]).filter((field) =>
    items.some((item) => listingOf(item)[field] !== ''),
  );

const nameColumns = (fields: readonly ListingField[]): string[] => [
  'Label',
  ...fields.map((field) => LISTING_COLUMNS[field]),
  'Type',
];

function nameCells(item: PlanItem, fields: readonly ListingField[]): string[] {
  const { source } = item;
  const type = source.kind === 'key' ? keyKind(source.record) : `${count(source.size)} bytes`;
  return [labelOf(item), ...fields.map((field) => listingOf(item)[field]), type];
}

const idCells = ({ source }: PlanItem): string[] =>
  source.kind === 'key' ? [source.record.id, source.record.kcv ?? ''] : ['', ''];

/** `will` says what happens to the items whose action is `move`. */
function rowOf(item: PlanItem, head: PlanHead, will: string, fields: readonly ListingField[]): KeyRow {
  const what = item.action === 'move' ? will : ACTIONS[item.action];
  const effects = effectLines(effectsOfItem(item, head.effects)).join('. ');
  return {
    style: STYLES[item.action],
    cells: [...nameCells(item, fields), what, ...idCells(item), whyOf(item), effects],
  };
}

/** Lists the keys that have this action. */
function keysWith({ head, items }: Plan, action: PlanItem['action']): Markup | '' {
  const own = items.filter((item) => item.action === action);
  const fields = usedFields(own);
  const rows = own.map((item) => ({ group: whyOf(item), cells: [...nameCells(item, fields), ...idCells(item)] }));
  // People sign for every new name.
  const isPlainMove = action === 'move' && verbsOf(head).will === 'move' && !fields.includes('newName');
  const limit = action === 'duplicate' || isPlainMove ? PRINTED_COPIES : PRINTED_KEYS;
  return keyList([...nameColumns(fields), 'Id', 'KCV'], rows, { limit, noun: nounOf(head) });
}

export function stepsOf(head: PlanHead): Markup {
  const { prepare, canary, each, afterEach = [], finally: last } = head;
  const describe = ({ do: action, summary, object, deletes, pointOfNoReturn, quorum }: PlanStepLine): string => {
    const what = object === undefined ? '' : `: ${object}${deletes === 'temporary' ? ' (temporary)' : ''}`;
    const final = pointOfNoReturn && deletes !== 'temporary' ? ' This cannot be undone.' : '';
    const approval = quorum === undefined ? '' : ` Waits for ${quorum} ${quorum === 1 ? 'approval' : 'approvals'}.`;
    return `${action}: ${summary}${what}.${final}${approval}`;
  };
  const blocks: readonly (readonly [string, readonly PlanStepLine[]])[] = [
    ['Before the keys', prepare],
    ['A throw-away key first', canary ? [canary] : []],
    [`For each ${nounOf({ each })}`, each],
    [`After each ${nounOf({ each })}`, afterEach],
    ['At the end', last],
  ];
  return facts(blocks.map(([name, steps]) => [name, steps.map(describe)]));
}

export async function* planPage(plan: Plan): AsyncIterable<string> {
  const { head, items } = plan;
  const { summary, devices, inputs } = head;
  const simulated = devices.filter(({ trust }) => trust === 'simulated').map(({ name }) => name);
  const will = `will ${verbsOf(head).will}`;
  const { isDeleted, text: fate } = sourceFate(head);
  const ofSource = summary.move === 0 || items[0]?.source.kind !== 'key' || fate === null ? [] : [fate];
  const [openData, others] = splitWarnings(head, 'open-data');
  const differences = differenceSentences(head.differences?.filter(hasEffect)).map(
    (sentence) => `Difference: ${sentence}`,
  );
  const notes = [
    ...(isDeleted ? [] : ofSource),
    ...mechanismSentences(head),
    ...others.map(asSentence),
    ...differences,
    ...simulatedNote(simulated),
  ];
  const effects = effectLines(head.effects);
  const { skip } = summary;
  const fields = usedFields(items);
  const things = { key: 'Keys', file: 'Files', object: 'Objects' }[nounOf(head)];
  const problems = [
    ...finalSentences(head).map((sentence) => `Cannot be undone: ${sentence}`),
    ...openData.map(asSentence),
    ...(skip === 0
      ? []
      : [
          `${keys(skip, nounOf(head))} will not be ${verbsOf(head).not}, and ${skip === 1 ? 'stays as it is' : 'stay as they are'}.`,
        ]),
    ...unusedFileNotes(head.playbookFile).map((note) => `${note}.`),
    ...(head.exposesPlaintext
      ? [
          isForPeople(head)
            ? FOR_PEOPLE
            : asSentence(`${EXPOSED[nounOf(head)]} will be in plaintext on the operator’s computer`),
        ]
      : []),
  ];
  const blocks = head.blocks.map((reason) => `The plan is blocked: ${reason}.`);
  const isBlocked = blocks.length + summary.block > 0;
  const blocked =
    summary.block === 0
      ? ''
      : `, and ${keys(summary.block, nounOf(head))} ${summary.block === 1 ? 'is' : 'are'} blocked`;
  yield* pageLines({
    title: `Plan: ${head.title}`,
    subtitle: `Plan · ${head.title} · ${time(Date.parse(head.createdAt))}`,
    sentence:
      summary.total === 0
        ? `There are ${nothingToDo(head)}.`
        : `${count(summary.move)} of ${keys(summary.total, nounOf(head))} ${will}${blocked}.`,
    shares: (['move', 'duplicate', 'skip', 'block'] as const).map((action) => ({
      name: action === 'skip' ? 'stay' : action === 'move' ? will : ACTIONS[action],
      style: STYLES[action],
      count: summary[action],
    })),
    sections: [
      ['What is blocked', isBlocked ? attention(blocks, [], keysWith(plan, 'block')) : ''],
      // "Nothing." would contradict the section above.
      ['What needs attention', isBlocked && problems.length === 0 ? '' : attention(problems, notes)],
      ['Notes', isBlocked && problems.length === 0 && notes.length > 0 ? bullets(notes) : ''],
      [`${things} that ${will}`, keysWith(plan, 'move') || html`<p>None.</p>`],
      [`${things} that stay`, keysWith(plan, 'skip')],
      [`${things} that are already there`, keysWith(plan, 'duplicate')],
      ['Effects', effects.length === 0 ? '' : facts([['Devices and files', effects]])],
      ['What will be done', stepsOf(head)],
      [
        'Devices',
        table(
          ['Device', 'Adapter', 'Token', 'Serial number', 'Kind'],
          devices.map(({ role, name, adapter, label, serial, trust }) => [
            role === name ? name : `${name} (${role})`,
            adapter,
            label,
            serial,
            trust,
          ]),
        ),
      ],
      [
        'The plan',
        facts([
          ['Playbook', [head.playbook]],
          ...(head.playbookFile === undefined ? [] : [['File', [playbookFileText(head.playbookFile)]] as const]),
          ['Inputs', Object.entries(inputs).map(([name, value]) => `${name}: ${JSON.stringify(value)}`)],
          ['Digest', [head.digest]],
          ['keyferry', [head.version]],
        ]),
      ],
    ],
    columns: [...nameColumns(fields), 'Plan', 'Id', 'KCV', 'Why', 'Effects'],
    keys: items,
    rowOf: (item) => rowOf(item, head, will, fields),
    closing: [
      'Signatures',
      html`<p>The digest of this plan covers the playbook, the inputs, the devices and every key: <code>${head.digest}</code></p>
${signatureLines(['Prepared by:', 'Reviewed by:', 'Approved by:'])}`,
    ],
  });
}
