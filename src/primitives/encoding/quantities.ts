/** Formats numbers, durations and dates for people, for example `12,345` and `3 min 20 s`. */

/** The first use of a locale takes longer than all the rest of a short command's output. */
export const count = (value: number): string =>
  Number.isSafeInteger(value) ? String(value).replace(/\B(?=(\d{3})+$)/g, ',') : value.toLocaleString('en-US');

export const quantity = (value: number, singular: string, plural = `${singular}s`): string =>
  `${count(value)} ${value === 1 ? singular : plural}`;

export const keys = (value: number, noun = 'key'): string => quantity(value, noun);

/** For example `950 bytes`, `3.2 MB` or `41 GB`. */
export function bytesText(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  if (power === 0) return quantity(bytes, 'byte');
  const value = bytes / 1000 ** power;
  return `${value < 9.95 ? value.toFixed(1) : Math.floor(value)} ${['', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

/** Shows fewer details for longer durations. */
export function duration(seconds: number): string {
  if (seconds < 10) return `${Math.round(seconds * 10) / 10} s`;
  const whole = Math.round(seconds);
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)} min ${whole % 60} s`;
  return `${Math.floor(whole / 3600)} h ${Math.floor((whole % 3600) / 60)} min`;
}

/** Formats a time in UTC without naming the zone, for a table whose heading names it. */
export const timeInColumn = (at: number): string => new Date(at).toISOString().slice(0, 19).replace('T', ' ');

/** Formats a time in UTC, because people in other time zones may read it, also years later. */
export const time = (at: number): string => `${timeInColumn(at)} UTC`;

/** Returns the day in UTC as `YYYY-MM-DD`. */
export const dayOf = (at: number): string => new Date(at).toISOString().slice(0, 10);
