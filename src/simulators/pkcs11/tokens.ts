/** Opens the partitions of a simulated device, and puts them into their slots. */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { HandleSpace, Partition } from './partition.ts';
import type { Personality } from './personality.ts';
import { ObjectIndex, Slot } from './slot.ts';

/**
 * The slots of a simulated device: one for each token. The slot of an HA group covers the partitions of all members.
 */
export interface Tokens {
  readonly slots: ReadonlyMap<bigint, Slot>;
  close(): void;
}

/** Throws KeyferryError `simulator-state` or `state-unsafe`, or `argument-invalid` if a group has an unknown member. */
export function openTokens(personality: Personality, stateDir: string | null, random: () => number): Tokens {
  const hasGroups = personality.tokens.some((token) => token.members !== undefined);
  const objects = new ObjectIndex(hasGroups);
  const partitions = new Map<string, Partition>();
  for (const token of personality.tokens) {
    if (token.members !== undefined) continue;
    const onNewObject = objects.add.bind(objects);
    partitions.set(token.serial, new Partition(personality, token, { stateDir, onNewObject }));
  }
  const slots = new Map<bigint, Slot>();
  for (const token of personality.tokens) {
    const serials = token.members ?? [token.serial];
    const members = serials.map((serial) => {
      const partition = partitions.get(serial);
      if (partition !== undefined) return partition;
      throw new KeyferryError(
        'argument-invalid',
        `simulated HA group ${token.label} has no member with serial ${serial}`,
      );
    });
    const isWriteProtected = personality.defects?.writeProtected === true;
    const handles = new HandleSpace(random);
    const { keepsHandles = false } = personality;
    slots.set(token.slot, new Slot({ token, partitions: members, objects, handles, isWriteProtected, keepsHandles }));
  }
  return {
    slots,
    close: () => {
      for (const partition of partitions.values()) partition.close();
    },
  };
}
