/** The input `allow_lost` names the restrictions and the uses that a copy may lack, with commas between them. */
import { USAGE_ATTRIBUTES } from './key-record.ts';
import { RESTRICTION_NAMES } from './restrictions.ts';

export const LOSS_NAMES: readonly string[] = [...RESTRICTION_NAMES, ...USAGE_ATTRIBUTES, 'sign-recover'];

/** `user:NAME` stands for a user with whom the old key is shared. */
const NAME = `(${LOSS_NAMES.join('|')}|user:[^, ]+)`;
export const LOSSES_PATTERN = `^(${NAME}(, *${NAME})*)?$`;

export const lossesIn = (text: unknown): readonly string[] =>
  typeof text === 'string'
    ? text
        .toLowerCase()
        .split(/[\s,]+/)
        .filter((name) => name !== '')
    : [];

/** CloudHSM ignores the case of user names. */
export const userLoss = (user: string): string => `user:${user.toLowerCase()}`;

export const usersIn = (losses: readonly string[]): readonly string[] =>
  losses.flatMap((name) => /^user:(.+)$/.exec(name)?.[1] ?? []);
