/** Says what follows from the `state` of a key in a key service, for its use, its deletion and its name. */
import { createHash } from 'node:crypto';
import { type KeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import type { Mark } from '../adapter.ts';
import type { KeyState, KeyStore, StoredKey, StoreFacts } from './key-store.ts';

const STATE_WORDS: Readonly<Record<KeyState, string>> = {
  empty: 'without material',
  pending: 'pending',
  'deletion-scheduled': 'scheduled for deletion',
  ended: 'destroyed or expired',
};

/** Returns undefined if the key can be used. */
export const unusableStateOf = ({ unusableState, declared }: StoredKey): string | undefined =>
  unusableState ?? (declared?.state === undefined ? undefined : STATE_WORDS[declared.state]);

/** True if the key has been deleted as far as the device allows that. */
export const isGivenUp = ({ declared }: StoredKey): boolean =>
  declared?.state === 'deletion-scheduled' || declared?.state === 'ended';

/** Says how a key will end that no call can delete any further. Returns null for every other key. */
export function fateOf(key: StoredKey, { capabilities }: StoreFacts): string | null {
  const { state, endsAt } = key.declared ?? {};
  if (state === 'deletion-scheduled') return `it is scheduled for deletion${endsAt ? ` at ${endsAt}` : ''}`;
  const isWrapping = key.class === 'private' && key.attributes.unwrap === true;
  return capabilities.wrappingKeysExpire === true && isWrapping && endsAt !== undefined
    ? `the device cannot delete this wrapping key, and it expires at ${endsAt}`
    : null;
}

/**
 * Returns the label, before its mark, for a temporary copy on a device that holds the names of deleted keys. The
 * canaries of a run share one label, and a resumed run may send one again. The result changes only when the copy is
 * deleted, so keyferry finds the copy after a crash.
 */
export async function unusedLabel(store: KeyStore, { locator, record }: KeyRef, mark: Mark): Promise<string> {
  for (let round = 0; ; round += 1) {
    const name = JSON.stringify([locatorName(locator), record?.curve, record?.bits, round]);
    const label = `keyferry-${createHash('sha256').update(name).digest('hex').slice(0, 12)}`;
    const marked = `${label} ${mark.text}`;
    if (!(await store.keys(marked)).some((key) => key.label === marked && isGivenUp(key))) return label;
  }
}
