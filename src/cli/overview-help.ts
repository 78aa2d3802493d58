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

/** Only the everyday commands are described, so that the help fits on one screen. */
const TEXT = `Usage: keyferry <command> [options]
Moves cryptographic keys between HSMs: planned, journalled, resumable, verified.

A whole migration:
  demo      show a complete migration on simulated devices
  init      write the files for a new migration
  migrate   bring the keys to the new device, and say what is still missing
  overview  show the whole migration on one screen
  check     say whether you still need the old device
  retire    disable and finally destroy the old keys, step by step
  evidence  write a signed folder about a run or the whole migration for an auditor

A single playbook:
  plan      show what a run would do with every key, and why
  run       make a plan, ask for confirmation, and run the plan
  status    show the state of a run and of its keys
  verify    compare every key on the target with its source again
  report    write the result of every key as a page, CSV or JSON

More commands: devices, keys, survey, playbooks, validate, graph, worker, resume, retry, cancel, rollback, \
approval-request, approve, runs, rehearse, runbook, console, simulator, completion, help
Options of every command: ${OPTIONS.join('  ')}
Exit codes: 0 done, 1 keys failed or missing, 2 usage or playbook, 3 plan blocked, 4 waiting for people, \
5 verification failed, 6 run in use, 7 device, 8 local state or output, 130 interrupted.
keyferry help NAME explains a command, playbook, action, finding or error code, and words such as leave.
Guides: ${fileURLToPath(new URL('../../docs', import.meta.url))}
`;

export const overviewHelp = (width: number = HELP_WIDTH): string => laidOut(TEXT, width).replaceAll('\u00a0', ' ');
