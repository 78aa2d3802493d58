/**
 * On a Luna, each encryption or signature raises CKA_USAGE_COUNT, and a key stops working at its CKA_USAGE_LIMIT
 * (ThalesGroup/pycryptoki, `test_usage_limit_and_count.py`).
 */
import { ulongOf } from '../../adapters/pkcs11/module/attribute-codec.ts';
import { LUNA_CKA, LUNA_CKR } from '../../adapters/pkcs11/module/constants.ts';
import { ulongValue } from './attributes.ts';
import { refuse } from './direct-cryptoki.ts';
import { copyOf, type SimulatedObject } from './simulated-object.ts';
import type { Slot } from './slot.ts';

export function countUse(slot: Slot, key: SimulatedObject): void {
  const limit = key.values.get(LUNA_CKA.USAGE_LIMIT);
  if (limit === undefined) return;
  const count = ulongOf(key.values.get(LUNA_CKA.USAGE_COUNT) ?? ulongValue(0));
  if (count >= ulongOf(limit)) refuse(LUNA_CKR.KEY_NOT_ACTIVE);
  const values = key.values.copy();
  values.set(LUNA_CKA.USAGE_COUNT, ulongValue(count + 1));
  slot.update(copyOf(key, { values }));
}
