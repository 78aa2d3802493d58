/**
 * The memory of the commands of a migration with many keys. Simulated devices keep their keys in memory, so each has a
 * process of its own here, like a real module: keyferry opens it as a device on another host, and a script in the place
 * of ssh starts it on this computer.
 */
import { spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { type CaseOptions, type CaseResult, caseResult, round } from './case.ts';

const MAIN = fileURLToPath(new URL('../../dist/main.js', import.meta.url));
const METER = new URL('./peak-memory.js', import.meta.url).href;

const OLD_KEYS = '--device source=classic --device target=cluster -i elsewhere=nothing';

/** The commands run in this order. Later ones have to read the journals of all earlier runs. */
const COMMANDS = [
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
];

export async function commandMemoryCase(options: Omit<CaseOptions, 'rounds'>): Promise<CaseResult> {
  const { keys, progress } = options;
  const dir = mkdtempSync(join(options.dir, 'commands-'));
  const bin = join(dir, 'bin');
  const program = (name: string, script: string): void =>
    writeFileSync(join(bin, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const devices = (name: string, more: object): void => {
    const classic = { adapter: 'luna-classic', driver: 'simulated', state: join(dir, 'classic'), ...more };
    const cluster = { adapter: 'cloudhsm', driver: 'simulated', state: join(dir, 'cluster'), ...more };
    const file = { devices: { classic, cluster: { ...cluster, 'hsm-type': 'unlimited' } } };
    writeFileSync(join(dir, name), JSON.stringify(file), { mode: 0o600 });
  };
  /** Returns the largest resident memory in MB. */
  const measure = async (command: string): Promise<number> => {
    progress(`command-memory: ${command}, ${keys} keys`);
    const child = spawn(process.execPath, ['--import', METER, MAIN, ...command.split(' ')], {
      cwd: dir,
      env: { ...process.env, HOME: dir, PATH: `${bin}${delimiter}${process.env.PATH}` },
      stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
    });
    const [kilobytes, [code]] = await Promise.all([text(child.stdio[3] as NodeJS.ReadableStream), once(child, 'exit')]);
    if (code !== 0) throw new Error(`keyferry ${command} ended with ${code}`);
    return Number(kilobytes) / 1024;
  };
  try {
    mkdirSync(bin);
    program('ssh', 'while [ "$1" != -- ]; do shift; done\nexec sh -c "$3"');
    program('keyferry', `exec ${process.execPath} ${MAIN} "$@"`);
    devices('here.yaml', {});
    devices('devices.yaml', { host: 'localhost', command: join(bin, 'keyferry') });
    await measure(`simulator fill classic --count ${keys} --prefix payments- -d here.yaml`);
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(join(dir, 'auditor.pem'), privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
    const peaks = new Map<string, number>();
    for (const command of COMMANDS) peaks.set(command, round(await measure(`${command} -d devices.yaml`)));
    return caseResult({
      name: 'command-memory',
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
