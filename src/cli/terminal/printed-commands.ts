/**
 * Completes the commands that keyferry prints, so that they work when people copy them. Hints are written in layers
 * that know nothing of the command line, so the options are added here, just before a text is printed.
 */

import { withCarriedOptions } from '../../primitives/encoding/shell-word.ts';
import { escapeControls } from './display-width.ts';
import type { Io } from './io.ts';

/**
 * How people start keyferry here. A package in `node_modules` has no global command. npm sets these variables for a
 * program that `npx` starts.
 */
export const commandName = ({ env }: Pick<Io, 'env'>): string =>
  env.npm_lifecycle_event === 'npx' && /^['"]?keyferry\b/.test(env.npm_lifecycle_script ?? '')
    ? 'npx keyferry'
    : 'keyferry';

/** The commands that read the devices file or the state directory. */
const COMMANDS =
  'approval-request|approve|cancel|check|console|devices|evidence|keys|migrate|overview|plan|report|resume|retire|retry|rollback|runs|run|simulator|status|survey|verify';

/**
 * A command stands after a colon, a bracket, a quotation mark or a word that announces it. It ends with its clause. In
 * other places, as in "keyferry plan shows the reason", it is a part of the sentence.
 */
const PRINTED = new RegExp(
  String.raw`(?<=: |\(|"|\b(?:with|see|and|or|then) )keyferry ((?:${COMMANDS})(?: (?!(?:and|or|then|shows) )(?:'[^'\n]*'|\\'|[\w@%+=/-]|[.,:](?=[\w./]))+)*)(?=[.,;)"\\]|$| (?:and|or|then) | \S*\[)`,
  'gm',
);

/** Adds the options of `Io.carried` to each command in a message. A message can be one line of JSON. */
export function withOptions(text: string, io: Pick<Io, 'env' | 'carried'>): string {
  const [name, options] = [commandName(io), escapeControls(io.carried ?? '')];
  if (name === 'keyferry' && options === '') return text;
  const added = text.startsWith('{"') ? JSON.stringify(options).slice(1, -1) : options;
  return text.replaceAll(PRINTED, (_, command: string) => `${name} ${withCarriedOptions(command, added)}`);
}
