/** Inputs that are the statement of a person must not have a placeholder. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readPlanFile, writePlanFile } from '../../src/plan/saved/plan-file.ts';
import { digestDocument, documentDigest, pinnedDocument } from '../../src/records/plans/digest.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { simulatedMigration } from '../support/migration/simulated-migration.ts';

let dir: string;
beforeAll(async () => {
  ({ dir } = await simulatedMigration({ count: 1 }));
});
afterAll(() => rmSync(dir, { recursive: true }));

const ROLES = ['--device', 'source=classic', '--device', 'target=cluster'];
const cli = (...args: string[]) => runCli(args, { cwd: dir });

test.each(['1-stop-encrypting', '2-stop-decrypting', '3-destroy'])(
  'retire-keys-%s refuses the placeholder, and starts no run',
  async (step) => {
    const refused = await cli('run', `retire-keys-${step}`, '-i', 'elsewhere=nothing, says NAME', '--yes', ...ROLES);
    expect(refused.code).toBe(2);
    expect(refused.stderr).toContain('"elsewhere" is no statement, because it still has the placeholder "NAME"');
    expect(readdirSync(join(dir, '.keyferry/runs'))).toEqual([]);
  },
);

test.each([
  ['  ', 2],
  ['', 0],
  ['nothing, says Operations', 0],
])('a plan with elsewhere=%j ends with %i', async (text, code) => {
  expect((await cli('plan', 'retire-keys-1-stop-encrypting', '-i', `elsewhere=${text}`, ...ROLES)).code).toBe(code);
});

test('a stored plan with a placeholder does not run', async () => {
  await cli('plan', 'retire-keys-1-stop-encrypting', '--out', 'good.plan', ...ROLES);
  const { head, items } = await readPlanFile(join(dir, 'good.plan'));
  const old = { ...head, inputs: { ...head.inputs, elsewhere: 'TODO' } };
  const document = digestDocument(old, pinnedDocument(head));
  await writePlanFile(join(dir, 'old.plan'), { head: { ...old, document, digest: documentDigest(document) }, items });
  const refused = await cli('run', 'old.plan', '--yes');
  expect([refused.code, refused.stderr]).toEqual([2, expect.stringContaining('the placeholder "TODO"')]);
});

test('an input that only approvers see is a statement, and a prefix that they also see is not', async () => {
  const playbook = `keyferry: 1
playbook: own
devices: { classic: luna-classic }
inputs: { prefix: { type: string }, why: { type: string } }
keys: { from: classic, where: key.label.startsWith(inputs.prefix) }
each:
  - do: classic.delete-key
    with: { key: "\${{ key }}" }
    approval: { quorum: 1, statement: "Delete \${{ inputs.prefix }}, because \${{ inputs.why }}" }
`;
  writeFileSync(join(dir, 'own.yaml'), playbook);
  const refused = await cli('plan', 'own.yaml', '-i', 'prefix=payments-', '-i', 'why=<reason>');
  expect([refused.code, refused.stderr]).toEqual([2, expect.stringContaining('"why" is no statement')]);
  const planned = await cli('plan', 'own.yaml', '-i', 'prefix=TODO-', '-i', 'why=they are test keys');
  expect(planned.stdout).toContain('why="they are test keys"');
});
