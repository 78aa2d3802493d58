/** Shows that the oracle can fail: it must notice each planted fault in the shortened sequence of that fault. */
import { afterAll, describe, expect, it } from 'vitest';
import { faultyBuild } from './faulty-build.ts';
import { PLANTED_FAULTS } from './planted-faults.ts';
import { DESTRUCTIONS, MIGRATION_FAULTS } from './planted-migration-faults.ts';
import { Player } from './player.ts';

const player = new Player();
afterAll(() => player.remove());

describe('the search through sequences', () => {
  it.each([...PLANTED_FAULTS, ...DESTRUCTIONS, ...MIGRATION_FAULTS])(
    'finds that $name',
    async ({ replacements, sequence, violation }) => {
      const commandLine = await faultyBuild(replacements);
      await expect(player.play(sequence, { commandLine, wanted: violation })).rejects.toThrow(violation);
      // The same sequence passes with the protection, so the planted fault is the cause.
      await expect(player.play(sequence)).resolves.toBeDefined();
    },
  );
});
