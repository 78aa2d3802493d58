/**
 * Times each command of a whole job on mixed keys in SoftHSM, from the survey to the evidence. The job runs through the
 * command line and through the library, with a tenth of the keys and with all of them.
 */
import { generateKeyPairSync, sign } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { aSecret, write } from '../test/support/modules/object-kinds.ts';
import { KEY, PlainModule } from '../test/support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';
import { type CaseOptions, type CaseResult, caseResult, round } from './case.ts';
import { benchProgram } from './compile.ts';
import { writeEncryptedFiles } from './encrypted-files.ts';
import { Job, type JobSetup, type Sample } from './metered-job.ts';
import { BENCH_PIN, makeSoftHsmTokens } from './softhsm-tokens.ts';

const GROWTH = 10;
const WAITING = 4;
const WAITING_DAYS = 30;
const APPROVERS = ['auditor', 'custodian'];

/** The commands run in this order. library-command.ts knows the same names. */
const COMMANDS = {
  survey: 'survey source --to target',
  plan: 'migrate --dry-run',
  migrate: 'migrate --yes --allow-plaintext',
  'rollback-plan': 'rollback RUN --dry-run',
  'cut-over': 'migrate --yes --cut-over',
  check: 'check',
  report: 'report RUN',
  'report-all': 'report --all',
  'retire-1': 'retire --step 1 --yes',
  'retire-2': 'retire --step 2 --yes',
  'retire-3-ask': 'retire --step 3 --yes',
  'retire-3': 'retire --step 3 --yes',
  evidence: 'evidence --all --key auditor.key --out evidence',
};

const MORE: JobSetup['more'] = {
  devices: { approvers: Object.fromEntries(APPROVERS.map((name) => [name, { 'public-key': `${name}.pem` }])) },
  migration: { data: 'files.csv', inputs: { elsewhere: 'nothing' } },
};

/** These commands end with the exit code that says that people must act. */
const WAITING_COMMANDS: readonly string[] = ['migrate', 'retire-3-ask'];

/** The ratio is the growth of the command whose time grows most. */
export async function wholeJobCase(module: string, options: Omit<CaseOptions, 'rounds'>): Promise<CaseResult> {
  const sizes = [options.keys / GROWTH, options.keys];
  const seconds: Record<string, number[]> = {};
  for (const keys of sizes) {
    const newJob = prepareJobs(module, options.dir, keys);
    for (const way of ['command', 'library'] as const)
      for await (const [name, sample] of wholeJob(newJob(), way)) {
        seconds[`${name} (${way})`] = [...(seconds[`${name} (${way})`] ?? []), round(sample.seconds, 1)];
        const inDevice = `${round(sample.deviceSeconds, 1)} s in the device`;
        options.progress(`whole-job: ${keys} keys, ${way}, ${name}: ${round(sample.seconds, 1)} s, ${inDevice}`);
      }
  }
  return caseResult({
    name: 'whole-job',
    keysPerSecond: null,
    ratio: Math.max(...Object.values(seconds).map(([few = Number.NaN, many = Number.NaN]) => many / few)),
    goal: GROWTH + 1,
    better: 'lower',
    unit: 'times',
    detail: { keys: sizes, ...seconds },
  });
}

/** Returns a function that makes a job with this many mixed keys, and with a non-exportable key that has four files. */
function prepareJobs(module: string, dir: string, keys: number): () => Job {
  const template = mkdtempSync(join(dir, 'whole-job-'));
  makeSoftHsmTokens(template, keys, 'mixed');
  const archive = { ...aSecret('archive', KEY.AES, 32), isLocked: true };
  const plain = PlainModule.load(SOFTHSM_MODULE);
  write(plain, plain.open('source', BENCH_PIN), archive);
  plain.finalize();
  return () => {
    const job = new Job(dir, { module, tokens: join(template, 'tokens'), more: MORE }, 0);
    writeKeys(job.dir);
    writeEncryptedFiles(job.dir, [archive]);
    return job;
  };
}

/** Yields the name and the times of each command. */
async function* wholeJob(job: Job, way: 'command' | 'library'): AsyncIterable<readonly [string, Sample]> {
  for (const [name, line] of Object.entries(COMMANDS)) {
    // The library has no report of all runs.
    if (way === 'library' && name === 'report-all') continue;
    const command = way === 'command' ? { line } : { program: benchProgram('library-command'), line: name };
    yield [name, await job.measure({ ...command, exitCode: WAITING_COMMANDS.includes(name) ? WAITING : 0 })];
    if (name === 'retire-2') job.wait(WAITING_DAYS + 1);
    if (name === 'retire-3-ask') await approve(job);
  }
  job.remove();
}

function writeKeys(dir: string): void {
  for (const name of [...APPROVERS, 'auditor']) {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(join(dir, `${name}.pem`), publicKey.export({ type: 'spki', format: 'pem' }), { mode: 0o600 });
    writeFileSync(join(dir, `${name}.key`), privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  }
}

/** Signatures are the work of people, so their time is left out. */
async function approve(job: Job): Promise<void> {
  await job.measure({ line: 'approval-request --out requests' });
  for (const name of APPROVERS) {
    const request = readdirSync(join(job.dir, 'requests')).find((file) => file.endsWith(`-${name}.txt`)) ?? '';
    const [text, key] = [join('requests', request), `${name}.key`].map((file) => readFileSync(join(job.dir, file)));
    writeFileSync(join(job.dir, `${name}.sig`), sign('sha256', text ?? Buffer.of(), key ?? ''));
    await job.measure({ line: `approve --as ${name} --signature ${name}.sig` });
  }
}
