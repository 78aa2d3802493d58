/** Keeps variables that hold secrets away from the programs that keyferry starts. */

/** For the whole process, so that the PIN of one session does not reach the programs of another. */
const hidden = new Set<string>();
let isOwnProcess = false;

/**
 * Says that the process belongs to keyferry. Hidden variables are then deleted too, which also covers the programs that
 * libraries start, such as the `credential_process` of the AWS SDK.
 */
export function ownEnvironment(): void {
  isOwnProcess = true;
}

export function hideFromPrograms(variables: readonly string[]): void {
  for (const name of variables) {
    hidden.add(name);
    if (isOwnProcess) delete process.env[name];
  }
}

/** Returns the environment for a new program. */
export const programEnvironment = (): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => !hidden.has(name)));
