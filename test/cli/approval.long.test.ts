/**
 * Tests approvals in the way people give them: with the real command line, with openssl, and with files that people
 * send to each other.
 */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { type CliResult, lastJson, startCli } from '../support/cli/built-cli.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { approvalsAdded } from '../support/engine/approval-runs.ts';
import { people } from '../support/migration/approval-people.ts';
import { keyName, type SimulatedMigration, simulatedMigration } from '../support/migration/simulated-migration.ts';
import { soakTest } from '../support/runner/sizes.ts';

// A command takes a second where two cores are shared with other tests.
const { person, remove } = people();
afterAll(remove);
const PEOPLE = [person('auditor'), person('custodian', 'p-256'), person('deputy')];

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

interface Fixture {
  readonly migration: SimulatedMigration;
  readonly dir: string;
  keyferry(...args: string[]): Promise<CliResult>;
  /** The only run, or the latest. */
  run(): string;
  /** Runs approval-request, signs the person's file with openssl, and returns the name of the signature file. */
  sign(name: string, step: string): Promise<string>;
}

async function aFixture(edit: (playbook: string) => string = approvalsAdded): Promise<Fixture> {
  const migration = await simulatedMigration({ count: 4, edit });
  const { dir } = migration;
  folders.push(dir);
  for (const { name, pem } of PEOPLE) writeFileSync(join(dir, `${name}.pem`), pem);
  const approvers = PEOPLE.map(({ name }) => `  ${name}: { public-key: ${name}.pem }\n`).join('');
  writeFileSync(
    join(dir, 'devices.yaml'),
    `${readFileSync(join(dir, 'devices.yaml'), 'utf8')}approvers:\n${approvers}`,
  );
  const keyferry = commandsIn(dir).run;
  const run = (): string => readdirSync(join(dir, '.keyferry/runs')).sort().at(-1) ?? '';
  return {
    migration,
    dir,
    keyferry,
    run,
    sign: async (name, step) => {
      const asked = await keyferry('approval-request', run(), '--as', name, '--out', 'to-sign', '--json');
      expect(asked.code, asked.stderr).toBe(0);
      const { requests } = JSON.parse(asked.stdout) as { requests: { step: string; file: string }[] };
      const file = requests.find((request) => request.step === step)?.file;
      if (file === undefined) throw new Error(`${name} was not asked for ${step}: ${asked.stdout}`);
      const signature = `${name}-${step}.sig`;
      writeFileSync(join(dir, signature), person(name).sign(readFileSync(join(dir, file), 'ascii')));
      return signature;
    },
  };
}

/** As another terminal sees it. */
async function untilWaiting(fixture: Fixture): Promise<void> {
  for (;;) {
    const status = await fixture.keyferry('status', '--json');
    if (status.code === 0 && lastJson(status).state === 'waiting') return;
  }
}

const approve = (fixture: Fixture, name: string, signature: string): Promise<CliResult> =>
  fixture.keyferry('approve', fixture.run(), '--as', name, '--signature', signature, '--json');
const errorOf = (result: CliResult): Record<string, unknown> =>
  (JSON.parse(result.stderr.trimEnd().split('\n').at(-1) ?? '') as { error: Record<string, unknown> }).error;

async function refused(result: Promise<CliResult> | CliResult, why: string | RegExp): Promise<void> {
  const ended = await result;
  expect(ended.code, ended.stderr).toBe(2);
  expect(ended.stdout).toBe('');
  const error = errorOf(ended);
  expect(error).toMatchObject({ code: 'approval-refused', outcome: 'not-applied' });
  expect(String(error.message)).toMatch(why);
}

async function expectMoved({ migration }: Fixture, count = 4): Promise<void> {
  const source = (await migration.keys('classic')).filter((key) => key.class === 'secret');
  expect((await migration.keys('cluster')).map(keyName).sort()).toEqual(source.map(keyName).sort());
  expect(source).toHaveLength(count);
}

describe('a migration that needs approvals from two of three people', () => {
  test('exits with 4 while approvals are missing, and continues on resume', async () => {
    const fixture = await aFixture();
    const plan = await fixture.keyferry('plan', 'playbook.yaml');
    expect(plan.stdout).toMatch(/classic\.import-public-key .*\(waits for 2 approvals\)/);
    const first = await fixture.keyferry('run', 'playbook.yaml', '--yes', '--json');
    expect(first.code, first.stderr).toBe(4);
    expect(lastJson(first)).toMatchObject({ state: 'waiting', summary: { pending: 4, migrated: 0 } });
    expect(errorOf(first)).toMatchObject({ code: 'approval-waiting', outcome: 'not-applied' });

    const status = await fixture.keyferry('status', '--json');
    expect(lastJson(status)).toMatchObject({
      state: 'waiting',
      owned: false,
      approvals: [
        {
          step: 'wrapper',
          do: 'classic.import-public-key',
          state: 'waiting',
          quorum: 2,
          approved: [],
          mayStillSign: ['auditor', 'custodian', 'deputy'],
        },
      ],
    });
    const shown = await fixture.keyferry('status');
    expect(shown.stdout).toMatch(
      /Waits for approval of step wrapper \(classic\.import-public-key\) until .* UTC: 0 of 2 \(nobody yet\)/,
    );
    expect(shown.stdout).toContain('keyferry approve latest');

    const asked = await fixture.keyferry('approval-request', fixture.run(), '--out', 'to-sign');
    expect(asked.code).toBe(0);
    const files = readdirSync(join(fixture.dir, 'to-sign')).sort();
    expect(files).toEqual(
      ['auditor', 'custodian', 'deputy'].map((name) => `approval-${fixture.run()}-wrapper-${name}.txt`),
    );
    expect(readFileSync(join(fixture.dir, 'to-sign', files[0] ?? ''), 'ascii').replaceAll('\n  ', ' ')).toMatch(
      /^keyferry-approval-v1\nrun: \S+\nstep: wrapper\nplan: [0-9a-f]{64}\napprover: auditor\nnonce: [0-9a-f]{32}\nexpires: \S+Z\naction: classic\.import-public-key\nplaybook: .+\ndevices: classic \(serial \S+, simulated\), .+\nkeys: \d+ of \d+ will move\nlabels: "[^"]+", .+\neffects: Created on cluster: .+\n$/,
    );

    const taken = await approve(fixture, 'auditor', await fixture.sign('auditor', 'wrapper'));
    expect(taken.code, taken.stderr).toBe(0);
    expect(lastJson(taken)).toMatchObject({
      step: 'wrapper',
      approver: 'auditor',
      approved: ['auditor'],
      quorum: 2,
      state: 'waiting',
    });
    expect((await fixture.keyferry('resume', '--json')).code).toBe(4);
    expect(lastJson(await approve(fixture, 'custodian', await fixture.sign('custodian', 'wrapper')))).toMatchObject({
      state: 'approved',
    });

    const second = await fixture.keyferry('resume', '--json');
    expect(second.code, second.stderr).toBe(4);
    expect(lastJson(second)).toMatchObject({ state: 'waiting', summary: { migrated: 0, pending: 4 } });
    for (const name of ['deputy', 'custodian'])
      expect((await approve(fixture, name, await fixture.sign(name, 'arrived'))).code).toBe(0);
    const last = await fixture.keyferry('resume', '--json');
    expect(last.code, last.stderr).toBe(0);
    expect(lastJson(last)).toMatchObject({ state: 'done', summary: { migrated: 4, pending: 0 }, leftovers: [] });
    await expectMoved(fixture);
    const over = lastJson(await fixture.keyferry('status', '--json')).approvals as {
      state: string;
      approved: string[];
    }[];
    expect(over.map(({ state, approved }) => [state, approved])).toEqual([
      ['granted', ['auditor', 'custodian']],
      ['granted', ['deputy', 'custodian']],
    ]);
    const late = await fixture.keyferry('approval-request', fixture.run(), '--json');
    expect(late.code).toBe(2);
    expect(errorOf(late)).toMatchObject({ code: 'run-finished' });
  });

  // CI has this protection in "exits with 4 while approvals are missing, and continues on resume".
  soakTest('continues by itself with --wait when people approve in another process', async () => {
    const fixture = await aFixture();
    const { result } = startCli(['run', 'playbook.yaml', '--yes', '--json', '--wait'], { cwd: fixture.dir });
    const waitsFor = async (step: string): Promise<void> => {
      for (;;) {
        const status = await fixture.keyferry('status', '--json');
        if (status.code === 0) {
          const { state, owned, approvals } = lastJson(status) as {
            state: string;
            owned: boolean;
            approvals: { step: string; state: string }[];
          };
          if (state === 'waiting' && approvals.some((each) => each.step === step && each.state === 'waiting')) {
            expect(owned).toBe(true);
            return;
          }
        }
      }
    };
    await waitsFor('wrapper');
    const held = await fixture.keyferry('resume', fixture.run(), '--json');
    expect(held.code).toBe(6);
    const auditor = await fixture.sign('auditor', 'wrapper');
    expect(lastJson(await approve(fixture, 'auditor', auditor))).toMatchObject({
      approved: ['auditor'],
      state: 'waiting',
    });
    await refused(approve(fixture, 'auditor', auditor), 'auditor has already approved step wrapper');
    await refused(approve(fixture, 'custodian', auditor), /signature of auditor, not of custodian/);
    expect((await approve(fixture, 'custodian', await fixture.sign('custodian', 'wrapper'))).code).toBe(0);
    await waitsFor('arrived');
    for (const name of ['custodian', 'deputy']) {
      const taken = await approve(fixture, name, await fixture.sign(name, 'arrived'));
      expect(taken.code, taken.stderr).toBe(0);
    }
    const ended = await result;
    expect(ended.code, ended.stderr).toBe(0);
    expect(lastJson(ended)).toMatchObject({ state: 'done', summary: { migrated: 4 } });
    await expectMoved(fixture);
  });

  // CI has this protection in workflows/approval-runs.long.test.ts.
  soakTest('remembers who has signed when it is killed while it waits', async () => {
    const fixture = await aFixture();
    const { child, result } = startCli(['run', 'playbook.yaml', '--yes', '--json', '--wait'], { cwd: fixture.dir });
    await untilWaiting(fixture);
    expect((await approve(fixture, 'auditor', await fixture.sign('auditor', 'wrapper'))).code).toBe(0);
    child.kill('SIGKILL');
    await result;
    await refused(approve(fixture, 'auditor', 'auditor-wrapper.sig'), 'already');
    expect(lastJson(await approve(fixture, 'deputy', await fixture.sign('deputy', 'wrapper')))).toMatchObject({
      approved: ['auditor', 'deputy'],
      state: 'approved',
    });
    const resumed = await fixture.keyferry('resume', '--json');
    expect(resumed.code, resumed.stderr).toBe(4);
    expect(errorOf(resumed).message).toContain('step arrived waits');
  });

  // CI has this protection in "exits with 4 while approvals are missing, and continues on resume".
  soakTest('takes each of its rounds from a folder of its own, also after a kill', async () => {
    const fixture = await aFixture();
    const signRound = async (...names: readonly string[]): Promise<string> => {
      type Round = { folder: string; requests: Record<'approver' | 'file' | 'signature', string>[] };
      const { folder, requests } = lastJson(await fixture.keyferry('approve', '--json')) as Round;
      for (const { approver, file, signature } of requests.filter((each) => names.includes(each.approver))) {
        const text = readFileSync(join(fixture.dir, file), 'ascii');
        writeFileSync(join(fixture.dir, signature), person(approver).sign(text));
      }
      return folder;
    };
    const { child, result } = startCli(['run', 'playbook.yaml', '--yes', '--json', '--wait'], { cwd: fixture.dir });
    await untilWaiting(fixture);
    const first = await signRound('deputy');
    expect(lastJson(await fixture.keyferry('approve', '--json'))).toMatchObject({
      recorded: ['deputy'],
      folder: first,
    });
    child.kill('SIGKILL');
    await result;
    expect(await signRound('auditor', 'custodian')).toBe(first);
    expect(lastJson(await fixture.keyferry('approve', '--json'))).toMatchObject({
      state: 'approved',
      recorded: ['auditor'],
    });

    expect((await fixture.keyferry('resume')).code).toBe(4);
    expect((await fixture.keyferry('approve', first)).code).toBe(2);
    expect(await signRound('auditor', 'custodian')).not.toBe(first);
    expect((await fixture.keyferry('approve')).code).toBe(0);
    expect((await fixture.keyferry('resume')).code).toBe(0);
  });

  soakTest('takes the signatures for two steps that wait together', async () => {
    const fixture = await aFixture((playbook) =>
      playbook.replace(/^each:[\s\S]*/m, (each) => {
        let count = 0;
        return each.replaceAll(/^ {2}- /gm, (start) => (count++ < 2 ? `${start}approval: { quorum: 1 }\n    ` : start));
      }),
    );
    const { stdout } = await fixture.keyferry('run', 'playbook.yaml', '--yes');
    const commands = [...stdout.matchAll(/-sign custodian\.key -out (\S+) (\S+)/g)];
    expect(commands).toHaveLength(2);
    for (const [at, [, signature = '', file = '']] of commands.entries()) {
      writeFileSync(
        join(fixture.dir, signature),
        person('custodian').sign(readFileSync(join(fixture.dir, file), 'ascii')),
      );
      const { code, stderr } = await fixture.keyferry('approve');
      expect([code, stderr]).toEqual([at === 0 ? 4 : 0, '']);
    }
    expect((await fixture.keyferry('resume')).code).toBe(0);
  });

  soakTest('ends at once with 130 when it is interrupted while it waits', async () => {
    const fixture = await aFixture();
    const { child, result } = startCli(['run', 'playbook.yaml', '--yes', '--json', '--wait'], { cwd: fixture.dir });
    await untilWaiting(fixture);
    child.kill('SIGINT');
    expect((await result).code).toBe(130);
    expect(lastJson(await fixture.keyferry('status', '--json'))).toMatchObject({ state: 'paused', owned: false });
    expect((await fixture.keyferry('resume', '--json')).code).toBe(4);
    const cancelled = await fixture.keyferry('cancel', fixture.run(), '--yes', '--json');
    expect(lastJson(cancelled)).toMatchObject({ state: 'cancelled', leftovers: [] });
  });

  // CI has this protection in workflows/approval-runs.long.test.ts.
  soakTest('cleans up when another process cancels it while it waits', async () => {
    const fixture = await aFixture();
    const { result } = startCli(['run', 'playbook.yaml', '--yes', '--json', '--wait'], { cwd: fixture.dir });
    await untilWaiting(fixture);
    expect((await fixture.keyferry('cancel', fixture.run(), '--yes', '--json')).code).toBe(0);
    expect(lastJson(await result)).toMatchObject({ state: 'cancelled', leftovers: [] });
    expect(await fixture.migration.keys('cluster')).toEqual([]);
  });
});

describe('keyferry refuses a signature', () => {
  test('with the reason, and records nothing', async () => {
    const fixture = await aFixture();
    expect((await fixture.keyferry('run', 'playbook.yaml', '--yes', '--json')).code).toBe(4);
    const otherRun = fixture.run();
    const replayed = await fixture.sign('auditor', 'wrapper');
    cpSync(join(fixture.dir, replayed), join(fixture.dir, 'other-run.sig'));
    expect((await fixture.keyferry('cancel', otherRun, '--yes', '--json')).code).toBe(0);
    const over = await fixture.keyferry('approve', otherRun, '--as', 'auditor', '--signature', replayed, '--json');
    expect(errorOf(over)).toMatchObject({ code: 'run-finished' });

    // Run names contain the time in seconds, so the second run has to start in another second.
    await new Promise((resolve) => setTimeout(resolve, 1_100));
    expect((await fixture.keyferry('run', 'playbook.yaml', '--yes', '--json')).code).toBe(4);
    expect(fixture.run()).not.toBe(otherRun);
    await refused(
      approve(fixture, 'auditor', 'other-run.sig'),
      `approves step wrapper of run ${otherRun}, not of run ${fixture.run()}`,
    );

    const good = await fixture.sign('auditor', 'wrapper');
    const bytes = readFileSync(join(fixture.dir, good));
    writeFileSync(
      join(fixture.dir, 'altered.sig'),
      bytes.map((byte, at) => (at === 100 ? byte ^ 1 : byte)),
    );
    await refused(
      approve(fixture, 'auditor', 'altered.sig'),
      'was altered, or the signature belongs to another run or key',
    );
    await refused(approve(fixture, 'deputy', good), /signature of auditor, not of deputy/);
    await refused(approve(fixture, 'alcie', good), 'the devices file has no such approver');
    writeFileSync(join(fixture.dir, 'empty.sig'), '');
    await refused(approve(fixture, 'auditor', 'empty.sig'), 'empty or too long');
    const missing = await approve(fixture, 'auditor', 'none.sig');
    expect(missing.code).toBe(2);
    expect(errorOf(missing)).toMatchObject({ code: 'file-unreadable' });

    // Somebody replaces an approver's key with their own.
    const outsider = person('outsider');
    writeFileSync(join(fixture.dir, 'auditor.pem'), outsider.pem);
    writeFileSync(
      join(fixture.dir, 'outsider.sig'),
      outsider.sign(
        readFileSync(join(fixture.dir, 'to-sign', `approval-${fixture.run()}-wrapper-auditor.txt`), 'ascii'),
      ),
    );
    await refused(approve(fixture, 'auditor', 'outsider.sig'), 'the public key of auditor');
    writeFileSync(join(fixture.dir, 'auditor.pem'), person('auditor').pem);

    expect(lastJson(await fixture.keyferry('status', '--json')).approvals).toMatchObject([{ approved: [] }]);
    expect(lastJson(await approve(fixture, 'auditor', good))).toMatchObject({ approved: ['auditor'] });
    await refused(approve(fixture, 'auditor', good), 'already');
    // Signatures in base64 are accepted too, because they survive e-mail.
    const custodian = await fixture.sign('custodian', 'wrapper');
    writeFileSync(
      join(fixture.dir, 'custodian.b64'),
      `${readFileSync(join(fixture.dir, custodian)).toString('base64')}\n`,
    );
    expect(lastJson(await approve(fixture, 'custodian', 'custodian.b64'))).toMatchObject({
      approved: ['auditor', 'custodian'],
      state: 'approved',
    });
    await refused(approve(fixture, 'deputy', custodian), /signature of custodian, not of deputy/);
    await refused(
      await fixture.keyferry('approval-request', fixture.run(), '--json'),
      'does not wait for an approval now',
    );
  });

  test('that arrives too late, even after a new request', async () => {
    const fixture = await aFixture((text) =>
      approvalsAdded(text).replace('approval: { quorum: 2 }', 'approval: { quorum: 1, valid-for: 3s }'),
    );
    expect((await fixture.keyferry('run', 'playbook.yaml', '--yes', '--json')).code).toBe(4);
    const late = await fixture.sign('auditor', 'wrapper');
    const statement = readFileSync(
      join(fixture.dir, 'to-sign', `approval-${fixture.run()}-wrapper-auditor.txt`),
      'ascii',
    );
    await new Promise((resolve) =>
      setTimeout(resolve, Math.max(0, Date.parse(/expires: (\S+)/.exec(statement)?.[1] ?? '') - Date.now()) + 100),
    );
    await refused(approve(fixture, 'auditor', late), 'the request for step wrapper expired at');
    expect(lastJson(await fixture.keyferry('status', '--json'))).toMatchObject({ approvals: [{ state: 'expired' }] });
    expect((await fixture.keyferry('approval-request', fixture.run(), '--out', 'again', '--json')).code).toBe(0);
    expect(readFileSync(join(fixture.dir, 'again', `approval-${fixture.run()}-wrapper-auditor.txt`), 'ascii')).not.toBe(
      statement,
    );
    await refused(
      approve(fixture, 'auditor', late),
      /signs a request for step wrapper that expired at .* and was replaced/,
    );
  });

  soakTest('if the command line is wrong', async () => {
    const fixture = await aFixture();
    expect((await fixture.keyferry('run', 'playbook.yaml', '--yes', '--json')).code).toBe(4);
    const without = await fixture.keyferry('approve', fixture.run(), '--as', 'auditor', '--json');
    expect([without.code, errorOf(without).code]).toEqual([2, 'usage']);
    const unknown = await fixture.keyferry('approval-request', '20200101-000000-000000', '--json');
    expect([unknown.code, errorOf(unknown).code]).toEqual([2, 'run-unknown']);
    await refused(
      await fixture.keyferry('approval-request', fixture.run(), '--as', 'alcie', '--json'),
      'has no approver alcie',
    );
    writeFileSync(join(fixture.dir, `approval-${fixture.run()}-wrapper-auditor.txt`), 'mine');
    const kept = await fixture.keyferry('approval-request', fixture.run(), '--as', 'auditor', '--json');
    expect([kept.code, errorOf(kept).code]).toEqual([2, 'file-unreadable']);
    expect(readFileSync(join(fixture.dir, `approval-${fixture.run()}-wrapper-auditor.txt`), 'utf8')).toBe('mine');
  });
});

describe('a plan', () => {
  test('with fewer approvers than a step needs is blocked', async () => {
    const fixture = await aFixture((text) => approvalsAdded(text).replace('quorum: 2', 'quorum: 4'));
    const blocked = await fixture.keyferry('run', 'playbook.yaml', '--yes', '--json');
    expect(blocked.code).toBe(3);
    expect(errorOf(blocked)).toMatchObject({ code: 'plan-blocked' });
  });
});
