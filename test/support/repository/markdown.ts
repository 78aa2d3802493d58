/** Reads the parts of a Markdown text that tests check: code blocks, tables and links. */

export interface Fence {
  readonly language: string;
  /** The words after the language, such as `save=keys.csv`. A rendered page does not show them. */
  readonly info: string;
  readonly text: string;
  /** The number of the opening line, counted from 1. */
  readonly line: number;
}

export function readFences(text: string): Fence[] {
  const fences: Fence[] = [];
  let open: (Omit<Fence, 'text'> & { readonly lines: string[] }) | null = null;
  text.split('\n').forEach((line, index) => {
    const fence = /^```\s*(\S*)\s*(.*)/.exec(line);
    if (fence === null) open?.lines.push(line);
    else if (open === null) open = { language: fence[1] ?? '', info: fence[2] ?? '', line: index + 1, lines: [] };
    else {
      fences.push({ language: open.language, info: open.info, line: open.line, text: open.lines.join('\n') });
      open = null;
    }
  });
  if (open !== null) throw new Error('a code fence is not closed');
  return fences;
}

/** Text without its code, fenced and inline. */
function withoutCode(text: string): string {
  return text.replace(/^```[\s\S]*?^```/gm, '').replace(/`[^`\n]*`/g, '');
}

/** Rows of the first table below a heading, without its header, each cell trimmed. */
export function readTable(text: string, heading: string): string[][] {
  const lines = text.split('\n');
  const start = lines.findIndex((line) => /^#+ /.test(line) && line.replace(/^#+ /, '').trim() === heading);
  if (start === -1) throw new Error(`no heading "${heading}"`);
  const rest = lines.slice(start + 1);
  const first = rest.findIndex((line) => line.startsWith('|'));
  const nextHeading = rest.findIndex((line) => /^#+ /.test(line));
  if (first === -1 || (nextHeading !== -1 && nextHeading < first)) throw new Error(`no table below "${heading}"`);
  const rows: string[][] = [];
  for (const line of rest.slice(first + 2)) {
    if (!line.startsWith('|')) break;
    rows.push(
      line
        .split(/(?<!\\)\|/)
        .slice(1, -1)
        .map((cell) => cell.trim()),
    );
  }
  return rows;
}

/** Targets of `[text](target)` links that name files, without fragments. */
export function readFileLinks(text: string): string[] {
  return [...withoutCode(text).matchAll(/\]\(([^)\s]+)\)/g)]
    .map((match) => (match[1] ?? '').replace(/#.*$/, ''))
    .filter((target) => target !== '' && !/^[a-z]+:/i.test(target));
}

/** Links to a heading of the same page, whose `file` is empty, or of another Markdown page. */
export function readHeadingLinks(text: string): { readonly file: string; readonly heading: string }[] {
  const links = withoutCode(text).matchAll(/\]\(((?:[^)\s:#]+\.md)?)#([^)\s]+)\)/g);
  return [...links].map(([, file = '', heading = '']) => ({ file, heading }));
}

/** The names by which links can reach the headings of a page, as GitHub derives them. */
export function readAnchors(text: string): ReadonlySet<string> {
  const headings = [...text.replace(/^```[\s\S]*?^```/gm, '').matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  );
  return new Set(headings);
}

/** Returns the commands of the blocks `sh` and `console`, without comments. `a && b` gives both commands. */
export function readShellCommands(text: string): string[] {
  return readFences(text)
    .flatMap(({ language, text }) => {
      if (language === 'console') return text.match(/(?<=^\$ ).*/gm) ?? [];
      return language === 'sh' ? text.split('\n') : [];
    })
    .map((line) => line.replace(/(^|\s)#.*$/, '').trim())
    .flatMap((line) => line.split(/\s*&&\s*/))
    .filter((command) => command !== '');
}
