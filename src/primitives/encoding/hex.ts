/**
 * Reads bytes in hex as other programs and people write them: `001f`, `0x001F`, `00:1f`, `00 1f`, `00-1f` or `0x00,
 * 0x1f`.
 */

/** Returns the digits alone, or null if the text is not whole bytes in hex. `0x` alone stands for no bytes. */
export function hexDigits(text: string): string | null {
  const groups = text
    .trim()
    .split(/[\s:,-]+/)
    .map((group) => group.replace(/^0x/i, ''));
  return groups.every((group) => group.length % 2 === 0 && !/[^0-9a-f]/i.test(group)) ? groups.join('') : null;
}
