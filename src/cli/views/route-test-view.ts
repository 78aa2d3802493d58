/** Shows the test of two devices: each kind of key when it ends, and the page that operators can send on. */

import type { BoundDevice } from '../../device/adapter.ts';
import type { Trial } from '../../device/trial.ts';
import { html } from '../../operations/report/markup.ts';
import { table } from '../../operations/report/page.ts';
import type { KindResult } from '../../plan/wrapping/route-test.ts';
import { time } from '../../primitives/encoding/quantities.ts';
import { weakPartsOf } from '../../primitives/keys/wrap-mechanism.ts';
import { obstacleInWords } from '../../records/plans/trial-sentences.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import { deviceFacts, pageToSend } from './device-test-view.ts';

const VERDICTS = {
  works: { words: 'works', colour: 'green' },
  'not-tried': { words: 'not tried', colour: 'yellow' },
  refused: { words: 'refused', colour: 'red' },
} as const;

const NO_MECHANISM = 'the devices have no mechanism in common';

/** Returns the trial that decides: the best one that works, else one that was not tried, else the best refusal. */
const decisive = ({ trials }: KindResult): Trial | undefined =>
  Object.keys(VERDICTS).flatMap((verdict) => trials.filter(({ result }) => result === verdict))[0];

export const movableKinds = (results: readonly KindResult[]): number =>
  results.filter((each) => decisive(each)?.result === 'works').length;

export const summaryOf = (results: readonly KindResult[]): string =>
  `${movableKinds(results)} of ${results.length} kinds of key have arrived`;

function mechanismInWords({ mechanism, result, isUncompared }: Trial): string {
  const weak = weakPartsOf(mechanism);
  const name = weak.length === 0 ? mechanism : `${mechanism} (needs allow_weak=${weak.join(',')})`;
  return result === 'works' && isUncompared ? `${name}, but the copy was not compared` : name;
}

export function kindText({ styles }: Screen, result: KindResult, position: number, total: number): string {
  const trial = decisive(result);
  const { words, colour } = VERDICTS[trial?.result ?? 'refused'];
  const why = trial && (trial.result === 'works' ? mechanismInWords(trial) : obstacleInWords(trial));
  const start = `${`${position}/${total}`.padStart(5)}  ${styles[colour](words.padEnd(9))}`;
  return `${start}  ${result.kind.padEnd(18)}  ${escapeControls(why ?? NO_MECHANISM)}`;
}

export interface RouteOrigin {
  readonly ends: readonly [source: BoundDevice, target: BoundDevice];
  readonly version: string;
  readonly at: number;
}

/** The reasons of trials contain the names of the devices, so the page has only their calls and codes. */
export function routePage(results: readonly KindResult[], { ends, version, at }: RouteOrigin): string {
  const [source, target] = ends;
  const title = ends.map(({ description }) => `${description.manufacturer} ${description.model}`).join(' to ');
  const cellsOf = (trial: Trial): readonly string[] => {
    const start = [mechanismInWords(trial), VERDICTS[trial.result].words];
    if (trial.result === 'works') return [...start, '', '', ''];
    return [...start, trial.device === source.settings.name ? 'source' : 'target', trial.call ?? '', trial.code ?? ''];
  };
  const overview = results.map((result) => {
    const trial = decisive(result);
    const best = trial?.result === 'works' ? mechanismInWords(trial) : '';
    return [result.kind, VERDICTS[trial?.result ?? 'refused'].words, trial === undefined ? NO_MECHANISM : best];
  });
  const rows = results.flatMap(({ kind, trials }) => trials.map((trial) => [kind, ...cellsOf(trial)]));
  const main = html`<header><p class="soft">Trials by keyferry ${version}, ${time(at)}</p><h1>${title}: ${summaryOf(results)}</h1></header>
${table(['Kind of key', 'Result', 'Best mechanism'], overview)}
<h2>Source</h2>
${deviceFacts(source.description)}
<h2>Target</h2>
${deviceFacts(target.description)}
<h2>All trials</h2>
${table(['Kind of key', 'Mechanism', 'Result', 'Device', 'Call', 'Code'], rows)}`;
  return pageToSend(title, main);
}
