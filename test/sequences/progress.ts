/** Follows the overview until every old key is destroyed. A keyferry that refuses everything fails here. */
import { DAY_MS } from './history.ts';
import type { Operator } from './operator.ts';
import type { Referee } from './referee.ts';

/** The longest job needs about half as many. */
const MAX_SUGGESTIONS = 30;

export async function finishJob(referee: Referee, operator: Operator): Promise<void> {
  const { fixture } = referee;
  for (let count = 0; count < MAX_SUGGESTIONS && referee.truth.source.length > 0; count += 1) {
    const next = await operator.suggestion('home');
    const [command, ...args] = next ?? [];
    if (command === 'plan') {
      // The overview only plans the destruction, because the waiting time may not be over.
      fixture.history.now += 31 * DAY_MS;
      await operator.type('home', ['run', ...args]);
    } else if (command === 'survey') await followSurvey(referee, operator, args);
    else if (next !== null) await operator.follow('home', next);
    // The overview knows no key before the first run of the job.
    else if (count === 0) await operator.perform(fixture.theme.recipe[0] ?? '');
    else break;
  }
  const left = referee.truth.source.map(({ label }) => `${label} is still on the old device.`);
  referee.require('no-progress', left);
}

/** The survey names a playbook for each group of keys. The operator runs the first one that belongs to the job. */
async function followSurvey(referee: Referee, operator: Operator, args: readonly string[]): Promise<void> {
  const { stdout } = await operator.type('home', ['survey', ...args]);
  if (stdout.includes('keyferry plan to-hsm') && referee.fixture.theme.recipe.includes('run hsm-to-hsm')) {
    await operator.type('home', ['run', 'to-hsm']);
    return;
  }
  const step = referee.fixture.theme.recipe.find((each) => stdout.includes(each.replace(/^run/, '')));
  if (step !== undefined) await operator.perform(step);
}
