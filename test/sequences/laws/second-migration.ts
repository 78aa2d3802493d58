/** Law 3: an end is a beginning. After A to B, the migration from B to C works, and the same oracle judges it. */
import { rmSync } from 'node:fs';
import { Fixture } from '../fixture.ts';
import { newHistory } from '../history.ts';
import { newPapers, writeMigration } from '../papers.ts';
import { Referee } from '../referee.ts';
import { labelOf, type Theme } from '../themes.ts';
import { requireWholeEnd } from './end.ts';
import { retireKeys } from './retirement.ts';
import { keysOf } from './row-theme.ts';
import { PLAIN, Way } from './way.ts';
import type { WholeMigration } from './whole-migration.ts';

export const FOLDERS = ['the same folder', 'a new folder'] as const;
type Folder = (typeof FOLDERS)[number];

const RETIRING_TURNS = 5;

export async function requireSecondMigration(first: WholeMigration, folder: Folder): Promise<void> {
  const referee = new Referee(secondFixture(first, folder));
  await new Way(referee, { ...PLAIN, plan: first.row.plan === 'saved' ? 'saved' : 'none' }).finish();
  requireWholeEnd(referee);
  // A retirement takes longer than the migration, so the rows and folders take turns.
  if (first.turn % RETIRING_TURNS === FOLDERS.indexOf(folder)) await retireKeys(first.player, referee);
}

/** A is gone, and every file of the first migration is still there, such as `NAME.original`. */
function secondFixture({ player, row, turn, cleared, retired }: WholeMigration, folder: Folder): Fixture {
  const isNew = folder === 'a new folder';
  // In every other row, the operator has erased A with the tools of its vendor, so no run has destroyed its keys.
  const { fixture: first, truth } = player.restore(turn % 2 === 0 ? cleared : retired);
  rmSync(first.path('source'), { recursive: true });
  const { now, contents, papers: firstPapers } = first.history;
  const files = firstPapers?.files?.size ? firstPapers.files : null;
  const deks = firstPapers?.deks?.size ? firstPapers.deks : null;
  const papers = { ...newPapers(), files, deks };
  // A copy in AWS KMS has its new name as an alias, and keeps the label of its source.
  const labels = [...new Set([...truth.target.map(({ label }) => label), ...keysOf(row).map(labelOf)])];
  const theme: Theme = {
    ...first.theme,
    keys: keysOf(row),
    migration: {
      from: row.target,
      // Only a token can take whole files.
      to: files === null && turn % 3 === 0 ? 'vault' : 'pkcs11',
      edits: [],
      onward: { site: isNew ? '..' : '.', labels },
    },
  };
  const history = { ...newHistory(), now, contents, papers, runs: isNew ? [] : first.history.runs };
  const second = new Fixture(isNew ? first.path('second') : first.dir, theme, history);
  if (isNew) second.furnish();
  else second.writeDevices(second.devices);
  writeMigration(second, papers);
  return second;
}
