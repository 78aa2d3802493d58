/** Says what to do about text that YAML refuses. Most errors come from expressions without quotes. */

/** An error of the YAML parser. */
export interface YamlComplaint {
  readonly code: string;
  readonly message: string;
  /** Offset in the text. */
  readonly offset: number;
}

export interface Reworded {
  readonly offset: number;
  readonly message: string;
  readonly hint?: string;
  /** True if the error may be only a consequence of an earlier error. */
  readonly isCascade?: boolean;
  /** True if the parser misreads the indentation. Then the errors after this one say nothing. */
  readonly isIndent?: boolean;
}

const QUOTE = 'quote this expression';
export const NO_BREAK = 'YAML reads this no-break space as part of a text';
export const ORDINARY_SPACES = 'replace it with an ordinary space';

/**
 * Replaces an error message of the YAML parser by one that says what to do. Most errors come from expressions without
 * quotes.
 */
export function reword(text: string, complaint: YamlComplaint): Reworded {
  const { code, offset } = complaint;
  const line = restOfLine(text, offset);
  if (code === 'MULTIPLE_DOCS')
    return {
      offset,
      message: 'the file contains several YAML documents',
      hint: 'keep one document and remove the `---` line',
    };
  // The parser often blames the line before.
  const start = text.lastIndexOf('\n', offset - 1) + 1;
  const [nearby = ''] = /^.*\n?.*/.exec(text.slice(start)) ?? [];
  const tab = nearby.search(/(?<=^ *)\t/m);
  if (tab !== -1)
    return { offset: start + tab, message: 'a tab indents this line', hint: 'indent with spaces', isIndent: true };
  const noBreak = nearby.search(/(?<=^ *|[:,-] *)\u00a0/m);
  if (noBreak !== -1) return { offset: start + noBreak, message: NO_BREAK, hint: ORDINARY_SPACES, isIndent: true };
  if (code === 'BLOCK_AS_IMPLICIT_KEY') {
    return / \? .* : /.test(line)
      ? { offset, message: 'YAML reads the ` : ` of a conditional as a key', hint: `${QUOTE}: "a ? b : c"` }
      : { offset, message: 'YAML reads `: ` in this text as a key', hint: `${QUOTE}, or the whole text` };
  }
  const brace = dollarBrace(text, offset);
  if (brace !== undefined) {
    return { offset: brace, message: '`${{` inside { } or [ ] is read as YAML', hint: `${QUOTE}: "\${{ … }}"` };
  }
  if (code === 'UNEXPECTED_TOKEN' && /["'\]}]\s*$/.test(text.slice(0, offset)) && !/^[\]}]/.test(line)) {
    return {
      offset,
      isCascade: true,
      message: 'there is more text after the closing quote or bracket of this value',
      hint: `${QUOTE} as a whole`,
    };
  }
  if (code === 'BAD_SCALAR_START')
    return { offset, message: `a value may not start with ${line[0] ?? 'this'}`, hint: 'put it in quotes' };
  const plain = complaint.message.split('\n')[0]?.replace(/ at line \d+, column \d+:?$/, '') ?? complaint.message;
  return { offset, message: `YAML: ${plain}`, isCascade: true };
}

/** Explains a YAML tag. In an expression such as `when: !x`, the author probably meant "not". */
export function rewordTag(tag: string, isExpression: boolean): { message: string; hint: string } {
  return isExpression
    ? { message: `YAML reads ${tag} as a tag`, hint: `${QUOTE}: "!…"` }
    : {
        message: 'YAML tags are not allowed here',
        hint: `remove ${tag.replace('tag:yaml.org,2002:', '!!')}, or put the text in quotes`,
      };
}

/** Returns the offset of `${{` if the error is about one of its braces. */
function dollarBrace(text: string, offset: number): number | undefined {
  for (const start of [offset, offset - 1, offset - 2]) {
    if (start >= 0 && text.startsWith('${{', start)) return start;
  }
  return undefined;
}

function restOfLine(text: string, offset: number): string {
  const end = text.indexOf('\n', offset);
  return text.slice(offset, end === -1 ? undefined : end).replace(/\r$/, '');
}
