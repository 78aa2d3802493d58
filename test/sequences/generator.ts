/**
 * Generates sequences. Each is the rest of a recipe, from a random stage on, with a few disturbances between its steps
 * and after its end. Steps that are drawn without a recipe almost never get as far as a destruction.
 */
import fc from 'fast-check';
import { FILE_NAMES } from './listed-files.ts';
import { PLAYBOOKS } from './playbooks.ts';
import { DATA_KEY, type Sequence, THEMES, type Theme, type ThemeName } from './themes.ts';

/** One or more steps that follow each other. */
type Episode = fc.Arbitrary<readonly string[]>;

const SKIP = ' --skip-blocked';

const among = <Value>(values: readonly Value[]): fc.Arbitrary<Value> => fc.constantFrom(...values);

/** Joins one word from each part to a step. */
const step = (...parts: readonly (string | readonly string[])[]): Episode =>
  fc
    .tuple(...parts.map((part) => among([part].flat())))
    .map((words) => [words.filter((word) => word !== '').join(' ')]);

const inOrder = (...episodes: readonly Episode[]): Episode => fc.tuple(...episodes).map((all) => all.flat());

const weighted = (...choices: readonly (readonly [weight: number, Episode])[]): Episode =>
  fc.oneof(...choices.filter(([weight]) => weight > 0).map(([weight, arbitrary]) => ({ weight, arbitrary })));

const playbooksOf = (steps: readonly string[]): readonly string[] => steps.flatMap((each) => each.split(' ')[1] ?? []);

/** `done`: the steps of the recipe before this place. Only their runs exist. */
function commands({ recipe }: Theme, done: readonly string[], foreign: readonly string[]): Episode {
  const earlier = playbooksOf(done.length === 0 ? recipe.slice(0, 1) : done);
  const skipping = ['', SKIP.trim()];
  const rollback = step('rollback', earlier, ['', '', 'first']);
  return weighted(
    [4, step('run', earlier, skipping)],
    [2, step('run', playbooksOf(recipe), skipping)],
    [2, step('run', foreign, skipping)],
    [5, rollback],
    [2, inOrder(rollback, rollback)],
    [1, step(['retry', 'resume', 'cancel'], earlier)],
    [1, step('verify', earlier)],
    [2, step('check')],
    [2, step('next', ['', '', 'receiver'])],
  );
}

function accidents({ keys, hasTwoSites }: Theme): Episode {
  const parts = ['home', 'home', 'source', 'target', ...(hasTwoSites ? ['other-home'] : [])];
  const reads = ['C_FindObjects', 'C_GetAttributeValue', 'C_Encrypt', 'C_Decrypt', 'C_Sign'];
  return weighted(
    [2, step('delete target')],
    [4, step('replace target')],
    [3, step('replace source')],
    [1, step('delete source')],
    [4, step('revert', parts, ['1', '2', '3', '4'])],
    [keys.includes(DATA_KEY) ? 8 : 0, step('write', FILE_NAMES, ['old', 'new'])],
    [2, step('fail', ['source', 'target'], reads, ['busy', 'disconnect', 'late-logout', 'gone'], ['1', '2', '3', '5'])],
    [1, step(['wait', 'save'])],
  );
}

function disturbances(theme: Theme, done: readonly string[]): Episode {
  const command = commands(theme, done, [...Object.keys(PLAYBOOKS), ...Array(6).fill('handover-4-close')]);
  const accident = accidents(theme);
  const destroy = 'retire-keys-3-destroy';
  const last = playbooksOf(done).slice(-2);
  const retirements = done.filter((each) => each.includes('-stop-')).map((each) => each + SKIP);
  const outdated = inOrder(step('revert home', ['2', '3', '4']), fc.subarray(retirements));
  return weighted(
    [4, command],
    [3, accident],
    [4, inOrder(accident, command)],
    [1, inOrder(accident, step('check'))],
    // People answer a change by repeating their last step, and a doubt by taking it back.
    [3, inOrder(accident, step('run', last, SKIP.trim()))],
    [2, step('rollback', playbooksOf(done).slice(-5))],
    // An operator with an outdated state directory repeats the steps that it does not know.
    [retirements.length > 0 ? 2 : 0, outdated],
    // The devices can change while a run waits for its approvals.
    [done.includes('wait') ? 1 : 0, inOrder(step('start', destroy, SKIP.trim()), accident, step('resume', destroy))],
  );
}

const numbers = (from: number, to: number): readonly number[] =>
  Array.from({ length: to - from + 1 }, (_, index) => from + index);

/** The weight with which the operator forgets a step. Nothing works without most steps, so that is rare. */
const omissions = (recipeStep: string): number => (/commit-data|handover-4|trial/.test(recipeStep) ? 4 : 1);

/** A blocked key must not end the job for the others, so most steps of the recipe leave such keys out. */
const variantsOf = (recipeStep: string): fc.Arbitrary<readonly string[]> =>
  recipeStep === 'wait'
    ? fc.constant([recipeStep])
    : weighted(
        [10, fc.constant([recipeStep + SKIP])],
        [2, fc.constant([recipeStep])],
        [omissions(recipeStep), fc.constant([])],
      );

function disturbed(name: ThemeName): fc.Arbitrary<Sequence> {
  const theme = THEMES[name];
  const { recipe } = theme;
  const placed = among(numbers(1, recipe.length)).chain((place) =>
    disturbances(theme, recipe.slice(0, place)).map((steps) => ({ place, steps })),
  );
  const parts = {
    victim: among(theme.victims),
    episodes: fc.array(placed, { minLength: 1, maxLength: 5, size: 'max' }),
    variants: fc.tuple(...recipe.map(variantsOf)),
  };
  return fc.record(parts).map(({ victim, episodes, variants }) => {
    // Nothing new can happen before the first disturbance, so a snapshot stands for these steps.
    const start = Math.min(...episodes.map(({ place }) => place));
    const steps = numbers(start, recipe.length).flatMap((place) => [
      ...episodes.filter((episode) => episode.place === place).flatMap((episode) => episode.steps),
      ...(variants[place] ?? []),
    ]);
    return { theme: name, victim, start, steps };
  });
}

/** Commands of the job in any order, without an accident. After them, the overview must lead to the end. */
function confused(name: ThemeName): fc.Arbitrary<Sequence> {
  const theme = THEMES[name];
  return among(numbers(1, theme.recipe.length - 1)).chain((start) =>
    fc
      .array(commands(theme, theme.recipe.slice(0, start), playbooksOf(theme.recipe)), { maxLength: 4, size: 'max' })
      .map((episodes) => ({
        theme: name,
        victim: theme.keys[0] ?? DATA_KEY,
        start,
        steps: [...episodes.flat(), 'finish'],
      })),
  );
}

/** Returns sequences of these themes that test the safety of keyferry. */
export const safetySequences = (...themes: readonly ThemeName[]): fc.Arbitrary<Sequence> =>
  fc.oneof(...themes.map(disturbed));

/** The overview of one site cannot lead through a handover, so these themes have a target that keyferry sees. */
export const progressSequences = (): fc.Arbitrary<Sequence> =>
  fc.oneof(...(['move', 'data', 'signing', 'everything'] as const).map(confused));

export const WHOLE_JOB = ['migrate', 'migrate', 'retire 1', 'retire 2', 'wait', 'retire 3'];

/** The job with `migrate` and `retire`. Accidents, rollbacks and their own steps out of order disturb it. */
export function migrationSequences(): fc.Arbitrary<Sequence> {
  const theme = THEMES.everything;
  const episode = weighted(
    [5, accidents(theme)],
    [3, step('rollback', ['migrate', 'retire'], ['', 'first'])],
    [2, step(['migrate', 'retire 1', 'retire 2', 'retire 3', 'check'])],
    [1, step('run', playbooksOf(theme.recipe), SKIP.trim())],
  );
  const placed = fc.tuple(among(numbers(0, WHOLE_JOB.length - 1)), episode);
  return fc
    .tuple(among(theme.victims), fc.array(placed, { minLength: 1, maxLength: 4, size: 'max' }))
    .map(([victim, episodes]) => ({
      theme: 'everything',
      victim,
      start: 0,
      steps: WHOLE_JOB.flatMap((each, at) => [
        each,
        ...episodes.flatMap(([place, steps]) => (place === at ? steps : [])),
      ]),
    }));
}

export function allSequences(): fc.Arbitrary<Sequence> {
  const safety = safetySequences(...(Object.keys(THEMES) as ThemeName[]), 'move', 'data', 'data', 'handover');
  return fc.oneof({ weight: 7, arbitrary: safety }, { weight: 1, arbitrary: progressSequences() });
}
