/**
 * Writes the page for one owner or wave. It begins with what the team must do, and then has every one of its objects.
 * Nothing on it is cut off, and it names no other key.
 */

import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames } from '../../primitives/encoding/wording.ts';
import type { FilteredView } from '../status/filtered-view.ts';
import type { Overview } from '../status/overview.ts';
import { type Deadline, type OwnerTask, ownerTasksOf } from '../status/owner-tasks.ts';
import type { Actor } from '../status/tasks.ts';
import type { DeviceVerdict } from '../status/verdicts.ts';
import type { AllRuns } from './all-runs.ts';
import { headingOf } from './audit-summary.ts';
import { simulatedNote } from './html.ts';
import { type Content, html, type Markup } from './markup.ts';
import { migrationInWords, stagesPicture } from './migration-summary.ts';
import { adviceFor } from './owner-changes.ts';
import { ownerKeys } from './owner-keys.ts';
import { attention, bullets, facts, staticPage } from './page.ts';

const DEADLINES: Readonly<Record<Deadline, string>> = {
  0: 'For the move',
  1: 'Before step 1',
  2: 'Before step 2',
  3: 'Before step 3',
};

const STEPS =
  'Old keys are retired in three steps. After step 1, they no longer encrypt or sign. After step 2, they no longer work at all. Step 3 destroys them for ever.';

const ACTORS: Readonly<Record<Actor, string>> = {
  owners: 'The team',
  keyferry: 'The operator',
  operator: 'The operator',
  'certificate-authority': 'The certificate authority',
  approvers: 'The approvers',
};

/** The text of a task names this many keys itself. */
const NAMED_IN_TEXT = 3;

function taskRow({ who, before, isDue, text, labels }: OwnerTask): Markup {
  const all = labels.toSorted(compareNames).map((label) => html` <span class="label">${label}</span>`);
  // The table of keys shows which keys have yet to move.
  const keys =
    labels.length > NAMED_IN_TEXT && who !== 'keyferry' ? html`<div class="detail">These are:${all}</div>` : '';
  const actor = who === 'owners' ? '' : html`<td>${ACTORS[who]}</td>`;
  const later = isDue ? '' : html`<div class="soft">not due yet</div>`;
  return html`<tr><td><b>${DEADLINES[before]}</b>${later}</td>${actor}<td class="long">${text}${keys}</td></tr>`;
}

const taskTable = (columns: readonly string[], tasks: readonly OwnerTask[]): Markup =>
  html`<div class="wide"><table class="tasks"><thead><tr>${columns.map((name) => html`<th>${name}</th>`)}</tr></thead>
<tbody>${tasks.map(taskRow)}</tbody></table></div>`;

function ownTasks(tasks: readonly OwnerTask[], { standing }: Overview): Markup {
  if (tasks.length === 0) return html`<div class="attention none">Nothing, according to keyferry’s records.</div>`;
  const answers =
    standing === undefined ? '' : ' Give your answers to the operator, who writes them into the migration.';
  return html`<p class="soft">${STEPS}${answers}</p>${taskTable(['By when', 'What'], tasks)}`;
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
  const [own, others] = [tasks.filter(({ who }) => who === 'owners'), tasks.filter(({ who }) => who !== 'owners')];
  const migration = migrationInWords(overview, all.records);
  const { keys } = overview.places;
  const hasArrivals = keys.some(({ substitute }) => substitute !== undefined);
  const advice = hasArrivals ? bullets(adviceFor(keys.some(({ arrival }) => arrival === 'replaced'))) : '';
  return staticPage({
    title: `${migration}: the objects ${view.filter.words}`,
    banner: simulatedNote(overview.simulated)[0],
    subtitle: `${migration}. ${view.document.sentence}`,
    sentence: headlineOf(view, overview, own.length),
    shares: html``,
    sections: [
      ['What your team must do or answer', ownTasks(own, overview)],
      ['What needs attention', problemsOf(overview)],
      [
        'What others must still do for these keys',
        others.length === 0 ? '' : taskTable(['By when', 'Who', 'What'], others),
      ],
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
