/** Shows the lines that a devices file needs if it has too few approvers. */
import type { StageDocument } from '../../operations/report/documents.ts';
import type { Screen } from '../terminal/screen.ts';
import { paragraph, type Section } from './components/sections.ts';

export function approverSection(screen: Screen, shortage: StageDocument['approverShortage']): Section {
  if (shortage === undefined) return [];
  const { present, needed } = shortage;
  const names = Array.from({ length: needed - present }, (_, at) => `approver-${present + at + 1}`);
  const entries = names.map((name) => `  ${name}: { public-key: ${name}.pem }`);
  const place = present === 0 ? 'to the devices file' : 'under approvers in the devices file';
  const advice = paragraph(screen, `Add this ${place}, and fill in the names and their public keys:`);
  return [...advice, '', ...(present === 0 ? ['approvers:'] : []), ...entries, ''];
}
