/** Checks the inputs whose words keyferry reads itself, in every playbook and in commands that plan none. */

import { capitalised } from '../primitives/encoding/wording.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { LOSS_NAMES, LOSSES_PATTERN, lossesIn } from '../primitives/keys/allowed-losses.ts';
import { WEAK_PARTS } from '../primitives/keys/wrap-mechanism.ts';
import { suggestion } from '../primitives/schema/nearest.ts';

/** Throws `input-invalid` for an unknown word in `allow_lost` or `allow_weak`, which would otherwise allow nothing. */
export function requireKnownWords(inputs: Readonly<Record<string, unknown>>): void {
  const loss = lossesIn(inputs.allow_lost).find((name) => !new RegExp(LOSSES_PATTERN).test(name));
  if (loss !== undefined)
    throw unknownWord('allow_lost has no key usage or restriction', loss, [...LOSS_NAMES, 'user:NAME']);
  const part = lossesIn(inputs.allow_weak).find((name) => !Object.hasOwn(WEAK_PARTS, name));
  if (part !== undefined) throw unknownWord('allow_weak has no mechanism', part, Object.keys(WEAK_PARTS));
}

const unknownWord = (start: string, word: string, known: readonly string[]): KeyferryError =>
  new KeyferryError('input-invalid', `${start} ${word}; nothing was done.`, {
    hint: capitalised(suggestion(word, known) ?? `choose among: ${known.join(', ')}`),
  });
