/** Shows whether the old device can go, and what that rests on. */

import { WHAT_A_STATEMENT_IS } from '../../../gate/grounds.ts';
import type { CheckDocument } from '../../../operations/report/documents.ts';
import type { Screen } from '../../terminal/screen.ts';
import { paragraph, type Section } from './sections.ts';

type Verdict = Pick<CheckDocument, 'canGo' | 'sentence' | 'grounds' | 'problems' | 'notes' | 'laterNotes'>;

export function verdictSection(screen: Screen, { canGo, sentence, grounds, problems }: Verdict): Section {
  const { green, red } = screen.styles;
  const basis = [...(grounds?.sentences ?? []), ...(grounds?.statements ? [WHAT_A_STATEMENT_IS] : [])];
  return [
    ...paragraph(screen, sentence).map(canGo ? green : red),
    ...basis.flatMap((text) => paragraph(screen, text)),
    ...problems.flatMap((text) => paragraph(screen, text)).map(red),
  ];
}

/** Some notes matter only when the device can go. */
export const presentNotes = ({ notes, laterNotes = [] }: Verdict, isVerbose = false): readonly string[] =>
  isVerbose ? notes : notes.filter((note) => !laterNotes.includes(note));
