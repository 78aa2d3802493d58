/**
 * Declares the everyday commands: their arguments, options and help. The work of each command is in the file with its
 * name in this folder. That file is loaded only when the command runs, so that `--help` stays fast.
 * signature-commands.ts and laboratory-commands.ts declare the other commands. docs/reference/command-line.md is
 * generated from all three.
 */
import { type Command, Option } from 'commander';
import type { GraphOptions } from './commands/graph.ts';
import {
  assignment,
  example,
  isTyped,
  listed,
  migrationPath,
  optionsOf,
  type Shell,
  statement,
  wholeNumber,
} from './shell.ts';

/**
 * Wraps a command as a commander action and stores its exit code. Commander passes the arguments, then the command's
 * own options, then the command.
 */
export const execute =
  <Given extends readonly unknown[]>(shell: Shell, run: (command: Command, ...given: Given) => Promise<number>) =>
  async (...passed: readonly unknown[]): Promise<void> => {
    const command = passed.at(-1) as Command;
    const { home, journal, trace } = command.optsWithGlobals<{ home: string; journal?: string; trace?: string }>();
    const { withDatabase } = await import('../operations/project/shared-database.ts');
    const work = (): Promise<number> =>
      withDatabase(shell, { home, journal }, () => run(command, ...(passed.slice(0, -2) as unknown as Given)));
    shell.exitCode =
      trace === undefined ? await work() : await (await import('./trace.ts')).withTrace(trace, command.name(), work);
  };

/** Loads the function of a command, which gets the shell, one value for each declared argument, and all options. */
type Load<Given extends unknown[], Options> = () => Promise<(...all: [Shell, ...Given, Options]) => Promise<number>>;

export const loading = <Given extends unknown[], Options>(shell: Shell, load: Load<Given, Options>) =>
  execute(shell, async (command, ...given: Given) => (await load())(shell, ...given, optionsOf<Options>(command)));

/** For the commands of a migration: the processes of its devices start while the command is loaded. */
const startingDevices = <Given extends unknown[], Options>(shell: Shell, load: Load<Given, Options>) =>
  execute(shell, async (command, ...given: Given) => {
    const { withStartAhead } = await import('../operations/devices/start-ahead.ts');
    const common = optionsOf<Options>(command);
    const options = { ...common, migration: migrationPath(common) };
    return await withStartAhead(options, async () => (await load())(shell, ...given, options));
  });

const CONCURRENCY = [
  '--concurrency <N>',
  'work on this many keys at the same time; by default, the playbook decides',
  wholeNumber,
] as const;
const OVERRIDE = [
  '--override <REASON>',
  'continue although keys or files may be lost; the journal and the evidence record your reason',
  statement,
] as const;
const KEYS = [
  '--keys <FILE>',
  'work only on the keys in this list, which can also rename them (CSV, xlsx, or one name in each line)',
] as const;
const SHEET = ['--sheet <NAME>', 'the sheet that has the list, if --keys names a workbook'] as const;
const SHOWN_OWNER = [
  '--owner <NAME>',
  'show only the objects that have this name in the column "owner" of the list of keys; "" shows those without one',
] as const;
const SHOWN_WAVE = ['--wave <NAME>', 'show only the objects of this wave; "" shows those without one'] as const;
const WAVE = [
  '--wave <NAME>',
  'work only on the keys that have this name in the column "wave" of the list of keys',
] as const;
const ALL_NOTES = ['--verbose', 'show all notes about the plan and the throw-away keys', false] as const;
const VERBOSE = ['--verbose', 'show all steps and inputs of the plan', false] as const;
const planFormat = (): Option =>
  new Option('--format <FORMAT>', 'write the plan only as an HTML page, to the file of --out or to stdout').choices([
    'html',
  ]);
const PLAN_PAGE = ['--html <FILE>', 'also write the plan as a page to read, print and sign'] as const;
const PLAYBOOK_ARGUMENT = 'a file, or the name of a playbook that comes with keyferry, such as to-hsm';
export const RUN_ARGUMENT = 'the id of a run, the beginning of that id, or latest (the default)';
/** The run that all examples use. The commands accept the beginning of a run's id. */
export const RUN = '20261122-10';

export function addStartCommands(program: Command, shell: Shell): void {
  program
    .command('demo')
    .summary('show a complete migration on simulated devices')
    .description(
      'Creates a folder, fills a simulated HSM with keys, and migrates them: from the dry run to the check and the signed evidence.\n' +
        'Prints the command for each step. No real device is touched.',
    )
    .option('-y, --yes', 'do not ask for confirmation', false)
    .option('--dir <DIR>', 'the folder to create; a number is added if it exists already', 'keyferry-demo')
    .option(
      '--to <ADAPTER>',
      'show the migration to another kind of device; the last line of the demo names the choices',
    )
    .addHelpText(...example('keyferry demo --yes'))
    .action(loading(shell, async () => (await import('./commands/demo.ts')).demo));
  program
    .command('init')
    .summary('write the files for a new migration')
    .description(
      'Asks which keys you want to move. Then writes a commented devices file with simulated devices, and migration.yaml.\n' +
        'For real tokens, it lists the PKCS#11 modules of this computer, loads those that you pick, and shows their tokens. It never logs in.\n' +
        'Overwrites nothing. Without a terminal, or with --from or --to, it does not ask.',
    )
    .argument('[DIR]', 'the folder for the files', '.')
    .option('-y, --yes', 'ask no questions; by default, write an example with two simulated HSMs', false)
    .option('--from <ADAPTER>', 'the adapter of the device that has the keys, for example pkcs11')
    .option('--to <ADAPTER>', 'the adapter of the device that gets the keys')
    .option(
      '--host <NAME=HOST>',
      'the device NAME is on HOST, which ssh can reach (repeatable)',
      assignment('NAME=HOST'),
      {},
    )
    .addHelpText(
      ...example(
        'keyferry init migration',
        'keyferry init --from pkcs11 --to pkcs11',
        'keyferry init --host classic=operator@classic-client',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/init.ts')).init));
}

export function addMigrationCommands(program: Command, shell: Shell): void {
  program
    .command('migrate')
    .summary('bring the keys to the new device, and say what is missing')
    .description(
      'Reads migration.yaml, shows one plan, and asks once. Then it moves keys, replaces those that are not exportable, stores certificates, ' +
        're-encrypts files, and compares both devices. It never disables or destroys a key, and it is always safe to repeat.\n' +
        'migrate chooses the playbooks itself, and does for each what plan and run do. Use plan and run for a single playbook, such as your own.\n' +
        'Exit code 4 if people must do something first, and 3 if keys are blocked.',
    )
    .argument('[PLAN]', 'a file that --out has written; the command then does only what this plan has promised')
    .option('-y, --yes', 'do not ask for confirmation', false)
    .option('--dry-run', 'only show the plan', false)
    .option('--items', 'list every key, object and file of the plan', false)
    .option(
      '-o, --out <FILE>',
      'write the plan of the whole migration to a file, and change no device; you can sign the file and run it later',
    )
    .option('--force', 'replace the file of --out if it exists', false)
    .option('--html <FILE>', 'only write the plan as a page to read, print and sign')
    .option('--expect-digest <DIGEST>', 'refuse the plan file unless it has this digest')
    .option(...WAVE)
    .option('--allow-plaintext', 'allow keys or data to pass through this computer in plaintext', false)
    .option(
      '--cut-over',
      'state that your applications switch to the new keys now: puts re-encrypted files in place, and records that statement for replaced keys that keyferry cannot disable',
      false,
    )
    .option(...ALL_NOTES)
    .option(...CONCURRENCY)
    .addHelpText(
      ...example(
        'keyferry migrate --dry-run',
        'keyferry migrate --wave pilot --out friday.plan',
        'keyferry migrate friday.plan',
      ),
    )
    .action(startingDevices(shell, async () => (await import('./commands/migrate.ts')).migrate));
  program
    .command('retire')
    .summary('disable and finally destroy the old keys, step by step')
    .description(
      'Takes one step for the keys of the migration that have a copy or a finished successor. 1: they no longer encrypt or sign. 2: they are ' +
        'disabled. 3: after the waiting time and two signatures, they are destroyed. A rollback undoes the first two steps.\n' +
        'For keys that cannot be disabled, step 2 records the statement "unused", which says that no application uses them.\n' +
        'Without --step, it shows where the keys stand and asks before the next step. Exit code 4 if it waits for something.',
    )
    .addOption(
      new Option(
        '--step <N>',
        'the step to take: 1 stops encrypting and signing, 2 disables the keys, 3 destroys them',
      ).choices(['1', '2', '3']),
    )
    .option('-y, --yes', 'with --step: do not ask for confirmation', false)
    .option('--dry-run', 'only show the plan', false)
    .option(...WAVE)
    .option('--skip-blocked', 'leave out the keys that the plan blocks', false)
    .option('--skip-wait', 'only for a simulated device: destroy without the waiting time', false)
    .option('--items', 'list all keys of the step', false)
    .option(...ALL_NOTES)
    .addHelpText(...example('keyferry retire', 'keyferry retire --step 1 --yes'))
    .action(startingDevices(shell, async () => (await import('./commands/retire.ts')).retire));
}

export function addLookCommands(program: Command, shell: Shell): void {
  program
    .command('devices')
    .summary('check the devices and show what they support')
    .description(
      'Logs in to the devices in the devices file and shows what they support. Exit code 7 if a device cannot be used. ' +
        'With --test, exit code 1 if a case fails or a key of the test is left. ' +
        'With --test and two PKCS#11 devices, a throw-away key of each kind goes from the first to the second; exit code 1 if none arrives.',
    )
    .argument('[NAME...]', 'check only these devices; with --test, name the device that gets the test keys')
    .option('--test <NAME>', 'test this device with throw-away keys, and write the result as a page')
    .option('-y, --yes', 'with --test: do not ask for confirmation', false)
    .option('-o, --out <FILE>', 'with --test: the file of the page (default: keyferry-test-NAME.html)')
    .addHelpText(
      ...example(
        'keyferry devices',
        'keyferry devices --devices lab.yaml --json',
        'keyferry devices --test target',
        'keyferry devices --test source target',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/devices.ts')).devices));
  program
    .command('keys')
    .summary('list the keys of a device and which can be exported')
    .description("Lists a device's keys: label, id, type, attributes, KCV, and whether each is exportable.")
    .argument('<DEVICE>', 'the name of a device in the devices file')
    .option('-w, --where <CEL>', 'list only the keys for which this CEL expression is true')
    .option('--no-kcv', 'do not compute key check values (KCV), because computing one uses the key')
    .addHelpText(
      ...example('keyferry keys classic', `keyferry keys classic --where 'key.type == "aes" && key.bits == 256'`),
    )
    .action(loading(shell, async () => (await import('./commands/keys.ts')).keys));
  program
    .command('survey')
    .summary('show how each key can move, or how to replace it')
    .description(
      "Chooses the best route for every key of a device and says why: the key moves, the vendor's tool copies it, or a new key must replace it.\n" +
        'Also names weak keys and certificates that expire soon. Changes nothing on any device.',
    )
    .argument('[DEVICE]', 'the name of a device in the devices file; by default, the migration names the devices')
    .option('--to <DEVICE>', 'a possible new device for the keys (repeatable)', listed, [])
    .addOption(
      new Option(
        '--format <FORMAT>',
        'list every key in this format instead of a summary; cyclonedx is a cryptographic bill of materials',
      ).choices(['csv', 'json', 'html', 'cyclonedx']),
    )
    .option(
      '-o, --out <FILE>',
      'write the list of all keys to this file: a workbook for .xlsx, a page for .html, JSON for .json, otherwise CSV; replaces an earlier survey, but never your list of keys',
    )
    .addHelpText(
      ...example(
        'keyferry survey',
        'keyferry survey classic',
        'keyferry survey classic --to cluster --format html --out survey.html',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/survey.ts')).survey));
  program
    .command('playbooks')
    .summary('list the playbooks that come with keyferry, by job')
    .description(
      'Lists the playbooks that come with keyferry, by job. With NAME, shows the YAML of that playbook. keyferry help NAME shows only its devices, inputs and steps. Needs no device.',
    )
    .argument('[NAME]', 'the playbook to show; a file or a pipe gets only its YAML')
    .option('--all', 'list all playbooks; a terminal otherwise gets only the main ones', false)
    .addHelpText(
      ...example(
        'keyferry playbooks',
        'keyferry playbooks hsm-backup',
        'keyferry playbooks to-hsm > mine.yaml',
        'keyferry help unwrap-key',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/playbooks.ts')).playbooks));
  program
    .command('validate')
    .summary('check playbooks and list all problems')
    .description(
      'Checks playbooks and lists all problems, each as file:line:column, and warns of likely mistakes. Needs no device. Exit code 2 if a playbook has problems.',
    )
    .argument('<PLAYBOOK...>', PLAYBOOK_ARGUMENT)
    .option('--strict', 'exit with code 2 also if there are only warnings')
    .addHelpText(...example('keyferry validate playbook.yaml'))
    .action(loading(shell, async () => (await import('./commands/validate.ts')).validate));
  program
    .command('graph')
    .summary('draw the states of a run and the steps of a key')
    .description(
      'Draws the states of a run and the steps of a key: as text, which a terminal gets without --format, or as a page (html). Both mark where the run of --run stands.\n' +
        'mermaid, for documents, and xstate, for stately.ai, have the complete state machines. svg is a picture of the steps. Needs no device.',
    )
    .argument('[PLAYBOOK]', `${PLAYBOOK_ARGUMENT}; by default, the playbook of the run`)
    .option('--run <RUN>', 'mark where this run stands; without PLAYBOOK, the default is the latest run')
    .addOption(
      new Option('--format <FORMAT>', 'the format of the drawing; a terminal gets text by default')
        .choices(['mermaid', 'svg', 'html', 'xstate', 'text'])
        .default('mermaid'),
    )
    .option('-o, --out <FILE>', 'write to a file; replaces an earlier picture')
    .addHelpText(...example('keyferry graph to-hsm', 'keyferry graph --run latest --format html --out run.html'))
    .action(
      execute(shell, async (command, playbook: string | undefined) => {
        const options = { ...optionsOf<GraphOptions>(command), hasFormat: isTyped(command, 'format') };
        return await (await import('./commands/graph.ts')).graph(shell, playbook, options);
      }),
    );
  const plan = program
    .command('plan')
    .summary('show what a run would do with every key, and why')
    .description(
      'Reads the devices and shows what a run would do to every key, and why. Changes nothing on any device.\nFor a playbook, this is the same as run --dry-run. Without one, it is the same as migrate --dry-run.\nExit code 3 if something blocks.',
    )
    .argument('[PLAYBOOK]', `${PLAYBOOK_ARGUMENT}, or the file of a migration (default: migration.yaml)`)
    .option(...KEYS)
    .option(...SHEET)
    .option(...WAVE)
    .option('-o, --out <FILE>', 'write the plan to a file, to be reviewed and run later')
    .option('--force', 'replace the file of --out if it exists', false)
    .option(...OVERRIDE)
    .option(
      '--no-fingerprint',
      'do not use any key to compute its fingerprint; the plan then cannot see which keys are already on the target',
    )
    .option('--items', 'list every key or file', false)
    .option(...VERBOSE)
    .option(...PLAN_PAGE)
    .addOption(planFormat())
    .addHelpText(
      ...example(
        'keyferry plan playbook.yaml --out friday.plan',
        'keyferry plan show friday.plan',
        'keyferry run friday.plan',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/plan.ts')).plan));
  plan
    .command('show')
    .summary('show a plan file')
    .description('Checks a plan file against its own digest and shows it. Needs no device.')
    .argument('<FILE>', 'a plan file')
    .option('-o, --out <FILE>', 'with --format html: the file of the page')
    .option('--items', 'list every key or file', false)
    .option(...VERBOSE)
    .option(...PLAN_PAGE)
    .addOption(planFormat())
    .addHelpText(
      ...example('keyferry plan show friday.plan --items', 'keyferry plan show friday.plan --html friday.html'),
    )
    .action(loading(shell, async () => (await import('./commands/plan.ts')).showPlan));
}

export function addMoveCommands(program: Command, shell: Shell): void {
  program
    .command('run')
    .summary('make a plan, ask for confirmation, and run the plan')
    .description(
      'Makes a plan, shows it, asks for confirmation, and runs it. A plan file is checked against its digest and the devices, then run as it was ' +
        'reviewed.\nSafe to interrupt at any time: after one Ctrl-C the running calls finish, after two it stops at once. resume continues the run.\n' +
        'If an unfinished run works on the same keys, run names it and offers to resume it. With --yes, it names it and starts a new run.\n' +
        'run carries out one playbook. migrate chooses and runs all playbooks that a device needs.',
    )
    .argument('<PLAYBOOK|PLANFILE>', `${PLAYBOOK_ARGUMENT}, or a file that plan --out wrote`)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .option('--dry-run', 'only show the plan', false)
    .option(...KEYS)
    .option(...SHEET)
    .option(...WAVE)
    .option('--allow-plaintext', 'allow steps that expose key bytes in plaintext to this computer', false)
    .option('--skip-blocked', 'leave out the keys that the plan blocks, and move the others', false)
    .option(...OVERRIDE)
    .option(...CONCURRENCY)
    .option('--wait', 'wait for missing approvals instead of stopping', false)
    .option('--expect-digest <DIGEST>', 'refuse the plan unless it has this digest')
    .option('--no-fingerprint', 'do not use any key to compute its fingerprint while planning')
    .option('--items', 'list every key or file of the plan', false)
    .option(...VERBOSE)
    .option('-o, --out <FILE>', 'with --dry-run: write the plan to a file')
    .option('--force', 'with --out: replace the file if it exists', false)
    .addHelpText(...example('keyferry run playbook.yaml', 'keyferry run friday.plan --yes --expect-digest 3b1f…'))
    .action(loading(shell, async () => (await import('./commands/run.ts')).run));
  program
    .command('worker')
    .summary('help with the runs of other computers')
    .description(
      'Works on the runs whose journals are in a database, until it is stopped. Moves keys together with other machines, and continues a run whose machine is dead. Start one on each host that can reach the devices, each with a state directory of its own.',
    )
    .option('--once', 'exit as soon as no run has work for this computer', false)
    .option('--allow-plaintext', 'also help with runs that expose keys or data in plaintext to this computer', false)
    .addHelpText(...example('keyferry worker --journal postgres://keyferry@db.example/keyferry -d devices.yaml'))
    .action(loading(shell, async () => (await import('./commands/worker.ts')).worker));
  program
    .command('resume')
    .summary('continue a run that was interrupted or paused')
    .description(
      'Continues a run that was interrupted, paused or killed. First it asks the devices about calls without an answer, so no key is moved twice.',
    )
    .argument(
      '[RUN]',
      'the id of a run, the beginning of that id, or latest; by default the latest unfinished run. On a terminal, latest finds that run too, and keyferry asks you if several are unfinished',
    )
    .option(...CONCURRENCY)
    .option('--wait', 'wait for missing approvals instead of stopping', false)
    .addHelpText(...example('keyferry resume', `keyferry resume ${RUN}`))
    .action(loading(shell, async () => (await import('./commands/resume.ts')).resume));
  program
    .command('retry')
    .summary('retry the failed keys of a run')
    .description(
      'Retries the keys that failed or need attention. prepare runs again. Keys that arrived stay as they are.',
    )
    .argument('[RUN]', RUN_ARGUMENT)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .option(...CONCURRENCY)
    .addHelpText(...example(`keyferry status ${RUN} --items`, `keyferry retry ${RUN}`))
    .action(loading(shell, async () => (await import('./commands/retry.ts')).retry));
  program
    .command('cancel')
    .summary('end a run permanently, and delete its temporary keys')
    .description(
      'Ends a run for good: keys that arrived stay, unfinished keys are undone, no further key is moved, and the steps in finally delete what ' +
        'the run created for itself. If another process works on the run, keyferry asks that process to end it.',
    )
    .argument('[RUN]', RUN_ARGUMENT)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .addHelpText(...example(`keyferry cancel ${RUN}`))
    .action(loading(shell, async () => (await import('./commands/cancel.ts')).cancel));
  program
    .command('rollback')
    .summary('undo a run, for example by deleting its copies')
    .description(
      'Shows which copies a run created on its devices, asks for confirmation, and deletes them: newest first, and only if nobody has changed ' +
        'them and their source keys still exist and work. Everything else stays, with a reason. An interrupted rollback continues with resume.\n' +
        'Exit code 1 if something stays, 3 if nothing can be deleted.',
    )
    .argument('[RUN]', `${RUN_ARGUMENT}; required with --yes`)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .option('--dry-run', 'only show what would be deleted', false)
    .option(...OVERRIDE)
    .option('--items', 'list all keys', false)
    .addHelpText(...example(`keyferry rollback ${RUN} --dry-run`, `keyferry rollback ${RUN}`))
    .action(loading(shell, async () => (await import('./commands/rollback.ts')).rollback));
}

export function addRecordCommands(program: Command, shell: Shell): void {
  program
    .command('overview')
    .summary('show the whole migration on one screen')
    .description(
      'Where does the whole migration stand? Shows where all objects of the old device are after all runs, what needs attention, and the next command. Reads only the state directory, so only check says whether the device can go.',
    )
    .option('--items', 'list all keys', false)
    .option('--verbose', 'show the later tasks in full', false)
    .option(...SHOWN_OWNER)
    .option(...SHOWN_WAVE)
    .addOption(
      new Option('--format <FORMAT>', 'write the overview as a page to read, print and sign').choices(['html']),
    )
    .addOption(new Option('--out <FILE>', 'write the page to this file').implies({ format: 'html' }))
    .addHelpText(
      ...example(
        'keyferry overview',
        'keyferry overview --items',
        'keyferry overview --format html --out migration.html',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/overview.ts')).overview));
  program
    .command('status')
    .summary('show the state of a run and of its keys')
    .description(
      'How far is this run? Shows the phase of a run, how many keys arrived, what failed and why, and which temporary objects are still on the devices.',
    )
    .argument('[RUN]', RUN_ARGUMENT)
    .option('--items', 'list all keys', false)
    .option('--watch', 'follow the run until it stops', false)
    .option('--html', 'with --watch: also show it as a page in a browser on this computer', false)
    .addHelpText(...example('keyferry status', `keyferry status ${RUN} --items`, 'keyferry status --watch --html'))
    .action(loading(shell, async () => (await import('./commands/status.ts')).status));
  const runs = program
    .command('runs')
    .summary('list the runs')
    .description('Lists the runs of the state directory, newest first.')
    .addHelpText(...example('keyferry runs', 'keyferry runs prune --keep 20'))
    .action(loading(shell, async () => (await import('./commands/runs.ts')).list));
  runs
    .command('prune')
    .summary('delete the journals of old runs')
    .description(
      'Deletes the journals of finished runs except the newest ones. Unfinished runs, runs with failed keys, and all runs that know where keys and files are stay. No device is touched.',
    )
    .option('--keep <N>', 'number of runs to keep', wholeNumber, 10)
    .option('-y, --yes', 'do not ask for confirmation', false)
    .addHelpText(...example('keyferry runs prune --keep 20'))
    .action(loading(shell, async () => (await import('./commands/runs.ts')).prune));
  program
    .command('verify')
    .summary('compare every key on the target with its source again')
    .description(
      'Are the copies of this run still right? Compares every key that a run moved, or found on the target, with its source again: its material, its usage and its restrictions. ' +
        'Changes nothing on the devices, and records the result for status and report. ' +
        'Keys that fail then need attention, and retry moves missing keys again. Exit code 5 if a key fails.',
    )
    .argument(
      '[RUN]',
      'the id of a run, the beginning of that id, or latest; by default the newest run with something to compare',
    )
    .option('--all', 'compare the keys and re-encrypted files of all runs, each once', false)
    .option('--without <ROLE>', 'do not open this device, because it no longer exists; compare with the plan instead')
    .addHelpText(
      ...example('keyferry verify --all', `keyferry verify ${RUN}`, `keyferry verify ${RUN} --without classic`),
    )
    .action(loading(shell, async () => (await import('./commands/verify.ts')).verify));
  program
    .command('check')
    .summary('say whether you still need the old device')
    .description(
      'Can the old device go? Reads the devices as they are now, and compares every object of the old one by material, usage and restrictions. It needs no run, so it ' +
        'also checks keys that other tools have moved. Runs add what devices cannot show: successors, files and receipts. Changes nothing on ' +
        'the devices, and records the result.\nExit code 0 only if every object has another way or is left behind by a decision, else 5. With --owner or --wave, that still concerns all objects.',
    )
    .argument('[OLD]', 'the name of the old device in the devices file; by default, the migration names the devices')
    .argument('[NEW...]', 'the devices that have its keys now')
    .option(
      '--leave <FILE>',
      'a table of the objects that you leave on the old device; its columns are "label" or "id", "by" and "reason"',
    )
    .option(
      '--write-leave <FILE>',
      'write a table for --leave that lists the objects which still need the old device; you fill in "by" and "reason"',
    )
    .option('--items', 'list all objects', false)
    .option(...SHOWN_OWNER)
    .option(...SHOWN_WAVE)
    .option('--verbose', 'show all reasons, notes and tasks', false)
    .option('--explain <NAME>', 'also show each need of the object with this label or id, with its proof or its remedy')
    .option(
      '--without-computer <NAME>',
      'with --journal: state that this computer is gone, and set aside its objections; the evidence records that',
    )
    .addHelpText(...example('keyferry check classic cluster', 'keyferry check classic cluster --leave leave.csv'))
    .action(startingDevices(shell, async () => (await import('./commands/check.ts')).check));
  program
    .command('report')
    .summary('write the result of every key as a page, CSV or JSON')
    .description(
      'What happened to each key? Writes the result of every key of a run: a page to read, print and sign (html), one row for each key (csv), or everything (json).\n' +
        'mapping lists the old and new id, ARN and alias of each key, and env writes them as variables for applications. Without --format and --out, a terminal gets a summary. Needs no device.',
    )
    .argument('[RUN]', RUN_ARGUMENT)
    .addOption(
      new Option(
        '--format <FORMAT>',
        'the format of the report; the default is json with --json or --out FILE.json, html with --out FILE.html, a summary on a terminal, and otherwise csv',
      ).choices(['csv', 'json', 'html', 'mapping', 'env']),
    )
    .option('-o, --out <FILE>', 'write to a file; replaces an earlier report')
    .option(
      '--all',
      'report the latest state of each key from all runs; --owner and --wave imply this unless you name a run',
      false,
    )
    .option(...SHOWN_OWNER)
    .option(...SHOWN_WAVE)
    .addHelpText(
      ...example(
        'keyferry report --format html --out friday.html',
        'keyferry report --all --format html --out keys.html',
        'keyferry report --owner Payments --out payments.html',
        `keyferry report ${RUN} --format csv > friday.csv`,
      ),
    )
    .action(loading(shell, async () => (await import('./commands/report.ts')).report));
}
