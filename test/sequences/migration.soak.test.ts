/** Searches through migrations with edited lists, with a random seed. KEYFERRY_SEARCH_SEED repeats a search. */
import { randomInt } from 'node:crypto';
import { afterAll, expect, it } from 'vitest';
import { faultyBuild } from './faulty-build.ts';
import { migrationSequences } from './migration-generator.ts';
import { DESTRUCTIONS } from './planted-migration-faults.ts';
import { Player } from './player.ts';
import { destroying, type Passed, requireNoFailure, search } from './search.ts';

const SEED = Number(process.env.KEYFERRY_SEARCH_SEED ?? randomInt(2 ** 31));
const SEQUENCES = 300;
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

it(
  'loses nothing, and promises nothing false, in 300 migrations with edited lists',
  async () => {
    report('the search begins.');
    const result = await search(player, {
      sequences: migrationSequences(),
      seed: SEED,
      isEnough: (passed) => passed.filter(editsAndMigrates).length >= SEQUENCES,
    });
    const counted = result.passed.filter(editsAndMigrates);
    report(
      `${result.passed.length} sequences passed. ${counted.length} of them edit a list and run migrate, and ${destroying(counted)} of those destroyed an old key rightly.`,
    );
    requireNoFailure(result, SEED);
    expect(counted.length).toBeGreaterThanOrEqual(SEQUENCES);
    expect(destroying(counted)).toBeGreaterThanOrEqual(counted.length / 3);
  },
  TIMEOUT_MS,
);

it.each(DESTRUCTIONS)(
  'finds that $name',
  async ({ name, replacements, violation }) => {
    const { passed, failure } = await search(player, {
      sequences: migrationSequences(),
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
  },
  TIMEOUT_MS,
);
