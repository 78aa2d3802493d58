/**
 * docs/8-reference/command-line.md: every command and option as the program declares them, the exit codes, and what
 * `--json` prints.
 */
import type { Argument, Command } from 'commander';
import { createProgram } from '../../src/cli/command-line.ts';
import type { Shell } from '../../src/cli/shell.ts';
import { SURVEY_COLUMNS } from '../../src/cli/views/survey-view.ts';
import { REPORT_COLUMNS } from '../../src/report/csv.ts';
import { MAPPING_COLUMNS } from '../../src/report/mapping.ts';
import type { GeneratedFile } from './error-docs.ts';
import { EXIT_CODE_PRECEDENCE, EXIT_CODES } from './exit-codes.ts';
import { cell } from './shape-table.ts';

const INTRODUCTION = `# The command line

<!-- Generated from src/cli/main-commands.ts by: npm run generate -->

This page lists every command, exit code and JSON field. Scripts can rely on them: later versions may add names, exit codes and fields,
but never change or remove any. \`keyferry COMMAND --help\` shows the same with examples.

Results go to stdout, progress and errors to stderr. A command that needs a confirmation, without a terminal and without \`--yes\`, changes
nothing and exits with 2 (\`confirmation-required\`). The output has no colours in a pipe or with \`NO_COLOR\`.

Ctrl-C pauses a run, and so does closing its terminal. A run without a terminal continues, for example with \`nohup\` and its output in a file.
\`keyferry resume\` continues a paused or killed run. Where a command takes a RUN, you can type the beginning of its name, or \`latest\`.
`;

/** The JSON fields of each command. test/cli/contract.test.ts compares them with the output of the commands. */
const JSON_FIELDS: readonly (readonly [command: string, form: string])[] = [
  [
    'plan',
    '{"format","playbook","digest","devices":[{"name","adapter","driver","trust"}],"summary":{"total","move","skip","block","duplicate"},"items":[{"key","label","action","reason"}],"prepare","finally","exposesPlaintext","estimateSeconds"}',
  ],
  [
    'run, resume, retry, cancel, status',
    'last line: {"run","state","summary":{"total","migrated","skipped","failed","pending","needsAttention","skippedBy":{"alreadyThere","cannotLeave","leftOut"}},"seconds","leftovers"}',
  ],
  [
    'status --items',
    'one line for each key: {"key","label","state","reason","source":{"locator","kcv"},"target":{"locator","kcv"},"verification":{"method","strength","result"},"error"}',
  ],
  ['runs', '{"runs":[{"run","state","summary","seconds","leftovers","owned","playbook","startedAt"}]}'],
  ['verify', '{"run","items":[{"key","label","verification","error"}],"summary"}'],
  ['evidence', '{"run","folder","isSigned"}'],
  ['evidence verify', '{"run","signature","files","approvals","others"}'],
  ['devices', '{"devices":[{"name","adapter","driver","reachable","trust","serial","label","capabilities","error"}]}'],
  ['keys', '{"keys":[{"handle","id","label","class","type","bits","kcv","attributes","exportable","reason"}]}'],
  ['playbooks', '{"playbooks":[{"name","job","title"}]}'],
  ['any command that fails', 'on stderr: {"error":{"code","message","device","outcome","hint"}}'],
];

export function generateCommandLineDocs(): GeneratedFile {
  const silent = { write: () => Promise.resolve(), columns: () => 100 };
  const program = createProgram({ io: { stdout: silent, stderr: silent }, exitCode: 0 } as unknown as Shell);
  const parts = [
    INTRODUCTION,
    `## Options of every command\n\n${optionTable(program)}`,
    ...program
      .createHelp()
      .visibleCommands(program)
      .filter((command) => command.name() !== 'help')
      .flatMap((command) => sections(command)),
    exitCodes(),
    jsonFields(),
    csvColumns(),
  ];
  return { path: 'docs/8-reference/command-line.md', text: `${parts.join('\n')}` };
}

function sections(command: Command, parent = 'keyferry'): string[] {
  const name = `${parent} ${command.name()}`;
  const usage = [name, ...command.registeredArguments.map(argumentTerm)].join(' ');
  const parts = [`## ${name}\n\n\`${usage}\`\n\n${capital(command.summary() || command.description())}.`];
  const table = optionTable(command);
  if (table !== '') parts.push(table);
  const own = command.commands.filter((each) => each.name() !== 'help');
  return [parts.join('\n\n'), ...own.flatMap((each) => sections(each, name))].map((text) =>
    text.trimEnd().concat('\n'),
  );
}

function optionTable(command: Command): string {
  const rows = command.options.map(({ flags, description, argChoices, defaultValue }) => {
    const isSaid = typeof defaultValue === 'string' || typeof defaultValue === 'number';
    const facts = [argChoices?.join(', '), isSaid ? `default ${defaultValue}` : undefined].filter(Boolean).join('; ');
    return `| \`${flags}\` | ${cell(facts === '' ? description : `${description} (${facts})`)} |`;
  });
  return rows.length === 0 ? '' : `| option | |\n|---|---|\n${rows.join('\n')}\n`;
}

function argumentTerm(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? '...' : ''}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}

const capital = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

function exitCodes(): string {
  const rows = [...EXIT_CODES].map(([code, meaning]) => `| ${code} | ${meaning} |`);
  return `## Exit codes

| code | meaning |
|---|---|
${rows.join('\n')}

If several exit codes apply, the first one in this list is used: ${EXIT_CODE_PRECEDENCE.join(', ')}. [errors.md](../errors.md) lists every error code and what to do.
`;
}

function jsonFields(): string {
  const rows = JSON_FIELDS.map(([command, form]) => {
    const [, place, json] = /^([^{]*)(.*)$/.exec(form) ?? [];
    return `| ${command} | ${place ?? ''}\`${json}\` |`;
  });
  return `## JSON

| with \`--json\` | prints |
|---|---|
${rows.join('\n')}

\`total\` is the sum of the other counts. \`skippedBy\` splits \`skipped\`. \`replaced\` is there only if keys that stay where they are got a
successor. \`trust\` is \`simulated\`, \`software\` or \`hardware\`. \`outcome\` says whether the device may have changed: \`not-applied\`, \`applied\` or \`unknown\`.
\`keys\` also prints \`curve\`, \`algorithm\` (the exact type of a key whose \`type\` is \`other\`) and \`restrictions\`, if a key has them.
`;
}

function csvColumns(): string {
  const listed: readonly (readonly [command: string, columns: readonly string[]])[] = [
    ['report, report --all', Object.keys(REPORT_COLUMNS)],
    ['report --format mapping', MAPPING_COLUMNS],
    ['survey --format csv', Object.keys(SURVEY_COLUMNS)],
  ];
  const rows = listed.map(
    ([command, columns]) => `| ${command} | ${columns.map((name) => `\`${name}\``).join(', ')} |`,
  );
  return `## CSV

| command | columns |
|---|---|
${rows.join('\n')}

\`key\` is a short id, the same as in the JSON of plans and reports. \`id\`, \`class\`, \`type\` and \`bits\` describe the key on its old device. With \`--all\`, \`run\` is the
run that last changed the key.

\`report --format env\` names each variable after its label: \`db-main\` becomes \`KEY_DB_MAIN\`. If several keys would get one name, the later ones get a number
that no other variable has, and the command says so on stderr.

Spreadsheets run cells that begin with \`=\`, \`+\`, \`-\` or \`@\` as formulas. So in CSV, also in that of \`--format mapping\`, a label such as \`-old\` is written with an
apostrophe before it: \`'-old\`. Scripts that need the exact label remove this apostrophe, or read the JSON.
`;
}
