/**
 * Each adapter has a table of all that it can read about an object. The table turns the properties of a key into the
 * `restrictions` of its record, from which plans and the gate learn what a copy lacks.
 */
import type { RestrictionName, Restrictions } from '../../primitives/keys/restrictions.ts';

export type PropertyRow =
  /** Says what the property becomes, for example a use or the name of the copy. */
  | { readonly arrives: string }
  /** Says why no application notices that the copy lacks the property. */
  | { readonly harmless: string }
  /** The property is lost on each device that cannot have it. This word in `allow_lost` accepts that. */
  | { readonly loss: RestrictionName };

export type PropertyTable = Readonly<Record<string, PropertyRow>>;

const UNCLASSIFIED: PropertyRow = { loss: 'unknown-properties' };

/** A property that has no row is a loss. */
export const rowOf = (table: PropertyTable, name: string): PropertyRow =>
  (Object.hasOwn(table, name) && table[name]) || UNCLASSIFIED;

/** A name, or a name with the text that stands for the property in records. The text must reveal no secret. */
export type Property = string | readonly [name: string, text: string];

/** Each word gets the sorted texts of its properties. Returns undefined if the key has nothing to lose. */
export function restrictionsBy(table: PropertyTable, properties: Iterable<Property>): Restrictions | undefined {
  const texts = new Map<RestrictionName, readonly string[]>();
  for (const property of properties) {
    const [name, text] = typeof property === 'string' ? [property, property] : property;
    const row = rowOf(table, name);
    // Unknown names come from outside, and the files of a parcel hold only printable ASCII.
    const safe = row === UNCLASSIFIED ? text.replaceAll(/[^\w#:=./-]/g, '?') || '?' : text;
    if ('loss' in row) texts.set(row.loss, [...(texts.get(row.loss) ?? []), safe]);
  }
  const entries = [...texts].map(([word, all]) => [word, [...new Set(all)].sort().join(', ')]);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
