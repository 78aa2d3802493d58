import { describe, expect, test } from 'vitest';
import { entryOf, fromJson, Problems, textOf, toJson } from '../../../src/playbook/source-tree.ts';
import { parseYaml } from '../../../src/playbook/yaml.ts';
import { decodeText } from '../../../src/primitives/storage/text.ts';

function read(text: string): { json: unknown; said: string[] } {
  const problems = new Problems();
  const node = parseYaml(text, { file: 'f.yaml', expressionKeys: ['when'] }, problems);
  const said = problems
    .list()
    .map(({ line, column, message, hint }) => `${line}:${column}: ${message}${hint ? ` (${hint})` : ''}`);
  return { json: node === undefined ? undefined : toJson(node), said };
}

test('reads scalars, lists and maps', () => {
  expect(read('a: 1\nb: [x, true, null, 1.5]\nc: { d: "1" }\n')).toEqual({
    json: { a: 1, b: ['x', true, null, 1.5], c: { d: '1' } },
    said: [],
  });
});

test('YAML 1.2: yes, no, on and off are text', () => {
  expect(read('a: [yes, no, on, off]\n').json).toEqual({ a: ['yes', 'no', 'on', 'off'] });
});

test('a byte order mark does not shift the first line, and CRLF is a line break', () => {
  expect(read('\ufeffa: 1\r\nb: *x\r\n').said).toEqual([
    '2:4: YAML aliases are not allowed here (repeat the value here)',
  ]);
  expect(read('\ufeff1: x\n').said[0]).toMatch(/^1:1:/);
});

test('typographic quotes and no-break spaces inside a text stay in it', () => {
  const text = 'a: “Old” keys\nb: "“all”"\nc: 12\u00a0keys\n';
  expect(read(text)).toEqual({ json: { a: '“Old” keys', b: '“all”', c: '12\u00a0keys' }, said: [] });
});

test('a tab or no-break space in the indentation is the only problem that is reported', () => {
  const lines = ['a:', '  b: x', '  c: y', '  d: "z"', 'e:', '  f: 1', ''];
  expect(read(lines.join('\n').replace('  b', '\tb')).said).toEqual([
    '2:1: a tab indents this line (indent with spaces)',
  ]);
});

test('a carriage return ends a comment', () => {
  const text = decodeText(Buffer.from('# old keys\ra: 1\rb: 2\r'), 'f', new Problems());
  expect(read(text ?? '').json).toEqual({ a: 1, b: 2 });
});

describe('refuses what a reviewer cannot read from top to bottom', () => {
  const cases: readonly [string, string, string][] = [
    ['a tag', 'a: !!str 1\n', '1:4: YAML tags are not allowed here (remove !!str, or put the text in quotes)'],
    ['a tag where an expression stands', 'when: !x\n', '1:7: YAML reads !x as a tag (quote this expression: "!…")'],
    ['an anchor', 'a: &x 1\n', '1:4: YAML anchors are not allowed here (repeat the value wherever it is needed)'],
    ['a merge key', '<<: { a: 1 }\n', '1:1: YAML merge keys are not allowed here (repeat the values here)'],
    ['a key given twice', 'a: 1\nb: 2\na: 3\n', '3:1: a appears twice'],
    ['a number as key', '1: a\n', '1:1: a key must be text (put it in quotes)'],
    ['a list as key', '? [a]\n: b\n', '1:3: a key must be text (put it in quotes)'],
    [
      'several documents',
      'a: 1\n---\nb: 2\n',
      '2:1: the file contains several YAML documents (keep one document and remove the `---` line)',
    ],
    ['an empty file', '', '1:1: the file is empty'],
    ['a file of comments', '# nothing\n', '1:1: the file is empty'],
    ['a directive', '%YAML 1.1\n---\na: yes\n', '1:1: YAML directives are not allowed here (remove the %YAML line)'],
    ['a tab', 'a:\n\tb: 1\n', '2:1: a tab indents this line (indent with spaces)'],
    [
      'a number too large',
      'a: 12345678901234567890\n',
      '1:4: this number is too large for an exact value (put it in quotes if it is text)',
    ],
    ['infinity', 'a: .inf\n', '1:4: this number is too large for an exact value (put it in quotes if it is text)'],
    [
      'a no-break space after a key',
      'a:\u00a01\nb: 2\n',
      '1:3: YAML reads this no-break space as part of a text (replace it with an ordinary space)',
    ],
    [
      'a no-break space at the end of a value',
      'a: b\u00a0\n',
      '1:4: YAML reads this no-break space as part of a text (replace it with an ordinary space)',
    ],
    [
      'typographic quotes around a value',
      'a: “b c”\n',
      '1:4: YAML reads typographic quotes as part of the text (write straight quotes: "…")',
    ],
    [
      'text that shows in another order than it is read',
      'a: b # \u202ec\n',
      '1:8: there is an invisible character here (U+202E) (delete it; if a text needs it, write \\u202e in double quotes)',
    ],
    ['a name of JavaScript', '__proto__: 1\n', '1:1: __proto__ cannot be a name'],
  ];
  test.each(cases)('%s', (_what, text, message) => {
    expect(read(text).said).toContain(message);
  });
});

describe('unquoted expressions', () => {
  const cases: readonly [string, string, string][] = [
    [
      '${{ }} in a flow map',
      'with: { key: ${{ key }}, b: 1 }\n',
      '1:14: `${{` inside { } or [ ] is read as YAML (quote this expression: "${{ … }}")',
    ],
    [
      '${{ }} in a flow list',
      'with: [${{ key }}]\n',
      '1:8: `${{` inside { } or [ ] is read as YAML (quote this expression: "${{ … }}")',
    ],
    [
      'a conditional',
      'x: ${{ a ? b : c }}\n',
      '1:4: YAML reads the ` : ` of a conditional as a key (quote this expression: "a ? b : c")',
    ],
    [
      'a colon in a string',
      'when: key.label == "a: b"\n',
      '1:7: YAML reads `: ` in this text as a key (quote this expression, or the whole text)',
    ],
    [
      'a leading string',
      "when: 'aes' == key.type\n",
      '1:13: there is more text after the closing quote or bracket of this value (quote this expression as a whole)',
    ],
    ['a leading sign', 'when: @x\n', '1:7: a value may not start with @ (put it in quotes)'],
  ];
  test.each(cases)('%s', (_what, text, message) => {
    expect(read(text).said).toEqual([message]);
  });
});

test('a key that is given twice is found among many, also in another spelling', () => {
  const lines = Array.from({ length: 30_000 }, (_, index) => `k${index}: 1\n`).join('');
  expect(read(`${lines}"k7": 2\n`).said).toEqual(['30001:1: k7 appears twice']);
});

test.each([41, 100_000])('the refusal of %i levels names the limit', (levels) => {
  expect(read(`a: ${'['.repeat(levels)}${']'.repeat(levels)}\n`).said).toEqual([
    expect.stringContaining('at most 40 levels'),
  ]);
});

test.each(['[', '{a: ', '- ', '? ', '[a: '])('the reader stops early in a long text of "%s"', (level) => {
  const [refusal = '', ...others] = read(level.repeat(150_000)).said;
  expect([refusal, others]).toEqual([expect.stringContaining('at most 40 levels'), []]);
  expect(Number(refusal.split(':')[1])).toBeGreaterThan(40);
  expect(Number(refusal.split(':')[1])).toBeLessThan(1000);
});

test('a flat text is refused if its values would fill the memory, but a long list of keys is not', () => {
  expect(read(`a: [${'[],'.repeat(300_000)}]`).said).toEqual([expect.stringContaining('too many values')]);
  expect(read(`a: [${'pay-0001, '.repeat(5000)}]`).said).toEqual([]);
});

test('text nested too deeply is a problem, not a crash', () => {
  expect(read(`a: ${'['.repeat(100)}${']'.repeat(100)}\n`).said[0]).toMatch(/nested too deeply/);
  expect(read('['.repeat(20_000)).said.length).toBeGreaterThan(0);
});

test('a document without text becomes the same tree', () => {
  const json = { a: [1, 'x', { b: null }], c: true };
  expect(toJson(fromJson(json, 'pinned'))).toEqual(json);
  const entry = entryOf(fromJson({ a: 'x' }, 'pinned'), 'a');
  expect(textOf(entry?.value)).toBe('x');
  expect(entry?.keyPlace).toEqual({ file: 'pinned', line: 1, column: 1 });
});

describe('bytes that are no UTF-8 text', () => {
  const said = (bytes: number[]): string[] => {
    const problems = new Problems();
    expect(decodeText(Uint8Array.from(bytes), 'f', problems)).toBeUndefined();
    return problems.list().map(({ line, column, message }) => `${line}:${column}: ${message}`);
  };
  test('point at the first bad byte', () => {
    expect(said([0x61, 0x0a, 0x62, 0x63, 0xff, 0x64])).toEqual(['2:3: the file is not UTF-8; save it as UTF-8']);
  });
  test('point at the place where UTF-16 is cut off', () => {
    expect(said([0xff, 0xfe, 0x61, 0x00, 0x62])).toEqual(['1:2: the file is not UTF-8; save it as UTF-8']);
  });
  test.each([
    [
      'UTF-16 without a byte order mark',
      'a\0:\0 \x001\0',
      '1:2: the file contains zero bytes, as UTF-16 does; save it as UTF-8',
    ],
    ['a block of Markdown', '```yaml\na: 1\n```\n', '1:1: the file begins with ```, which marks code in Markdown'],
  ])('%s is named', (_what, text, message) => {
    expect(said([...Buffer.from(text)])).toEqual([message]);
  });
  test('a huge file is refused', () => {
    const problems = new Problems();
    expect(decodeText(new Uint8Array(1_048_577).fill(0x20), 'f', problems)).toBeUndefined();
    expect(problems.count).toBe(1);
  });
  test('good text passes', () => {
    const problems = new Problems();
    expect(decodeText(new TextEncoder().encode('ä: 1\n'), 'f', problems)).toBe('ä: 1\n');
    expect(problems.count).toBe(0);
  });
});
