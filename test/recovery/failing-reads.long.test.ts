/** Moves keys between devices that fail a tenth of their reading calls, as a throttled CloudHSM cluster does. */
import { rmSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { lastJson } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { simulatedMigration } from '../support/migration/simulated-migration.ts';
import { sized } from '../support/runner/sizes.ts';

const KEYS = sized(100, 500);
const READS = ['C_GetAttributeValue', 'C_FindObjects', 'C_Encrypt', 'C_Decrypt', 'C_Sign', 'C_WrapKey'];
const FAULTS = `faults: [${READS.map((call) => `{ call: ${call}, kind: busy, probability: 0.1 }`).join(', ')}]`;

it(`with a tenth of all reading calls failing, ${KEYS} keys arrive exactly as without failures`, async () => {
  const migration = await simulatedMigration({ count: KEYS, nonextractableShare: 0.1 });
  const cwd = migration.dir;
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const planned = async () => lastJson(await runCli(['plan', 'playbook.yaml', '--json'], { cwd })).items;
  const moved = async () => {
    const run = await runCli(['run', 'playbook.yaml', '--yes', '--json'], { cwd });
    expect([run.code, (await runCli(['verify'], { cwd })).code]).toEqual([0, 0]);
    migration.devices({});
    const keys = await migration.keys('cluster');
    return keys
      .map(({ label, id, bits, kcv, attributes }) => JSON.stringify([label, id, bits, kcv, attributes]))
      .sort();
  };
  const decisions = (items: unknown) => (items as object[]).map((item) => ({ ...item, key: null }));

  const calmPlan = decisions(await planned());
  const calm = await moved();
  expect(calm).toHaveLength(KEYS * 0.9);
  for (const folder of ['state/cluster', '.keyferry']) rmSync(`${cwd}/${folder}`, { recursive: true });
  migration.devices({ classic: FAULTS, cluster: FAULTS });
  expect(decisions(await planned())).toEqual(calmPlan);
  expect(await moved()).toEqual(calm);
});
