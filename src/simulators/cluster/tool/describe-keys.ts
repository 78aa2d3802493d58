/** Prints keys as the tool does, for example in `key list --verbose`. */
import { boolOf, CKA_OF } from '../../../adapters/pkcs11/module/attribute-codec.ts';
import type { Handle } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { ATTRIBUTE_NAMES, kebabName } from '../../../primitives/keys/key-record.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import type { KeyContext } from './key-context.ts';
import { type FoundKey, keyOf, reference, withAllAttributes } from './key-filter.ts';
import { commonValue, type NodeWork, onEveryNode } from './tool-call.ts';

/** Describes a new key as the tool prints it. */
export const shownKey = (context: KeyContext, object: Handle): unknown =>
  describeKeys(context, [keyOf(context, object)])[0];

/** Logs in to every HSM to compare them. */
export function describeKeys(context: KeyContext, keys: readonly FoundKey[]): unknown[] {
  return onEveryNode(context, (nodes) => keys.map((key) => verbose(withAllAttributes(context, key), nodes)));
}

function verbose(key: FoundKey, nodes: readonly NodeWork[]): unknown {
  const infos = nodes.map(({ node, session }) => {
    const info = valueOrNull(() => session.keyInfo(key.handle));
    const nameOf = (id: number): string =>
      node
        .users()
        .find((user) => user.id === id)
        ?.name.toLowerCase() ?? String(id);
    return info === null
      ? null
      : { owner: nameOf(info.owner), sharedWith: info.sharedWith.map(nameOf), quorums: info.quorums };
  });
  const present = infos.filter((info) => info !== null);
  const coverage = (count: number): string => (count === nodes.length ? 'full' : 'inconsistent');
  const sharers = [...new Set(present.flatMap((info) => info.sharedWith))].sort();
  const quorum = (which: 'manage' | 'use') =>
    present.length === 0 ? 0 : commonValue(present.map((info) => info.quorums[which]));
  return {
    'key-reference': reference(key.handle),
    'key-info': {
      'key-owners': [...new Set(present.map((info) => info.owner))].map((username) => ({
        username,
        'key-coverage': coverage(present.filter((info) => info.owner === username).length),
      })),
      'shared-users': sharers.map((username) => ({
        username,
        'key-coverage': coverage(present.filter((info) => info.sharedWith.includes(username)).length),
      })),
      'key-quorum-values': { 'manage-key-quorum-value': quorum('manage'), 'use-key-quorum-value': quorum('use') },
      'cluster-coverage': coverage(present.length),
    },
    attributes: { ...key.attributes, ...nodeBooleans(key.handle, nodes) },
  };
}

/** Reads the boolean attributes from every HSM, because their values may differ. */
function nodeBooleans(handle: number, nodes: readonly NodeWork[]): Readonly<Record<string, boolean | 'inconsistent'>> {
  const read: Record<string, boolean | 'inconsistent'> = {};
  for (const name of ATTRIBUTE_NAMES) {
    const values = nodes.flatMap(({ session }) => {
      const value = valueOrNull(() => session.getAttribute(handle, CKA_OF[name]));
      return value === null ? [] : [boolOf(value)];
    });
    const value = commonValue(values);
    if (value !== undefined && values.length > 0) read[kebabName(name)] = value;
  }
  return read;
}

/** Null if the HSM refuses, because it does not have the key or the attribute. */
function valueOrNull<T>(ask: () => T): T | null {
  try {
    return ask();
  } catch (error) {
    if (error instanceof HsmRefusal) return null;
    throw error;
  }
}
