/**
 * Holds the manual for users to its size. That is the README and everything in docs, except the architecture. A word is
 * text between spaces that has a letter or digit. Headings, tables, code and recorded output count, but generated text
 * and the targets of links do not.
 */
import { expect, test } from 'vitest';
import { PAGES, textOf } from './page.ts';

const MAX_WORDS_OF_PAGE = 5_000;
const MAX_WORDS_OF_UPGRADE = 2_000;
/** The README, the index, the introductions of the reference, and about 35 pages. */
const MAX_PAGES = 40;

function writtenWords(text: string): number {
  if (text.includes('<!-- Generated from')) return 0;
  const written = text.replaceAll(/<!-- generated: .*?<!-- end of .*?-->/gs, '').replaceAll(/\]\([^)]*\)/g, ']');
  return written.split(/\s+/).filter((word) => /[\p{L}\p{N}]/u.test(word)).length;
}

const WRITTEN = PAGES.filter((page) => page === 'README.md' || /^docs\/(?!architecture)/.test(page))
  .map((page) => ({ page, words: writtenWords(textOf(page)) }))
  .filter(({ words }) => words > 0);

test('only written words count', () => {
  expect(writtenWords('| [One two](a.md) | 3 |\n<!-- generated: x -->\nno\n<!-- end of x -->\n- four')).toBe(4);
  expect(writtenWords('# Title\n<!-- Generated from x -->\ntext')).toBe(0);
});

test('the manual has few pages, and none of them is too long', async ({ annotate }) => {
  const total = WRITTEN.reduce((sum, { words }) => sum + words, 0);
  await annotate(`The manual has ${total} written words on ${WRITTEN.length} pages.`);
  expect(WRITTEN.length).toBeLessThanOrEqual(MAX_PAGES);
  expect(WRITTEN.filter(({ words }) => words > MAX_WORDS_OF_PAGE)).toEqual([]);
});

test('the upgrade page stays short enough to read at each upgrade', () => {
  expect(writtenWords(textOf('docs/upgrade.md'))).toBeLessThanOrEqual(MAX_WORDS_OF_UPGRADE);
});
