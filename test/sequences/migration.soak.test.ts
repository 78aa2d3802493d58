/** Searches through migrations with edited lists, with a random seed. KEYFERRY_SEARCH_SEED repeats a search. */
import { randomInt } from 'node:crypto';
import type { Arbitrary } from 'fast-check';
import { afterAll, expect, it } from 'vitest';
import { faultyBuild } from './faulty-build.ts';
import { playbookSequences } from './generator.ts';
import { migrationSequences } from './migration-generator.ts';
import type { PlantedFault } from './planted-faults.ts';
import { DESTRUCTIONS, MIGRATION_FAULTS } from './planted-migration-faults.ts';
import { Player } from './player.ts';
import { destroying, type Passed, requireNoFailure, search } from './search.ts';
import { type Sequence, THEMES } from './themes.ts';

const SEED = Number(process.env.KEYFERRY_SEARCH_SEED ?? randomInt(2 ** 31));
const SEQUENCES = 300;
/** About a third of the sequences destroy a key, so some seeds need a few more than `SEQUENCES`. */
const DESTROYING_SEQUENCES = 100;
const MAX_SEQUENCES = 400;
const REPORT_EVERY = 25;
const MAX_FAILURES = 20;
/** The search ends at its first failure, so only a fault that it misses takes this many. */
const MAX_SEQUENCES_FOR_FAULT = 1000;
/** A test must pass on cores that are ten times slower. */
const TIMEOUT_MS = 6 * 3_600_000;

const player = new Player();
afterAll(() => player.remove());

const report = (text: string): boolean => process.stdout.write(`Seed ${SEED}: ${text}\n`);

/** Other sequences count for nothing here, although they begin with a snapshot that `migrate` has prepared. */
const editsAndMigrates = ({ sequence: { steps } }: Passed): boolean =>
  steps.some((step) => step.startsWith('edit')) && steps.some((step) => /^(migrate|finish)/.test(step));

function figuresOf(passed: readonly Passed[]): string {
  const counted = passed.filter(editsAndMigrates);
  return `${passed.length} sequences passed. ${counted.length} of them edit a list and run migrate, and ${destroying(counted)} of those destroyed an old key rightly.`;
}

it(
  'loses nothing, and promises nothing false, in 300 migrations with edited lists',
  async () => {
    let failures = 0;
    const result = await search(player, {
      sequences: migrationSequences(),
      seed: SEED,
      comparesScreens: true,
      isEnough(passed) {
        if (passed.length % REPORT_EVERY === 0) report(figuresOf(passed));
        const counted = passed.filter(editsAndMigrates);
        if (failures >= MAX_FAILURES || counted.length >= MAX_SEQUENCES) return true;
        return counted.length >= SEQUENCES && destroying(counted) >= DESTROYING_SEQUENCES;
      },
      onFailure({ sequence, error }) {
        failures += 1;
        report(`${JSON.stringify(sequence)} fails with ${String(error).split('\n')[0]}`);
      },
    });
    const counted = result.passed.filter(editsAndMigrates);
    report(figuresOf(result.passed));
    requireNoFailure(result, SEED);
    expect(counted.length).toBeGreaterThanOrEqual(SEQUENCES);
    expect(destroying(counted)).toBeGreaterThanOrEqual(DESTROYING_SEQUENCES);
  },
  TIMEOUT_MS,
);

async function findFault(
  { name, replacements, violation }: PlantedFault,
  sequences: Arbitrary<Sequence>,
): Promise<void> {
  const { passed, failure } = await search(player, {
    sequences,
    seed: SEED,
    isEnough: ({ length }) => length >= MAX_SEQUENCES_FOR_FAULT,
    commandLine: await faultyBuild(replacements),
    wanted: violation,
  });
  if (failure === null) expect.fail(`With the seed ${SEED}, ${passed.length} sequences have passed.`);
  report(`sequence ${passed.length + 1} shows that ${name}: ${JSON.stringify(failure.sequence)}`);
  expect(failure.error).toHaveProperty('message', expect.stringMatching(violation));
  // The same sequence passes with the protection, so the planted fault is the cause.
  await expect(player.play(failure.sequence)).resolves.toBeDefined();
}

it.each(DESTRUCTIONS)('finds among all jobs that $name', (fault) => findFault(fault, migrationSequences()), TIMEOUT_MS);

const verbOf = (step = ''): string | undefined => step.split(' ')[0];

// These faults need a certain store, key and kind of step, and some need `finish`, `resume` or a job that has not
// begun. The other sequences would only cost time.
it.each(MIGRATION_FAULTS)(
  'finds in its job that $name',
  (fault) => {
    const { theme, victim, start, steps } = fault.sequence;
    const all = THEMES[theme].migration === undefined ? playbookSequences() : migrationSequences();
    const isAlike = (each: Sequence): boolean =>
      each.theme === theme &&
      each.victim === victim &&
      (start > 0 || each.start === 0) &&
      each.steps.includes('finish') === steps.includes('finish') &&
      (!steps.includes('resume retire') || each.steps.includes('resume retire')) &&
      each.steps.some((step) => verbOf(step) === verbOf(steps[0]));
    return findFault(fault, all.filter(isAlike));
  },
  TIMEOUT_MS,
);
