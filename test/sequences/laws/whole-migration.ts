/** Plays the migration of a row to its end, and keeps the snapshots from which the laws begin. */
import type { Player } from '../player.ts';
import type { Snapshot } from '../snapshots.ts';
import { type End, readEnd } from './end.ts';
import { type Row, turnOf } from './features.ts';
import { retireKeys } from './retirement.ts';
import { keysOf, themeOf } from './row-theme.ts';
import { Way } from './way.ts';

export interface Moment {
  /** The steps that have led here. */
  readonly steps: readonly string[];
  readonly snapshot: Snapshot;
}

/** The snapshots last until the player plays another row. */
export interface WholeMigration {
  readonly player: Player;
  readonly row: Row;
  readonly turn: number;
  readonly beginning: Snapshot;
  readonly moments: readonly Moment[];
  /** The number of moments before the retirement. */
  readonly migrated: number;
  /** The old device can go, and still has all its keys. */
  readonly cleared: Snapshot;
  readonly end: End;
  /** The old keys are destroyed, if keyferry can do that on their device. */
  readonly retired: Snapshot;
}

/** Even the shortest migration makes this many calls. */
const KILL_PLACES = 2;

export async function playRow(player: Player, row: Row): Promise<WholeMigration> {
  const turn = turnOf(row);
  const referee = await player.begin(themeOf(row));
  const beginning = player.save('beginning', referee);
  const moments: Moment[] = [];
  const onStep = (step: string): void => {
    const steps = [...(moments.at(-1)?.steps ?? []), step];
    moments.push({ steps, snapshot: player.save(`moment-${steps.length}`, referee) });
  };
  const way = new Way(referee, row, { killAt: 1 + (turn % KILL_PLACES), onStep });
  await way.finish();
  referee.require('no-progress', row.kill && way.kills === 0 ? ['No command was killed.'] : []);
  const isBlamed = referee.fixture.transcript.some((screen) => screen.includes('does not change a key that has'));
  referee.require('broken-law', isBlamed ? ['A screen names a correction, although nobody has made one.'] : []);
  const end = await readEnd(referee);
  const cleared = player.save('cleared', referee);
  const migrated = moments.length;
  const keys = keysOf(row);
  await retireKeys(player, referee, { kill: row.kill, victim: keys[turn % keys.length], onStep });
  return { player, row, turn, beginning, moments, migrated, cleared, end, retired: player.save('retired', referee) };
}
