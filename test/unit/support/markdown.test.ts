import { describe, expect, test } from 'vitest';
import { readFences, readFileLinks, readShellCommands, readTable } from '../../support/repository/markdown.ts';

describe('readFences', () => {
  test('returns language, line and text of each code block', () => {
    expect(readFences('a\n```sh save=x\none\ntwo\n```\nb\n```\nthree\n```\n')).toEqual([
      { language: 'sh', info: 'save=x', line: 2, text: 'one\ntwo' },
      { language: '', info: '', line: 7, text: 'three' },
    ]);
  });

  test('refuses a code block that is not closed', () => {
    expect(() => readFences('```sh\none\n')).toThrow('not closed');
  });
});

describe('readTable', () => {
  const text =
    '# A\n\n| x | y |\n|---|---|\n| 1 | a \\| b |\n| 2 | c |\n\n| z |\n|---|\n| 3 |\n\n# B\n\ntext\n\n# C\n| q |\n|---|\n| 4 |\n';

  test('returns the rows of the first table below the heading', () => {
    expect(readTable(text, 'A')).toEqual([
      ['1', 'a \\| b'],
      ['2', 'c'],
    ]);
  });

  test.each(['B', 'D'])('fails if there is no table below %s', (heading) => {
    expect(() => readTable(text, heading)).toThrow();
  });
});

describe('readFileLinks', () => {
  test('returns links to files without fragments, and ignores code', () => {
    const text =
      '[a](docs/a.md) [b](https://example.org) [c](b.md#part) [d](#here) `[e](no.md)`\n```\n[f](no.md)\n```\n';
    expect(readFileLinks(text)).toEqual(['docs/a.md', 'b.md']);
  });
});

describe('readShellCommands', () => {
  test('returns each command of a line, without comments', () => {
    expect(readShellCommands('```sh\n# first\nnpm ci && npm test   # both\nls\n```\n```yaml\nno: 1\n```\n')).toEqual([
      'npm ci',
      'npm test',
      'ls',
    ]);
  });
});
