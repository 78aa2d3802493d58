/** Shows what people must do now, the block that they can paste, and in one line what is due later. */

import type { OpenTask } from '../../../operations/report/documents.ts';
import type { MigrationEdit } from '../../../playbook/migration-edit.ts';
import { escapeControls } from '../../terminal/display-width.ts';
import type { Screen } from '../../terminal/screen.ts';
import { paragraph, type Section, titled } from './sections.ts';

type ShownTask = Pick<OpenTask, 'text' | 'brief' | 'who'>;

export const numbered = (screen: Screen, texts: readonly string[]): Section =>
  texts.flatMap((text, index) => paragraph(screen, text, `${String(index + 1).padStart(3)}. `));

/** With `isVerbose`, the later tasks have their whole texts, and those that the next command does are listed too. */
export function taskSection(screen: Screen, tasks: readonly ShownTask[], isVerbose = false): Section {
  const { styles } = screen;
  const listed = tasks.filter(({ who }) => isVerbose || who !== 'keyferry');
  const now = listed.flatMap(({ text, brief }) => (brief === undefined ? text : []));
  const later = listed.flatMap(({ text, brief }) => (brief === undefined ? [] : isVerbose ? text : brief));
  const due = titled(styles.bold('To do now'), numbered(screen, now));
  if (isVerbose || later.length === 0) return [...due, ...titled(styles.bold('Later'), numbered(screen, later))];
  return [...due, ...paragraph(screen, `Later: ${[...new Set(later)].join(', ')} (see --verbose).`)];
}

/** The lines of the block are neither indented nor folded, so that people can copy them. */
export const editLines = (screen: Screen, edit: MigrationEdit | undefined): Section =>
  edit === undefined ? [] : [...paragraph(screen, placeOf(edit)), '', ...edit.lines.map(escapeControls), ''];

function placeOf({ file, afterLine, replacedLines, isAtEnd, lines }: MigrationEdit): string {
  const first = afterLine + 1;
  const replaced = replacedLines === 1 ? `line ${first}` : `lines ${first} to ${afterLine + replacedLines}`;
  const added = isAtEnd ? `Add this to the end of ${file}` : `Insert this after line ${afterLine} of ${file}`;
  const start = replacedLines > 0 ? `Replace ${replaced} of ${file} with this` : added;
  const hasChoice = lines.some((line) => /^ *#/.test(line));
  const spaces = lines[0]?.startsWith(' ') ? ', with its indentation' : '';
  return `${start}${spaces}, ${hasChoice ? 'fill it in, and uncomment what you choose' : 'and fill it in'}:`;
}
