/** Finds out before a run whether the label of a new key is longer than the device takes. */

import type { ActionSpec } from '../../../device/action-spec.ts';
import type { Finding } from '../../../device/adapter.ts';
import { type Arguments, block } from '../../../device/kit/action.ts';
import { isKeyRef } from '../../../primitives/keys/key-record.ts';
import type { Token } from '../token.ts';

/** A new key has the label of the step, or else that of the key in `like`. */
function labelBytes({ label, like }: Arguments): number {
  if (typeof label === 'string') return Buffer.byteLength(label);
  return label === undefined && isKeyRef(like) ? like.locator.label.length / 2 : 0;
}

/** Adds a block to each call that would create a key with such a label. */
export function withLabelLimit(
  { name, profile: { maxLabelBytes } }: Token,
  { effect }: ActionSpec,
  calls: readonly Arguments[],
  findings: readonly (readonly Finding[])[],
): readonly (readonly Finding[])[] {
  if (maxLabelBytes === undefined || effect !== 'create') return findings;
  return findings.map((own, index) => {
    const bytes = labelBytes(calls[index] ?? {});
    if (bytes <= maxLabelBytes || own.some(({ level }) => level === 'duplicate')) return own;
    const remedy = 'rename the key, or give the step a shorter label';
    return [block(`its label has ${bytes} bytes, and ${name} takes at most ${maxLabelBytes}; ${remedy}`), ...own];
  });
}
