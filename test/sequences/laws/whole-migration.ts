/** Plays the migration of a row to its end, and keeps the snapshots from which the laws begin. */
import type { Player } from '../player.ts';
import type { Referee } from '../referee.ts';
import type { Snapshot } from '../snapshots.ts';
import { isToken } from '../stores.ts';
import { originOf } from '../themes.ts';
import { type End, readEnd, requireWholeEnd } from './end.ts';
import { type Row, turnOf } from './features.ts';
import { themeOf } from './row-theme.ts';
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
  await retireKeys(player, referee, onStep);
  return { player, row, turn, beginning, moments, cleared, end, retired: player.save('retired', referee) };
}

/** Destroys the old keys of a token. Only the keys that are left behind may stay. */
export async function retireKeys(player: Player, referee: Referee, onStep?: (step: string) => void): Promise<void> {
  const { fixture } = referee;
  if (!isToken(fixture.kindOf('source'))) return;
  for (const step of ['retire 1', 'retire 2']) {
    await player.continue(referee, [step]);
    onStep?.(step);
  }
  // Step 3 asks for the statement, even if every key has a copy.
  await player.continue(referee, ['wait', 'edit statement add', 'retire 3']);
  const kept = referee.truth.source.filter(({ label }) => !fixture.history.papers?.leave?.has(originOf(label)));
  referee.require(
    'no-progress',
    kept.map(({ label }) => `${label} is still on the old device.`),
  );
  requireWholeEnd(referee);
}
