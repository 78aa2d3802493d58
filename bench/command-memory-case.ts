/**
 * The memory of the commands of a job with many keys. Simulated devices keep their keys in memory, so each has a
 * process of its own here, like a real module: keyferry opens it as a device on another host, and a script in the place
 * of ssh starts it on this computer.
 */
import { spawn } from 'node:child_process';
import { createPublicKey, generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { addressFingerprint } from '../src/primitives/keys/address-fingerprint.ts';
import { type CaseOptions, type CaseResult, caseResult, round } from './case.ts';

const MAIN = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
const METER = new URL('./peak-memory.js', import.meta.url).href;

/** For every command, with 100,000 keys. */
export const GOAL_MB = 400;

/** Several times what the slowest command needs on busy cores. */
const limitMs = (keys: number): number => 120_000 + keys * 30;

/** Receipts count only with a signature. One key signs for both places here. */
const SIGNING = { 'signing-key': 'auditor.pem', 'signed-by': ['signer.pem'] };
/** Step 3 of a retirement needs their signatures. */
const APPROVERS = ['auditor', 'custodian'];
const FROM = '--device source=classic';
const TO = '--device target=cluster -i name=berlin';
const BACKUP = [
  `run handover-1-open --yes ${TO} -i folder=parcel -i purpose=backup`,
  `run hsm-backup --yes ${FROM} -i fingerprint=FINGERPRINT`,
];
/** This command ends with the exit code for waiting. All others must end with 0. */
const ASK_FOR_SIGNATURES = 'retire --step 3 --skip-wait --yes';
const WAITING = 4;

/**
 * The commands of a case run in this order. Later ones have to read the journals of all earlier runs. FINGERPRINT
 * stands for the fingerprint of `to.pem`, LATEST for the newest run, and SIGNATURE_auditor for a file with the
 * signature of that approver.
 */
const COMMANDS = {
  'retirement-memory': [
    'migrate --yes',
    'retire --step 1 --yes',
    'retire --step 2 --yes',
    ASK_FOR_SIGNATURES,
    'approval-request --out to-sign',
    ...APPROVERS.map((name) => `approve --as ${name} --signature SIGNATURE_${name}`),
    'retire --step 3 --yes',
  ],
  'backup-memory': [...BACKUP, `run hsm-restore --yes ${TO}`],
  'command-memory': [
    'keys classic',
    'plan classic-to-cloudhsm -i prefix=payments- --out first.plan --html plan.html',
    'run first.plan --dry-run',
    'migrate --out friday.plan',
    'plan show friday.plan --html friday.html',
    'migrate friday.plan --yes',
    'verify',
    'status --items',
    'report --json',
    'report --format html',
    'evidence --key auditor.pem --out evidence',
    'migrate friday.plan',
  ],
  'migration-memory': [
    'migrate --yes',
    'retire --step 1 --yes',
    'retire --step 2 --yes',
    'retire --step 3 --skip-wait --dry-run',
    'check --json',
    'migrate',
    'survey classic --to cluster --format html',
    'overview',
    'report --all --json',
    'report --all --format html',
    'report --all --format mapping',
    'evidence --all --key auditor.pem --out evidence',
    'evidence verify evidence --key signer.pem',
    'rollback LATEST --yes',
  ],
  'handover-memory': [
    `run handover-1-open --yes ${TO} -i folder=parcel --home berlin`,
    `run handover-2-pack --yes ${FROM} -i fingerprint=FINGERPRINT --home london`,
    `run handover-3-unpack --yes ${TO} --home berlin`,
    `run handover-5-accept --yes ${FROM} --home london`,
    'run handover-6-ask --yes --home london',
    'run handover-7-answer --yes --device target=cluster --home berlin',
    `run handover-4-close --yes ${TO} --home berlin`,
    'overview --home london',
  ],
  'trial-memory': [...BACKUP, `plan hsm-backup ${FROM} -i fingerprint=FINGERPRINT`, `run hsm-backup-trial --yes ${TO}`],
} as const;

export type MemoryCaseName = keyof typeof COMMANDS;

export async function commandMemoryCase(
  name: MemoryCaseName,
  options: Omit<CaseOptions, 'rounds'> & { readonly inMemory: string },
): Promise<CaseResult> {
  const { keys, progress } = options;
  // A folder has a file for each key, and each waits for the disk. Files in memory do not count for a process.
  const dir = mkdtempSync(join(options.inMemory, 'commands-'));
  // The file system in memory may forbid programs.
  const programs = mkdtempSync(join(options.dir, 'programs-'));
  const run = (command: string): Promise<number> => peakMb(command, { dir, programs, timeoutMs: limitMs(keys) });
  try {
    writeJob(dir, programs);
    const begun = performance.now();
    await run(`simulator fill classic --count ${keys} --prefix payments- -d here.yaml`);
    progress(`${name}: ${keys} keys are generated after ${round((performance.now() - begun) / 1000)} s`);
    const peaks = new Map<string, number>();
    for (const command of COMMANDS[name]) {
      const start = performance.now();
      const peak = await run(filledIn(dir, command));
      peaks.set(command, peak);
      progress(`${name}: ${keys} keys, ${peak} MB, ${round((performance.now() - start) / 1000)} s: ${command}`);
    }
    return caseResult({
      name,
      keysPerSecond: null,
      ratio: Math.max(...peaks.values()),
      goal: GOAL_MB,
      better: 'lower',
      unit: 'MB',
      detail: { keys, ...Object.fromEntries(peaks) },
    });
  } finally {
    for (const folder of [dir, programs]) rmSync(folder, { recursive: true, force: true });
  }
}

function writeJob(dir: string, programs: string): void {
  const write = (name: string, content: string | Buffer): void =>
    writeFileSync(join(dir, name), content, { mode: 0o600 });
  const script = (name: string, text: string): void =>
    writeFileSync(join(programs, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  const devices = (more: object): string =>
    JSON.stringify({
      devices: {
        classic: { adapter: 'luna-classic', driver: 'simulated', state: join(dir, 'classic'), ...more },
        cluster: {
          adapter: 'cloudhsm',
          driver: 'simulated',
          state: join(dir, 'cluster'),
          'hsm-type': 'unlimited',
          ...more,
        },
        parcel: { adapter: 'parcel', driver: 'folder', path: 'parcel', ...SIGNING },
      },
      approvers: Object.fromEntries(APPROVERS.map((name) => [name, { 'public-key': `${name}.pem` }])),
    });
  mkdirSync(join(dir, 'parcel'));
  script('ssh', 'while [ "$1" != -- ]; do shift; done\nexec sh -c "$3"');
  script('keyferry', `exec ${process.execPath} ${MAIN} "$@"`);
  write('here.yaml', devices({}));
  write('devices.yaml', devices({ host: 'localhost', command: join(programs, 'keyferry') }));
  const migration = { keyferry: 1, migration: 'payments', from: 'classic', to: 'cluster' };
  write('migration.yaml', JSON.stringify({ ...migration, inputs: { elsewhere: 'nothing' } }));
  const newPair = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });
  for (const name of APPROVERS) {
    const pair = newPair();
    write(`${name}.pem`, pair.publicKey.export({ type: 'spki', format: 'pem' }));
    write(`${name}.key`, pair.privateKey.export({ type: 'pkcs8', format: 'pem' }));
  }
  const { privateKey, publicKey } = newPair();
  write('signer.pem', publicKey.export({ type: 'spki', format: 'pem' }));
  write('auditor.pem', privateKey.export({ type: 'pkcs8', format: 'pem' }));
}

function filledIn(dir: string, command: string): string {
  return command
    .replace('LATEST', () => readdirSync(join(dir, '.keyferry/runs')).sort().at(-1) ?? '')
    .replace(/SIGNATURE_(\w+)/, (_, approver: string) => signRequest(dir, approver))
    .replace('FINGERPRINT', () => {
      const spki = createPublicKey(readFileSync(join(dir, 'parcel/to.pem'))).export({ type: 'spki', format: 'der' });
      return addressFingerprint(spki, 'hsm');
    });
}

/** Returns the path of the signature. */
function signRequest(dir: string, approver: string): string {
  const folder = join(dir, 'to-sign');
  const request = readdirSync(folder).find((name) => name.endsWith(`-${approver}.txt`));
  if (request === undefined) throw new Error(`approval-request has written no file for ${approver}`);
  const signature = sign('sha256', readFileSync(join(folder, request)), readFileSync(join(dir, `${approver}.key`)));
  writeFileSync(join(dir, `${approver}.sig`), signature);
  return `${approver}.sig`;
}

interface Job {
  readonly dir: string;
  /** The folder with the scripts `ssh` and `keyferry`. */
  readonly programs: string;
  readonly timeoutMs: number;
}

/** Runs a command, and returns the largest resident memory of its process. */
async function peakMb(command: string, { dir, programs, timeoutMs }: Job): Promise<number> {
  const child = spawn(process.execPath, ['--import', METER, MAIN, ...command.split(' ')], {
    cwd: dir,
    env: { ...process.env, HOME: dir, PATH: `${programs}${delimiter}${process.env.PATH}` },
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
  });
  const output = Promise.all([2, 3].map((descriptor) => text(child.stdio[descriptor] as NodeJS.ReadableStream)));
  const [code, signal] = await once(child, 'exit');
  if (child.killed) throw new Error(`keyferry ${command} did not end within ${timeoutMs / 1000} s`);
  const [errors = '', kilobytes] = await output;
  const expected = command === ASK_FOR_SIGNATURES ? WAITING : 0;
  if (code !== expected) throw new Error(`keyferry ${command} ended with ${code ?? signal}\n${errors.slice(-2000)}`);
  return round(Number(kilobytes) / 1024);
}
