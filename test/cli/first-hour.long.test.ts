/**
 * What a new user tries in the first hour: keys with other names than in the examples, a survey, and playbooks with
 * other roles.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { commandName } from '../../src/cli/terminal/printed-commands.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { everyNth, soakGroup, soakTest } from '../support/runner/sizes.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

type Trial = ((line: string, code?: number) => Promise<string>) & { readonly cwd: string };

/**
 * Creates a folder with the files that `init` writes, and returns a function that runs commands there and expects their
 * exit code.
 */
async function aTrial(from: string, to: string): Promise<Trial> {
  const cwd = folderOfTest();
  const run = async (line: string, code = 0): Promise<string> => {
    const words = [...line.matchAll(/(?:[^\s']|'[^']*')+/g)].map(([word]) => word.replaceAll("'", ''));
    const result = await runCli(words, { cwd });
    expect(result.code, result.stderr).toBe(code);
    return result.stdout + result.stderr;
  };
  await run(`init --from ${from} --to ${to}`);
  return Object.assign(run, { cwd });
}

describe('a playbook that selects no key', () => {
  soakTest('names the input that selects the keys, and the input works as printed', async () => {
    const run = await aTrial('luna-classic', 'cloudhsm');
    await run("simulator fill classic --count 3 --prefix 'Zahlung Köln '");
    const plan = await run('plan classic-to-cloudhsm');
    const wish = /3 keys have other labels; try (-i '[^']+')$/m.exec(plan)?.[1];
    expect(wish).toBe("-i 'prefix=Zahlung '");
    expect(await run(`plan classic-to-cloudhsm ${wish}`)).toContain('3 of 3 keys will move');
    await run('simulator fill classic --count 1 --prefix web-');
    expect(await run('plan classic-to-cloudhsm')).toContain("try -i 'prefix=Zahlung ' (3), or -i prefix= for all");
  });

  test('suggests no value if the playbook retires or destroys keys', async () => {
    const run = await aTrial('pkcs11', 'pkcs11');
    await run('simulator fill source --count 2 --prefix web-');
    // Nobody can approve the destruction here, so that plan is blocked.
    for (const [playbook, code] of [
      ['retire-keys-1-stop-encrypting', 0],
      ['retire-keys-3-destroy -i elsewhere=nothing', 3],
    ] as const) {
      const plan = await run(`plan ${playbook}`, code);
      expect(plan).toContain('2 keys have other labels; to select keys, use -i prefix=TEXT');
      expect(plan).not.toContain('prefix=web');
    }
  });
});

soakTest('a plan names the survey if the tools of the vendor may copy non-exportable keys', async () => {
  const run = await aTrial('cloudhsm', 'kms');
  const cluster = (name: string) => `  ${name}: { adapter: cloudhsm, driver: simulated, state: simulated/${name} }\n`;
  writeFileSync(join(run.cwd, 'devices.yaml'), `devices:\n${cluster('old')}${cluster('new')}`);
  await run('simulator fill old --count 2 --prefix payments- --nonextractable-share 0.5');
  const plan = await run('plan cluster-to-cluster');
  const command = /copy the non-exportable keys: keyferry (survey .+)$/m.exec(plan)?.[1] ?? '';
  expect(await run(command)).toContain('key replicate');
  await run('simulator fill new --count 1 --prefix payments-');
  expect(await run('plan cluster-to-cluster --device old=new --device new=old -i allow_lost=name')).not.toContain(
    'can copy the non-exportable keys',
  );
});

describe('sample keys on simulated devices', () => {
  test.each(
    everyNth(4, [
      ['pkcs11', 'pkcs11', 'source', 'hsm-to-hsm', 'rsa-2048'],
      ['pkcs11', 'pkcs11', 'source', 'hsm-to-hsm', 'ec-p256'],
      ['yubihsm', 'kms', 'token', 'yubihsm-to-kms', 'ec-p256'],
      ['cloudhsm', 'kms', 'cluster', 'cloudhsm-to-kms', 'ec-p384'],
    ]),
  )('from %s to %s: pairs on %s move with %s (%s)', async (from, to, device, playbook, type) => {
    const run = await aTrial(from, to);
    await run(`simulator fill ${device} --count 2 --type ${type} --prefix payments- --nonextractable-share 0.5`);
    const result = await run(`run ${playbook} --yes`);
    expect(result).toContain('1 migrated, 1 skipped');
    if (to === 'pkcs11') expect(await run('plan hsm-to-hsm --items')).toContain('has 1 certificate');
  });

  soakTest('are possible on a device that stores no certificates', async () => {
    const run = await aTrial('luna-classic', 'cloudhsm');
    await run('simulator fill classic --count 2 --type ec-p256');
    await run('simulator fill cluster --count 2 --type rsa-2048');
    for (const device of ['classic', 'cluster'])
      expect(await run(`keys ${device}`)).toContain('2 keys, not counting 2 public keys');
  });
});

soakGroup('a survey', () => {
  /** In the folder of a migration, the survey suggests `migrate`. */
  async function withoutMigration(from: string, to: string): Promise<Trial> {
    const run = await aTrial(from, to);
    rmSync(join(run.cwd, 'migration.yaml'));
    return run;
  }

  /** Runs every command that the survey prints, and returns the plans. */
  async function follow(run: Trial, survey: string): Promise<string> {
    const commands = [...survey.matchAll(/^ {2}To .*: keyferry (.*)$/gm)].map(([, command = '']) => command);
    expect(commands.length).toBeGreaterThan(0);
    const plans: string[] = [];
    for (const command of commands) plans.push(await run(command, 0));
    return plans.join('\n');
  }

  test('prints a command for each group of keys, with the names of this folder', async () => {
    const run = await withoutMigration('luna-classic', 'cloudhsm');
    await run('simulator fill classic --count 5 --prefix kunde- --nonextractable-share 0.4');
    await run('simulator fill classic --count 1 --type rsa-2048 --prefix web-');
    const survey = await run('survey classic --to cluster');
    expect(survey).toContain(
      'To move 3 keys: keyferry plan to-hsm --device source=classic --device target=cluster -i prefix=kunde-',
    );
    const plans = await follow(run, survey);
    expect(plans).toContain('3 of 5 keys will move');
    expect(plans).toContain('2 of 2 keys will be replaced');
    expect(plans).toContain('CN={label}');
  });

  test('recommends the playbook of this folder if somebody has edited it', async () => {
    const run = await withoutMigration('luna-classic', 'cloudhsm');
    await run('simulator fill classic --count 2 --prefix payments- --nonextractable-share 0');
    const file = join(run.cwd, 'classic-to-cloudhsm.yaml');
    writeFileSync(file, (await run('playbooks classic-to-cloudhsm')).replace('default: 2048', 'default: 3072'));
    expect(await run('survey classic --to cluster')).toContain(
      'To move 2 keys: keyferry plan classic-to-cloudhsm.yaml',
    );
  });

  test('knows the playbooks for all kinds of keys on a YubiHSM', async () => {
    const run = await withoutMigration('yubihsm', 'kms');
    await run('simulator fill token --count 3 --prefix app-');
    await run('simulator fill token --count 2 --type ec-p256');
    const survey = await run('survey token --to account');
    expect(survey).toMatch(/move +3 keys .* it passes through this computer in plaintext/);
    expect(await follow(run, survey)).toMatch(/3 of 3 keys will move[\s\S]*2 of 2 keys will move/);
    expect(await run('survey token --to spare')).toContain('keyferry plan to-hsm');
  });
});

describe('playbooks with the roles source and target', () => {
  soakTest('use the devices of earlier runs, and say so', async () => {
    const run = await aTrial('luna-classic', 'cloudhsm');
    await run('simulator fill classic --count 4 --prefix payments- --nonextractable-share 0.5');
    expect(await run('plan replace-keys', 2)).toContain('no device source');
    await run('run classic-to-cloudhsm --yes');
    const plan = await run('plan replace-keys');
    expect(plan).toMatch(/Using classic as source and cluster as target, as in run \d{8}-/);
    expect(plan).toMatch(/source → classic[\s\S]*target → cluster/);
    expect(await run('run replace-keys --yes')).toContain('2 replaced');
  });

  test('get no devices by themselves if they retire or destroy keys, or if runs disagree', async () => {
    const run = await aTrial('luna-classic', 'cloudhsm');
    await run('simulator fill classic --count 1 --prefix payments-');
    await run('run classic-to-cloudhsm --yes');
    for (const playbook of ['1-stop-encrypting', '2-stop-decrypting', '3-destroy -i elsewhere=nothing'])
      expect(await run(`plan retire-keys-${playbook}`, 2)).toContain('no device source');
    await run('run hsm-to-hsm --device source=cluster --device target=classic --yes');
    expect(await run('plan replace-keys', 2)).toContain('no device source');
  });
});

describe('small obstacles', () => {
  test('suggested commands begin with npx if keyferry was started like this', () => {
    const startedBy = (script: string) => ({ npm_lifecycle_event: 'npx', npm_lifecycle_script: script });
    expect(commandName({ env: startedBy("'keyferry'") })).toBe('npx keyferry');
    // These tests themselves may run under npx.
    expect(commandName({ env: startedBy("'vitest'") })).toBe('keyferry');
    expect(commandName({ env: {} })).toBe('keyferry');
  });

  soakTest('the error for a run without a journal says that the run may never have begun', async () => {
    const run = await aTrial('pkcs11', 'pkcs11');
    await run('devices');
    const id = '20261221-234020-186ba6';
    mkdirSync(join(run.cwd, '.keyferry/runs', id), { recursive: true });
    writeFileSync(join(run.cwd, '.keyferry/runs', id, 'lock.db'), '');
    expect(await run(`status ${id}`, 8)).toContain('If the run was stopped while it started, it never had one');
  });

  test('help explains error codes, and still suggests the right name of a command', async () => {
    const run = await aTrial('pkcs11', 'pkcs11');
    expect(await run('help login-refused')).toMatch(/^login-refused {2}\(exit code 7\)\n.*refused the PIN/);
    expect(await run('help pln', 2)).toContain('Did you mean plan?');
  });

  // CI has this protection in cli/output-files.long.test.ts.
  soakTest('plan, survey, report and graph write pages in the same way, and replace no other file', async () => {
    const run = await aTrial('pkcs11', 'pkcs11');
    await run('simulator fill source --count 1');
    await run('run hsm-to-hsm --yes');
    await run('plan hsm-to-hsm --out friday.plan');
    const commands = [
      'plan hsm-to-hsm',
      'plan show friday.plan',
      'survey source --to target',
      'report',
      'graph hsm-to-hsm',
    ];
    for (const [index, command] of commands.entries()) {
      for (const _again of [1, 2]) await run(`${command} --format html --out page-${index}.html`);
      expect(readFileSync(join(run.cwd, `page-${index}.html`), 'utf8')).toMatch(/^<!doctype html>[\s\S]*<\/html>\s*$/);
      const before = readFileSync(join(run.cwd, 'devices.yaml'), 'utf8');
      await run(`${command} --format html --out devices.yaml`, 2);
      expect(readFileSync(join(run.cwd, 'devices.yaml'), 'utf8')).toBe(before);
    }
  });
});
