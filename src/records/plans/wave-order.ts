/** The order in which all screens and pages suggest the waves of a migration. */

const isPilot = (wave: string): boolean => /^pilot(?!\p{L})/iu.test(wave);

const numberOf = (wave: string): number => Number(/\d+/.exec(wave)?.[0] ?? 0);

/** True if the name of a wave says when the wave is due. */
export const hasOwnPlace = (wave: string): boolean => isPilot(wave) || /\d/.test(wave);

const byNumber = (one: string, other: string): number =>
  numberOf(one) - numberOf(other) || one.localeCompare(other, 'en', { numeric: true });

/** Puts the pilot first, and then the numbered waves by their number. The other waves follow in the given order. */
export function inWaveOrder(waves: readonly string[]): readonly string[] {
  const placed = waves.filter(hasOwnPlace).sort(byNumber);
  return [
    ...placed.filter(isPilot),
    ...placed.filter((wave) => !isPilot(wave)),
    ...waves.filter((wave) => !hasOwnPlace(wave)),
  ];
}
