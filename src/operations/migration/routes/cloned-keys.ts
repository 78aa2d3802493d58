/**
 * Names the ways on for non-exportable keys that the vendor's tools may copy. `migrate` does not replace such a key,
 * because a copy is better than a successor, and only the operator knows whether the two devices allow a copy.
 */

import { relative } from 'node:path';
import type { Migration } from '../../../playbook/migration-file.ts';
import { STAGES } from '../../../playbook/stages.ts';
import { keys as counted } from '../../../primitives/encoding/quantities.ts';
import { quotedPath } from '../../../primitives/encoding/shell-word.ts';
import { firstNames } from '../../../primitives/encoding/wording.ts';
import { shownName } from '../../../primitives/keys/key-record.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import { replacingStage, type SurveyedKey } from '../survey/survey.ts';

export function cloningNotes(migration: Migration, keys: readonly SurveyedKey[]): readonly string[] {
  const cloned = keys.filter(({ route }) => route === 'clone');
  const notes: string[] = [];
  for (const [stage, group] of groupBy(cloned, ({ record }) => replacingStage(record))) {
    const [first] = group;
    if (stage === undefined || first === undefined) continue;
    const labels = group.map(({ record }) => shownName(record));
    notes.push(
      `${counted(group.length, 'non-exportable key')} (${firstNames(labels, 3)}) ${first.reason}: ${first.by}. To generate successors instead, add your inputs to this command: ${replacingCommand(migration, stage)}`,
    );
  }
  return notes;
}

function replacingCommand({ from, to, keys }: Migration, stage: 'replace' | 'replace-pairs'): string {
  const list = keys === undefined ? '' : ` --keys ${quotedPath(relative('.', keys))}`;
  // The folder for the CSRs must exist, and `migrate` creates its own only for a stage.
  const folder = stage === 'replace-pairs' ? ' -i folder=./' : '';
  return `keyferry run ${STAGES[stage].playbook} --device source=${from} --device target=${to} -i prefix=${folder}${list}`;
}
