/**
 * A newcomer takes both named jobs to "can go" with two edits of migration.yaml, each pasted from a screen. Nothing is
 * asked for that the first plan has not named.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { lastBlockOn, pasted, withStatement } from '../support/cli/pasted-block.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';

const MAX_COMMANDS = 8;
const MAX_LINES = 34;

class Newcomer {
  readonly fixture = new MigrationFixture();
  edits = 0;

  async init(from: string, to: string): Promise<void> {
    for (const name of ['devices.yaml', 'migration.yaml']) rmSync(join(this.fixture.dir, name));
    await this.type(`init --from ${from} --to ${to}`);
  }

  /** The terminal answers each question with y. */
  async type(command: string): Promise<string> {
    return (await runCli(command.split(' '), { cwd: this.fixture.dir, isOnScreen: true, columns: 100 })).stdout;
  }

  read(name: string): string {
    return readFileSync(join(this.fixture.dir, name), 'utf8');
  }

  /** `fillIn` gets each line of the last block on the screen. */
  paste(screen: string, fillIn: (line: string) => string): void {
    const block = lastBlockOn(screen);
    if (block === undefined) return;
    this.fixture.write(
      'migration.yaml',
      pasted(this.read('migration.yaml'), { ...block, lines: block.lines.map(fillIn) }),
    );
    this.edits += 1;
  }

  async openWork(...command: readonly string[]): Promise<readonly string[]> {
    const { json } = await runCli([...command, '--json'], { cwd: this.fixture.dir });
    return ((json as Partial<MigrationDocument>).openWork ?? []).map(({ what }) => what);
  }

  /** Returns the tasks that the first plan names, and the commands that "Next" has suggested. */
  async follow(fillIn: (line: string) => string): Promise<{ named: readonly string[]; typed: readonly string[] }> {
    const named = await this.openWork('migrate', '--dry-run');
    const typed: string[] = [];
    let screen = await this.type('migrate --dry-run');
    const whole = await this.type('migrate --dry-run --verbose');
    expect(whole.match(/^ +\d\. /gm)).toHaveLength(named.length);
    expect(screen).toMatch(/^Later: /m);
    // The plan cannot count the files of a manifest that nobody has written yet, but it names what they will need.
    const withFiles = /will need\s+--allow-plaintext\s+and\s+--cut-over/.test(whole)
      ? ['plaintext', 'file-cut-over']
      : [];
    // The first plan names these two questions of the retirement in its tasks working-keys and destruction.
    const ofRetirement = named.includes('working-keys') ? ['unused', 'last-statement'] : [];
    const expected = [...named, ...withFiles, ...ofRetirement, 'move'];
    while (!/^\w+ can go: /m.test(screen)) {
      for (const part of screen.trimEnd().split('[y/N]'))
        expect(part.split('\n').length, part).toBeLessThanOrEqual(MAX_LINES);
      this.paste(screen, fillIn);
      const [, next = ''] = /^ {2}Next: keyferry (.*)\n$/m.exec(screen.slice(screen.lastIndexOf('  Next:'))) ?? [];
      expect(typed.push(next), screen).toBeLessThan(MAX_COMMANDS);
      screen = await this.type(next);
      expect(screen.match(/^To do now/gm)?.length ?? 0, screen).toBeLessThanOrEqual(1);
      expect((await this.openWork('overview')).filter((what) => !expected.includes(what))).toEqual([]);
    }
    expect(this.read('migration.yaml').match(/^inputs:/gm)?.length ?? 0).toBeLessThanOrEqual(1);
    return { named, typed };
  }
}

test('from CloudHSM Classic to CloudHSM, with a file and two signing keys', async () => {
  const newcomer = new Newcomer();
  await newcomer.init('luna-classic', 'cloudhsm');
  await newcomer.type('simulator fill classic --count 2 --prefix payments- --nonextractable-share 0.5');
  await newcomer.type('simulator fill classic --count 2 --prefix sign- --type ec-p256 --nonextractable-share 1');
  await newcomer.type('simulator encrypt classic --count 1 --dir data');

  const { named, typed } = await newcomer.follow((line) => withStatement(line.replace('# data:', 'data:')));
  expect(named).toEqual(['data', 'trust', 'destruction']);
  expect(typed).toEqual(['migrate', 'migrate', 'migrate --allow-plaintext', 'migrate --cut-over']);
  expect(newcomer.edits).toBe(1);
  expect(await newcomer.type('check')).toContain('No certificate has answered the CSRs for 2 replaced keys');
  newcomer.fixture.certify();
  expect(await newcomer.type('check')).not.toContain('No certificate');
});

test('from a YubiHSM to AWS KMS, with an escrow, plaintext and replaced keys', async () => {
  const newcomer = new Newcomer();
  await newcomer.init('yubihsm', 'kms');
  const quick = Object.entries({ 'wrapping-keys': 2, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE });
  const settings = quick.map(([name, value]) => `    ${name}: ${JSON.stringify(value)}\n`).join('');
  newcomer.fixture.write(
    'devices.yaml',
    newcomer.read('devices.yaml').replace('    state: simulated/account\n', `$&${settings}`),
  );
  await newcomer.type('simulator fill token --count 2 --prefix disk- --nonextractable-share 0.5');
  await newcomer.type('simulator fill token --count 2 --prefix sign- --type ec-p256 --nonextractable-share 0.5');

  const { named, typed } = await newcomer.follow((line) =>
    withStatement(line.replace('# escrow: DEVICE', 'escrow: spare')),
  );
  expect(named).toEqual([
    'escrow-device',
    'plaintext',
    'data',
    'format',
    'trust',
    'cut-over',
    'working-keys',
    'destruction',
  ]);
  expect(typed).toEqual(['migrate', 'migrate --allow-plaintext', 'migrate --cut-over']);
  expect(newcomer.edits).toBe(2);
});
