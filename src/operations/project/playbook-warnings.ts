/** Collects the likely mistakes of a valid playbook, for `keyferry validate`. */

import { warnOfSteps } from '../../plan/steps/suspect-steps.ts';
import type { Playbook } from '../../playbook/model.ts';
import { warnOfTexts } from '../../playbook/suspect-texts.ts';
import type { Diagnostic } from '../../primitives/errors/diagnostic.ts';
import { Problems } from '../../primitives/errors/problems.ts';
import { namedPlaybook } from './package-files.ts';
import { treeOf } from './read-devices.ts';

/** `name` is the path or name under which the playbook was read. */
export function playbookWarnings(name: string, playbook: Playbook): readonly Diagnostic[] {
  const warnings = new Problems();
  const root = treeOf(namedPlaybook(name));
  if (root !== undefined) warnOfTexts(root, playbook, warnings);
  warnOfSteps(playbook, warnings);
  return warnings.list();
}
