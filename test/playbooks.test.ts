/**
 * Checks the files in playbooks/: every playbook is valid and can be drawn, and the devices of every devices file open.
 * playbook-runs.long.test.ts runs the playbooks.
 */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { lastJson } from './support/cli/built-cli.ts';
import { runCli } from './support/cli/cli-in-process.ts';
import { devicesFiles, PLAYBOOKS, PlaybookFixture, playbooks } from './support/playbooks/playbook-fixture.ts';

test('every playbook is valid', async () => {
  const result = await runCli(['validate', '--json', ...playbooks], { cwd: PLAYBOOKS });
  expect(result.code, result.stdout).toBe(0);
  const { valid, playbooks: checked } = lastJson(result) as { valid: boolean; playbooks: { title: string }[] };
  expect([valid, checked.length]).toEqual([true, playbooks.length]);
});

test.each(devicesFiles)('%s names devices that open', async (file) => {
  const fixture = new PlaybookFixture();
  fixture.devices = file;
  mkdirSync(join(fixture.dir, 'handover'));
  const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  fixture.write('handover/to.pem', publicKey.export({ type: 'spki', format: 'pem' }).toString());
  const { devices } = (await fixture.json('devices')) as { devices: { adapter: string }[] };
  expect(devices.length).toBeGreaterThan(0);
  for (const device of devices) {
    const trust = device.adapter === 'parcel' ? 'software' : 'simulated';
    expect(device).toMatchObject({ reachable: true, trust, error: null });
  }
});

test.each(playbooks)('%s can be drawn', async (playbook) => {
  const { graph } = lastJson(await runCli(['graph', playbook, '--json'], { cwd: PLAYBOOKS })) as { graph: string };
  expect(graph).toMatch(/^stateDiagram|^flowchart/m);
  const picture = await runCli(['graph', playbook, '--format', 'svg'], { cwd: PLAYBOOKS });
  expect(picture.stdout).toMatch(/^<svg xmlns=[\s\S]*<rect class="step [\s\S]*<\/svg>\n$/);
  expect(picture.stdout).not.toMatch(/NaN|undefined|\[object/);
});
