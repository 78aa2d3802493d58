/** A newcomer does both named jobs from `init` to the signed evidence, and types only what "Next" says. */

import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SHIPPED } from '../../src/playbook/shipped.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { lastBlockOn, pasted, withStatement } from '../support/cli/pasted-block.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';

const nextOf = (screen: string): string => [...screen.matchAll(/^ {2}Next: keyferry (.*)$/gm)].at(-1)?.[1] ?? '';

class Newcomer {
  readonly fixture = new MigrationFixture();
  /** The commands of the job, without those for the signatures of the destruction. */
  readonly typed: string[] = [];

  /** Runs `init`, and returns the commands that it suggests. */
  async begin(from: string, to: string): Promise<readonly string[]> {
    for (const name of ['devices.yaml', 'migration.yaml']) rmSync(join(this.fixture.dir, name));
    const screen = await this.type(`init --from ${from} --to ${to}`);
    mkdirSync(join(this.fixture.dir, 'below'));
    return [...screen.matchAll(/^ {2}keyferry (.*)$/gm)].map(([, command = '']) => command);
  }

  /** `--yes` stands for the answer to the question. */
  async type(command: string): Promise<string> {
    this.typed.push(command);
    const answer = /^(migrate|retire)/.test(command) ? ['--yes'] : [];
    const { code, stdout, stderr } = await this.fixture.keyferry(...command.split(' '), ...answer);
    expect([0, 4], `${command}\n${stdout}${stderr}`).toContain(code);
    return stdout;
  }

  edit(name: string, from: string | RegExp, to: string): void {
    const text = readFileSync(join(this.fixture.dir, name), 'utf8');
    expect(text).toMatch(from);
    this.fixture.write(name, text.replace(from, to));
  }

  /** Pastes the block of a command that waits, or that leads to step 3, and fills it in. */
  paste(screen: string): void {
    const block = lastBlockOn(
      nextOf(screen).includes('--step 3') ? screen : screen.slice(screen.lastIndexOf('To do now')),
    );
    if (block === undefined) return;
    const lines = block.lines.map(withStatement);
    const file = readFileSync(join(this.fixture.dir, 'migration.yaml'), 'utf8');
    this.fixture.write('migration.yaml', pasted(file, { ...block, lines }));
  }

  /** These commands change nothing, so they run in a subfolder. Each must suggest the same. */
  async expectAgreement(next: string, commands: readonly string[]): Promise<void> {
    for (const command of commands) {
      const { stdout, stderr } = await runCli([command], { cwd: join(this.fixture.dir, 'below') });
      expect([command, nextOf(stdout).replaceAll('../', '')], stdout + stderr).toEqual([command, next]);
    }
  }

  /** Follows "Next" to the evidence. `act` does what a screen asks of people. Returns the suggested commands. */
  async follow(first: string, act: (screen: string) => Promise<void> | void): Promise<readonly string[]> {
    const followed: string[] = [];
    let next = first;
    while (!next.startsWith('evidence')) {
      expect(followed.push(next), followed.join('\n')).toBeLessThan(16);
      const screen = await this.type(next);
      const isNew = nextOf(screen) !== next;
      next = nextOf(screen);
      await this.expectAgreement(next, isNew ? ['overview', 'check'] : ['overview']);
      const [, creation] = /create one: openssl (.*)/.exec(screen) ?? [];
      if (creation !== undefined) execFileSync('openssl', creation.split(' '), { cwd: this.fixture.dir });
      await act(screen);
    }
    await this.expectAgreement(next, ['survey', 'plan']);
    expect(await this.type('check')).toMatch(/^\w+ can go: /);
    const evidence = await this.type(next);
    expect(evidence).toContain('Evidence of the whole migration is in evidence, signed.');
    expect(evidence).not.toMatch(/outdated|No check/);
    const [, publicKey = ''] = /openssl (pkey .*)/.exec(evidence) ?? [];
    execFileSync('openssl', publicKey.split(' '), { cwd: this.fixture.dir });
    expect(await this.type(nextOf(evidence))).toContain('Valid:');
    expect(await this.fixture.json(0, 'overview')).toMatchObject({ attention: [], next: null });

    expect(new Set(this.typed.map((command) => command.split(' ')[0])).size).toBeLessThanOrEqual(6);
    const names = [...Object.keys(SHIPPED), ...readdirSync(join(this.fixture.dir, '.keyferry/runs')), 'latest'];
    expect(this.typed.filter((command) => names.some((name) => command.includes(name)))).toEqual([]);
    return followed;
  }
}

test('from a Luna to CloudHSM, with successors, files and the destruction', async () => {
  const newcomer = new Newcomer();
  const { fixture } = newcomer;
  const [fill = '', start] = await newcomer.begin('luna-classic', 'cloudhsm');
  expect(start).toBe('migrate');
  await newcomer.type(`${fill.replace('10', '2')} --nonextractable-share 0`);
  await newcomer.type('simulator fill classic --count 1 --prefix fixed- --nonextractable-share 1');
  await newcomer.type('simulator fill classic --count 1 --prefix sign- --type ec-p256 --nonextractable-share 1');
  await newcomer.type('simulator encrypt classic --count 2 --dir data');
  fixture.write(
    'keys.csv',
    'label,new-label,wave\npayments-0001,ledger,pilot\nfixed-0001,archive,pilot\npayments-0002,,rest\nsign-0001,web,rest\n',
  );
  newcomer.edit('migration.yaml', '# keys: keys.xlsx', 'keys: keys.csv');
  newcomer.edit('migration.yaml', '# data:', 'data:');
  newcomer.edit('migration.yaml', /# inputs:.*/, 'inputs:\n  wrapping_bits: 2048\n  subject: "CN={label}"');
  expect((await fixture.keyferry('overview')).stderr).toContain('keyferry migrate --wave pilot');

  const followed = await newcomer.follow(nextOf((await fixture.keyferry('survey')).stdout), async (screen) => {
    newcomer.paste(screen);
    if (screen.includes('It needs two approvers'))
      newcomer.edit(
        'devices.yaml',
        /# approvers:[\s\S]*/,
        'approvers: { admin1: { public-key: admin1.pem }, admin2: { public-key: admin2.pem } }\n',
      );
    if (screen.includes('waits for signatures')) await fixture.sign();
  });
  expect(followed).toEqual([
    'migrate --wave pilot',
    'migrate --wave pilot --allow-plaintext',
    'migrate --wave pilot --cut-over',
    'migrate --wave rest',
    'migrate --wave rest',
    'retire --step 1',
    'retire --step 2',
    'retire --step 3 --skip-wait',
    'retire --step 3',
  ]);
  expect(await fixture.labels('classic')).toEqual([]);
  expect(await fixture.labels('cluster')).toEqual(['archive', 'ledger', 'payments-0002', 'web']);
});

test('from a YubiHSM to KMS, with an escrow and a key that passes in plaintext', async () => {
  const newcomer = new Newcomer();
  const { fixture } = newcomer;
  const [fill = ''] = await newcomer.begin('yubihsm', 'kms');
  const quick = Object.entries({ 'wrapping-keys': 2, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE });
  const settings = quick.map(([name, value]) => `    ${name}: ${JSON.stringify(value)}\n`).join('');
  newcomer.edit('devices.yaml', '    state: simulated/account\n', `$&${settings}`);
  await newcomer.type(`${fill.replace('10', '1')} --nonextractable-share 0`);
  await newcomer.type('simulator fill token --count 1 --prefix disk- --nonextractable-share 0');
  fixture.write('keys.csv', 'label,new-label,wave\ndisk-0001,volumes,2\npayments-0001,checkout,1\n');
  newcomer.edit('migration.yaml', '# keys: keys.xlsx', 'keys: keys.csv');

  const followed = await newcomer.follow(nextOf((await fixture.keyferry('plan')).stdout), (screen) => {
    expect(nextOf(screen)).not.toContain('retire');
    if (screen.includes('under "escrow"'))
      newcomer.edit(
        'migration.yaml',
        '# escrow:',
        'without-switch-off: false\ninputs: { wrapping_bits: 2048 }\nescrow:',
      );
  });
  expect(followed).toEqual(['migrate --wave 1', 'migrate --wave 1', 'migrate --wave 2 --allow-plaintext']);
  const { stdout } = await fixture.keyferry('report', '--all', '--format', 'mapping');
  expect(stdout.match(/alias\/keyferry\/\w+/g)?.sort()).toEqual(['alias/keyferry/checkout', 'alias/keyferry/volumes']);
});
