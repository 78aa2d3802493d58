/** Generates sequences about names: one or two accidents, at any moments of a job. */
import fc from 'fast-check';
import type { Accident } from './accidents.ts';
import { HABITS, JOBS, type JobName, type NameSequence } from './jobs.ts';

const ON_HSMS: readonly Accident[] = [
  'relabel',
  'renumber',
  'second-name',
  'foreign-label',
  'foreign-public-label',
  'regenerate',
  'rotate',
  'swap',
  'restore',
];
const IN_KMS: readonly Accident[] = [
  'relabel',
  'second-name',
  'foreign-label',
  'regenerate',
  'rotate',
  'swap',
  'untag',
];

function sequencesOf(job: JobName): fc.Arbitrary<NameSequence> {
  const { keys, recipe, migration } = JOBS[job];
  const places = [
    ...ON_HSMS.map((accident) => `${accident} source`),
    ...(migration.to === 'kms' ? IN_KMS : ON_HSMS).map((accident) => `${accident} target`),
  ];
  const accidents = fc.record({
    place: fc.constantFrom(...places),
    key: fc.constantFrom(...keys),
    moment: fc.nat(recipe.length),
  });
  return fc
    .record({ habit: fc.constantFrom(...HABITS), chosen: fc.array(accidents, { minLength: 1, maxLength: 2 }) })
    .map(({ habit, chosen }) => {
      const moments = chosen.map(({ moment }) => moment);
      const [start, end] = [Math.min(...moments), Math.max(...moments)];
      const at = (now: number): readonly string[] =>
        chosen.filter(({ moment }) => moment === now).map(({ place, key }) => `${place} ${key}`);
      const later = recipe.slice(start, end).flatMap((step, index) => [step, ...at(start + index + 1)]);
      return { job, habit, start, steps: [...at(start), ...later] };
    });
}

export const nameSequences = (): fc.Arbitrary<NameSequence> =>
  fc.constantFrom(...(Object.keys(JOBS) as JobName[])).chain(sequencesOf);
