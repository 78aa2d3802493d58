/**
 * Writes the page for one owner or wave. It begins with what the team must do, and then has every one of its objects.
 * Nothing on it is cut off, and it names no other key, no option and no field of a file.
 */

import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames } from '../../primitives/encoding/wording.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { FilteredView } from '../status/filtered-view.ts';
import type { Overview } from '../status/overview.ts';
import { type Deadline, type OwnerTask, ownerTasksOf } from '../status/owner-tasks.ts';
import type { DeviceVerdict } from '../status/verdicts.ts';
import type { AllRuns } from './all-runs.ts';
import { headingOf } from './audit-summary.ts';
import { simulatedNote } from './html.ts';
import { type Content, html, type Markup } from './markup.ts';
import { migrationInWords, stagesPicture } from './migration-summary.ts';
import { adviceFor } from './owner-changes.ts';
import { ownerKeys } from './owner-keys.ts';
import { taskInWords } from './owner-words.ts';
import { attention, bullets, facts, staticPage } from './page.ts';

const DEADLINES: Readonly<Record<Deadline, string>> = {
  0: 'Before the keys move',
  1: 'Before the old keys stop encrypting and signing',
  2: 'Before the old keys are disabled',
  3: 'Before the old keys are destroyed for ever',
};

/** The table of keys shows which keys these tasks concern. */
const ABOUT_ALL: readonly OwnerTask['kind'][] = ['move', 'compare', 'applications'];

function taskItem(task: OwnerTask, number: number): Markup {
  const names = task.labels.toSorted(compareNames).map((label) => html`<span class="label">${label}</span> `);
  const keys = ABOUT_ALL.includes(task.kind) ? '' : html`<div class="detail">${names}</div>`;
  return html`<li value="${number}">${taskInWords(task)}${keys}</li>`;
}

/** Both lists share the numbers, which give the order of the work. */
function taskList(all: readonly OwnerTask[], isOwn: boolean): Content {
  const tasks = all.filter((task) => task.isOwn === isOwn);
  if (tasks.length === 0)
    return isOwn ? html`<div class="attention none">Nothing, according to keyferry’s records.</div>` : '';
  const lists = [...groupBy(tasks, ({ before }) => before)].map(
    ([before, group]) =>
      html`<h3>${DEADLINES[before]}</h3><ol class="tasks">${group.map((task) => taskItem(task, all.indexOf(task) + 1))}</ol>`,
  );
  const order =
    tasks.length < all.length ? 'The numbers give the order of the work, which includes the tasks of others. ' : '';
  return html`${isOwn ? html`<p class="soft">${order}Give your answers to the operator.</p>` : ''}${lists}`;
}

/** The commands of the other concerns are for the operator. */
function problemsOf({ concerns }: Overview): Content {
  const problems = concerns
    .filter(({ task }) => task === undefined)
    .map(
      ({ text, keys }) =>
        html`${text}${keys.length === 0 ? '' : html` <span class="detail">${keys.join(', ')}</span>`}`,
    );
  return problems.length === 0 ? '' : attention(problems, []);
}

function headlineOf({ filter }: FilteredView, { total, milestones, places }: Overview, tasks: number): string {
  const subject = filter.owner || (filter.owner === undefined && filter.wave ? `Wave ${filter.wave}` : 'The rest');
  const all = quantity(total, places.objects.length === 0 ? 'key' : 'object');
  const arrived = `${count(milestones.arrived)} of ${all} ${milestones.arrived === 1 ? 'is' : 'are'} moved or replaced`;
  const work = tasks === 0 ? '' : `, and ${quantity(tasks, 'task')} ${tasks === 1 ? 'waits' : 'wait'} for the team`;
  return `${subject}: ${arrived}${work}.`;
}

export function ownerPage(all: AllRuns, view: FilteredView, verdicts: readonly DeviceVerdict[]): Iterable<string> {
  const overview = view.overview();
  const tasks = ownerTasksOf(overview);
  const migration = migrationInWords(overview, all.records);
  const { keys } = overview.places;
  const hasArrivals = keys.some(({ substitute }) => substitute !== undefined);
  const advice = hasArrivals ? bullets(adviceFor(keys.some(({ arrival }) => arrival === 'replaced'))) : '';
  return staticPage({
    title: `${migration}: the objects ${view.filter.words}`,
    banner: simulatedNote(overview.simulated)[0],
    subtitle: `${migration}. ${view.document.sentence}`,
    sentence: headlineOf(view, overview, tasks.filter(({ isOwn }) => isOwn).length),
    shares: html``,
    sections: [
      ['What your team must do or answer', taskList(tasks, true)],
      ['What others must still do for these keys', taskList(tasks, false)],
      ['What needs attention', problemsOf(overview)],
      ['How far these keys have come', overview.total === 0 ? '' : stagesPicture(overview)],
      ['Every key', overview.total === 0 ? '' : html`${advice}${ownerKeys(all, view, overview)}`],
      [
        'The whole migration',
        facts([
          ['All objects', verdicts.map(headingOf)],
          ['Notes', overview.knowledge],
        ]),
      ],
    ],
  });
}
