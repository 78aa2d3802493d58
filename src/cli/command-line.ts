/**
 * The command line: the commands, the format of help, and how a command runs. Errors from commander become `usage`
 * errors and keep their suggestion of a similar name.
 */
import { resolve } from 'node:path';
import { type Argument, Command, CommanderError, Help, type Option } from 'commander';
import { packagedPlaybooks, packageVersion } from '../operations/project/package-files.ts';
import { quotedPath } from '../primitives/encoding/shell-word.ts';
import { capitalised } from '../primitives/encoding/wording.ts';
import { ERROR_CODES, type ErrorCode } from '../primitives/errors/codes.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { addLaboratoryCommands } from './laboratory-commands.ts';
import {
  addLookCommands,
  addMigrationCommands,
  addMoveCommands,
  addRecordCommands,
  addStartCommands,
} from './main-commands.ts';
import { HELP_WIDTH, overviewHelp } from './overview-help.ts';
import { addCommonOptions, type CommonOptions, carriedBy, isTyped, type Shell } from './shell.ts';
import { addSignatureCommands } from './signature-commands.ts';

/** Sets `shell.exitCode`. Rejects with the command's own error if it fails. */
export async function runCommandLine(args: readonly string[], shell: Shell): Promise<void> {
  try {
    const program = createProgram(shell);
    const [first, name = '-'] = args;
    if (first === 'help' && Object.hasOwn(ERROR_CODES, name))
      return await (await import('./commands/explain-error.ts')).explainError(shell, name as ErrorCode);
    const commands = program.commands.map((each) => each.name());
    if (first === 'help' && !name.startsWith('-') && name !== 'help' && !commands.includes(name)) {
      // A term such as "can go" needs no quotes.
      const firstOption = args.findIndex((word) => word.startsWith('-'));
      const term = args.slice(1, firstOption < 0 ? undefined : firstOption).join(' ');
      return await (await import('./commands/help.ts')).help(shell, term, commands);
    }
    await program.parseAsync(args, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode === 0) return;
    // There was no command, so commander has printed the help.
    if (error.code === 'commander.help') {
      shell.exitCode = 2;
      return;
    }
    throw usageError(error);
  }
}

const LIST_COMMANDS = 'List the commands with keyferry --help, and the playbooks with keyferry playbooks';

/** Words that people know from other tools, and the command with their meaning. */
const FOREIGN_WORDS: readonly (readonly [RegExp, string])[] = [
  [/^(apply|up|sync|copy|move|exec)$/, 'To carry out a playbook or a plan: keyferry run PLAYBOOK'],
  [/^(ls|list)$/, 'To list keys: keyferry keys DEVICE. There are also devices, runs and playbooks'],
  [/^(diff|preview)$/, 'To see what a run would do: keyferry plan PLAYBOOK'],
  [/^(undo|revert)$/, 'To delete what a run created: keyferry rollback'],
  [/^(doc|docs|explain|describe)$/, 'To explain a command, playbook, action, finding or error: keyferry help NAME'],
];

function intendedCommand(word: string): string | undefined {
  if (/\.ya?ml$/.test(word) || packagedPlaybooks().includes(word))
    return `To see what this playbook would do: keyferry plan ${quotedPath(word)}`;
  return FOREIGN_WORDS.find(([words]) => words.test(word))?.[1];
}

function usageError(error: CommanderError): KeyferryError {
  const [message = '', ...suggestion] = error.message.replace(/^error: /, '').split('\n');
  const similar = suggestion.join(' ').replace(/^\(|\)$/g, '');
  const [, unknown] = /^unknown command '(.*)'$/.exec(message) ?? [];
  const hint = unknown === undefined ? similar : (intendedCommand(unknown) ?? (similar || LIST_COMMANDS));
  return new KeyferryError('usage', capitalised(message), hint === '' ? {} : { hint });
}

/**
 * Adds the choices and the default value to the description. Flags and lists show no default, because a flag is always
 * off and a list always empty.
 */
function optionDescription(option: Option): string {
  const facts: string[] = [];
  if (option.argChoices !== undefined) facts.push(option.argChoices.join(', '));
  const { defaultValue } = option;
  if (typeof defaultValue === 'string' || typeof defaultValue === 'number') facts.push(`default: ${defaultValue}`);
  return facts.length === 0 ? option.description : `${option.description} (${facts.join('; ')})`;
}

function argumentTerm(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? '...' : ''}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}

/** These commands begin a folder of their own, or need none. */
const WITHOUT_PROJECT = ['init', 'demo', 'worker', 'device-host', 'completion', 'playbooks'];

/** These commands only read the files that they are given. */
const WITHOUT_STATE = ['validate', 'show', 'runbook', 'serve'];

function usesState(command: Command): boolean {
  const { withJournal } = command.opts<{ readonly withJournal?: boolean }>();
  if (withJournal !== undefined) return withJournal;
  if (command.name() === 'graph') return command.args.length === 0;
  return !WITHOUT_STATE.includes(command.name());
}

/** Points the default paths at the folder of the migration: the named one, or else the nearest migration.yaml. */
async function enterProject(shell: Shell, program: Command, command: Command): Promise<void> {
  const { chooseDevices, chooseHome, folderOfMigration } = await import('../operations/project/choose-places.ts');
  const { findProject } = await import('../operations/project/find-project.ts');
  const { saysMigration } = await import('../operations/project/read-migration.ts');
  const [argument = ''] = command.args;
  if (command.name() === 'plan' && saysMigration(argument))
    program.setOptionValueWithSource('migration', argument, 'cli');
  const given = command.optsWithGlobals<CommonOptions & { readonly migration?: string }>();
  const { migration } = given;
  const [devices, home] = (['devices', 'home'] as const).map((name) =>
    isTyped(command, name) ? given[name] : undefined,
  );
  const nearest = findProject(given, { isOnlyHere: (migration ?? devices ?? home) !== undefined });
  const folder = migration === undefined ? nearest : folderOfMigration(migration);
  program.setOptionValueWithSource('folder', folder, 'implied');
  if (nearest !== undefined && nearest !== '.') await shell.mention(`Using the migration in ${resolve(nearest)}.`);

  const question = { folder: nearest ?? '.', migration, devices, home };
  const chosenDevices = chooseDevices(question);
  if (devices === undefined) program.setOptionValueWithSource('devices', chosenDevices, 'implied');
  if (home !== undefined || !usesState(command)) return;
  const chosenHome = await chooseHome({ ...question, devices: chosenDevices });
  program.setOptionValueWithSource('home', chosenHome, 'implied');
  if (migration !== undefined && resolve(chosenHome) !== resolve(given.home))
    await shell.mention(`Using the state directory ${resolve(chosenHome)}.`);
}

export function createProgram(shell: Shell): Command {
  const { stdout, stderr } = shell.io;
  const program: Command = new Command('keyferry')
    .description('Moves cryptographic keys between HSMs: planned, journalled, resumable, verified.')
    .usage('<command> [options]')
    .exitOverride()
    .configureOutput({
      writeOut: (text) => void stdout.write(text),
      writeErr: (text) => void stderr.write(text),
      // src/process.ts prints all errors.
      outputError: () => undefined,
      getOutHelpWidth: () => stdout.columns() ?? HELP_WIDTH,
      getErrHelpWidth: () => stderr.columns() ?? HELP_WIDTH,
      getOutHasColors: () => false,
      getErrHasColors: () => false,
    })
    .configureHelp({
      showGlobalOptions: true,
      // Without this, the help of `plan show` would also list the options of `plan`.
      visibleGlobalOptions: ({ parent }) => (parent === null ? [] : [...program.options]),
      styleTitle: (title) => title.replace(/^Global Options:$/, 'Options of every command:'),
      formatHelp: (command, helper) =>
        command.parent === null
          ? overviewHelp(helper.helpWidth)
          : Help.prototype.formatHelp.call(helper, command, helper),
      optionDescription,
      subcommandTerm: (command) => [command.name(), ...command.registeredArguments.map(argumentTerm)].join(' '),
    })
    .helpOption('-h, --help', 'show this help')
    .addHelpCommand(
      new Command('help').argument('[COMMAND]').summary('explain a command, playbook, column, word or error code'),
    )
    .version(packageVersion(), '-V, --version', 'show the version');
  addCommonOptions(program);
  program.hook('preAction', async (_program, command) => {
    shell.io.isJson = command.optsWithGlobals<CommonOptions>().json;
    if (!WITHOUT_PROJECT.includes(command.name()) || isTyped(command, 'migration'))
      await enterProject(shell, program, command);
    shell.io.carried = carriedBy(command);
  });
  addStartCommands(program, shell);
  addMigrationCommands(program, shell);
  addLookCommands(program, shell);
  addMoveCommands(program, shell);
  addSignatureCommands(program, shell);
  addRecordCommands(program, shell);
  addLaboratoryCommands(program, shell);
  return program;
}
