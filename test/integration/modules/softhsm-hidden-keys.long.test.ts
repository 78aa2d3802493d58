/** SoftHSM sometimes does not find a key in the process that has created it. keyferry must not create it again. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { lastJson, REPOSITORY, startCli } from '../../support/cli/built-cli.ts';
import { disconnectingModule } from '../../support/modules/canary-module.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { type SoftHsmMigration, softHsmMigration } from '../../support/modules/softhsm-migration.ts';

let fixture: SoftHsmMigration;
beforeAll(() => {
  fixture = softHsmMigration();
});
afterAll(() => rmSync(fixture.dir, { recursive: true }));

test('a key whose answer was lost is found in another process, and arrives once', async () => {
  const { dir, env, source, reopen } = fixture;
  const labels = ['one', 'two'];
  for (const [index, label] of labels.entries()) source.make({ type: 'aes', label, id: Buffer.from([index + 1]) });
  const module = disconnectingModule(dir, 1, join(dir, 'losses'), true);
  const device = (path: string, token: string, pin: string) =>
    `{ adapter: pkcs11, driver: pkcs11, module: ${path}, token: ${token}, sessions: 1, pin: { env: ${pin} } }`;
  const devices = `devices:\n  source: ${device(SOFTHSM_MODULE, 'old-hsm', 'SOURCE_PIN')}\n  target: ${device(module, 'new-hsm', 'TARGET_PIN')}\n`;
  writeFileSync(join(dir, 'devices.yaml'), devices, { mode: 0o600 });
  const run = startCli(['run', join(REPOSITORY, 'playbooks/hsm-to-hsm.yaml'), '--yes', '--json'], { cwd: dir, env });
  const result = await run.result;
  expect(lastJson(result), result.stderr).toMatchObject({ state: 'done', summary: { migrated: labels.length } });
  expect(result.code, result.stderr).toBe(0);
  const arrived = reopen().target.see();
  expect(arrived.map(({ label }) => label).sort()).toEqual(labels.toSorted());
  expect(readFileSync(join(dir, 'losses')).length).toBeGreaterThanOrEqual(2 * labels.length);
}, 300_000);
