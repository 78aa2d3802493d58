/**
 * A playbook selects keys by their own labels, so step 1 of a retirement can miss the public key of a selected pair.
 * That key still encrypts. The plan records it, and the input `with_public_keys` selects it.
 */

import type { Fact } from '../../device/action-spec.ts';
import { hasFixedUses } from '../../device/properties/working-key.ts';
import type { Playbook, Scope } from '../../playbook/model.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { halvesAmong } from '../../primitives/keys/halves.ts';
import {
  DECRYPTING,
  ENCRYPTING,
  type KeyRecord,
  type Locator,
  shownName,
  type Usage,
} from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { SourceKey } from '../selection/sources.ts';

/** A note names at most this many keys. */
const NAMED = 3;

/** Maps private keys to their public keys. */
type Halves = ReadonlyMap<Locator, readonly KeyRecord[]>;

/** For step 1: the public keys of the selected pairs that encrypt, and that are not selected themselves. */
export const missedHalves = (keys: readonly SourceKey[], playbook: Playbook): Halves =>
  establishes(playbook, 'encryption-off') ? encryptingHalves(keys, () => true) : new Map();

export function withPublicKeys(
  keys: readonly SourceKey[],
  playbook: Playbook,
  inputs: Scope['inputs'],
): readonly SourceKey[] {
  if (inputs.with_public_keys !== true) return keys;
  const halves = publicKeysIn(missedHalves(keys, playbook));
  return keys.map((key) => (halves.has(key.record) ? { ...key, isChosen: true } : key));
}

export function publicKeyNotes(keys: readonly SourceKey[], playbook: Playbook): readonly string[] {
  if (establishes(playbook, 'encryption-off')) {
    const way = 'with_public_keys' in playbook.inputs ? 'add -i with_public_keys=true' : 'let `where` select them';
    return noteAbout(missedHalves(keys, playbook), `to disable them too, ${way}`);
  }
  if (!establishes(playbook, 'decryption-off')) return [];
  // Step 1 may have been left out, or somebody may have enabled the public key again with another tool.
  const halves = encryptingHalves(keys, (key) => hasAny(key, DECRYPTING) && !hasFixedUses(key));
  return noteAbout(halves, 'take step 1 first, whose playbook selects them with -i with_public_keys=true');
}

function noteAbout(halves: Halves, advice: string): readonly string[] {
  const names = [...publicKeysIn(halves)].map(shownName);
  if (names.length === 0) return [];
  return [`public keys of the selected pairs will still encrypt: ${firstNames(names, NAMED)}; ${advice}`];
}

function encryptingHalves(keys: readonly SourceKey[], isOwner: (key: KeyRecord) => boolean): Halves {
  const owners = keys.filter(({ isChosen, record }) => isChosen && record.class === 'private' && isOwner(record));
  const ownersOf = halvesAmong(owners.map(({ record }) => record.locator));
  const halves = new Map<Locator, KeyRecord[]>();
  for (const { isChosen, record } of keys) {
    if (isChosen || record.class !== 'public' || !hasAny(record, ENCRYPTING)) continue;
    for (const owner of ownersOf(record.locator)) addTo(halves, owner, record);
  }
  return halves;
}

const publicKeysIn = (halves: Halves): ReadonlySet<KeyRecord> => new Set([...halves.values()].flat());

const hasAny = ({ attributes }: KeyRecord, uses: readonly Usage[]): boolean =>
  uses.some((use) => attributes[use] === true);

const establishes = ({ each }: Playbook, fact: Fact): boolean => each.some(({ spec }) => spec.establishes === fact);
