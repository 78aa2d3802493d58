/** Formats errors for stderr: as text with all problems and the hint, or as one JSON object. */

import { formatDiagnostic } from '../../primitives/errors/diagnostic.ts';
import { DOUBT, statesDoubt } from '../../primitives/errors/doubt.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { DeclinedError } from '../terminal/prompt.ts';
import type { Styles } from '../terminal/styles.ts';

const escapeLines = (text: string): string => text.split('\n').map(escapeControls).join('\n');

export function failureText(error: unknown, styles: Styles): string {
  if (!(error instanceof KeyferryError)) {
    const stack = error instanceof Error ? (error.stack ?? error.message) : String(error);
    return `${styles.red('This is a bug in keyferry:')} ${escapeLines(stack)}`;
  }
  if (error instanceof DeclinedError) return error.message;
  // The playbook asks for these signatures, so nothing has gone wrong.
  const word = error.code === 'approval-waiting' ? styles.yellow('Waiting:') : styles.red('Error:');
  const lines = [`${word} ${escapeLines(error.message)} ${styles.dim(`[${error.code}]`)}`];
  for (const problem of error.diagnostics) lines.push(`  ${escapeControls(formatDiagnostic(problem))}`);
  if (error.device !== undefined || error.native !== undefined) {
    const native =
      error.native === undefined
        ? ''
        : `${error.native.name}${error.native.value === undefined ? '' : ` 0x${error.native.value.toString(16)}`}`;
    const parts = [error.device === undefined ? '' : `device ${error.device}`, error.operation ?? '', native].filter(
      (part) => part !== '',
    );
    lines.push(styles.dim(`  ${escapeControls(parts.join(' · '))}`));
  }
  // While a run waits for a person who makes a change, the message says so.
  if (error.outcome === 'unknown' && !statesDoubt(error.message) && error.code !== 'approval-waiting')
    lines.push(`  ${styles.yellow(DOUBT)}`);
  if (error.outcome === 'applied') lines.push(`  ${styles.yellow('The device has changed.')}`);
  lines.push(`  ${styles.cyan('Next:')} ${escapeLines(error.hint)}`);
  return lines.join('\n');
}

export function failureJson(error: unknown): string {
  if (!(error instanceof KeyferryError)) {
    const message = error instanceof Error ? error.message : String(error);
    const stack = error instanceof Error ? (error.stack ?? null) : null;
    return JSON.stringify({
      error: {
        code: 'bug',
        message,
        device: null,
        outcome: 'unknown',
        hint: 'This is a bug in keyferry; please report it with its stack.',
        stack,
      },
    });
  }
  return JSON.stringify({
    error: {
      code: error.code,
      message: error.message,
      device: error.device ?? null,
      outcome: error.outcome,
      hint: error.hint,
      operation: error.operation,
      native: error.native,
      ...(error.diagnostics.length === 0 ? {} : { diagnostics: error.diagnostics }),
    },
  });
}
