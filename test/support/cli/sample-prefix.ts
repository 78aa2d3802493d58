/**
 * The fixtures fill their devices with keys whose labels begin with `payments-`. A test that starts a playbook and
 * selects no keys means those keys. A command that keyferry suggests must select its keys itself.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { resolve } from 'node:path';

const SHIPPED = resolve(import.meta.dirname, '../../../playbooks');
const REQUIRED_PREFIX = /^ {2}prefix:(?: \{ |\n {4})type: string(?:, |\n {4})description/m;
const SELECTION = /^(prefix=|--keys)/;

function requiresPrefix(playbook: string, cwd: string): boolean {
  const path = /\.ya?ml$/.test(playbook) ? resolve(cwd, playbook) : resolve(SHIPPED, `${playbook}.yaml`);
  return existsSync(path) && statSync(path).isFile() && REQUIRED_PREFIX.test(readFileSync(path, 'utf8'));
}

function lacksSelection(args: readonly string[], cwd: string): boolean {
  const [command = '', ...rest] = args;
  const playbook = command === 'rehearse' ? rest[1] : rest[0];
  if (!['plan', 'run', 'runbook', 'rehearse'].includes(command) || playbook === undefined) return false;
  return !args.some((word) => SELECTION.test(word)) && requiresPrefix(playbook, cwd);
}

/** Returns the text of a shipped playbook as an operator's copy with a prefix of its own. */
export const withDefaultPrefix = (text: string, prefix: string): string =>
  text.replace(REQUIRED_PREFIX, `  prefix: { type: string, default: "${prefix}", description`);

export const withSamplePrefix = (args: readonly string[], cwd: string): readonly string[] =>
  lacksSelection(args, cwd) ? [...args, '-i', 'prefix=payments-'] : args;

/** Throws if the output suggests a command that keyferry would refuse, because it selects no keys. */
export function requireSelections(output: string, cwd: string): void {
  for (const [, command = ''] of output.matchAll(/keyferry ((?:plan|run) [\w./-]+[^\n]*)/g)) {
    const isSelecting = /prefix=|--keys/.test(command);
    if (!isSelecting && lacksSelection(command.split(/[\s"]/), cwd))
      throw new Error(`keyferry suggests a command that selects no keys: ${command}`);
  }
}
