/** The change of one attribute of a key, and which changes nobody can take back. */
import {
  attributeFromKebab,
  isKeyRef,
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  type Locator,
  labelHex,
  labelText,
  locatorName,
  USAGE_ATTRIBUTES,
  type Usage,
} from './key-record.ts';

/** A label is text, an id is in lower-case hex, and all other attributes are true or false. */
export type AttributeValue = boolean | string;

export interface AttributeChange {
  /** The name of the attribute in playbooks, such as `wrap-with-trusted` or `label`. */
  readonly name: string;
  readonly value: AttributeValue;
}

/** Reads the arguments of set-attribute. Returns null if one of them is not known yet. */
export function changeIn({ name, value }: Readonly<Record<string, unknown>>): AttributeChange | null {
  if (typeof name !== 'string' || (typeof value !== 'boolean' && typeof value !== 'string')) return null;
  return { name, value: name === 'id' && typeof value === 'string' ? value.toLowerCase() : value };
}

export const isRenaming = ({ name }: Pick<AttributeChange, 'name'>): boolean => name === 'label' || name === 'id';

export const useOf = ({ name }: Pick<AttributeChange, 'name'>): Usage | undefined =>
  USAGE_ATTRIBUTES.find((use) => use === name);

/** For example `decrypt to false`. */
export const changeInWords = ({ name, value }: AttributeChange): string => `${name} to ${JSON.stringify(value)}`;

/** Returns undefined if the device does not report the attribute, or if a label is no text. */
export function valueIn(
  { locator, attributes }: Pick<KeyRecord, 'locator' | 'attributes'>,
  name: string,
): AttributeValue | undefined {
  if (name === 'label') return labelText(locator.label);
  if (name === 'id') return locator.id;
  const attribute = attributeFromKebab(name);
  return attribute === undefined ? undefined : attributes[attribute];
}

/** Returns the locator that the key has after the change. */
export function locatorAfter(locator: Locator, { name, value }: AttributeChange): Locator {
  if (typeof value !== 'string') return locator;
  if (name === 'label') return { ...locator, label: labelHex(value) };
  return name === 'id' ? { ...locator, id: value } : locator;
}

/** Gives `value` the label and the id of `renamed`, if it is the key `earlier`. Returns any other value as it is. */
export function withNameOf<Value>(value: Value, earlier: Locator, { label, id }: Locator): Value {
  if (!isKeyRef(value) || locatorName(value.locator) !== locatorName(earlier)) return value;
  return { ...value, locator: { ...value.locator, label, id } };
}

/** For previews: returns the key as a later step will find it. Its name stays, because the device must find it now. */
export function withChange(key: KeyRef, { name, value }: AttributeChange): KeyRef {
  const attribute = attributeFromKebab(name);
  if (attribute === undefined || typeof value !== 'boolean') return key;
  return { ...key, changes: { ...key.changes, [attribute]: value } };
}

/** Applies the changes of earlier steps to what a preview has read from the device. */
export function asChanged<Facts extends { readonly attributes: KeyAttributes }>(facts: Facts, key: KeyRef): Facts {
  return key.changes === undefined ? facts : { ...facts, attributes: { ...facts.attributes, ...key.changes } };
}

interface OneWay {
  readonly value: boolean;
  readonly consequence: string;
  /** True if PKCS#11 forbids the way back. For the other attributes, that way needs another role or a vendor's tool. */
  readonly isForbidden?: true;
}

/** Source: PKCS#11 v2.40 base, §4.4 and the footnotes 10 to 12 of table 10. */
const ONE_WAY: ReadonlyMap<string, OneWay> = new Map([
  ['extractable', { value: false, isForbidden: true, consequence: 'Such a key can never be exported again' }],
  ['sensitive', { value: true, isForbidden: true, consequence: 'Nobody can read the value of such a key again' }],
  [
    'wrap-with-trusted',
    { value: true, isForbidden: true, consequence: 'Such a key can only ever be exported under a trusted key' },
  ],
  ['modifiable', { value: false, consequence: 'No attribute of such a key can change again, not even in a rollback' }],
  ['destroyable', { value: false, consequence: 'The device may never let anybody destroy such a key' }],
  ['trusted', { value: false, consequence: 'Only a security officer can make such a key trusted again' }],
]);

/** Returns a sentence about the consequence of a change that cannot be taken back. Undefined for all other changes. */
export function whyOneWay({ name, value }: AttributeChange): string | undefined {
  const oneWay = ONE_WAY.get(name);
  return oneWay?.value === value ? oneWay.consequence : undefined;
}

/** True if the change would take back a one-way change, which no device may allow. */
export function isForbidden({ name, value }: AttributeChange, before: AttributeValue | undefined): boolean {
  const oneWay = ONE_WAY.get(name);
  return oneWay?.isForbidden === true && before === oneWay.value && value !== before;
}

/** True for a one-way change after which the key may never leave its device. */
export const restrictsExport = (change: AttributeChange): boolean =>
  ['extractable', 'wrap-with-trusted'].includes(change.name) && whyOneWay(change) !== undefined;
