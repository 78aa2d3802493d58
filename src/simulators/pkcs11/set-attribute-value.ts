/**
 * C_SetAttributeValue: which attributes may change, in which direction and by whom (pkcs11-base v2.40 §4.1.1, §4.4 and
 * the key tables).
 */
import { CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../adapters/pkcs11/module/cryptoki.ts';
import { type AttributeRow, attributeRow, CLASS_BIT, FLAG, USES } from './attributes.ts';
import { refuse } from './direct-cryptoki.ts';
import type { Role } from './partition.ts';
import type { Personality } from './personality.ts';
import { copyOf, has, type SimulatedObject } from './simulated-object.ts';
import { checkForm } from './template.ts';

/** Returns a changed copy of the object. If one attribute is refused, nothing changes. */
export function changedObject(
  personality: Personality,
  object: SimulatedObject,
  template: readonly Attribute[],
  login: Role | null,
): SimulatedObject {
  if (!has(object, FLAG.MODIFIABLE)) refuse(CKR.ACTION_PROHIBITED);
  const values = object.values.copy();
  let { flags } = object;
  for (const { type, value } of template) {
    const row = attributeRow(type);
    if (
      row === undefined ||
      (row.classes & (CLASS_BIT[object.class] ?? 0)) === 0 ||
      personality.unknownAttributes.includes(type)
    ) {
      return refuse(CKR.ATTRIBUTE_TYPE_INVALID);
    }
    checkDeviceChanges(personality, row);
    const newFlag = checkForm(row, value);
    const { fixedUsage = false, oneWayUsage = false } = personality.defects ?? {};
    if (USES.some((use) => use === type) && (fixedUsage || (oneWayUsage && newFlag))) refuse(CKR.ATTRIBUTE_READ_ONLY);
    checkDirection(personality, row, { newFlag, current: (flags & (1 << row.bit)) !== 0, login });
    if (row.bit < 0) values.set(type, new Uint8Array(value));
    else flags = newFlag ? flags | (1 << row.bit) : flags & ~(1 << row.bit);
  }
  return copyOf(object, { flags, values });
}

function checkDeviceChanges(personality: Personality, row: AttributeRow): void {
  if (personality.changeable === 'standard') return;
  if (!personality.changeable.includes(row.type)) refuse(personality.refusals.setAttribute);
}

function checkDirection(
  personality: Personality,
  row: AttributeRow,
  change: { readonly newFlag: boolean; readonly current: boolean; readonly login: Role | null },
): void {
  const { newFlag, current, login } = change;
  switch (row.change) {
    case 'free':
      return;
    case 'raise':
      if (current && !newFlag) refuse(CKR.ATTRIBUTE_READ_ONLY);
      return;
    case 'lower':
      if (!current && newFlag) refuse(CKR.ATTRIBUTE_READ_ONLY);
      return;
    case 'officer':
      if (newFlag && !current && login !== 'officer') refuse(CKR.ATTRIBUTE_READ_ONLY);
      return;
    case 'never':
      // Some devices let tools change attributes that are fixed in the standard: the Luna and CloudHSM tools change
      // CKA_DESTROYABLE.
      if (personality.changeable === 'standard') refuse(CKR.ATTRIBUTE_READ_ONLY);
  }
}
