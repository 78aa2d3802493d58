/** Says what the trials of a plan have shown. */
import type { Obstacle, Trial } from '../../device/trial.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';

/** For example `target does not unwrap aes-256 keys with rsa-pkcs1 (C_UnwrapKey: CKR_MECHANISM_INVALID)`. */
export const obstacleInWords = ({ reason, call, code }: Omit<Obstacle, 'lacksKey'>): string =>
  call === undefined ? reason : `${reason} (${call}: ${code})`;

const WAY_ON =
  'Ask the administrator of the device to allow the refused call. If the device refuses it only for session objects, set capabilities: { probe: false } in the devices file.';

const kindsOf = (trials: readonly Trial[]): string => [...new Set(trials.map(({ kind }) => kind))].join(', ');

/**
 * Describes the trials that have not worked, or have compared nothing. A refusal is left out if another mechanism works
 * for its kind in the same plan. Each argument has the trials of one plan.
 */
export function obstacleSentences(...plans: readonly (readonly Trial[])[]): readonly string[] {
  const open = plans.flatMap((trials) => {
    const isWorking = (kind: string): boolean => trials.some((each) => each.kind === kind && each.result === 'works');
    return trials.flatMap((trial) =>
      trial.result === 'works' || (trial.result === 'refused' && isWorking(trial.kind)) ? [] : [trial],
    );
  });
  const sentences = [...groupBy(open, obstacleInWords)].map(([obstacle, same]) =>
    same[0]?.result === 'refused'
      ? `Refused for ${kindsOf(same)}: ${obstacle}.`
      : `The plan has not tested the transfer of ${kindsOf(same)} keys: ${obstacle}.`,
  );
  // An invalid handle is no matter of policy, and the reason of its trial has the way on.
  const calls = open.filter(({ call, code }) => call !== undefined && !code?.endsWith('HANDLE_INVALID'));
  if (calls.some(({ result }) => result === 'refused')) sentences.push(WAY_ON);
  const uncompared = kindsOf(plans.flat().filter(({ result, isUncompared }) => result === 'works' && isUncompared));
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
