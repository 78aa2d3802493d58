/**
 * Writes a survey as an HTML page that looks like the report of a run. It shows how every key of a device can move, or
 * what must replace it.
 */

import type { DeviceDescription } from '../../../device/adapter.ts';
import { keys as inWords } from '../../../primitives/encoding/quantities.ts';
import { compareNames } from '../../../primitives/encoding/wording.ts';
import { keyKind, shownLabel, shownName } from '../../../primitives/keys/key-record.ts';
import { simulatedNote } from '../../report/html.ts';
import { keyList, type ListedKey } from '../../report/key-list.ts';
import { html } from '../../report/markup.ts';
import { attention, facts, type KeyRow, pageLines, signatureLines } from '../../report/page.ts';
import { countsAsKey, uncountedText } from '../../status/key-total.ts';
import { SURVEY_ROUTES, type SurveyRoute } from './routes.ts';
import type { SurveyedKey } from './survey.ts';

/** The style sheet has only colours for the results of a run. No route that causes work for people is grey. */
const STYLES: Readonly<Record<SurveyRoute, string>> = {
  decide: 'failed',
  're-issue': 'to-do',
  're-encrypt': 'much-to-do',
  clone: 'already-there',
  'move-pair': 'moved',
  move: 'moved',
  nothing: 'left-out',
};

const COLUMNS = ['Label', 'Type', 'Route', 'Id', 'Why'];

const rowOf = ({ record, route, reason, concerns }: SurveyedKey): KeyRow => ({
  style: STYLES[route],
  cells: [
    shownLabel(record) || shownName(record),
    keyKind(record),
    SURVEY_ROUTES[route],
    record.id,
    [reason, ...concerns].join('; '),
  ],
});

function listed(key: SurveyedKey): ListedKey {
  const [label = '', type = '', route = '', id = '', why = ''] = rowOf(key).cells;
  return { group: route, detail: `Why: ${why}.`, cells: [label, type, id] };
}

export interface SurveyedDevice {
  readonly device: Pick<DeviceDescription, 'name' | 'label' | 'manufacturer' | 'model' | 'serial' | 'trust'>;
  /** Names of the devices that the keys may go to. */
  readonly targets: readonly string[];
  /** Names of the simulated devices among the surveyed device and the targets. */
  readonly simulated: readonly string[];
  readonly keys: readonly SurveyedKey[];
  /** Full sentences about what the routes do not show. */
  readonly remarks?: readonly string[];
  readonly at: Date;
  /** The command that prints the full list as CSV, and the SHA-256 of its output. */
  readonly list: { readonly command: string; readonly sha256: string };
}

const STAYING: readonly SurveyRoute[] = ['decide', 're-issue', 're-encrypt', 'clone'];
const MOVING: readonly SurveyRoute[] = ['move-pair', 'move'];

/** Says what people must do, which the legend does not. */
const TASKS: Readonly<Partial<Record<SurveyRoute, string>>> = {
  decide: 'Decide with the owners what becomes of KEYS. The list below says why no route is obvious.',
  're-issue':
    'The successors of KEYS need new certificates, or everybody who checks signatures needs the new public keys.',
  're-encrypt': 'Find all data that is encrypted under KEYS. Until it is re-encrypted, it needs the old device.',
  clone: 'Copy KEYS with the tool of the vendor, because keyferry cannot move them.',
};

export async function* surveyPage(surveyed: SurveyedDevice): AsyncIterable<string> {
  const { device, targets, remarks = [], at, list } = surveyed;
  const keys = surveyed.keys
    .filter(({ record }) => countsAsKey(record))
    .sort((one, other) => compareNames(shownLabel(one.record), shownLabel(other.record)));
  const having = (routes: readonly SurveyRoute[]): readonly SurveyedKey[] =>
    routes.flatMap((route) => keys.filter((key) => key.route === route));
  const staying = having(STAYING);
  const moving = having(MOVING).length;
  const tasks = STAYING.flatMap((route) => {
    const many = having([route]).length;
    return many === 0 ? [] : (TASKS[route]?.replace('KEYS', inWords(many)) ?? []);
  });
  const isFinished = staying.length + moving === 0;
  const problems = [
    ...tasks,
    ...(tasks.length > 0 || moving === 0 ? [] : [`${inWords(moving)} ${moving === 1 ? 'has' : 'have'} not moved yet.`]),
    ...(isFinished ? [] : remarks),
  ];
  const uncounted = uncountedText(surveyed.keys.map(({ record }) => record));
  const names = Object.keys(SURVEY_ROUTES) as SurveyRoute[];
  const concerns = [...new Set(keys.flatMap((key) => key.concerns))].map((concern) => {
    const many = keys.filter((key) => key.concerns.includes(concern)).length;
    return `${inWords(many)}: ${concern}.`;
  });
  const where = targets.length === 0 ? '' : ` to ${targets.join(' or ')}`;
  yield* pageLines({
    title: `Survey of ${device.name}`,
    banner: simulatedNote(surveyed.simulated)[0],
    subtitle: `Survey · ${device.name} · ${at.toISOString().slice(0, 19).replace('T', ' ')} UTC`,
    sentence: isFinished
      ? `Nothing is left to do for the ${inWords(keys.length)} on ${device.name}.`
      : staying.length === 0
        ? `All keys on ${device.name} can move${where}, or need no work.`
        : `${staying.length} of ${inWords(keys.length)} on ${device.name} cannot simply move${where}.`,
    shares: names.map((route) => ({
      name: SURVEY_ROUTES[route],
      style: STYLES[route],
      count: keys.filter((key) => key.route === route).length,
    })),
    sections: [
      [
        'What needs attention',
        attention(problems, [
          ...(isFinished ? remarks : []),
          ...concerns,
          ...(uncounted === '' ? [] : [`This page does not count ${uncounted}.`]),
        ]),
      ],
      ['Keys that need work', keyList(['Label', 'Type', 'Id'], staying.map(listed)) || html`<p>None.</p>`],
      [
        'The device',
        facts([
          ['Token', device.label === '' ? [] : [device.label]],
          ['Model', [`${device.manufacturer} ${device.model}`.trim()]],
          ['Serial number', [device.serial]],
          ['Kind', [device.trust]],
        ]),
      ],
    ],
    columns: COLUMNS,
    keys,
    rowOf,
    closing: [
      'Signatures',
      html`<p>The full list of keys is the output of <code>keyferry ${list.command}</code>. Its SHA-256 is <code>${list.sha256}</code>.</p>
${signatureLines(['Surveyed by:', 'Reviewed by:'])}`,
    ],
  });
}
