/** Durations in playbooks and devices files: `500ms`, `30s`, `5m`, `2h`. */

export const DURATION_PATTERN = '^[0-9]+(ms|s|m|h)$';
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };
/** The longest delay that setTimeout supports. */
const MAX_MS = 2 ** 31 - 1;

/** Returns the requirement that a text in the form of a duration does not meet, or undefined. */
export function durationLimit(text: string): string | undefined {
  if (!new RegExp(DURATION_PATTERN).test(text) || parseDuration(text) !== undefined) return undefined;
  return /^0+\D/.test(text) ? 'must be at least 1ms' : 'is too long: a duration can be at most 596h (24 days)';
}

/** Returns milliseconds, or undefined if the text is not a duration, is zero or is longer than 24 days. */
export function parseDuration(text: string): number | undefined {
  const match = /^([0-9]{1,10})(ms|s|m|h)$/.exec(text);
  if (match === null) return undefined;
  const durationMs = Number(match[1]) * (UNIT_MS[match[2] ?? ''] ?? Number.NaN);
  return durationMs > 0 && durationMs <= MAX_MS ? durationMs : undefined;
}
