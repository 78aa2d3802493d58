/**
 * Starts the slowest test files first, so that none of them keeps one worker busy while the other has finished. Without
 * an earlier run, Vitest orders files by their size, and some of the slowest files are the smallest.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** The ends of paths. `.ci/run` prints the time of each file: add a file that takes more than a minute. */
const SLOWEST = [
  '.soak.test.ts',
  ...[
    'integration/several-computers/workers',
    'recovery/crashes',
    'recovery/playbook-trials',
    'release/archive',
    'integration/several-computers/shared-journal',
    'integration/device-hosts/hosts',
    'integration/several-computers/sick-workers',
    'integration/migration/whole-job',
    'manual/commands',
    'cli/package',
    'sequences/search',
    'sequences/laws/some-rows',
    'secrets',
    'recovery/rehearsal-trials',
    'playbook-runs',
    'playbooks/true-plans',
    'sequences/laws/refused-calls',
    'integration/modules/softhsm-two-runs',
    'integration/modules/softhsm-to-nss',
    'recovery/kill',
    'recovery/lost-connections',
    'recovery/kms-storm',
    'sequences/planted-faults',
    'integration/reencryption/softhsm-much-data',
    'workflows/kms-estimate',
    'cli/whole-migration',
    'integration/handover/backup-versions',
    'integration/modules/equal-serials',
    'integration/retirement/retire-keys-softhsm',
    'integration/device-hosts/remote-devices',
  ].map((name) => `/${name}.long.test.ts`),
];

/** Files that share a process come last, because Vitest keeps a process only if the next file can use it. */
function rankOf({ moduleId, project }: TestSpecification): number {
  const index = SLOWEST.findIndex((end) => moduleId.endsWith(end));
  const rank = index === -1 ? SLOWEST.length : index;
  return project.config.isolate ? rank : SLOWEST.length + 1 + rank;
}

export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).sort((one, other) => rankOf(one) - rankOf(other));
  }
}
