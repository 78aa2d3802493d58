/** man/man1: one page for keyferry and one for each command, from the declarations of the commands. See man(7). */
import type { Command } from 'commander';
import { argumentTerm, declaredProgram, listedCommands } from './declared-commands.ts';
import type { GeneratedFile } from './error-docs.ts';
import { EXIT_CODES } from './exit-codes.ts';
import { sentence } from './shape-table.ts';

type Entry = readonly [term: string, meaning: string];

/** A dot or an apostrophe at the start of a line would begin a request, and a plain hyphen is no minus sign. */
const escaped = (text: string): string =>
  text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll("'", '\\(aq')
    .replaceAll('`', '')
    .replaceAll(/^\./gm, '\\&.')
    .replaceAll(/[^\n -~]/gu, (sign) => `\\[u${sign.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0')}]`);

const section = (title: string, lines: readonly string[]): readonly string[] =>
  lines.length === 0 ? [] : [`.SH ${title}`, ...lines];

const paragraphs = (...texts: readonly string[]): readonly string[] =>
  texts.flatMap((text) => ['.PP', escaped(text)]).slice(1);

const list = (entries: readonly Entry[]): readonly string[] =>
  entries.flatMap(([term, meaning]) => ['.TP', `\\fB${escaped(term)}\\fR`, escaped(meaning)]);

const wordsOf = (command: Command): readonly string[] => [
  ...(command.parent === null ? [] : wordsOf(command.parent)),
  command.name(),
];
const pageName = (command: Command): string => wordsOf(command).join('-');
const summaryOf = (command: Command): string => command.summary() || command.description();

function optionEntries(command: Command): readonly Entry[] {
  const help = command.createHelp();
  return command.options
    .filter(({ hidden }) => !hidden)
    .map((option) => [option.flags, help.optionDescription(option)]);
}

/** Commander has no way to read the examples, but writes them after the rest of the help. */
function examplesOf(command: Command): readonly string[] {
  const written: string[] = [];
  command.configureOutput({ writeOut: (text) => written.push(text) }).outputHelp();
  const lines = written.slice(1).join('').replace('Example:', '').split('\n');
  const shown = lines.map((line) => escaped(line.trim())).filter((line) => line !== '');
  return shown.length === 0 ? [] : ['.nf', ...shown, '.fi'];
}

const MAIN_SECTIONS = [
  ...section('EXIT STATUS', list([...EXIT_CODES].map(([code, meaning]) => [String(code), meaning]))),
  ...section(
    'FILES',
    list([
      ['devices.yaml', 'Says how keyferry reaches each device, and where it gets the PINs.'],
      ['migration.yaml', 'Describes what should happen to the keys of one old device.'],
      ['.keyferry', 'Holds the journals and the ledger. Keep it until the old device is out of service.'],
    ]),
  ),
  ...section(
    'SEE ALSO',
    paragraphs(
      'The manual begins at docs/README.md in the installation, whose path keyferry --help prints.',
      'keyferry help NAME explains a playbook, an action, a finding or an error code.',
    ),
  ),
];

const COMMAND_SECTIONS = section(
  'SEE ALSO',
  paragraphs('keyferry(1) has the options of every command, and the exit codes.'),
);

function pagesOf(command: Command): readonly GeneratedFile[] {
  const [name, commands, help] = [pageName(command), listedCommands(command), command.createHelp()];
  const isMain = command.parent === null;
  const usage = isMain ? command.usage() : ['[options]', ...command.registeredArguments.map(argumentTerm)].join(' ');
  const description = command.description() || `${sentence(command.summary())}.`;
  const lines = [
    '.\\" Generated from the declarations of the commands by: npm run generate',
    `.TH ${escaped(name.toUpperCase())} 1 "" keyferry "keyferry manual"`,
    // Options and paths must not be hyphenated.
    '.nh',
    '.ad l',
    ...section('NAME', [`${escaped(name)} \\- ${escaped(summaryOf(command))}`]),
    ...section('SYNOPSIS', [`\\fB${escaped(wordsOf(command).join(' '))}\\fR ${escaped(usage)}`]),
    ...section('DESCRIPTION', paragraphs(...description.split(/\n+/))),
    ...section('COMMANDS', list(commands.map((each) => [`${pageName(each)}(1)`, summaryOf(each)]))),
    ...section(
      'ARGUMENTS',
      list(command.registeredArguments.map((argument) => [argument.name(), help.argumentDescription(argument)])),
    ),
    ...section('OPTIONS', list(optionEntries(command))),
    ...section('EXAMPLES', examplesOf(command)),
    ...(isMain ? MAIN_SECTIONS : COMMAND_SECTIONS),
  ];
  return [{ path: `man/man1/${name}.1`, text: `${lines.join('\n')}\n` }, ...commands.flatMap(pagesOf)];
}

export const generateManPages = (): readonly GeneratedFile[] => pagesOf(declaredProgram());
