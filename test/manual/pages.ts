/** Says which test runs the commands of each page of the manual. */
import type { PageFixtures } from './fixture.ts';
import { AUTOMATION } from './fixtures/automation.ts';
import { DEVICES } from './fixtures/devices.ts';
import { TASKS } from './fixtures/tasks.ts';
import { WHOLE_JOB } from './fixtures/whole-job.ts';

/** test/manual/commands.long.test.ts runs these pages. */
export const FIXTURES: PageFixtures = { ...WHOLE_JOB, ...TASKS, ...DEVICES, ...AUTOMATION };

/** CI runs the pages of the main jobs and of the devices. These are slow, and other tests have their commands. */
export const ONLY_IN_SOAK: readonly string[] = [
  'docs/migrate/plan.md',
  'docs/replace/data-keys-in-a-database.md',
  'docs/finish/reports.md',
  'docs/automate/library.md',
  'docs/automate/playbooks.md',
  'docs/automate/several-machines.md',
  'docs/automate/cloudhsm-administration.md',
  'docs/devices/simulators.md',
];

/** Maps each page that has other commands to the file that runs them. */
export const RUN_ELSEWHERE: Readonly<Record<string, string>> = {
  'CONTRIBUTING.md': '.ci/run',
  'docs/reference/speed.md': 'test/manual/npm-commands.soak.test.ts',
  'scripts/release/README.md': 'test/release/archive.soak.test.ts',
  'docs/start/install.md': 'test/release/archive.soak.test.ts',
  'docs/migrate/connect.md': 'test/integration/device-hosts/host-recipes.soak.test.ts',
  'docs/devices/pkcs11.md': 'test/integration/device-hosts/host-recipes.soak.test.ts',
  'docs/replace/applications.md': 'test/applications/recipe.ts',
  'docs/automate/fleet.md': 'integrations/temporal/test/page.test.ts',
};
