/** A migration reads the inputs of the packaged playbooks without compiling them, and checks its own in full. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { declaredInputsOf, playbookOf } from '../../../../src/operations/migration/stages/playbook-changes.ts';
import type { Work } from '../../../../src/operations/migration/work.ts';
import { ROUTES } from '../../../../src/playbook/shipped.ts';
import { STAGE_NAMES, STAGES, type StageName } from '../../../../src/playbook/stages.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const workIn = (folder: string, playbooks?: Readonly<Record<string, string>>): Work =>
  ({ migration: { playbooks }, options: { folder, devices: join(folder, 'devices.yaml') } }) as Work;

const OWN = `keyferry: 1
playbook: own
devices: { source: pkcs11 }
inputs: { ticket: { type: integer } }
keys: { from: source }
each: [{ do: source.get-attributes, with: { key: "\${{ key }}" } }]
`;

test.each<readonly [StageName, string]>([
  ...STAGE_NAMES.map((stage) => [stage, STAGES[stage].playbook] as const),
  ...ROUTES.filter(({ restoredBy }) => restoredBy === undefined).map(({ name }) => ['move', name] as const),
])('the stage %s with %s declares the inputs of its compiled playbook', async (stage, name) => {
  const work = workIn(temporaryFolder());
  const { inputs } = await playbookOf(work, stage, name);
  expect(await declaredInputsOf(work, stage, name)).toEqual(Object.entries(inputs));
});

test.each([
  ['the migration names', 'own.yaml'],
  ['has the name of a packaged one', 'reencrypt-data.yaml'],
])('a playbook that %s brings its inputs, and its mistakes', async (_how, name) => {
  const folder = temporaryFolder();
  const work = workIn(folder, name === 'own.yaml' ? { data: join(folder, name) } : undefined);
  writeFileSync(join(folder, name), OWN);
  expect(await declaredInputsOf(work, 'data')).toEqual([['ticket', { type: 'integer' }]]);
  writeFileSync(join(folder, name), OWN.replace('get-attributes', 'get-atributes'));
  await expect(declaredInputsOf(work, 'data')).rejects.toMatchObject({ code: 'playbook-invalid' });
});
