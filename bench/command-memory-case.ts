/**
 * The memory of the commands of a job with many keys. Simulated devices keep their keys in memory, so each has a
 * process of its own here, like a real module: keyferry opens it as a device on another host, and a script in the place
 * of ssh starts it on this computer.
 */
import { spawn } from 'node:child_process';
import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { addressFingerprint } from '../src/keys/address-fingerprint.ts';
import { type CaseOptions, type CaseResult, caseResult, round } from './case.ts';

const MAIN = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
const METER = new URL('./peak-memory.js', import.meta.url).href;

const OLD_KEYS = '--device source=classic --device target=cluster -i elsewhere=nothing';
/** Receipts count only with a signature. One key signs for both places here. */
const SIGNING = { 'signing-key': 'auditor.pem', 'signed-by': ['signer.pem'] };
const FROM = '--device source=classic';
const TO = '--device target=cluster -i name=berlin';

/**
 * The commands of a case run in this order. Later ones have to read the journals of all earlier runs. FINGERPRINT
 * stands for the fingerprint of `to.pem`, and LATEST for the newest run.
 */
const COMMANDS = {
  'command-memory': [
    'keys classic',
    'plan classic-to-cloudhsm --out first.plan --html plan.html',
    'run first.plan --yes',
    'verify',
    'status --items',
    'report --json',
    'report --format html',
    'evidence --key auditor.pem --out evidence',
    'rollback --dry-run',
    'survey classic --to cluster',
    `run retire-keys-1-stop-encrypting --yes ${OLD_KEYS}`,
    `run retire-keys-2-stop-decrypting --yes ${OLD_KEYS}`,
    'survey classic --to cluster --format html',
    'plan classic-to-cloudhsm',
    'overview',
    'report --all --json',
    'report --all --format html',
    'report --all --format mapping',
  ],
  'migration-memory': [
    'migrate --dry-run',
    'migrate --yes',
    'migrate',
    'check',
    'retire --step 1 --yes',
    'retire --step 2 --yes',
    'retire --step 3 --skip-wait --dry-run',
    'check --json',
    'evidence --all --key auditor.pem --out evidence',
    'evidence verify evidence --key signer.pem',
    'rollback LATEST --yes',
  ],
  'saved-plan-memory': [
    'migrate --out friday.plan',
    'plan show friday.plan --html friday.html',
    'migrate friday.plan --yes',
    'migrate friday.plan',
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
  'backup-memory': [
    `run handover-1-open --yes ${TO} -i folder=parcel -i purpose=backup`,
    `run hsm-backup --yes ${FROM} -i fingerprint=FINGERPRINT`,
    `plan hsm-backup ${FROM} -i fingerprint=FINGERPRINT`,
    `run hsm-backup-trial --yes ${TO}`,
    `run hsm-restore --yes ${TO}`,
  ],
} as const;

export type MemoryCaseName = keyof typeof COMMANDS;

export async function commandMemoryCase(
  name: MemoryCaseName,
  options: Omit<CaseOptions, 'rounds'>,
): Promise<CaseResult> {
  const { keys, progress } = options;
  const dir = mkdtempSync(join(options.dir, 'commands-'));
  try {
    writeJob(dir);
    await peakMb(dir, `simulator fill classic --count ${keys} --prefix payments- -d here.yaml`);
    const peaks = new Map<string, number>();
    for (const command of COMMANDS[name]) {
      const start = performance.now();
      const peak = await peakMb(dir, filledIn(dir, command));
      peaks.set(command, peak);
      progress(`${name}: ${keys} keys, ${peak} MB, ${round((performance.now() - start) / 1000)} s: ${command}`);
    }
    return caseResult({
      name,
      keysPerSecond: null,
      ratio: Math.max(...peaks.values()),
      goal: 512,
      better: 'lower',
      unit: 'MB',
      detail: { keys, ...Object.fromEntries(peaks) },
    });
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

function writeJob(dir: string): void {
  const write = (name: string, content: string | Buffer, mode = 0o600): void =>
    writeFileSync(join(dir, name), content, { mode });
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
    });
  for (const folder of ['bin', 'parcel']) mkdirSync(join(dir, folder));
  write('bin/ssh', '#!/bin/sh\nwhile [ "$1" != -- ]; do shift; done\nexec sh -c "$3"\n', 0o755);
  write('bin/keyferry', `#!/bin/sh\nexec ${process.execPath} ${MAIN} "$@"\n`, 0o755);
  write('here.yaml', devices({}));
  write('devices.yaml', devices({ host: 'localhost', command: join(dir, 'bin/keyferry') }));
  const migration = { keyferry: 1, migration: 'payments', from: 'classic', to: 'cluster' };
  write('migration.yaml', JSON.stringify({ ...migration, inputs: { elsewhere: 'nothing' } }));
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  write('signer.pem', publicKey.export({ type: 'spki', format: 'pem' }));
  write('auditor.pem', privateKey.export({ type: 'pkcs8', format: 'pem' }));
}

function filledIn(dir: string, command: string): string {
  return command
    .replace('LATEST', () => readdirSync(join(dir, '.keyferry/runs')).sort().at(-1) ?? '')
    .replace('FINGERPRINT', () => {
      const spki = createPublicKey(readFileSync(join(dir, 'parcel/to.pem'))).export({ type: 'spki', format: 'der' });
      return addressFingerprint(spki, 'hsm');
    });
}

/** Runs a command, and returns the largest resident memory of its process. */
async function peakMb(dir: string, command: string): Promise<number> {
  const child = spawn(process.execPath, ['--import', METER, MAIN, ...command.split(' ')], {
    cwd: dir,
    env: { ...process.env, HOME: dir, PATH: `${join(dir, 'bin')}${delimiter}${process.env.PATH}` },
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
  });
  const [errors, kilobytes, [code]] = await Promise.all([
    text(child.stdio[2] as NodeJS.ReadableStream),
    text(child.stdio[3] as NodeJS.ReadableStream),
    once(child, 'exit'),
  ]);
  if (code !== 0) throw new Error(`keyferry ${command} ended with ${code}\n${errors.slice(-2000)}`);
  return round(Number(kilobytes) / 1024);
}
