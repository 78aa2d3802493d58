/** Lays out names with their explanations, as help does. */
import { escapeControls, wrapLines } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';

/** Below this width, an explanation is easier to read if the terminal breaks it. */
const MIN_TEXT_WIDTH = 20;

/** Returns a blank line, the heading and the rows, or nothing if there are no rows. */
export function definitionLines(
  { styles, width }: Screen,
  heading: string,
  rows: readonly (readonly [name: string, text: string])[],
): readonly string[] {
  const indent = Math.max(...rows.map(([name]) => name.length)) + 4;
  const lines = rows.flatMap(([name, written]) => {
    const text = escapeControls(written);
    const parts = width === null || width - indent < MIN_TEXT_WIDTH ? [text] : wrapLines(text, width - indent);
    return parts.map((part, at) => `${(at === 0 ? `  ${escapeControls(name)}` : '').padEnd(indent)}${part}`.trimEnd());
  });
  return rows.length === 0 ? [] : ['', styles.bold(heading), ...lines];
}
