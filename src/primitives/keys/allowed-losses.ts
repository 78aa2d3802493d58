/** The input `allow_lost` names the restrictions and the uses that a copy may lack, with commas between them. */
import { type KeyRecord, USAGE_ATTRIBUTES } from './key-record.ts';
import { RESTRICTION_NAMES } from './restrictions.ts';

/** With this consent, an HMAC key with a type such as CKK_SHA256_HMAC arrives as a generic secret. */
export const HMAC_TYPE = 'hmac-type';

/** With this consent, the label or alias of a key may find another key, because applications search by id. */
export const NAME_LOSS = 'name';

/** With this consent, keys may come from files of a parcel that no signature covers. */
export const SIGNATURE_LOSS = 'signature';

/** With this consent, a copy may be retired in favour of its original, because the applications return to that. */
export const COPY_LOSS = 'copy';

/** With this consent, a rewrapped data key may lose its tie to additional authenticated data. */
export const AAD_LOSS = 'aad';

export const LOSS_NAMES = [
  ...RESTRICTION_NAMES,
  ...USAGE_ATTRIBUTES,
  'sign-recover',
  HMAC_TYPE,
  AAD_LOSS,
  SIGNATURE_LOSS,
  COPY_LOSS,
  NAME_LOSS,
] as const;
export type LossName = (typeof LOSS_NAMES)[number];

/**
 * `user:NAME` stands for a user with whom the old key is shared, and `iv:HEX` for an IV that several files share. The
 * other two have the code of particular conversions; see gate/files/old-versions.ts.
 */
const PREFIXES = ['user', 'iv', 'unconfirmed', 'hard-links'] as const;
export type LossPrefix = (typeof PREFIXES)[number];

const NAME = `(${LOSS_NAMES.join('|')}|(${PREFIXES.join('|')}):[^, ]+)`;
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

type Typed = Pick<KeyRecord, 'type' | 'algorithm'> | undefined;

/** True for a key whose type ties it to the HMAC with one hash. */
export const hasHmacType = (key: Typed): boolean => key?.type === 'other' && /^hmac-sha\d+$/.test(key.algorithm ?? '');

export const losesHmacType = (key: Typed, allowLost: unknown): boolean =>
  hasHmacType(key) && lossesIn(allowLost).includes(HMAC_TYPE);
