/** Shows the lines that a devices file needs if it has too few approvers. */
import type { StageDocument } from '../../operations/report/documents.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';

export async function showMissingApprovers(screen: Screen, shortage: StageDocument['approverShortage']): Promise<void> {
  if (shortage === undefined) return;
  const { present, needed } = shortage;
  const names = Array.from({ length: needed - present }, (_, at) => `approver-${present + at + 1}`);
  const entries = names.map((name) => `  ${name}: { public-key: ${name}.pem }`);
  const place = present === 0 ? 'to the devices file' : 'under approvers in the devices file';
  await screen.result(`Add this ${place}, and fill in the names and their public keys:`);
  await resultLines(screen, ['', ...(present === 0 ? ['approvers:'] : []), ...entries, '']);
}
