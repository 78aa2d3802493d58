/** Plays what a new user does first, on a terminal of 100 columns: from the list of playbooks to the report. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { displayWidth } from '../../src/cli/terminal/display-width.ts';
import { type CliOptions, startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { signFile } from '../support/migration/sign-file.ts';
import { soakTest } from '../support/runner/sizes.ts';

const COLUMNS = 100;
const ROWS = 40;

/** Gives a process a pseudo-terminal of that size. */
const TERMINAL = [
  ...['/usr/bin/python3', '-c', 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))'],
  ...['/bin/sh', '-c', `stty cols ${COLUMNS} rows ${ROWS} && exec "$@"`, 'sh'],
];

/** The progress line erases itself, so only the text behind the last erasure of a row stays. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: terminals are controlled with these characters
const visible = (output: string): string => output.replaceAll('\r', '').replace(/^.*\u001b\[[?\d]*[A-Za-z]/gm, '');

async function aFolder(from = 'luna-classic', to = 'cloudhsm') {
  const cwd = mkdtempSync(join(tmpdir(), 'keyferry-first-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const piped = async (line: string, code = 0) => {
    const said = await runCli(line.split(' '), { cwd });
    expect(said.code, said.stdout + said.stderr).toBe(code);
    return said;
  };
  await piped(`init --from ${from} --to ${to}`);
  return { cwd, piped, read: (name: string): string => readFileSync(join(cwd, name), 'utf8') };
}

/** Presses Ctrl-C when this many keys have begun to arrive, which no timing can change. */
const ctrlC = (nth: number): CliOptions['signals'] => [
  { signal: 'SIGINT', kind: 'intent', action: 'unwrap-key', nth, isStored: true },
];

soakTest(
  'list, show, dry run, run, Ctrl-C, status, resume, graph and report each fit and name the next command',
  async () => {
    const { cwd, piped, read } = await aFolder();
    await piped('simulator fill classic --count 500 --prefix payments-');
    const type = async (
      line: string,
      { code = 0, rows = ROWS, ...options }: Partial<CliOptions> & { code?: number; rows?: number } = {},
    ) => {
      const result = await startCli(line.split(' '), { cwd, launcher: TERMINAL, env: { TERM: 'xterm' }, ...options })
        .result;
      const screen = visible(result.stdout);
      expect(result.code, screen).toBe(code);
      const heights = screen
        .trimEnd()
        .split('\n')
        .map((row) => Math.max(1, Math.ceil(displayWidth(row) / COLUMNS)));
      expect(
        heights.reduce((sum, height) => sum + height),
        screen,
      ).toBeLessThanOrEqual(rows);
      const commands = screen.match(/(?<=^ {2}(?:Next|To [^:]+): keyferry ).*/gm) ?? [];
      expect(commands, screen).not.toEqual([]);
      return { screen, commands, last: commands.at(-1) ?? '' };
    };

    const list = await type('playbooks');
    expect(list.screen.match(/(?<=^ {2})[a-z-]+(?= {2})/gm)?.slice(0, 2)).toEqual(['to-hsm', 'to-kms']);
    const shown = await type(list.last, { rows: Number.POSITIVE_INFINITY });
    expect(shown.screen).toContain('do: target.unwrap-key');
    const dryRun = await type(shown.last);
    expect(dryRun.screen).toMatch(/500 of 500 keys will move.*\n.*its digest is new each time/);

    const paused = await type(dryRun.last, { code: 130, answers: [['Move 500 keys? [y/N]', 'y']], signals: ctrlC(30) });
    const [counts = '', ...numbers] =
      /(\d+) migrated, (\d+) on (?:its|their) way, (\d+) to do/.exec(paused.screen) ?? [];
    const [migrated = 0, onTheirWay = 0, toDo = 0] = numbers.map(Number);
    const copies = async (): Promise<number> => (await piped('keys cluster')).stdout.match(/^payments-/gm)?.length ?? 0;
    expect([migrated + onTheirWay + toDo, migrated + onTheirWay], paused.screen).toEqual([500, await copies()]);
    const status = await type('status');
    expect([status.screen, status.commands[0]]).toEqual([expect.stringContaining(counts), paused.last]);
    await piped('graph --run latest --out graph.html');
    expect(read('graph.html')).toMatch(/moving<\/b><strong>stopped here.*paused<\/b><strong>the run is here/s);
    expect(read('graph.html')).toMatch(
      RegExp(`>unwrap-key</text>\\s*<text class="mark"[^>]*>${onTheirWay} keys? got this far`),
    );

    expect((await type(paused.last)).screen).toContain('500 migrated');
    expect(await copies()).toBe(500);
    const graph = await type('graph');
    expect(graph.screen).toMatch(
      /planned.*\n.*preparing[\s\S]* done .*\n.*THE RUN IS HERE[\s\S]*wrap-key.*\n.*target\.unwrap-key/,
    );
    const report = await type(graph.last);
    expect(report.screen).toContain('500 keys: 500 migrated');
    for (const command of report.commands) await piped(command);
    expect(read('report.csv')).toBe((await piped('report')).stdout);
    expect(read('report.html')).toContain('500 of 500 keys');
    expect((await piped('graph classic-to-cloudhsm')).stdout).toMatch(/^%% the run\nstateDiagram-v2/);
  },
);

soakTest(
  'resume latest finds the paused run behind a newer one that is done, and only names it to a script',
  async () => {
    const { cwd, piped } = await aFolder();
    await piped('simulator fill classic --count 3 --prefix payments-');
    await startCli(['run', 'classic-to-cloudhsm', '--yes'], { cwd, signals: ctrlC(1) }).result;
    const { run } = (await piped('status --json')).json;
    await piped('run classic-to-cloudhsm --yes');
    expect((await piped('resume latest', 2)).stderr).toContain(`keyferry resume ${run}`);
    expect((await startCli(['resume', 'latest'], { cwd, launcher: TERMINAL }).result).code).toBe(0);
    expect((await piped(`status ${run} --json`)).json.state).toBe('done');
    expect((await piped('resume latest', 2)).stderr).toContain('[run-finished]');
  },
);

test('resume latest only names an older run that destroys keys', async () => {
  const { cwd, piped } = await aFolder();
  await piped('simulator fill classic --count 3 --prefix payments-');
  const playbook = parse((await piped('playbooks classic-to-cloudhsm')).stdout);
  playbook.each.push({ do: 'classic.delete-key', with: { key: `\${{ key }}` } });
  writeFileSync(join(cwd, 'own.yaml'), stringify(playbook));
  await startCli(['run', 'own.yaml', '-i', 'prefix=', '--yes'], { cwd, signals: ctrlC(1) }).result;
  const { run } = (await piped('status --json')).json;
  await piped('run classic-to-cloudhsm --yes');
  const { code, stdout } = await startCli(['resume', 'latest'], { cwd, launcher: TERMINAL }).result;
  expect([code, stdout]).toEqual([2, expect.stringContaining(`keyferry resume ${run}`)]);
  expect((await piped(`status ${run} --json`)).json.state).toBe('paused');
});

soakTest('the temporary keys of a paused migration are on devices, and not on the roles of its playbook', async () => {
  const { cwd, piped } = await aFolder();
  await piped('simulator fill classic --count 3 --prefix payments-');
  const { stdout } = await startCli(['migrate', '--yes'], { cwd, signals: ctrlC(1) }).result;
  for (const screen of [stdout, (await piped('status')).stdout])
    expect(screen).toMatch(/created for itself on (cluster and classic|classic and cluster)\./);
});

test('Enter agrees only to what can be undone, also on simulated devices', async () => {
  const { cwd, piped } = await aFolder();
  await piped('simulator fill classic --count 1 --prefix payments-');
  const enter = (line: string) => runCli(line.split(' '), { cwd, columns: COLUMNS, isOnScreen: true, answer: '' });
  expect(await enter('run classic-to-cloudhsm -i extractable=false')).toMatchObject({
    code: 2,
    stdout: expect.stringContaining('[y/N]'),
  });
  const { stdout } = await enter('plan classic-to-cloudhsm -i extractable=true');
  expect(stdout).toContain('Next: keyferry run classic-to-cloudhsm -i extractable=true -i prefix=payments-\n');
  expect((await enter('run classic-to-cloudhsm -i extractable=true')).code).toBe(0);
  expect(await enter('rollback')).toMatchObject({ code: 2, stdout: expect.stringContaining('[y/N]') });
});

test('the block to paste has no active statement while its manifest is commented out', async () => {
  const { piped } = await aFolder();
  await piped('simulator fill classic --count 1 --nonextractable-share 1');
  const { stdout } = await piped('migrate --yes', 4);
  expect(stdout).toMatch(/\(the field "data"\)[\s\S]*^# data: [\s\S]*^ {4}# elsewhere: /m);
  expect(stdout).not.toMatch(/^ *elsewhere:/m);
});

soakTest.each([
  ['luna-classic', 'classic'],
  ['cloudhsm', 'cluster'],
  ['yubihsm', 'token'],
  ['vault', 'vault'],
])('simulator fill generates HMAC keys on %s', async (adapter, name) => {
  const { cwd, piped } = await aFolder();
  writeFileSync(
    join(cwd, 'devices.yaml'),
    `devices: { ${name}: { adapter: ${adapter}, driver: simulated, state: s } }`,
  );
  await piped(`simulator fill ${name} --count 1 --type hmac-384`);
  expect((await piped(`keys ${name} --json`)).json.keys).toContainEqual(
    expect.objectContaining({ type: 'generic-secret', bits: 384, attributes: expect.objectContaining({ sign: true }) }),
  );
});

soakTest(
  'a simulated Luna stores the certificates of sample pairs, and a new cluster refuses before any key',
  async () => {
    const { piped } = await aFolder();
    await piped('simulator fill classic --count 1 --prefix bare- --type ec-p256');
    await piped('simulator fill classic --count 1 --prefix web- --type ec-p256 --certificates');
    await piped('simulator fill classic --count 1 --certificates', 2);
    const { stdout } = await piped('migrate --dry-run -i subject=CN={label}');
    expect(stdout).toContain('1 signing key with a self-signed certificate: web-0001.');
    const refused = await piped('simulator fill cluster --count 1 --type ec-p256 --certificates', 7);
    expect([refused.stderr, (await piped('keys cluster --json')).json.keys]).toEqual([
      expect.stringContaining('certificate-storage'),
      [],
    ]);
  },
);

soakTest('validate and plan advise the comparison that a key service can make', async () => {
  const { cwd, piped } = await aFolder('luna-classic', 'kms');
  const playbook = parse((await piped('playbooks classic-to-kms')).stdout);
  const write = (...more: readonly object[]): void => {
    const each = [
      ...playbook.each.slice(0, playbook.each.findIndex(({ id }: { id?: string }) => id === 'imported') + 1),
      ...more,
    ];
    writeFileSync(
      join(cwd, 'own.yaml'),
      stringify({ ...playbook, each, 'after-each': playbook['after-each'].slice(0, 1) }),
    );
  };
  // Any key would pass this test.
  const usable = { do: 'account.check-usable', with: { key: `\${{ steps.imported.key }}` } };
  for (const more of [[], [usable]]) {
    write(...more);
    const { stdout, stderr } = await piped('validate own.yaml');
    expect(stdout + stderr).toContain('add account.confirm-material');
  }
  // An existing KMS key accepts only the material that it had before.
  await piped('validate --strict kms-reimport kms-replicate kms-rotate to-kms');
  write({ do: 'verify.same-key', with: { source: `\${{ key }}`, target: `\${{ steps.imported.key }}` } });
  await piped('simulator fill classic --count 1 --prefix payments-');
  expect((await piped('plan own.yaml', 3)).stdout).toContain(
    'remove that comparison, and add account.confirm-material',
  );
  expect((await piped('plan own.yaml --format html', 3)).stdout.match(/(?<=<h2>)[^<]+/)?.[0]).toBe('What is blocked');
});

soakTest('the page of a migration begins with what is blocked', async () => {
  const { piped, read } = await aFolder('pkcs11', 'cloudhsm');
  // A new cluster cannot store the certificate of this pair.
  await piped('simulator fill source --count 1 --type ec-p256 --nonextractable-share 0');
  await piped('migrate --html plan.html', 3);
  expect(read('plan.html').match(/(?<=<h2>)[^<]+/)?.[0]).toBe('What is blocked');
});

soakTest('approve suggests migrate if migrate has begun the run', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 1);
  const playbook = parse((await fixture.keyferry('playbooks', 'to-hsm')).stdout);
  playbook.prepare[1].approval = { quorum: 1, statement: 'Move the keys.' };
  fixture.write('own.yaml', stringify(playbook));
  fixture.describe('playbooks: { move: own.yaml }\ninputs: { wrapping_bits: 2048 }');
  await fixture.migrate(4);
  const { requests } = await fixture.json<{ requests: { approver: string; file: string }[] }>(0, 'approval-request');
  const { approver = '', file = '' } = requests[0] ?? {};
  signFile(fixture.dir, { key: `${approver}.key`, file, signature: 'signature' });
  const { stdout } = await fixture.keyferry('approve', '--as', approver, '--signature', 'signature');
  expect(stdout).toMatch(/Next: keyferry migrate\n$/);
  await fixture.migrate(0);
  expect(await fixture.labels('target')).toEqual(['pay-0001']);
});
