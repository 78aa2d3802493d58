/** The parts from which the generators build their sequences. */
import fc from 'fast-check';
import { type Sequence, THEMES, type ThemeName } from './themes.ts';

/** One or more steps that follow each other. */
export type Episode = fc.Arbitrary<readonly string[]>;

export const among = <Value>(values: readonly Value[]): fc.Arbitrary<Value> => fc.constantFrom(...values);

/** Joins one word from each part to a step. */
export const step = (...parts: readonly (string | readonly string[])[]): Episode =>
  fc
    .tuple(...parts.map((part) => among([part].flat())))
    .map((words) => [words.filter((word) => word !== '').join(' ')]);

export const inOrder = (...episodes: readonly Episode[]): Episode => fc.tuple(...episodes).map((all) => all.flat());

export const weighted = (...choices: readonly (readonly [weight: number, Episode])[]): Episode =>
  fc.oneof(...choices.filter(([weight]) => weight > 0).map(([weight, arbitrary]) => ({ weight, arbitrary })));

export const numbers = (from: number, to: number): readonly number[] =>
  Array.from({ length: to - from + 1 }, (_, index) => from + index);

/** Makes the simulated HSM fail one of its reads during the next step. */
export const readFault = (devices: readonly string[]): Episode =>
  step(
    'fail',
    devices,
    ['C_FindObjects', 'C_GetAttributeValue', 'C_Encrypt', 'C_Decrypt', 'C_Sign'],
    ['busy', 'disconnect', 'late-logout', 'gone'],
    ['1', '2', '3', '5'],
  );

/** Steps that come after this number of steps of the recipe. */
interface Placed {
  readonly place: number;
  readonly steps: readonly string[];
}

export const placed = (places: readonly number[], episodeAt: (place: number) => Episode): fc.Arbitrary<Placed> =>
  among(places).chain((place) => episodeAt(place).map((steps) => ({ place, steps })));

/** Returns the recipe of the theme with these episodes. `variantsOf` says what becomes of each step of the recipe. */
export function disturbedRecipe(
  name: ThemeName,
  placedEpisodes: fc.Arbitrary<readonly Placed[]>,
  variantsOf: (recipeStep: string) => Episode,
): fc.Arbitrary<Sequence> {
  const { recipe, victims } = THEMES[name];
  const parts = { victim: among(victims), episodes: placedEpisodes, variants: fc.tuple(...recipe.map(variantsOf)) };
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
