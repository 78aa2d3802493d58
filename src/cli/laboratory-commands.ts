/**
 * Declares the commands for rehearsals and simulated devices, and `completion`. Like commands.ts, this file contains no
 * work of the commands.
 */
import { Argument, type Command, InvalidArgumentError, Option } from 'commander';
import type { FillRequest } from '../device/adapter.ts';
import { EDITIONS, type EditionName } from '../simulators/consoles/editions.ts';
import { CONSOLE_TOOLS } from '../simulators/consoles/tools.ts';
import { SERVED_SIMULATORS } from '../simulators/served.ts';
import { execute, loading } from './main-commands.ts';
import { example, optionsOf, SAMPLE_PREFIX, type Shell, share, wholeNumber } from './shell.ts';

const FILL_TYPES = [
  ...['aes-128', 'aes-192', 'aes-256', 'des3'],
  ...['rsa-2048', 'rsa-3072', 'rsa-4096', 'ec-p256', 'ec-p384', 'ec-p521'],
  ...['hmac-256', 'hmac-384', 'hmac-512'],
] as const satisfies readonly FillRequest['type'][];
const SHELLS = ['bash', 'zsh', 'fish'] as const;

/** Formats tools and their summaries, one per line, for help texts. */
const toolList = (tools: Readonly<Record<string, { readonly summary: string }>>): string =>
  Object.entries(tools)
    .map(([name, { summary }]) => `  ${name.padEnd(20)} ${summary}`)
    .join('\n');

function portNumber(text: string): number {
  if (!/^\d{1,5}$/.test(text) || Number(text) > 65_535)
    throw new InvalidArgumentError('Give a number from 0 to 65535.');
  return Number(text);
}

export function addLaboratoryCommands(program: Command, shell: Shell): void {
  program
    .command('device-host', { hidden: true })
    .summary('serve a device to a keyferry on another host, which starts this command by ssh')
    .action(execute(shell, async () => (await import('./commands/device-host.ts')).deviceHost(shell)));
  program
    .command('rehearse')
    .summary('practise a migration on simulated copies of your devices')
    .description(
      'Reads the devices in the devices file and writes a folder in which simulated devices have the same names and the same keys, with random bytes. ' +
        'The folder gets the migration, its lists, and sample files in place of its data. ' +
        'Every command works there as it will on the day. Changes nothing on the real devices, and no key leaves them.\n' +
        'With --trials, keyferry practises by itself: it runs the playbook on copies of the folder, kills the run at random moments, resumes it, and ' +
        'says whether every key is where it should be. Exit code 5 if one is not.',
    )
    .argument(
      '[FOLDER]',
      'a new folder for the rehearsal (default: rehearsal); with --trials, it can also be the folder of an earlier rehearsal',
    )
    .argument('[PLAYBOOK]', 'with --trials: the playbook to run')
    .option(
      '--no-fingerprint',
      'do not use any key to compute its fingerprint; the rehearsal then does not know which keys are already on the target',
    )
    .option(
      '--faults',
      'make the simulated devices lose calls, break connections, run full and fail; each trial gets different faults',
      false,
    )
    .option(
      '--seed <N>',
      'a number that decides when faults and crashes happen; the same number repeats the same moments',
      wholeNumber,
      1,
    )
    .option('--trials <N>', 'run the playbook N times', wholeNumber)
    .option('--skip-blocked', 'with --trials: leave out the keys that the plan blocks', false)
    .option(
      '--allow-plaintext',
      'with --trials: allow steps that expose key bytes in plaintext to this computer',
      false,
    )
    .addHelpText(
      ...example(
        'keyferry rehearse',
        'keyferry rehearse bad-day --faults --seed 7',
        'keyferry rehearse rehearsal hsm-to-hsm --trials 20 -i prefix=payments-',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/rehearse.ts')).rehearse));
  const [tool = '', otherTool = '', currentTool = ''] = Object.keys(CONSOLE_TOOLS);
  program
    .command('runbook')
    .summary("write a plan as commands of the vendors' tools")
    .description(
      "Writes a plan as what people type into the vendors' own tools: part by part, with the checks. Needs no device and changes nothing.",
    )
    .argument('<PLANFILE>', 'a file that plan --out has written')
    .option('--script <TOOL>', 'write one part as a script for keyferry console TOOL --script')
    .option(
      '--part <NUMBER>',
      'with --script: the number of the part, if the runbook has several parts for this tool',
      wholeNumber,
    )
    .option('--tool <TOOL>', `use an older tool of the vendor for keys, such as ${tool}`)
    .addHelpText(
      ...example(
        'keyferry runbook friday.plan > ceremony.md',
        `keyferry runbook friday.plan --script ${currentTool} --part 1 > part1.txt`,
      ),
    )
    .action(loading(shell, async () => (await import('./commands/runbook.ts')).runbook));
  program
    .command('console')
    .summary("practise with a simulated version of a vendor's tool")
    .description(
      `Simulates a vendor's command line on a simulated device, to rehearse a ceremony:\n${toolList(CONSOLE_TOOLS)}`,
    )
    .addArgument(new Argument('<TOOL>', "the vendor's tool to simulate").choices(Object.keys(CONSOLE_TOOLS)))
    .argument('[COMMAND...]', 'one command of the tool, written after --; the console runs it and then exits')
    .option('--script <FILE>', 'read commands and answers from a file, - for stdin')
    .addOption(
      new Option('--edition <YEAR>', "imitate the tool as the vendor's documents of this year show it")
        .choices(Object.keys(EDITIONS))
        .default('2019'),
    )
    .addHelpText(
      'after',
      '\nWithout --device NAME, the console uses the only simulated cluster (or Classic partition) in the devices file, or else a new device in memory.\n',
    )
    .addHelpText(
      ...example(
        `keyferry console ${otherTool}`,
        `keyferry console ${tool} --device lab --script ceremony.txt`,
        `keyferry console ${tool} -- singlecmd loginHSM -u CU -s crypto_user -p simulated-password findKey`,
      ),
    )
    .action(
      execute(shell, async (command, name: string, words: readonly string[]) => {
        const options = optionsOf<{ readonly script?: string; readonly edition: EditionName }>(command, 'device-name');
        return await (await import('./commands/console.ts')).openConsole(shell, options, {
          ...{ tool: name, words, edition: options.edition, script: options.script },
          isDevicesFileNamed: command.getOptionValueSourceWithGlobals('devices') === 'cli',
        });
      }),
    );
  addSimulatorCommands(program, shell);
  program
    .command('completion')
    .summary('write a completion script for your shell')
    .description('Writes a completion script for bash, zsh or fish to stdout.')
    .addArgument(new Argument('<SHELL>', 'the shell that you use').choices(SHELLS))
    .addHelpText(
      ...example(
        'source <(keyferry completion bash)',
        'keyferry completion fish > ~/.config/fish/completions/keyferry.fish',
      ),
    )
    .action(
      execute(shell, async (_command, name: (typeof SHELLS)[number]) => {
        const { completionScript, readCommands } = await import('./commands/completion-script.ts');
        const { packagedPlaybooks } = await import('../operations/project/package-files.ts');
        await shell.io.stdout.write(completionScript(name, readCommands(program), packagedPlaybooks()));
        return 0;
      }),
    );
}

function addSimulatorCommands(program: Command, shell: Shell): void {
  const simulator = program
    .command('simulator')
    .summary('work on simulated devices')
    .description('Works on simulated devices; refuses real ones.');
  simulator
    .command('fill')
    .summary('generate keys on a simulated device')
    .description("Generates keys on a simulated device, through the device's own functions.")
    .argument('<DEVICE>', 'the name of a device in the devices file; its driver must be simulated')
    .requiredOption('--count <N>', 'number of keys', wholeNumber)
    .addOption(
      new Option('--type <TYPE>', 'type of the keys; the number after hmac is the length in bits')
        .choices(FILL_TYPES)
        .default('aes-256'),
    )
    .option('--prefix <TEXT>', 'the text with which each label begins; keyferry adds a number', SAMPLE_PREFIX)
    .option(
      '--certificates',
      'give each pair a self-signed certificate, or fail; without this option, pairs get one only on a PKCS#11 token, or with the setting certificate-storage',
    )
    .option('--nonextractable-share <F>', 'share of non-exportable keys, from 0 to 1', share, 0)
    .addHelpText(
      ...example(
        'keyferry simulator fill classic --count 100 --prefix payments- --nonextractable-share 0.2',
        'keyferry simulator fill classic --count 2 --prefix web- --type rsa-2048 --certificates',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/simulator-fill.ts')).simulatorFill));
  simulator
    .command('encrypt')
    .summary('create sample files that are encrypted under keys of a simulated device')
    .description(
      'Encrypts sample files with non-exportable AES keys of a simulated device, and lists the files in DIR/files.csv.',
    )
    .argument('<DEVICE>', 'the name of a device in the devices file; its driver must be simulated')
    .option('--count <N>', 'number of files', wholeNumber, 10)
    .option('--dir <DIR>', 'a new folder for the files', 'data')
    .addHelpText(...example('keyferry simulator encrypt classic --count 20 --dir data'))
    .action(loading(shell, async () => (await import('./commands/simulator-fill.ts')).simulatorEncrypt));
  const simulatorNames = Object.keys(SERVED_SIMULATORS);
  simulator
    .command('serve')
    .summary("serve a simulated device on a loopback port, for the vendor's own clients")
    .description(
      `Serves a simulated device on 127.0.0.1 until Ctrl-C or SIGTERM:\n${toolList(SERVED_SIMULATORS)}\nPrints one line of JSON with its url when it is ready.`,
    )
    .addArgument(new Argument('<TOOL>', 'the service to simulate').choices(simulatorNames))
    .option('--port <N>', 'the port; 0 for a free one', portNumber, 0)
    .option(
      '--state <DIR>',
      'the folder in which the device stores its keys IN PLAINTEXT; without it, the keys are lost when the server stops',
    )
    .option('--region <REGION>', 'the region (eu-west-1 by default)')
    .addOption(
      new Option('--signatures <MODE>', 'how signatures of requests are checked (format by default)').choices([
        'off',
        'format',
        'full',
      ]),
    )
    .option('--firmware <LEVEL>', 'the firmware level (2.4 by default)')
    .addHelpText(...example(`keyferry simulator serve ${simulatorNames[0]} --port 8000 --state .keyferry/served`))
    .action(loading(shell, async () => (await import('./commands/simulator-serve.ts')).simulatorServe));
}
