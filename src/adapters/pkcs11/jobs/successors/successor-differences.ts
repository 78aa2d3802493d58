/** Compares an old key with the successor that a token will generate. */
import { type Difference, type PlannedKey, plannedDifferences } from '../../../../device/properties/differences.ts';
import type { KeyRecord, KeyRef } from '../../../../primitives/keys/key-record.ts';
import { limitedUses, performedOn } from '../../probes/key-limits.ts';
import type { Token } from '../../token.ts';

interface Replacing {
  readonly like: KeyRef;
  readonly attributes?: PlannedKey['requested'];
}

/** The previews name the restrictions that a successor lacks. */
export function successorDifferences(
  token: Token,
  { like, attributes: requested }: Replacing,
  successor: Pick<KeyRecord, 'type' | 'algorithm' | 'attributes'>,
): readonly Difference[] {
  if (like.record === undefined) return [];
  const key = { ...successor, class: like.record.class };
  const [attributes, reasons] = [performedOn(token, key), limitedUses(token, key)];
  return plannedDifferences(like.record, { kind: 'successor', device: token.name, attributes, requested, reasons });
}
