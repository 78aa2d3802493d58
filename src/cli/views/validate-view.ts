/** Shows which playbooks are valid. Problems are the result of this command, so they go to stdout. */

import { type Diagnostic, formatDiagnostic } from '../../primitives/errors/diagnostic.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import { failureText } from './failure-view.ts';

export interface CheckedPlaybook {
  readonly file: string;
  /** Null if the playbook has errors. */
  readonly title: string | null;
  readonly error: KeyferryError | null;
  /** Likely mistakes in a valid playbook. */
  readonly warnings: readonly Diagnostic[];
}

export const showValidation = (screen: Screen, checked: readonly CheckedPlaybook[], isJson: boolean): Promise<void> =>
  isJson ? showJson(screen, checked) : showText(screen, checked);

async function showJson(screen: Screen, checked: readonly CheckedPlaybook[]): Promise<void> {
  const playbooks = checked.map(({ file, title, error, warnings }) => ({
    file,
    title,
    valid: error === null,
    code: error?.code ?? null,
    message: error?.message ?? null,
    problems: error?.diagnostics ?? [],
    warnings,
  }));
  await screen.json({ valid: playbooks.every(({ valid }) => valid), playbooks });
}

async function showText(screen: Screen, checked: readonly CheckedPlaybook[]): Promise<void> {
  const { styles } = screen;
  for (const { file, title, error, warnings } of checked) {
    await screen.result(
      error === null
        ? `${styles.green('Valid:')} ${escapeControls(file)}  ${styles.dim(escapeControls(title ?? ''))}`
        : failureText(error, styles),
    );
    for (const warning of warnings)
      await screen.result(`${styles.yellow('Warning:')} ${escapeControls(formatDiagnostic(warning))}`);
  }
}
