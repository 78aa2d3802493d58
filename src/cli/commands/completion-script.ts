/**
 * Writes shell completion scripts for bash, zsh and fish. They are generated from the declared commands, so a new
 * command needs no change here.
 */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are parameters of the shell, not of JavaScript
import type { Command, Option } from 'commander';

/**
 * Words that depend on the folder. Shells find them themselves, because starting Node.js for each press of the Tab key
 * would be slow.
 */
type Source = 'playbooks' | 'devices' | 'runs';

export interface CompletedOption {
  /** The short and the long name, such as `-o` and `--out`. An option may have only one of them. */
  readonly names: readonly string[];
  readonly description: string;
  readonly takesValue: boolean;
  readonly choices: readonly string[];
  readonly source?: Source | undefined;
}

export interface CompletedCommand {
  /** For example `plan` or `plan show`. Empty for the program itself. */
  readonly path: string;
  readonly description: string;
  readonly options: readonly CompletedOption[];
  /** The allowed values of the first argument. Empty if it takes any value. */
  readonly choices: readonly string[];
  /** Where other values of the first argument come from. */
  readonly source: Source | undefined;
  readonly subcommands: readonly string[];
}

/** The names of arguments in the help say what they stand for. */
function sourceOf(name: string, path = ''): Source | undefined {
  if (name.startsWith('PLAYBOOK')) return 'playbooks';
  if (name === 'DEVICE' || path === 'devices') return 'devices';
  return name === 'RUN' ? 'runs' : undefined;
}

/**
 * Prints the names in the devices file. Other characters are left out, because bash would carry out what is between
 * `$(` and `)`.
 */
const DEVICES = `awk '/^[^ #]/ { on = /^devices:/ } on && /^  [A-Za-z0-9_-]+:/ { sub(/:.*/, ""); print $1 }' devices.yaml 2>/dev/null`;
const RUNS = `ls .keyferry/runs 2>/dev/null | grep -E '^[0-9a-f-]+$'`;

export function readCommands(program: Command): CompletedCommand[] {
  const common = program.options.map(readOption);
  const walk = (command: Command, path: string): CompletedCommand[] => {
    const own = command === program ? [] : command.options.map(readOption);
    const visible = command
      .createHelp()
      .visibleCommands(command)
      .filter((each) => each.name() !== 'help');
    const help: CompletedOption = {
      names: ['-h', '--help'],
      description: 'show the help',
      takesValue: false,
      choices: [],
    };
    const described: CompletedCommand = {
      path,
      description: command.summary() || command.description(),
      options: [...own, ...common, help],
      choices: command.registeredArguments[0]?.argChoices ?? [],
      source: sourceOf(command.registeredArguments[0]?.name() ?? '', path),
      subcommands: visible.map((each) => each.name()),
    };
    return [described, ...visible.flatMap((each) => walk(each, path === '' ? each.name() : `${path} ${each.name()}`))];
  };
  return walk(program, '');
}

function readOption(option: Option): CompletedOption {
  const names = [option.short, option.long].filter((name) => name !== undefined);
  return {
    names,
    description: option.description,
    takesValue: option.required || option.optional,
    choices: option.argChoices ?? [],
    source: sourceOf(/<(\w+)>/.exec(option.flags)?.[1] ?? ''),
  };
}

export function completionScript(
  shell: 'bash' | 'zsh' | 'fish',
  commands: readonly CompletedCommand[],
  playbooks: readonly string[],
): string {
  switch (shell) {
    case 'bash':
      return bashScript(commands, playbooks);
    case 'zsh':
      // zsh runs bash's completions through its own bashcompinit.
      return `#compdef keyferry\nautoload -U +X bashcompinit && bashcompinit\n${bashScript(commands, playbooks)}`;
    case 'fish':
      return fishScript(commands, playbooks);
  }
}

const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

/** A playbook can also be a file. */
const offer = (words: string, source: Source | undefined): string => {
  const found = source === undefined ? '' : `" $(_keyferry_${source})"`;
  const files = source === 'playbooks' ? ' $(compgen -f -- "$current")' : '';
  return `COMPREPLY=($(compgen -W ${quote(words)}${found} -- "$current")${files})`;
};

/**
 * The script finds out which command is being typed, and then suggests the words and options of that command. If it has
 * no suggestion, bash completes file names.
 */
function bashScript(commands: readonly CompletedCommand[], playbooks: readonly string[]): string {
  const withValue = commands.flatMap(({ path, options }) =>
    options.filter(({ takesValue }) => takesValue).map((option) => ({ path, ...option })),
  );
  const valued = new Set(withValue.flatMap(({ names }) => names));
  // Options of different commands can share a name and have different values.
  const choices = withValue.filter((option) => option.choices.length > 0);
  const groups = commands.filter(({ subcommands }) => subcommands.length > 0);
  const isSubcommand = groups.flatMap(({ path, subcommands }) =>
    subcommands.map((name) => quote(path === '' ? name : `${path} ${name}`)),
  );
  const lines = [
    '# keyferry completion; generated by: keyferry completion',
    `_keyferry_playbooks() { echo ${quote(playbooks.join(' '))}; }`,
    `_keyferry_devices() { ${DEVICES}; }`,
    `_keyferry_runs() { echo latest; ${RUNS}; }`,
    '_keyferry() {',
    '  local current previous path word index skip',
    '  current="${COMP_WORDS[COMP_CWORD]}"',
    '  previous="${COMP_WORDS[COMP_CWORD-1]}"',
    '  path=""',
    '  skip=""',
    '  for ((index = 1; index < COMP_CWORD; index++)); do',
    '    word="${COMP_WORDS[index]}"',
    '    if [[ -n $skip ]]; then skip=""; continue; fi',
    `    case "$word" in ${[...valued].join('|')}) skip=1; continue ;; esac`,
    '    case "${path:+$path }$word" in',
    `      ${isSubcommand.join('|')}) path="\${path:+$path }$word" ;;`,
    '    esac',
    '  done',
    '  COMPREPLY=()',
    '  case "$path:$previous" in',
    ...choices.map(({ path, names, choices: values }) => {
      const cases = names.map((name) => quote(`${path}:${name}`)).join('|');
      return `    ${cases}) COMPREPLY=($(compgen -W ${quote(values.join(' '))} -- "$current")); return ;;`;
    }),
    ...withValue.flatMap(({ path, names, source }) => {
      const cases = names.map((name) => quote(`${path}:${name}`)).join('|');
      return source === undefined ? [] : [`    ${cases}) ${offer('', source)}; return ;;`];
    }),
    '  esac',
    '  case "$previous" in',
    `    ${[...valued].join('|')}) COMPREPLY=($(compgen -f -- "$current")); return ;;`,
    '  esac',
    '  case "$path" in',
    ...commands.map(({ path, options, choices: values, source, subcommands }) => {
      const names = options.flatMap((option) => option.names).filter((name) => name.startsWith('--'));
      const words = [...subcommands, ...values].join(' ');
      return `    ${quote(path)}) if [[ $current == -* ]]; then COMPREPLY=($(compgen -W ${quote(names.join(' '))} -- "$current")); else ${offer(words, source)}; fi ;;`;
    }),
    '  esac',
    '}',
    'complete -o default -o filenames -F _keyferry keyferry',
  ];
  return `${lines.join('\n')}\n`;
}

function fishScript(commands: readonly CompletedCommand[], playbooks: readonly string[]): string {
  const sources = { playbooks: playbooks.join(' '), devices: `(${DEVICES})`, runs: `latest (${RUNS})` };
  const top = commands.filter(({ path }) => path !== '' && !path.includes(' '));
  const names = top.map(({ path }) => path).join(' ');
  const lines = ['# keyferry completion; generated by: keyferry completion', 'complete -c keyferry -e'];
  for (const { path, description } of top) {
    lines.push(
      `complete -c keyferry -n ${quote(`not __fish_seen_subcommand_from ${names}`)} -f -a ${quote(path)} -d ${quote(description)}`,
    );
  }
  for (const command of commands) {
    const [first, second] = command.path.split(' ');
    const seen = [first, second]
      .filter((name) => name !== undefined && name !== '')
      .map((name) => `__fish_seen_subcommand_from ${name}`);
    const when = seen.length === 0 ? '' : ` -n ${quote(seen.join('; and '))}`;
    if (command.path !== '') {
      for (const word of [...command.subcommands, ...command.choices])
        lines.push(`complete -c keyferry${when} -f -a ${quote(word)}`);
      if (command.source !== undefined)
        lines.push(
          `complete -c keyferry${when}${command.source === 'playbooks' ? '' : ' -f'} -a ${quote(sources[command.source])}`,
        );
    }
    for (const option of command.options) {
      const flags = option.names
        .map((name) => (name.startsWith('--') ? `-l ${name.slice(2)}` : `-s ${name.slice(1)}`))
        .join(' ');
      const value =
        option.choices.length > 0
          ? ` -x -a ${quote(option.choices.join(' '))}`
          : option.source !== undefined
            ? ` -x -a ${quote(sources[option.source])}`
            : option.takesValue
              ? ' -r'
              : '';
      lines.push(`complete -c keyferry${when} ${flags}${value} -d ${quote(option.description)}`);
    }
  }
  return `${lines.join('\n')}\n`;
}
