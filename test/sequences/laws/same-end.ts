/** Law 2: every way gives the same end. */
import { differences, readEnd } from './end.ts';
import { CONSENTS, PLAIN, Way } from './way.ts';
import type { WholeMigration } from './whole-migration.ts';

/** Compares the way of the row with a plain `migrate` of the same keys. A row whose way is plain gets a plan file. */
export async function requireSameEnd({ player, row, beginning, end }: WholeMigration): Promise<void> {
  const isPlain = !row.waves && !row.approval && !row.library && !row.kill && row.plan === 'none';
  const referee = player.restore(beginning);
  await player.continue(referee, ['edit approval remove']);
  await new Way(referee, isPlain ? { ...PLAIN, plan: 'saved' } : PLAIN, { consents: CONSENTS }).finish();
  referee.require('broken-law', differences(end, await readEnd(referee)));
}
