/** An error for people. Its message says what failed and whether anything changed, and its hint says what to do. */

/** The numbers have the same meaning as in keyferry. */
export const EXIT = { usage: 2, unreachable: 7, output: 8, bug: 70, interrupted: 130 } as const;

export class FleetError extends Error {
  readonly hint: string;
  readonly exitCode: number;

  constructor(message: string, hint: string, exitCode: number = EXIT.usage) {
    super(message);
    this.hint = hint;
    this.exitCode = exitCode;
  }
}

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));
