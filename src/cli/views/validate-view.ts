/** Shows which playbooks are valid. Problems are the result of this command, so they go to stdout. */
import type { KeyferryError } from '../../errors/keyferry-error.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import { failureText } from './failure-view.ts';

export interface CheckedPlaybook {
  readonly file: string;
  /** Null if the playbook has errors. */
  readonly title: string | null;
  readonly error: KeyferryError | null;
}

export interface ValidateView {
  show(checked: readonly CheckedPlaybook[]): Promise<void>;
}

export function validateView(screen: Screen, isJson: boolean): ValidateView {
  return isJson ? new ValidateJson(screen) : new ValidateHuman(screen);
}

export class ValidateJson implements ValidateView {
  readonly #screen: Screen;

  constructor(screen: Screen) {
    this.#screen = screen;
  }

  async show(checked: readonly CheckedPlaybook[]): Promise<void> {
    const playbooks = checked.map(({ file, title, error }) => ({
      file,
      title,
      valid: error === null,
      code: error?.code ?? null,
      message: error?.message ?? null,
      problems: error?.diagnostics ?? [],
    }));
    await this.#screen.json({ valid: playbooks.every(({ valid }) => valid), playbooks });
  }
}

export class ValidateHuman implements ValidateView {
  readonly #screen: Screen;

  constructor(screen: Screen) {
    this.#screen = screen;
  }

  async show(checked: readonly CheckedPlaybook[]): Promise<void> {
    const { styles } = this.#screen;
    for (const { file, title, error } of checked) {
      await this.#screen.result(
        error === null
          ? `${styles.green('Valid:')} ${escapeControls(file)}  ${styles.dim(escapeControls(title ?? ''))}`
          : failureText(error, styles),
      );
    }
  }
}
