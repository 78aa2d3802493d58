/** Follows the screens until every old key is destroyed. The operator does nothing that no screen has asked for. */
import { DAY_MS } from '../history.ts';
import { Operator } from '../operator.ts';
import { screenOf } from '../screens.ts';
import { MIGRATE_ALL } from '../themes.ts';
import type { Habit } from './jobs.ts';
import type { NameReferee } from './referee.ts';
import { applyRemedies } from './remedies.ts';
import { mayBeLeft } from './statements.ts';

/** The longest way needs about half as many. */
const MAX_ROUNDS = 12;
const MAX_RETIREMENT_COMMANDS = 8;
/** A more patient operator would just wait until a wrong date has passed. */
const PATIENCE_MS = 150 * DAY_MS;

export async function followScreens(referee: NameReferee, habit: Habit): Promise<void> {
  const { world } = referee;
  const operator = new Operator(referee);
  const deadline = world.fixture.history.now + PATIENCE_MS;
  let last = '';
  for (let round = 0; round < MAX_ROUNDS && world.fixture.history.now < deadline; round += 1) {
    const migrated = await operator.type('home', [...MIGRATE_ALL.split(' '), '--yes']);
    const checked = await operator.type('home', ['check']);
    const isRetiring = checked.code === 0 || /take step 2 of the retirement again/.test(checked.stdout);
    const retired = isRetiring ? await retire(referee, screenOf(checked)) : undefined;
    const screen = retired ?? screenOf(migrated) + screenOf(checked);
    const needed = world.oldKeys.filter((old) => !mayBeLeft(world, old));
    if (!needed.some((old) => world.onSource(old))) return await referee.requireApplications(needed, 'loss');
    const hasActed = await applyRemedies({ world, computers: referee.computers, operator, habit, screen });
    if (!hasActed && screen === last) break;
    last = screen;
  }
  referee.require('no-progress', ['The screens do not lead to the destruction of the old keys.']);
}

/** Types each step of the retirement that a screen names as the next. Returns the last screen, if any. */
async function retire(referee: NameReferee, first: string): Promise<string | undefined> {
  let screen = first;
  for (let count = 0; count < MAX_RETIREMENT_COMMANDS; count += 1) {
    const next = [...screen.matchAll(/^ {2}Next: (.*)$/gm)].at(-1)?.[1] ?? '';
    const [, step] = /^keyferry retire --step (\d)/.exec(next) ?? [];
    if (step === undefined) break;
    if (next.includes('--skip-wait')) referee.fixture.history.now += 31 * DAY_MS;
    const previous = screen;
    screen = await takeStep(referee, step);
    const hasWrongClock = referee.computers.shift !== 0 && /make sure that the clock/.test(screen);
    if (screen === previous || hasWrongClock) break;
  }
  return screen === first ? undefined : screen;
}

/** Repeats the command after the signatures. */
async function takeStep(referee: NameReferee, step: string): Promise<string> {
  const type = async () => screenOf(await referee.keyferry('home', ['retire', '--step', step, '--yes']));
  const screen = await type();
  const [, waiting] = /Run (\S+) waits for signatures/.exec(screen) ?? [];
  if (waiting === undefined) return screen;
  await new Operator(referee).sign('home', waiting);
  return await type();
}
