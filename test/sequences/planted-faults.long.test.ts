/** Shows that the search can fail: it must find each planted fault in generated sequences. */
import { afterAll, describe, expect, it } from 'vitest';
import { faultyBuild } from './faulty-build.ts';
import { progressSequences, safetySequences } from './generator.ts';
import { PLANTED_FAULTS } from './planted-faults.ts';
import { Player } from './player.ts';
import { search } from './search.ts';

/** The search ends at its first failure, so only a fault that it misses takes this many. */
const MAX_SEQUENCES = 500;

const player = new Player();
afterAll(() => player.remove());

describe('the search through sequences', () => {
  it.each(PLANTED_FAULTS)('finds that $name', async ({ replacements, theme, seed, violation }) => {
    const commandLine = await faultyBuild(replacements);
    const sequences = theme === 'progress' ? progressSequences() : safetySequences(theme);
    const { failure } = await search(player, { sequences, seed, maxSequences: MAX_SEQUENCES, commandLine });
    if (failure === null) expect.fail(`${MAX_SEQUENCES} sequences have passed.`);
    expect(failure.error).toHaveProperty('message', expect.stringMatching(violation));
    // The same sequence passes with the protection, so the planted fault is the cause.
    await expect(player.play(failure.sequence)).resolves.toBeDefined();
  });
});
