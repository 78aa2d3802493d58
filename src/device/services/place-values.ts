/**
 * Values for several places that get the same key, for example a wrapped key for each Region of AWS. Steps pass them on
 * as one value.
 */
import { hasKind } from '../../primitives/keys/key-record.ts';

export interface PlaceValues<Value> {
  readonly kind: 'place-values';
  readonly values: Readonly<Record<string, Value>>;
}

export const placeValues = <Value>(entries: readonly (readonly [string, Value])[]): PlaceValues<Value> => ({
  kind: 'place-values',
  values: Object.fromEntries(entries),
});

/** Returns a check for values of which `accepts` takes each. */
export const isForPlaces =
  <Value>(accepts: (value: unknown) => value is Value) =>
  (value: unknown): value is PlaceValues<Value> =>
    hasKind(value, 'place-values') && Object.values((value as PlaceValues<unknown>).values).every(accepts);
