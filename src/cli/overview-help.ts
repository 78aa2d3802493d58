/**
 * The text of `keyferry --help`. It stands here as a whole, so that printing it needs neither commander nor the
 * commands. test/start-up.test.ts compares it with their declarations.
 */
import { fileURLToPath } from 'node:url';
import { laidOut } from './terminal/display-width.ts';

/** The width of all help if there is no terminal. */
export const HELP_WIDTH = 100;

/** Non-breaking spaces prevent a line break between an option and its value. */
const OPTIONS = [
  '-V, --version',
  '-m, --migration <FILE>',
  '-d, --devices <FILE>',
  '--device <ROLE=NAME>',
  '-i, --input <NAME=VALUE>',
  '--home <DIR>',
  '--journal <URL>',
  '--json',
  '--retry-pin',
  '--trace <FILE>',
].map((flags) => flags.replaceAll(' ', '\u00a0'));

const TEXT = `Usage: keyferry <command> [options]
Moves cryptographic keys between HSMs: planned, journalled, resumable, verified.

A whole migration:
  demo              show a complete migration on simulated devices
  init              write the files for a new migration
  survey            show how each key can move, or how to replace it
  migrate           bring the keys to the new device, and say what is missing
  overview          show the whole migration on one screen
  check             say whether you still need the old device
  retire            disable and finally destroy the old keys, step by step
  report            write the result of every key as a page, CSV or JSON
  evidence          write a signed folder for an auditor

Devices and approvals:
  devices           check the devices and show what they support
  keys              list the keys of a device and which can be exported
  approve           submit the signatures of approvers
  approval-request  write the files that approvers have to sign

Single playbooks and their runs:
  playbooks         list the playbooks that come with keyferry, by job
  validate          check playbooks and list all problems
  graph             draw the states of a run and the steps of a key
  plan              show what a run would do with every key, and why
  run               make a plan, ask for confirmation, and run the plan
  status            show the state of a run and of its keys
  runs              list the runs
  resume            continue a run that was interrupted or paused
  retry             retry the failed keys of a run
  cancel            end a run permanently, and delete its temporary keys
  rollback          undo a run, for example by deleting its copies
  verify            compare every key on the target with its source again
  worker            help with the runs of other computers

Practice and help:
  rehearse          practise a migration on simulated copies of your devices
  simulator         work on simulated devices
  runbook           write a plan as commands of the vendors' tools
  console           practise with a simulated version of a vendor's tool
  completion        write a completion script for your shell
  help              explain a command, playbook, column, word or error code

Options of every command: ${OPTIONS.join('  ')}
Exit codes: 0 done, 1 keys failed or missing, 2 usage or playbook, 3 plan blocked, 4 waiting for people, \
5 old device still needed or verification failed, 6 run in use, 7 device, 8 local state or output, 130 interrupted.
Manual: ${fileURLToPath(new URL('../../docs', import.meta.url))}
`;

export const overviewHelp = (width: number = HELP_WIDTH): string => laidOut(TEXT, width).replaceAll('\u00a0', ' ');
