/**
 * Declares the commands for people who sign: approvers, and operators who give evidence to an auditor. It contains no
 * work of the commands.
 */
import type { Command } from 'commander';
import { loading, RUN, RUN_ARGUMENT } from './main-commands.ts';
import { example, type Shell, wholeNumber } from './shell.ts';

const RUN_OR_PLAN = `the plan file of a migration, or ${RUN_ARGUMENT}. If all runs are finished and only one plan file needs signatures, that file is the default`;

export function addSignatureCommands(program: Command, shell: Shell): void {
  program
    .command('approval-request')
    .summary('write the files that approvers have to sign')
    .description(
      'Writes a small text file for every approver who may sign. Each approver reads their file and signs it with their own key:\n' +
        '  openssl dgst -sha256 -sign auditor.key -out auditor.sig FILE\n' +
        'An expired request is replaced by a new one, and signatures over the old one no longer count.',
    )
    .argument('[RUN]', RUN_OR_PLAN)
    .option('--as <NAME>', 'write the file only for this approver')
    .option(
      '--days <N>',
      'for a plan file: the number of days for which a new request is valid (default: 7)',
      wholeNumber,
    )
    .option('-o, --out <DIR>', 'the folder for the files', '.')
    .addHelpText(
      ...example(
        'keyferry approval-request friday.plan --out to-sign',
        `keyferry approval-request ${RUN} --out to-sign`,
      ),
    )
    .action(loading(shell, async () => (await import('./commands/approval-request.ts')).approvalRequest));
  program
    .command('approve')
    .summary('submit the signatures of approvers')
    .description(
      'A command that stops for signatures writes the texts into a new folder below to-sign. approve takes all signatures from that folder, and ' +
        "checks each with the approver's public key in the devices file, which must be the key that the plan names.\n" +
        'While signatures are missing, it writes their texts again, and exits with code 4. If it refuses one, it still records the others, and exits with code 2.',
    )
    .argument('[RUN]', RUN_OR_PLAN)
    .option('--as <NAME>', 'take only the signature of this approver of the devices file')
    .option(
      '--signature <FILE>',
      'with --as: the signature, as openssl wrote it or in base64. Without --as: another folder',
    )
    .addHelpText(
      ...example('keyferry approve friday.plan', `keyferry approve ${RUN} --as auditor --signature auditor.sig`),
    )
    .action(loading(shell, async () => (await import('./commands/approve.ts')).approve));
  const evidence = program
    .command('evidence')
    .summary('write a signed folder for an auditor')
    .description(
      'Writes a folder that proves the result of a finished run to an auditor, and signs the list of its files. VERIFY.txt in the folder says ' +
        'how to check it with openssl. For a private key in an HSM, give the public key with --key: the command then says what the HSM has to sign.\n' +
        'In the folder of a migration, --key is operator.pem by default. Without RUN and --out, the command writes the whole migration to the folder evidence.',
    )
    .argument('[RUN]', RUN_ARGUMENT)
    .option('--all', 'cover the whole migration: every run, the overview and the last check of each old device', false)
    .option('--key <FILE>', 'your private key (PEM, RSA or EC), or the public key if an HSM has the private one')
    .option('-o, --out <FOLDER>', 'the new folder')
    .option('--passphrase <WHERE>', 'where keyferry finds the passphrase of the key: env:VAR, file:PATH or prompt')
    .option('--signature <FILE>', 'add a signature from another program or an HSM to the folder')
    .option('--time-stamp <FILE>', 'also write a request for a time stamp (RFC 3161) to this file')
    .addHelpText(
      ...example(
        `keyferry evidence ${RUN} --key operator.pem --out evidence`,
        'keyferry evidence --all --key operator.pem --out evidence',
        'keyferry evidence verify evidence --key operator.pub',
      ),
    )
    .action(loading(shell, async () => (await import('./commands/evidence.ts')).evidence));
  evidence
    .command('verify')
    .summary('check a folder that evidence wrote')
    .description(
      'Checks that the owner of the key signed the folder, that nobody has changed it since, and the approvals in it.\n' +
        'Exit code 5 if something is wrong.',
    )
    .argument('<FOLDER>', 'the folder with the evidence')
    .option('--key <FILE>', "the signer's public key (PEM). Get it from the signer, not from the folder")
    .option('--with-journal', 'also compare with the journal of each run in the state directory', false)
    .addHelpText(...example('keyferry evidence verify evidence --key operator.pub'))
    .action(loading(shell, async () => (await import('./commands/evidence.ts')).verifyEvidence));
}
