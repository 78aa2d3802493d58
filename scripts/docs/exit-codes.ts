/**
 * The meaning of each exit code, for docs/reference/errors.md and docs/reference/command-line.md.
 * src/primitives/errors/codes.ts assigns the codes to errors, and src/process.ts adds 70 and 130.
 */

export const EXIT_CODES: ReadonlyMap<number, string> = new Map([
  [0, 'The command has done its work.'],
  [1, 'Some keys have failed or need attention, or the run has stopped early.'],
  [2, 'The command line, a playbook or another file that you wrote has a mistake.'],
  [3, 'keyferry refuses the plan, or some keys in it. It has not touched these keys.'],
  [4, 'keyferry waits for a person, for example for a signature or a decision.'],
  [5, 'You still need the old device, as `check` has found, or a verification has failed.'],
  [6, 'Another process is working on the same run or on the same keys.'],
  [7, 'keyferry cannot use a device. The error code says why.'],
  [
    8,
    'keyferry cannot use its own files or write its output, for example because the disk is full or a journal is damaged.',
  ],
  [70, 'keyferry has a bug, and has printed a stack trace.'],
  [130, 'The command was interrupted. You can resume its unfinished run.'],
]);

/** If several exit codes apply, the first one in this list is used. */
export const EXIT_CODE_PRECEDENCE = [130, 8, 7, 4, 5, 1];
