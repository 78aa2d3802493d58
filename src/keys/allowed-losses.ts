/** The input `allow_lost` names the restrictions and the uses that a copy may lack, with commas between them. */
import { USAGE_ATTRIBUTES } from './key-record.ts';
import { RESTRICTION_NAMES } from './restrictions.ts';

export const LOSS_NAMES: readonly string[] = [...RESTRICTION_NAMES, ...USAGE_ATTRIBUTES, 'sign-recover'];

/** `user:NAME` stands for a user with whom the old key is shared. */
const NAME = `(${LOSS_NAMES.join('|')}|user:[^, ]+)`;
export const LOSSES_PATTERN = `^(${NAME}(, *${NAME})*)?$`;

export const lossesIn = (text: unknown): readonly string[] =>
  typeof text === 'string' ? text.split(/[\s,]+/).filter((name) => name !== '') : [];
