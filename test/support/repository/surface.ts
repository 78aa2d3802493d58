/** Reads the names that scripts and playbooks rely on, in the form of the files surface.json in test/stored. */
import { generateKeyPairSync, sign } from 'node:crypto';
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Command, Option } from 'commander';
import { parse } from 'yaml';
import { createProgram } from '../../../src/cli/command-line.ts';
import type { Shell } from '../../../src/cli/shell.ts';
import { openSession } from '../../../src/index.ts';
import type { OpenWorkDocument } from '../../../src/operations/report/documents.ts';
import { ERROR_CODES } from '../../../src/primitives/errors/codes.ts';
import { REPOSITORY } from '../cli/built-cli.ts';
import { runCli } from '../cli/cli-in-process.ts';
import { playbooks } from '../playbooks/playbook-fixture.ts';
import { folderOfTest } from '../runner/test-folders.ts';

/** The entries of each command, playbook, action or output, by its name. */
export type Entries = Readonly<Record<string, readonly string[]>>;

const readShipped = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8');

function entriesOfOption({ short, long, required, argChoices = [] }: Option): readonly string[] {
  return [
    required ? `${long} <>` : `${long}`,
    ...(short === undefined ? [] : [`${short} is ${long}`]),
    ...argChoices.map((choice) => `${long} ${choice}`),
  ];
}

export function commandOptions(): Entries {
  const program = createProgram({ io: {} } as Shell);
  const common = program.options.flatMap(entriesOfOption);
  const below = (parent: Command, path: string): [string, string[]][] =>
    parent.commands.flatMap((command) => {
      const name = `${path}${command.name()}`;
      const own = command.createHelp().visibleOptions(command).flatMap(entriesOfOption);
      return [[name, [...own, ...common]], ...below(command, `${name} `)];
    });
  return { '(every command)': common, ...Object.fromEntries(below(program, '')) };
}

export function errorCodes(): Entries {
  const byExit: Record<string, string[]> = {};
  for (const [code, { exitCode }] of Object.entries(ERROR_CODES)) {
    // A signal ends the process with 130 (src/process.ts).
    const name = `exit ${code === 'interrupted' ? 130 : exitCode}`;
    byExit[name] = [...(byExit[name] ?? []), code];
  }
  return byExit;
}

interface PlaybookFile {
  readonly devices: object;
  readonly inputs?: Readonly<Record<string, { type: string; default?: unknown; enum?: readonly unknown[] }>>;
}

interface Declared {
  readonly entries: Entries;
  /** The inputs or arguments that must be given. */
  readonly required: Entries;
}

export function playbookInputs(): Declared {
  const entries: Record<string, string[]> = {};
  const required: Record<string, string[]> = {};
  for (const file of playbooks) {
    const name = file.replace(/\.yaml$/, '');
    const { devices, inputs = {} } = parse(readShipped(`playbooks/${file}`)) as PlaybookFile;
    const lines = Object.keys(devices).map((role) => `device ${role}`);
    const withoutDefault: string[] = [];
    for (const [input, spec] of Object.entries(inputs)) {
      lines.push(`input ${input}: ${spec.type}`, ...(spec.enum ?? []).map((value) => `input ${input} may be ${value}`));
      if (spec.default === undefined) withoutDefault.push(input);
      else lines.push(`input ${input} default ${JSON.stringify(spec.default)}`);
    }
    entries[name] = lines;
    required[`playbook ${name}`] = withoutDefault;
  }
  return { entries, required };
}

/** Reads the table of the manual, which is generated from the parser. */
export function migrationFields(): Declared {
  const [fields = ''] = readShipped('docs/reference/migration-file.md').split('<!-- end of migration -->');
  const rows = [...fields.matchAll(/^\| ((?:`[a-z0-9.-]+`,? )+)\|.*/gm)];
  const namesIn = (chosen: typeof rows): Entries => ({
    'migration.yaml': chosen.flatMap(([, names = '']) => names.match(/[a-z0-9.-]+/g) ?? []),
  });
  return { entries: namesIn(rows), required: namesIn(rows.filter(([row]) => row.includes('**Required.**'))) };
}

interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly anyOf?: readonly Schema[];
  readonly pattern?: string;
}

/** An action that several adapters offer has one form of its arguments for each adapter. */
const formsOf = (schema: Schema): readonly Schema[] => [
  ...(schema.properties === undefined ? [] : [schema]),
  ...(schema.anyOf ?? []).flatMap(formsOf),
];

export function actionArguments(): Declared {
  const rules: readonly Partial<Record<'if' | 'then', Schema>>[] = JSON.parse(
    readShipped('schema/playbook.schema.json'),
  ).$defs.step.allOf;
  const entries: Record<string, string[]> = {};
  const required: Record<string, string[]> = {};
  for (const rule of rules) {
    const pattern = rule.if?.properties?.do?.pattern;
    const given = rule.then?.properties?.with;
    if (pattern === undefined || given === undefined) continue;
    // The pattern names a built-in role such as `file`, or fits the role of any device.
    const role = /^\^([a-z]+)\\\./.exec(pattern)?.[1] ?? 'DEVICE';
    const name = `${role}.${/([a-z0-9-]+)\$$/.exec(pattern)?.[1]}`;
    const forms = formsOf(given);
    const names = [...new Set(forms.flatMap(({ properties = {} }) => Object.keys(properties)))];
    entries[name] = [...(entries[name] ?? []), ...names];
    required[`action ${name}`] = names.filter((argument) => forms.every((form) => form.required?.includes(argument)));
  }
  return { entries, required };
}

/**
 * Runs these command lines in their order on two simulated devices. Returns the top-level fields of each JSON output,
 * and the numbered columns of each CSV output. Only inside of a test.
 */
export async function outputFields(lines: Record<'json' | 'csv', readonly string[]>): Promise<Record<string, Entries>> {
  const cwd = folderOfTest();
  const write = (name: string, text: string | Buffer): void => writeFileSync(join(cwd, name), text, { mode: 0o600 });
  const device = (name: string): string => `  ${name}: { adapter: pkcs11, driver: simulated, state: ${name} }\n`;
  write('devices.yaml', `devices:\n${device('source')}${device('target')}`);
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  write('operator.pem', privateKey.export({ type: 'pkcs8', format: 'pem' }));
  write('operator.pub', publicKey.export({ type: 'spki', format: 'pem' }));

  const run = (line: string) => runCli(line.split(' '), { cwd });
  let waiting: OpenWorkDocument = {};
  const jsonOf = async (line: string): Promise<object> => {
    if (line === 'a migrate that waits') {
      write('migration.yaml', 'keyferry: 1\nmigration: surface\nfrom: source\nto: target\n');
      await run('simulator fill source --count 1 --prefix fixed- --nonextractable-share 1');
      waiting = (await run('migrate --yes --json')).json;
      return waiting;
    }
    // The stored lines have another name for the approver.
    if (line.startsWith('approve '))
      return (await run('approve m.plan --as auditor --signature auditor.sig --json')).json;
    if (line === 'a task (in "openWork")') return waiting.openWork?.[0] ?? {};
    if (line === 'the block to paste (in "edit")') return waiting.edit ?? {};
    if (line === 'an effect (in "effects")') {
      const { effects } = (await run('plan show a.plan --json')).json as { effects: readonly { fate: string }[] };
      return effects.find(({ fate }) => fate === 'created') ?? {};
    }
    if (line === 'the grounds of a check (in "grounds")') return Object((await run('check --json')).json.grounds);
    if (line === 'an error (in "error")') return JSON.parse((await run('keys nowhere --json')).stderr).error;
    if (line === 'build.json of the evidence') return JSON.parse(readFileSync(join(cwd, 'all/build.json'), 'utf8'));
    const { stdout, json } = await run(`${line.replace(' (first line)', '')} --json`);
    return line.endsWith('(first line)') ? JSON.parse(stdout.split('\n')[0] ?? '') : json;
  };
  const json: Record<string, string[]> = {};
  for (const line of lines.json) {
    // The earlier lines must work without a migration in the folder.
    if (line === 'migrate --yes')
      write('migration.yaml', 'keyferry: 1\nmigration: surface\nfrom: source\nto: target\n');
    if (line.startsWith('migrate --out')) {
      appendFileSync(join(cwd, 'devices.yaml'), 'approvers:\n  auditor: { public-key: operator.pub }\n');
      appendFileSync(join(cwd, 'migration.yaml'), 'approval: { quorum: 1 }\n');
      await run('simulator fill source --count 1 --prefix late-');
    }
    if (line.startsWith('approve ')) {
      const [request = ''] = readdirSync(join(cwd, 'to-sign'));
      write('auditor.sig', sign('sha256', readFileSync(join(cwd, 'to-sign', request)), privateKey));
    }
    json[line] = Object.keys(await jsonOf(line));
  }
  const csv: Record<string, string[]> = {};
  for (const line of lines.csv) {
    const [heading = ''] = (await run(line)).stdout.split('\n');
    csv[line] = heading
      .trim()
      .split(',')
      .map((column, index) => `${index + 1} ${column}`);
  }
  return { json, csv };
}

/**
 * The entries of the package, the values that each of them exports, and the methods of a session. Only inside of a
 * test.
 */
export async function exportedValues(): Promise<Entries> {
  const { exports }: { exports: Record<string, { default?: string }> } = JSON.parse(readShipped('package.json'));
  const entries: Record<string, string[]> = { 'package.json exports': Object.keys(exports) };
  for (const [name, { default: file }] of Object.entries(exports)) {
    if (file === undefined) continue;
    const values = Object.entries(await import(join(REPOSITORY, file)));
    entries[join('keyferry', name)] = values.map(([key, value]) => `${key}: ${typeof value}`);
  }
  const devices = join(folderOfTest(), 'devices.yaml');
  writeFileSync(devices, 'devices:\n  source: { adapter: pkcs11, driver: simulated }\n', { mode: 0o600 });
  return { ...entries, 'a session': Object.keys(await openSession({ devices })) };
}

/** The types in each report of api/, and the members of its interfaces. */
export function exportedTypes(): Entries {
  const namesIn = (report: string): string[] =>
    [...report.matchAll(/^export (?:interface|type|class) (\w+)(?:.*\{\n([\s\S]*?)^\})?/gm)].flatMap(
      ([, name = '', body = '']) => [
        name,
        ...[...body.matchAll(/^ {4}(?:readonly )?(\w+)\??[:(<]/gm)].map(([, member]) => `${name}.${member}`),
      ],
    );
  const files = readdirSync(join(REPOSITORY, 'api')).filter((name) => name.endsWith('.api.md'));
  return Object.fromEntries(files.map((file) => [file, namesIn(readShipped(`api/${file}`).replaceAll('\r', ''))]));
}
