/** Reads single settings of a checked devices-file entry. A setting that is absent or has another type is undefined. */

export type Values = Readonly<Record<string, unknown>>;

export const readText = (values: Values, name: string): string | undefined =>
  typeof values[name] === 'string' ? values[name] : undefined;
export const readNumber = (values: Values, name: string): number | undefined =>
  typeof values[name] === 'number' ? values[name] : undefined;
