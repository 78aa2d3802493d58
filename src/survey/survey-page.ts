/**
 * Writes a survey as an HTML page that looks like the report of a run. It shows how every key of a device can move, or
 * what must replace it.
 */

import type { DeviceDescription } from '../device/adapter.ts';
import { keys as inWords } from '../encoding/quantities.ts';
import { keyKind, shownLabel } from '../keys/key-record.ts';
import { keyList, type ListedKey } from '../report/key-list.ts';
import { html } from '../report/markup.ts';
import { attention, facts, type KeyRow, pageLines, signatureLines } from '../report/page.ts';
import { SURVEY_ROUTES, type SurveyedKey, type SurveyRoute } from './survey.ts';

/** The style sheet has only colours for the results of a run. Each route gets the colour of the most similar result. */
const STYLES: Readonly<Record<SurveyRoute, string>> = {
  decide: 'failed',
  're-issue': 'to-do',
  're-encrypt': 'left-out',
  clone: 'cannot-leave',
  'move-pair': 'moved',
  move: 'moved',
  nothing: 'already-there',
};

const COLUMNS = ['Label', 'Type', 'Route', 'Id', 'Why'];

const rowOf = ({ record, route, reason, concerns }: SurveyedKey): KeyRow => ({
  style: STYLES[route],
  cells: [shownLabel(record), keyKind(record), SURVEY_ROUTES[route], record.id, [reason, ...concerns].join('; ')],
});

function listed(key: SurveyedKey): ListedKey {
  const [label = '', type = '', route = '', id = '', why = ''] = rowOf(key).cells;
  return { group: `${route} (${why})`, cells: [label, type, id] };
}

export interface SurveyedDevice {
  readonly device: Pick<DeviceDescription, 'name' | 'label' | 'manufacturer' | 'model' | 'serial' | 'trust'>;
  /** Names of the devices that the keys may go to. */
  readonly targets: readonly string[];
  readonly keys: readonly SurveyedKey[];
  readonly at: Date;
  /** The command that prints the full list as CSV, and the SHA-256 of its output. */
  readonly list: { readonly command: string; readonly sha256: string };
}

const STAYING: readonly SurveyRoute[] = ['decide', 're-issue', 're-encrypt', 'clone'];
const MOVING: readonly SurveyRoute[] = ['move-pair', 'move'];

export async function* surveyPage({ device, targets, keys, at, list }: SurveyedDevice): AsyncIterable<string> {
  const having = (routes: readonly SurveyRoute[]): readonly SurveyedKey[] =>
    routes.flatMap((route) => keys.filter((key) => key.route === route));
  const staying = having(STAYING);
  const moving = having(MOVING).length;
  const problems = [
    ...STAYING.flatMap((route) => {
      const many = having([route]).length;
      return many === 0 ? [] : [`${inWords(many)}: ${SURVEY_ROUTES[route]}.`];
    }),
    ...(moving === 0 ? [] : [`${inWords(moving)} can move, and ${moving === 1 ? 'has' : 'have'} not moved yet.`]),
  ];
  const names = Object.keys(SURVEY_ROUTES) as SurveyRoute[];
  const concerns = [...new Set(keys.flatMap((key) => key.concerns))].map((concern) => {
    const many = keys.filter((key) => key.concerns.includes(concern)).length;
    return `${inWords(many)}: ${concern}.`;
  });
  const where = targets.length === 0 ? '' : ` to ${targets.join(' or ')}`;
  yield* pageLines({
    title: `Survey of ${device.name}`,
    subtitle: `Survey · ${device.name} · ${at.toISOString().slice(0, 19).replace('T', ' ')} UTC`,
    sentence:
      problems.length === 0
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
      ['What needs attention', attention(problems, concerns)],
      ['Keys that need work', keyList(['Label', 'Type', 'Id'], staying.map(listed)) || html`<p>None.</p>`],
      [
        'The device',
        facts([
          ['Token', [device.label]],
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
