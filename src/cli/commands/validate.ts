/** `keyferry validate` checks the operator's files without opening a device. */

import { readPlaybook, sayUnusedFiles } from '../../operations/project/named-playbook.ts';
import { playbookWarnings } from '../../operations/project/playbook-warnings.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { type CheckedPlaybook, showValidation } from '../views/validate-view.ts';

export async function validate(
  shell: Shell,
  files: readonly string[],
  options: CommonOptions & { readonly strict?: boolean },
): Promise<number> {
  const checked: CheckedPlaybook[] = [];
  for (const file of files) {
    try {
      const playbook = await readPlaybook(file, options, { isOnlyShown: true });
      await sayUnusedFiles(playbook, shell.notice);
      checked.push({ file, title: playbook.title, error: null, warnings: playbookWarnings(file, playbook) });
    } catch (error) {
      checked.push({ file, title: null, error: operatorError(error), warnings: [] });
    }
  }
  await showValidation(createScreen(shell.io), checked, options.json);
  const hasWarnings = checked.some(({ warnings }) => warnings.length > 0);
  return checked.some(({ error }) => error !== null) || (options.strict === true && hasWarnings) ? 2 : 0;
}
