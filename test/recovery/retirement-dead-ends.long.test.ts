/** A retirement has no dead end. If a key is needed again, the screens name the way on, and that way works. */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { MigrationFixture, simulated, work } from '../support/migration/migration-fixture.ts';
import { atDay, filesUnder } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const STATEMENT = 'elsewhere: "no other data, says Security office"';
const STATED = `inputs: { ${STATEMENT} }`;
const ALL = ['--allow-plaintext', '--cut-over'];

const rollbacksIn = (screen: string): string[] => [...new Set(screen.match(/(?<=keyferry rollback )[\w-]+/g))];
const loseTarget = ({ dir }: MigrationFixture): void => rmSync(join(dir, 'simulated/target'), { recursive: true });

/** An application generates the key `app` on the source. */
async function generate(fixture: MigrationFixture, action: string, args: string): Promise<void> {
  const step = `{ do: source.${action}, with: { label: app, id: "01", ${args} } }`;
  fixture.write('app.yaml', `keyferry: 1\nplaybook: app\ndevices: { source: pkcs11 }\nprepare: [${step}]\n`);
  await fixture.json(0, 'run', 'app.yaml', '--yes', '--home', 'application');
}

async function retireStep(fixture: MigrationFixture, step: number): Promise<string | undefined> {
  return (await fixture.retire(0, step)).runs[0]?.run;
}

/** Rolls back the runs that `check` names, and finishes the migration. Returns those runs. */
async function followCheck(fixture: MigrationFixture): Promise<string[]> {
  const runs = rollbacksIn((await fixture.keyferry('check')).stdout);
  for (const run of runs) await fixture.json(0, 'rollback', run, '--yes');
  await fixture.migrate(0, ...ALL);
  await fixture.json(0, 'check');
  return runs;
}

async function migrated({ isExportable }: { readonly isExportable: boolean }): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 1, { isExportable });
  fixture.describe(STATED);
  await fixture.migrate(0);
  return fixture;
}

/** The migration has re-encrypted one file. `addFile` lists another one, which the old key has encrypted. */
async function withFiles() {
  const fixture = await migrated({ isExportable: false });
  const [key = ''] = await fixture.labels('source');
  const files = filesUnder(fixture);
  const addFile = (name: string): void => {
    files.add(name, 'aes-gcm', randomBytes(100), { key });
    fixture.describe(`data: ${files.writeManifest()}\n${STATED}`);
  };
  addFile('first.bin');
  const commit = (await fixture.migrate(0, ...ALL)).runs.at(-1)?.run;
  return { fixture, addFile, commit };
}

describe('a key whose retirement has begun', () => {
  soakTest('is enabled before its lost copy is moved again', async () => {
    const fixture = await migrated({ isExportable: true });
    const steps = [await retireStep(fixture, 1), await retireStep(fixture, 2)].reverse();
    loseTarget(fixture);
    expect(rollbacksIn((await fixture.keyferry('plan', 'to-hsm')).stdout)).toEqual(steps);
    expect(await followCheck(fixture)).toEqual(steps);
  });

  it('gets no copy that cannot encrypt', async () => {
    const fixture = await migrated({ isExportable: true });
    const step = await retireStep(fixture, 1);
    loseTarget(fixture);
    expect(rollbacksIn((await fixture.keyferry('migrate', '--yes')).stdout)).toEqual([step]);
    expect(await fixture.labels('target')).toEqual([]);
    expect(await followCheck(fixture)).toEqual([step]);
  });

  soakTest('is pointed to its escrow copy if the state directory is lost too', async () => {
    const fixture = new MigrationFixture(
      ['source', 'target', 'spare'].map((name) => simulated(name, 'pkcs11')).join(''),
    );
    await fixture.fill('pay-', 1);
    fixture.describe('escrow: spare\ninputs: { wrapping_bits: 2048 }');
    await fixture.migrate(0);
    await retireStep(fixture, 1);
    loseTarget(fixture);
    rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
    const { stdout } = await fixture.keyferry('migrate', '--yes');
    expect(stdout).toMatch(/enable these key usages again.*a second migration from spare/);
  });

  soakTest('loses the copy that was made without its uses', async () => {
    const fixture = await migrated({ isExportable: true });
    const step = await retireStep(fixture, 1);
    loseTarget(fixture);
    fixture.describe('inputs: { allow_lost: "encrypt,sign,wrap" }');
    const move = (await fixture.migrate(0)).runs[0]?.run;
    fixture.describe(STATED);
    expect(await followCheck(fixture)).toEqual([move, step]);
    expect(await fixture.labels('target', 'key.encrypt')).toHaveLength(1);
  });

  it('gets no successor that cannot encrypt', async () => {
    const fixture = await migrated({ isExportable: false });
    const step = await retireStep(fixture, 1);
    loseTarget(fixture);
    expect(work(await fixture.migrate(3))).toEqual({});
    expect(await followCheck(fixture)).toEqual([step]);
    expect(await fixture.labels('target', 'key.encrypt')).toHaveLength(1);
  });

  soakTest('is enabled for a file that joins the manifest', async () => {
    const { fixture, addFile } = await withFiles();
    await retireStep(fixture, 1);
    const step = await retireStep(fixture, 2);
    addFile('second.bin');
    const { stages } = await fixture.migrate(3, ...ALL);
    expect(rollbacksIn(JSON.stringify(stages))).toEqual([step]);
    expect(await followCheck(fixture)).toEqual([step]);
  });
});

it('puts the old files back after the target is lost with their new key', async () => {
  const { fixture, commit } = await withFiles();
  loseTarget(fixture);
  await fixture.migrate(3, ...ALL);
  expect(await followCheck(fixture)).toEqual([commit]);
});

describe.each(
  everyNth(2, [
    ['elsewhere', 'pkcs11', STATED, ''],
    ['allow_lost', 'vault', `inputs: { allow_lost: "wrap,unwrap", ${STATEMENT} }`, STATED],
  ]),
)('the input %s, withdrawn after the signatures,', (input, adapter, inputs, without) => {
  it.each(['resume', 'retire'])('no longer counts for %s', async (command) => {
    const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', adapter));
    const kek = `type: aes, bits: 256, extractable: ${adapter === 'vault'}, attributes: { wrap: true, unwrap: true }`;
    await generate(fixture, 'generate-key', kek);
    fixture.describe(inputs);
    await fixture.migrate(0);
    await retireStep(fixture, 1);
    await retireStep(fixture, 2);
    await atDay(31, async () => {
      const { runs } = await fixture.retire(4, 3);
      await fixture.sign();
      fixture.describe(without);
      const args = command === 'resume' ? ['resume', runs[0]?.run ?? ''] : ['retire', '--step', '3', '--yes'];
      expect((await fixture.keyferry(...args)).stdout).toContain('1 skipped');
      expect(await fixture.labels('source')).toEqual(['app']);
      expect(await fixture.json(5, 'check')).toMatchObject({ canGo: false });
    });
    // With the input, the same key goes. A withdrawn statement needs new words.
    await atDay(32, async () => {
      fixture.describe(input === 'elsewhere' ? 'inputs: { elsewhere: none }' : inputs);
      await fixture.retire(4, 3);
      await fixture.sign();
      await fixture.retire(0, 3);
      expect(await fixture.labels('source')).toEqual([]);
    });
  });
});

soakTest.each(['yubihsm', 'vault'])(
  'retires a secret key and a key pair to the end after their move to %s',
  async (adapter) => {
    const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', adapter));
    await fixture.fill('pay-', 1);
    await generate(fixture, 'generate-ec-key-pair', 'purpose: signing, curve: P-256, extractable: true');
    fixture.describe(`inputs: { allow_lost: "wrap,unwrap,sign,verify,derive", ${STATEMENT} }`);
    await fixture.migrate(0);
    await retireStep(fixture, 1);
    await retireStep(fixture, 2);
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    await fixture.retire(0, 3, '--skip-wait');
    expect(await fixture.labels('source')).toEqual([]);
  },
);
