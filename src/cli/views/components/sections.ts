/** A screen consists of sections, which empty lines separate. A section without lines is left out. */

import { escapeControls, wrapLines } from '../../terminal/display-width.ts';
import { resultLines, type Screen } from '../../terminal/screen.ts';

/** Lines that are escaped and wrapped already. */
export type Section = readonly string[];

export const titled = (title: string, lines: Section): Section => (lines.length === 0 ? [] : [title, ...lines]);

/** Wraps a text below its `marker`, such as the number of a task, and completes the commands in it. */
export function paragraph(screen: Screen, text: string, marker = ''): Section {
  const whole = screen.withOptions(escapeControls(text));
  const lines = screen.width === null ? [whole] : wrapLines(whole, Math.max(1, screen.width - marker.length));
  return lines.map((line, at) => (at === 0 ? marker : ' '.repeat(marker.length)) + line);
}

/** A sentence that several parts of a command have stands once. */
export const bullets = (screen: Screen, sentences: readonly string[]): Section =>
  [...new Set(sentences)].flatMap((sentence) => paragraph(screen, sentence, '  - '));

export const cannotBeUndone = (screen: Screen, sentences: readonly string[]): Section =>
  titled(screen.styles.red('Cannot be undone'), bullets(screen, sentences));

export const notesSection = (screen: Screen, sentences: readonly string[]): Section =>
  titled(screen.styles.yellow('Notes'), bullets(screen, sentences));

export const blockedSection = (screen: Screen, reasons: readonly string[]): Section =>
  titled(screen.styles.red('Blocked'), bullets(screen, reasons));

/** With `below`, the command has printed something already, so an empty line comes first. */
export function showSections(screen: Screen, sections: readonly Section[], place?: 'below'): Promise<void> {
  const lines: string[] = [];
  for (const section of sections.filter(({ length }) => length > 0)) {
    const needsGap = lines.length === 0 ? place === 'below' : lines.at(-1) !== '';
    lines.push(...(needsGap ? [''] : []), ...section);
  }
  return resultLines(screen, lines);
}
