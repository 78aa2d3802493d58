/** No decision reads a sentence: both main jobs take the same way in a build whose causes have other words. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { DATA_REASONS, endingReason, HELD, leftOutReason, SKIP_REASONS } from '../../src/records/plans/causes.ts';
import { faultyBuild, type Replacement } from '../sequences/faulty-build.ts';
import type { CommandLine } from '../sequences/fixture.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { KMS_TARGET } from '../support/kms/hmac-keys.ts';
import { MigrationFixture, simulated, trusting } from '../support/migration/migration-fixture.ts';

/** Adapters and the gate write the sentences of some causes themselves. */
const SENTENCES: Readonly<Record<string, readonly string[]>> = {
  'records/plans/causes.js': [
    ...Object.values(DATA_REASONS),
    ...Object.values(SKIP_REASONS),
    HELD.reason,
    endingReason(''),
    leftOutReason([]),
  ],
  'adapters/kms/routes.js': ['a KMS key has one usage: say with usage: whether it is for'],
  'adapters/kms/hmac-keys.js': ['no HMAC spec follows from a secret of'],
  'gate/needs/trust.js': ['about trust was made for another key'],
  'gate/needs/service-material.js': ['its copy expires at'],
  'gate/verdict.js': ['but expires there at'],
};

const backwards = (text: string): string => [...text].reverse().join('');

const REWORDING = Object.entries(SENTENCES).flatMap(([file, texts]) =>
  texts.map((text): Replacement => [file, text, backwards(text)]),
);

const FIXED = { isExportable: false };

class Job {
  readonly fixture: MigrationFixture;
  /** Has the exit code, the tasks and the next command after each command. */
  readonly decisions: unknown[] = [];
  output = '';
  readonly #commandLine: CommandLine;

  constructor(devices: string, commandLine: CommandLine) {
    this.fixture = new MigrationFixture(devices);
    this.#commandLine = commandLine;
  }

  /** `overview` follows, because it decides from the stored records alone. */
  async type(command: string): Promise<void> {
    for (const each of [`${command} --yes`, 'check', 'overview']) {
      const { code, stdout } = await this.#commandLine([...each.split(' '), '--json'], { cwd: this.fixture.dir });
      const { openWork, next, edit } = JSON.parse(stdout || '{}') as MigrationDocument;
      const tasks = openWork?.map(({ what, isDue, objects, command }) => ({ what, isDue, objects, command }));
      this.decisions.push({ each, code, tasks, lines: edit?.lines, next: next?.replace(/\d{8}-\S+/, 'RUN') });
      this.output += stdout;
    }
  }

  add(lines: string): void {
    appendFileSync(join(this.fixture.dir, 'migration.yaml'), `${lines}\n`);
  }

  async destroyOldKeys(): Promise<void> {
    for (const step of ['1', '2', '3 --skip-wait']) await this.type(`retire --step ${step}`);
    await this.fixture.sign();
    await this.type('retire --step 3');
    expect(await this.fixture.labels('source', '!key.is_login'), JSON.stringify(this.decisions)).toEqual([]);
  }
}

async function lunaToCloudHsm(commandLine: CommandLine): Promise<Job> {
  const job = new Job(simulated('source', 'luna-classic') + simulated('target', 'cloudhsm'), commandLine);
  const { fixture } = job;
  await fixture.fill('pay-', 1);
  await fixture.fill('disk-', 1, FIXED);
  await fixture.fill('sign-', 1, { type: 'ec-p256', ...FIXED });
  await fixture.json(0, 'simulator', 'encrypt', 'source', '--count', '2', '--dir', 'data');
  job.add('data: data/files.csv\ninputs:\n  wrapping_bits: 2048');
  await job.type('migrate --dry-run');
  await job.type('migrate');
  await job.type('migrate --allow-plaintext');
  fixture.certify();
  fixture.write('certificates/letter.txt', 'Here are your certificates.');
  await job.type('migrate --cut-over');

  job.add(`  elsewhere: "nothing else, says Operations"\n${trusting('sign-0001')}`);
  await job.type('migrate');
  await job.destroyOldKeys();
  return job;
}

async function yubiHsmToKms(commandLine: CommandLine): Promise<Job> {
  const job = new Job(simulated('source', 'yubihsm') + KMS_TARGET + simulated('spare', 'yubihsm'), commandLine);
  await job.fixture.fill('pay-', 1, { type: 'ec-p256' });
  await job.fixture.fill('disk-', 1, FIXED);
  await job.fixture.fill('sign-', 1, { type: 'ec-p256', ...FIXED });
  await job.type('migrate --dry-run');
  await job.type('migrate');

  job.add('escrow: spare\ninputs:\n  without_csr: true');
  await job.type('migrate');
  job.add(
    `  elsewhere: "nothing else, says Operations"\n  unused: "all are stopped, says Operations"\n${trusting('sign-0001')}`,
  );
  await job.type('migrate');
  await job.type('migrate --cut-over');
  await job.destroyOldKeys();
  return job;
}

test.each([
  ['a Luna to CloudHSM', lunaToCloudHsm, SKIP_REASONS['no-certificate']],
  ['a YubiHSM to KMS', yubiHsmToKms, DATA_REASONS['no-cut-over']],
])('the job from %s keeps its tasks, next commands and exit codes', async (_name, play, sentence) => {
  const usual = await play(runCli);
  const reworded = await play(await faultyBuild(REWORDING));

  expect(reworded.decisions).toEqual(usual.decisions);
  for (const text of [sentence, DATA_REASONS['no-statement']]) {
    expect(reworded.output).toContain(backwards(text));
    expect(reworded.output).not.toContain(text);
  }
});
