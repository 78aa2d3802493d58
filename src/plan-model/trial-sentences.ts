/** Says what the trials of a plan have shown. */
import type { Obstacle, Trial } from '../keys/trial.ts';
import { groupBy } from '../lists-by-key.ts';

/** For example `target does not unwrap aes-256 keys with rsa-pkcs1 (C_UnwrapKey: CKR_MECHANISM_INVALID)`. */
export const obstacleInWords = ({ reason, call, code }: Omit<Obstacle, 'lacksKey'>): string =>
  call === undefined ? reason : `${reason} (${call}: ${code})`;

const kindsOf = (trials: readonly Trial[]): string => [...new Set(trials.map(({ kind }) => kind))].join(', ');

/**
 * Describes the trials that have not worked, or have compared nothing. A refusal is left out if another mechanism works
 * for its kind.
 */
export function obstacleSentences(trials: readonly Trial[]): readonly string[] {
  const isWorking = (kind: string): boolean => trials.some((each) => each.kind === kind && each.result === 'works');
  const open = trials.flatMap((trial) =>
    trial.result === 'works' || (trial.result === 'refused' && isWorking(trial.kind)) ? [] : [trial],
  );
  const sentences = [...groupBy(open, obstacleInWords)].map(
    ([obstacle, same]) =>
      `${same[0]?.result === 'refused' ? 'Refused' : 'Not tried'} for ${kindsOf(same)}: ${obstacle}.`,
  );
  const uncompared = kindsOf(trials.filter(({ result, isUncompared }) => result === 'works' && isUncompared));
  if (uncompared === '') return sentences;
  return [
    `Not compared for ${uncompared}: a throw-away key has arrived, but the devices have no way to compare it.`,
    ...sentences,
  ];
}

export function trialSentences(trials: readonly Trial[]): readonly string[] {
  const working = kindsOf(trials.filter(({ result, isUncompared }) => result === 'works' && !isUncompared));
  return [...(working === '' ? [] : [`Tried with throw-away keys: ${working}.`]), ...obstacleSentences(trials)];
}
