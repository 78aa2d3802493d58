/**
 * Starts the slowest test files first, so that none of them keeps one worker busy while the other has finished. Without
 * an earlier run, Vitest orders files by their size, and some of the slowest files are the smallest.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** The ends of paths. `.ci/run` prints the time of each file: add a file that takes more than a minute. */
const SLOWEST = [
  '.soak.test.ts',
  ...[
    'integration/workers',
    'recovery/crashes',
    'recovery/playbook-trials',
    'integration/shared-journal',
    'integration/hosts',
    'integration/sick-workers',
    'integration/whole-job',
    'manual/commands',
    'cli/package',
    'sequences/search',
    'secrets',
    'recovery/rehearsal-trials',
    'playbook-runs',
    'integration/softhsm-two-runs',
    'integration/softhsm-to-nss',
    'recovery/kill',
    'recovery/lost-connections',
    'recovery/kms-storm',
    'sequences/planted-faults',
    'integration/softhsm-much-data',
    'workflows/kms-estimate',
    'cli/whole-migration',
  ].map((name) => `/${name}.long.test.ts`),
];

function rankOf({ moduleId }: TestSpecification): number {
  const rank = SLOWEST.findIndex((end) => moduleId.endsWith(end));
  return rank === -1 ? SLOWEST.length : rank;
}

export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).sort((one, other) => rankOf(one) - rankOf(other));
  }
}
