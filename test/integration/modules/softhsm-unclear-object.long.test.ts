/**
 * Tests a token with one object that the module cannot describe. This test has its own file, because SoftHSM reads its
 * configuration only once in each process.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { keyferry } from '../../support/cli/cli-in-process.ts';
import { canaryModule } from '../../support/modules/canary-module.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { softHsmMigration } from '../../support/modules/softhsm-migration.ts';

const id = () => randomBytes(8);

describe('an object whose type the module cannot report', () => {
  it('is listed by keys, plan, run and verify, and does not stop other keys', async () => {
    const migration = softHsmMigration();
    const { dir, env } = migration;
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    for (const label of ['payments-1', 'payments-odd', 'payments-2'])
      migration.source.make({ type: 'aes', label, id: id() });
    const devices = join(dir, 'devices.yaml');
    const text = readFileSync(devices, 'utf8').replaceAll(SOFTHSM_MODULE, canaryModule(dir));
    writeFileSync(devices, text);
    const playbook = join(dir, 'playbook.yaml');
    const say = async (...args: readonly string[]) =>
      await keyferry([...args, '--json', '-d', devices, '--home', join(dir, 'home')]);
    Object.assign(process.env, env, { UNCLEAR_LABEL: 'payments-odd' });
    onTestFinished(() => {
      for (const name of [...Object.keys(env), 'UNCLEAR_LABEL']) delete process.env[name];
    });

    const reason = 'has a type that the module cannot report (C_GetAttributeValue: CKR_FUNCTION_FAILED)';
    const { keys } = (await say('keys', 'classic')).json as { keys: { label: string; reason: string | null }[] };
    const listed = keys.map((key) => [key.label, key.reason]).sort();
    expect(listed).toEqual([
      ['payments-1', null],
      ['payments-2', null],
      ['payments-odd', reason],
    ]);
    const planned = await say('plan', playbook);
    expect([planned.code, planned.json.summary]).toEqual([0, { total: 3, move: 2, skip: 1, block: 0, duplicate: 0 }]);
    expect(planned.json.items).toContainEqual(expect.objectContaining({ label: 'payments-odd', reason }));
    // The condition cannot be checked for this object, so the object is skipped. The plan must say so.
    writeFileSync(
      join(dir, 'aes.yaml'),
      readFileSync(playbook, 'utf8').replace('where: ', 'where: key.type == "aes" && '),
    );
    expect((await say('plan', join(dir, 'aes.yaml'))).json.warnings).toContainEqual(
      expect.stringMatching(
        /^not selected, although you may want these keys: "payments-odd" \(id .*\) on classic; the first has a type/,
      ),
    );
    const run = await say('run', playbook, '--yes');
    expect([run.code, run.json.summary]).toEqual([0, expect.objectContaining({ migrated: 2, skipped: 1, failed: 0 })]);
    process.env.UNCLEAR_LABEL = 'payments-2';
    const verified = await say('verify');
    expect(verified.code).toBe(5);
    expect(verified.stdout).toMatch(/payments-2.*the module can no longer report its type/);
    expect(verified.stdout).toMatch(/payments-1/);
  });
});
