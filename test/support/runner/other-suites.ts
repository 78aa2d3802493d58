/** Prints the last line of `npm test`, so that nobody takes its result for the result of all tests. */
import type { Reporter } from 'vitest/node';

export class OtherSuites implements Reporter {
  onTestRunEnd(): void {
    process.stdout.write(
      'Not run: the tests against real programs (npm run test:programs), the long suites (npm run test:long) ' +
        'and the soak tests (npm run test:soak).\n',
    );
  }
}
