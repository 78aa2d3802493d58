/** Foresees the uses that a key loses in AWS KMS, by the rule with which the gate later asks for `allow_lost`. */
import { type Difference, keyDifference } from '../../device/properties/differences.ts';
import { lostUses, neededUses } from '../../primitives/keys/idle-uses.ts';
import { type KeyRef, usesIn } from '../../primitives/keys/key-record.ts';
import { attributesOf, type ImportableSpec, type KeyUsage } from './key-model.ts';

export function useDifferences(
  { record }: KeyRef,
  kind: 'copy' | 'successor',
  { spec, usage }: { readonly spec: ImportableSpec; readonly usage: KeyUsage },
): readonly Difference[] {
  if (record === undefined) return [];
  const needed = neededUses(record, usesIn(record.attributes), kind);
  const lost = lostUses(needed, attributesOf({ KeyId: '', KeySpec: spec, KeyUsage: usage }));
  const reason = `A KMS key has one usage for ever, in this case ${usage}`;
  return lost.map((use) => Object.assign(keyDifference(use, true, reason), { usage }));
}
