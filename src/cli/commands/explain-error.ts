/** `keyferry help CODE`: explains the code that stands in brackets after an error message. */
import { ERROR_CODES, type ErrorCode } from '../../primitives/errors/codes.ts';
import type { Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';

export async function explainError({ io }: Shell, code: ErrorCode): Promise<void> {
  const { meaning, hint, exitCode } = ERROR_CODES[code];
  const { result } = createScreen(io);
  await result(`${io.stdout.styles.bold(code)}  (exit code ${exitCode})\n${meaning}`);
  await result(`${io.stdout.styles.cyan('Next:')} ${hint}`);
}
