/** Defines the tests of the five laws for some rows. The laws of a row share one whole migration. */

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PostgresServer } from '../../support/hosts/postgres.ts';
import { soakTest } from '../../support/runner/sizes.ts';
import { Player } from '../player.ts';
import { mistakesOf, requireCorrection, requireWithdrawal } from './corrections.ts';
import { shuffled } from './covering-array.ts';
import { requireWholeEnd } from './end.ts';
import { nameOf, type Row, SEED } from './features.ts';
import { requireNothingCleared, type Tally } from './knowing-less.ts';
import { requireOneAnswer } from './one-answer.ts';
import { freshCopies, twoComputers, verdictsOf } from './other-places.ts';
import { requireSameEnd } from './same-end.ts';
import { FOLDERS, requireSecondMigration } from './second-migration.ts';
import { setbacksAt } from './setbacks.ts';
import { PLAIN } from './way.ts';
import { playRow, type WholeMigration } from './whole-migration.ts';

/** The last row may have fewer states than its share, so the others try more. */
const SURPLUS = 1.1;

/** The first law must try at least `minStates` states in these rows together. */
export function describeLaws(rows: readonly Row[], minStates: number): void {
  const player = new Player();
  afterAll(() => player.remove());
  let server: Promise<PostgresServer> | undefined;
  afterAll(async () => (await server)?.close());
  const tally: Tally = { states: 0, checks: 0, exemptions: new Set() };
  const statesOfRow = Math.ceil((SURPLUS * minStates) / rows.length);

  for (const [index, row] of rows.entries())
    describe(nameOf(row), () => {
      let migration: WholeMigration;
      beforeAll(async () => {
        migration = await playRow(player, row);
      });

      it('the screens lead to the end', () => requireWholeEnd(player.restore(migration.retired)));

      // A row also makes up for the states that earlier rows did not have.
      it('law 1: knowing less clears nothing', () =>
        requireNothingCleared(migration, (index + 1) * statesOfRow, tally));

      // CI has this protection in cli/ways-into-a-run and in cli/saved-plan.
      soakTest('law 2: another way gives the same end', () => requireSameEnd(migration));

      let plain: readonly string[] | undefined;
      // CI has these protections in cli/moved-project and in integration/several-computers/second-computer.
      soakTest('law 2: fresh copies of the folder give the same verdicts', async () => {
        plain ??= await verdictsOf(migration);
        for (const plan of ['saved', 'none'] as const)
          expect(await verdictsOf(migration, freshCopies(), { ...PLAIN, plan })).toEqual(plain);
      });

      soakTest('law 2: two computers that take turns give the same verdicts', async () => {
        plain ??= await verdictsOf(migration);
        server ??= PostgresServer.start();
        const database = await (await server).createDatabase();
        expect(await verdictsOf(migration, twoComputers(database.url()))).toEqual(plain);
      });

      // CI has this protection in cli/second-migration.
      soakTest.each(FOLDERS)('law 3: a second migration ends in %s', (folder) =>
        requireSecondMigration(migration, folder),
      );

      for (const mistake of mistakesOf(row))
        it(`law 4: the correction of ${mistake.name} counts`, () => requireCorrection(migration, mistake));

      // CI has this protection in cli/working-keys.
      if (row.working !== 'none')
        soakTest('law 4: a withdrawn consent or statement counts', () => requireWithdrawal(migration));

      // In CI, sequences/pinned compares all screens after some sequences.
      soakTest('law 5: all screens give one answer', () => requireAgreement(migration));
    });

  it(`law 1 has tried at least ${minStates} states`, () => {
    const { states, checks, exemptions } = tally;
    process.stdout.write(
      `Seed ${SEED}: ${rows.length} rows, ${states} states, ${checks} checks with less knowledge.\n`,
    );
    for (const name of exemptions) process.stdout.write(`This exemption was needed: ${name}.\n`);
    expect(states).toBeGreaterThanOrEqual(minStates);
  });
}

/** The number of setbacks of a row after which the fifth law is tried. */
const SETBACKS = 12;

/** Tries the moments of the migration, and setbacks of the state in which the old device can go. */
async function requireAgreement(migration: WholeMigration): Promise<void> {
  const { player, row, beginning, moments, cleared, retired, turn } = migration;
  for (const snapshot of [beginning, retired]) await requireOneAnswer(player.restore(snapshot));
  for (const { steps, snapshot } of moments)
    await requireOneAnswer(player.restore(snapshot), { isKilled: steps.at(-1)?.endsWith('(killed)') });
  // A key that cannot be disabled has a need of its own after step 2.
  const stated = row.working === 'none' ? undefined : moments.findLast(({ steps }) => steps.at(-1) === 'retire 2');
  for (const snapshot of stated === undefined ? [cleared] : [cleared, stated.snapshot])
    for (const { steps, victim } of shuffled(setbacksAt(player.restore(snapshot)), turn).slice(0, SETBACKS)) {
      const referee = player.restore(snapshot);
      await player.continue(referee, steps, victim);
      await requireOneAnswer(referee);
    }
}
