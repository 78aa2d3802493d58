/** Files that are re-encrypted on an HSM that creates the IV of AES-GCM itself, as a Luna 7 in FIPS mode does. */
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { DataFixture } from '../../support/files/data-fixture.ts';
import { vendorModule } from '../../support/modules/canary-module.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';

let fixture: DataFixture;
const run = (...args: readonly string[]) => runCli([...args, '--json'], { cwd: fixture.dir, env: fixture.env });

beforeAll(() => {
  fixture = new DataFixture();
  const path = join(fixture.dir, 'devices.yaml');
  const [source = '', target = ''] = readFileSync(path, 'utf8').split('  target:');
  const ownIv = target.replace(SOFTHSM_MODULE, vendorModule(fixture.dir, ['luna-fips']));
  writeFileSync(path, `${source}  target:${ownIv}`);
});
afterAll(() => rmSync(fixture.dir, { recursive: true, force: true }));

it('the new manifest lists the IVs of the HSM, and all files can be read with them', async () => {
  for (const size of [0, 17, 70_000]) fixture.add(`file-${size}`, 'aes-gcm', randomBytes(size));
  fixture.writeManifest();
  const encrypted = await run('run', 'reencrypt-data.yaml', '--yes', '--allow-plaintext', '-i', 'manifest=files.csv');
  expect(encrypted.code, encrypted.stderr + encrypted.stdout).toBe(0);
  expect(lastJson(encrypted).summary).toMatchObject({ total: 3, migrated: 3 });
  const result = await run('run', 'commit-data.yaml', '-i', 'manifest=files.csv', '--yes');
  expect(result.code, result.stderr + result.stdout).toBe(0);
  expect(fixture.wrongFiles('files.csv.new')).toEqual([]);
});
