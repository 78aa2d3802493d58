/**
 * The meaning of each exit code, for docs/errors.md and docs/8-reference/command-line.md.
 * src/errors/codes.ts assigns the codes to errors, and src/process.ts adds 70 and 130.
 */

export const EXIT_CODES: ReadonlyMap<number, string> = new Map([
  [0, 'done'],
  [1, 'finished or paused with keys that failed or need attention'],
  [2, 'wrong command line, or errors in a playbook or devices file'],
  [3, 'the plan blocks, and nothing was done'],
  [4, 'waiting for people'],
  [5, 'verification failed'],
  [6, 'another process works on the run'],
  [7, 'a device cannot be used, and the error code says why'],
  [
    8,
    'a problem on this computer: damaged or newer journal, full disk, unsafe state directory, or output that could not be written',
  ],
  [70, 'a bug in keyferry, which prints its stack'],
  [130, 'interrupted; an unfinished run can be resumed'],
]);

/** If several exit codes apply, the first one in this list is used. */
export const EXIT_CODE_PRECEDENCE = [130, 8, 7, 4, 5, 1];
