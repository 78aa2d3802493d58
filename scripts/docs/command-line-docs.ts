/**
 * docs/reference/command-line.md: every command and option as the program declares them, the exit codes, and what
 * `--json` prints.
 */
import type { Command } from 'commander';
import { USUAL_COLUMNS } from '../../src/operations/migration/survey/questions.ts';
import { SURVEY_COLUMNS } from '../../src/operations/migration/survey/survey-csv.ts';
import { ALL_RUNS_COLUMNS } from '../../src/operations/report/all-runs.ts';
import { REPORT_COLUMNS } from '../../src/operations/report/csv.ts';
import { MAPPING_COLUMNS } from '../../src/operations/report/mapping.ts';
import { argumentTerm, declaredProgram, listedCommands } from './declared-commands.ts';
import type { GeneratedFile } from './error-docs.ts';
import { EXIT_CODE_PRECEDENCE, EXIT_CODES } from './exit-codes.ts';
import { cell } from './shape-table.ts';

const INTRODUCTION = `# The command line

<!-- Generated from src/cli/main-commands.ts by: npm run generate -->

This page lists every command with its options, and then the exit codes and the output for scripts. \`keyferry COMMAND --help\` explains one command in more
detail, with examples. If you are new to keyferry, read [how a migration works](../start/how-it-works.md).

A script that follows this manual keeps working in later versions. We break that only where users gain from it, and then [the changelog](../../CHANGELOG.md) gives
the step to take. Whatever keyferry has stored opens in every later version.

keyferry writes results to stdout, and writes progress and errors to stderr. The output has no colours if it goes to a pipe, or if the variable \`NO_COLOR\` is
set.

Many commands ask before they change anything. Without a terminal they cannot ask, so you must pass \`--yes\`. Otherwise the command changes nothing, and exits
with code 2 and the error \`confirmation-required\`.

A [run](../migrate/run.md) pauses when you press Ctrl-C or close its terminal. To keep a run going after you log out, start it with \`nohup\`, and send its output
to a file. \`keyferry resume\` continues a run that was paused or killed.
`;

/** The JSON fields of each command. test/cli/contract.programs.test.ts compares them with the real output. */
const JSON_FIELDS: readonly (readonly [command: string, form: string])[] = [
  [
    'migrate, retire',
    'last line: {"migration","from","to","wave","simulated","state","stages","runs","waitingFor","check"}',
  ],
  [
    'check',
    '{"old","new","simulated","checkedAt","canGo","sentence","total","open","problems","complete","notes","counts","unusedRows","items"}',
  ],
  [
    'plan',
    '{"format","playbook","digest","devices":[{"name","adapter","driver","trust"}],"summary":{"total","move","skip","block","duplicate"},"items":[{"key","label","action","reason"}],"prepare","finally","cannotBeUndone","exposesPlaintext","estimateSeconds"}',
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
  ['playbooks NAME', '{"name","job","title","file","yaml"}'],
  ['any command that fails', 'on stderr: {"error":{"code","message","device","outcome","hint"}}'],
];

export function generateCommandLineDocs(): GeneratedFile {
  const program = declaredProgram();
  const parts = [
    INTRODUCTION,
    `## Options of every command\n\n${optionTable(program)}`,
    ...listedCommands(program).flatMap((command) => sections(command)),
    exitCodes(),
    jsonFields(),
    csvColumns(),
  ];
  return { path: 'docs/reference/command-line.md', text: `${parts.join('\n')}` };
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
  const named = command.registeredArguments.map(
    (argument) => `| \`${cell(argument.name())}\` | ${cell(argument.description)} |`,
  );
  const all = [...named, ...rows];
  return all.length === 0 ? '' : `| argument or option | meaning |\n|---|---|\n${all.join('\n')}\n`;
}

const capital = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

function exitCodes(): string {
  const rows = [...EXIT_CODES].map(([code, meaning]) => `| ${code} | ${meaning} |`);
  return `## Exit codes

| code | meaning |
|---|---|
${rows.join('\n')}

If several exit codes apply, keyferry uses the one that comes first in this order: ${EXIT_CODE_PRECEDENCE.join(', ')}.
[Error codes](errors.md) explains each error, and says what to do about it.
`;
}

function jsonFields(): string {
  const rows = JSON_FIELDS.map(([command, form]) => {
    const [, place, json] = /^([^{]*)(.*)$/.exec(form) ?? [];
    return `| ${command} | ${place ?? ''}\`${json}\` |`;
  });
  return `## JSON

With \`--json\`, a command prints its result as JSON with these fields:

| command | fields |
|---|---|
${rows.join('\n')}

The table shows the main fields. [The API report](../../api/keyferry.api.md) has the complete types for migrations, checks, plans and runs. These fields need an
explanation:

| field | meaning |
|---|---|
| \`canGo\` | True only if nothing on the old device is still needed. |
| \`open\` | The number of objects for which you still need the old device. |
| \`waitingFor\` | The things that people must do before the migration can continue. |
| \`openWork\` | In \`migrate\`, \`retire\` and \`overview\`: [the list of what is left to do](../start/how-it-works.md#when-keyferry-needs-something-from-you), in order. Each task has \`what\`, \`who\`, \`isDue\`, \`count\`, \`objects\` (the first 20 labels), \`text\` and \`command\`. \`isDue\` is false if other work must come first. |
| \`edit\` | The block of YAML for these tasks, if they need one. Its \`lines\` belong into \`file\`, after the line \`afterLine\`, in place of \`replacedLines\` lines. |
| \`next\` | The next command, or null if nothing is left. |
| \`cannotBeUndone\` | In a plan of \`migrate\`: the sentences about what cannot be undone. |
| \`waitingTimeEnds\` | In \`retire\` and \`overview\`: when the last key that is disabled may be destroyed, in ISO 8601. |
| \`summary.total\` | The number of all keys or files in the plan or run. |
| \`summary.skippedBy\` | The number of skipped keys for each reason. |
| \`summary.replaced\` | The number of keys that were replaced by a new key. The field is absent if no key was replaced. |
| \`leftovers\` | The temporary objects of the run that are still on a device. |
| \`trust\` | The kind of the device: \`simulated\`, \`software\` or \`hardware\`. |
| \`outcome\` | Whether the failed call has changed the device: \`not-applied\` (no), \`applied\` (yes) or \`unknown\`. |

\`keyferry keys\` also prints the fields \`curve\`, \`algorithm\` and \`restrictions\` for each key that has them. \`algorithm\` is the exact type of a key whose \`type\`
is \`other\`.

For one device, \`keyferry devices --test\` prints the fields \`cases\` and \`left\`, and for two it prints \`kinds\` with their \`trials\`. Each case has a \`name\`, a
\`reason\`, a \`detail\`, and the \`status\` \`passed\`, \`failed\`, \`skipped\` or \`not-run\`.
`;
}

function csvColumns(): string {
  const listed: readonly (readonly [command: string, columns: readonly string[]])[] = [
    ['report, report --all', Object.keys(REPORT_COLUMNS)],
    ['report --all, after these columns', Object.keys(ALL_RUNS_COLUMNS)],
    ['report --format mapping', MAPPING_COLUMNS],
    ['survey --format csv', [...Object.keys(SURVEY_COLUMNS), ...USUAL_COLUMNS]],
  ];
  const rows = listed.map(
    ([command, columns]) => `| ${command} | ${columns.map((name) => `\`${name}\``).join(', ')} |`,
  );
  return `## CSV

These commands write tables as CSV:

| command | columns |
|---|---|
${rows.join('\n')}

The column \`key\` is a short id that keyferry gives to the key. The JSON of plans and reports uses the same id. The columns \`id\`, \`class\`, \`type\` and \`bits\`
describe the key on the old device. With \`--all\`, the column \`run\` names the run that the row is about.

A spreadsheet treats a cell as a formula if it begins with \`=\`, \`+\`, \`-\` or \`@\`. To prevent this, keyferry writes an apostrophe before such a value, so the
label \`-old\` becomes \`'-old\`. A script that needs the exact label must remove this apostrophe, or read the JSON instead.

## Environment variables from a report

\`report --format env\` writes one variable for each key, and names the variable after the label. For example, the label \`db-main\` becomes \`KEY_DB_MAIN\`. If
several keys would get the same variable, keyferry adds a number to the later names, and tells you so on stderr.
`;
}
