/** Writes and recognises the reasons of keys that only their type keeps from moving. Their wording must not change. */

/** Follows the name of a target in the reason of a blocked key. A migration replaces such a key. */
export const TAKES_NO_TRIPLE_DES = 'takes no triple-DES keys (C_UnwrapKey), so the key needs an AES successor';

/** Follows the name of a key type in the reason of a key that stays on its device. */
export const UNMOVABLE_TYPE = 'which keyferry cannot move';

/** True if only its type keeps an extractable key from moving. */
export const isOfRefusedType = (reason: string | null | undefined): boolean =>
  [TAKES_NO_TRIPLE_DES, UNMOVABLE_TYPE].some((cause) => reason?.includes(cause));
