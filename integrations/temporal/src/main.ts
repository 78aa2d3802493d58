#!/usr/bin/env node
/** The command line of keyferry-fleet. docs/automate/fleet.md in the package keyferry is its manual. */
import type { Client } from '@temporalio/client';
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { EXIT, FleetError } from './fleet-error.ts';
import { type Fleet, readFleet } from './fleet-file.ts';
import type { Consent, Step } from './protocol.ts';
import { withClient } from './server.ts';
import { approve, cancel, goOn } from './signals.ts';
import { start } from './start.ts';
import { statusOf, tableOf } from './status.ts';

const program = new Command('keyferry-fleet')
  .description('Runs many keyferry migrations at many sites on Temporal.')
  .option('-f, --fleet <file>', 'the fleet file', 'fleet.yaml')
  .option('--connect-timeout <seconds>', 'how long one attempt to reach Temporal may take', positive, 5)
  .configureHelp({ showGlobalOptions: true })
  .showHelpAfterError('Nothing was changed. For the usage, add --help.')
  .addHelpText('after', '\nTEMPORAL_ADDRESS names the server. See docs/automate/fleet.md in the package keyferry.')
  .exitOverride();

const fleet = () => readFleet(program.opts<{ fleet: string }>().fleet);

const connectSeconds = (): number => program.opts<{ connectTimeout: number }>().connectTimeout;

const MAY_BE_SENT = 'the signal may have arrived, and it is safe to send it again';

/** `ifLost` says what may have changed if the command does not reach its end. */
async function ask(ifLost: string, work: (client: Client, fleet: Fleet) => Promise<string>): Promise<void> {
  const checked = fleet();
  process.once('SIGINT', () => {
    process.stderr.write(`Interrupted; ${ifLost}.\n`);
    process.exit(EXIT.interrupted);
  });
  process.stdout.write(`${await withClient(connectSeconds(), ifLost, (client) => work(client, checked))}\n`);
}

function positive(text: string): number {
  if (!/^[1-9]\d{0,2}$/.test(text)) throw new InvalidArgumentError('It must be a whole number from 1 to 999.');
  return Number(text);
}

program
  .command('worker')
  .description('work on the migrations of one site, until Ctrl-C')
  .argument('<site>')
  .option('--parallel <number>', 'how many migrations work at the same time', positive, 4)
  .action(async (site: string, { parallel }: { parallel: number }) => {
    const checked = fleet();
    // Only a worker needs the SDK's native module, which takes long to load.
    await (await import('./worker.ts')).runWorker(checked, site, { parallel, connectSeconds: connectSeconds() });
  });

program
  .command('start')
  .description('start the migrations that were never started; safe to repeat')
  .argument('[migration]', 'start only this one, also if it was cancelled or is done')
  .action((name: string | undefined) =>
    ask('some migrations may have started, and it is safe to start again', (client, fleet) =>
      start(client, fleet, name),
    ),
  );

program
  .command('status')
  .description('show one line for each migration')
  .option('--json', 'print one JSON object')
  .action(({ json }: { json?: true }) =>
    ask('nothing was changed', async (client, fleet) => {
      const migrations = await statusOf(client, fleet);
      return json ? JSON.stringify({ fleet: fleet.name, migrations }) : tableOf(migrations);
    }),
  );

program
  .command('approve')
  .description('allow the step of the retirement for which a migration is ready')
  .argument('<migration>')
  .addOption(
    new Option('--step <number>', '1: stop encrypting and signing, 2: disable, 3: destroy')
      .choices(['1', '2', '3'])
      .makeOptionMandatory(),
  )
  .action((name: string, { step }: { step: string }) =>
    ask(MAY_BE_SENT, (client, fleet) => approve(client, fleet, name, Number(step) as Step)),
  );

program
  .command('continue')
  .description('go on after people have done what a migration waits for')
  .argument('<migration>')
  .option('--allow-plaintext', 'let data pass through the worker in plaintext')
  .option('--cut-over', 'put the re-encrypted files in the place of the old ones')
  .action((name: string, { allowPlaintext, cutOver }: { allowPlaintext?: true; cutOver?: true }) => {
    const consents: Consent[] = [];
    if (allowPlaintext) consents.push('plaintext');
    if (cutOver) consents.push('cut-over');
    return ask(MAY_BE_SENT, (client, fleet) => goOn(client, fleet, name, consents));
  });

program
  .command('cancel')
  .description('stop a migration after its calls in flight; undoes nothing')
  .argument('<migration>')
  .action((name: string) => ask(MAY_BE_SENT, (client, fleet) => cancel(client, fleet, name)));

// A reader such as `head` may close the pipe. A worker that has lost its log must still finish its calls in flight.
process.stderr.on('error', () => undefined);
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') return;
  process.stderr.write(`Error: The command has finished, but its output could not be written (${error.message}).\n`);
  process.exitCode = EXIT.output;
});

try {
  await program.parseAsync();
} catch (error) {
  if (error instanceof CommanderError) process.exitCode = error.exitCode === 0 ? 0 : EXIT.usage;
  else if (error instanceof FleetError) {
    process.stderr.write(`Error: ${error.message}\n  Next: ${error.hint}\n`);
    process.exitCode = error.exitCode;
  } else {
    process.stderr.write(`This is a bug in keyferry-fleet: ${error instanceof Error ? error.stack : String(error)}\n`);
    process.exitCode = EXIT.bug;
  }
}
