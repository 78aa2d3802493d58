/**
 * Generates sequences for the jobs with playbooks. Each is the rest of a recipe, from a random stage on, with a few
 * disturbances. Steps that are drawn without a recipe almost never get as far as a destruction.
 */
import fc from 'fast-check';
import {
  among,
  disturbedRecipe,
  type Episode,
  inOrder,
  numbers,
  placed,
  readFault,
  step,
  weighted,
} from './episodes.ts';
import { FILE_NAMES } from './listed-files.ts';
import { PLAYBOOKS } from './playbooks.ts';
import { type Sequence, THEMES, type Theme, type ThemeName } from './themes.ts';

const SKIP = ' --skip-blocked';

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

function accidents({ dataKey, hasTwoSites }: Theme): Episode {
  const parts = ['home', 'home', 'source', 'target', ...(hasTwoSites ? ['other-home'] : [])];
  return weighted(
    [2, step('delete target')],
    [4, step('replace target')],
    [3, step('replace source')],
    [1, step('delete source')],
    [4, step('revert', parts, ['1', '2', '3', '4'])],
    [dataKey === undefined ? 0 : 8, step('write', FILE_NAMES, ['old', 'new'])],
    [2, readFault(['source', 'target'])],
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
  const moveAgain = step('run', playbooksOf(theme.recipe.slice(0, 1)), SKIP.trim());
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
    // A lost copy is made again after a retirement, and then the state directory comes back from a backup.
    [
      retirements.length > 0 ? 2 : 0,
      inOrder(step('delete target'), moveAgain, step('revert home', ['1', '2', '3']), step('check')),
    ],
    // The devices can change while a run waits for its approvals.
    [done.includes('wait') ? 1 : 0, inOrder(step('start', destroy, SKIP.trim()), accident, step('resume', destroy))],
  );
}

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
  const episode = placed(numbers(1, theme.recipe.length), (place) => disturbances(theme, theme.recipe.slice(0, place)));
  return disturbedRecipe(name, fc.array(episode, { minLength: 1, maxLength: 5, size: 'max' }), variantsOf);
}

/** Commands of the job in any order, without an accident. After them, the overview must lead to the end. */
function confused(name: ThemeName): fc.Arbitrary<Sequence> {
  const theme = THEMES[name];
  return among(numbers(1, theme.recipe.length - 1)).chain((start) =>
    fc
      .array(commands(theme, theme.recipe.slice(0, start), playbooksOf(theme.recipe)), { maxLength: 4, size: 'max' })
      .map((episodes) => ({
        theme: name,
        victim: theme.keys[0] ?? 'aes',
        start,
        steps: [...episodes.flat(), 'finish'],
      })),
  );
}

export function playbookSequences(): fc.Arbitrary<Sequence> {
  const themes = (Object.keys(THEMES) as ThemeName[]).filter((name) => THEMES[name].migration === undefined);
  const safety = fc.oneof(...[...themes, ...(['move', 'data', 'data', 'handover'] as const)].map(disturbed));
  // The overview of one site cannot lead through a handover, so these themes have a target that keyferry sees.
  const progress = fc.oneof(...(['move', 'data', 'signing', 'everything'] as const).map(confused));
  return fc.oneof({ weight: 7, arbitrary: safety }, { weight: 1, arbitrary: progress });
}
