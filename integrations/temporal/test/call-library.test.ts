/** The tasks of a site on simulated devices, without a server. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describeMigration } from 'keyferry';
import { afterAll, expect, test } from 'vitest';
import { callLibrary } from '../src/call-library.ts';
import type { Task } from '../src/protocol.ts';
import { KEYFERRY } from './support/token-pairs.ts';

const folder = mkdtempSync(join(tmpdir(), 'keyferry-task-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const keyferry = (...args: readonly string[]) =>
  execFileSync(process.execPath, [KEYFERRY, ...args], { cwd: folder, stdio: 'pipe' });

function call(task: Task) {
  const file = join(folder, 'migration.yaml');
  const name = describeMigration(file).migration;
  const job = { fleet: 'fleet', site: 'site', name, entry: '', shouldRetire: true, heartbeatTimeoutMs: 60_000 };
  const entry = { job, file, devices: join(folder, 'devices.yaml'), home: join(folder, '.keyferry') };
  return callLibrary(entry, task, { log: () => {} });
}

test('offers step 2 again after its rollback, also for keys that cannot be disabled', async () => {
  keyferry('init', '.', '--from', 'yubihsm', '--to', 'pkcs11');
  keyferry('simulator', 'fill', 'source', '--type', 'ec-p256', '--count', '2');
  appendFileSync(
    join(folder, 'migration.yaml'),
    'inputs: { wrapping_bits: 2048, unused: "all use the new HSM, says Security office" }\n',
  );
  expect(await call({ call: 'migrate', consents: [] })).toMatchObject({ kind: 'finished' });
  expect(await call({ call: 'retire', step: 1 })).toMatchObject({ kind: 'finished' });
  expect(await call({ call: 'retire', step: 2 })).toMatchObject({ kind: 'finished' });
  expect(await call({ call: 'look' })).toMatchObject({ kind: 'too-early' });

  keyferry('rollback', JSON.parse(`${keyferry('status', '--json')}`).run, '--yes');
  expect(await call({ call: 'look' })).toEqual({ kind: 'step-due', step: 2 });
});
