/**
 * Tests the playbook quorum-create-user when officers sign late, sign again, or do not sign. The openssl program signs
 * the requests of the run.
 *
 * CI has this kind of test in approval-runs.long.test.ts and playbook-runs.long.test.ts.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { Secret } from '../../src/primitives/keys/secret.ts';
import { openCluster } from '../../src/simulators/cluster/open-cluster.ts';
import type { RunResult } from '../../src/workflows/engine.ts';
import { lastJson } from '../support/cli/built-cli.ts';
import { intent } from '../support/cloudhsm/cluster-administration.ts';
import { ClusterFixture } from '../support/cloudhsm/cluster-run-fixture.ts';
import { aCeremony, type Ceremony, OfficerAtTerminal } from '../support/cloudhsm/quorum-officers.ts';
import { PlaybookFixture, prepareQuorum } from '../support/playbooks/playbook-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { errorOf } from '../support/secrets/canary-refusals.ts';

const PASSWORD = 'correct-horse';

/** Longer than the validity of a token, in milliseconds. */
const TOKEN_ENDED_MS = 601_000;

afterEach(() => {
  vi.useRealTimers();
});

function aFixture(ceremony: Ceremony, tokenFile: (fixture: ClusterFixture) => string): ClusterFixture {
  const inputs: Record<string, string> = {
    username: 'auditor',
    role: 'crypto-user',
    officers: join(ceremony.folder, 'officers'),
    officer1_key: ceremony.officers.officer1 ?? '',
    officer2_key: ceremony.officers.officer2 ?? '',
  };
  const fixture = new ClusterFixture({
    playbook: 'quorum-create-user.yaml',
    roles: { cluster: { user: 'crypto_user3', admin: 'officer1' } },
    inputs,
    secrets: { password: new Secret(PASSWORD) },
  });
  inputs.token_file = tokenFile(fixture);
  return fixture;
}

/** Registers the keys of both officers. Afterwards, changes to users need two approvals. */
async function wantQuorum(fixture: ClusterFixture, ceremony: Ceremony): Promise<void> {
  for (const name of ['officer1', 'officer2']) {
    const { device } = await fixture.open('setup', { user: 'crypto_user3', admin: name });
    const file = join(ceremony.folder, `${name}.registration`);
    const publicKey = ceremony.officers[name] ?? '';
    const call = (action: string, args: Readonly<Record<string, unknown>>) =>
      intent(device, action, args).then((intended) => device.perform(intended));
    await call('get-quorum-token', { service: 'registration', file });
    const approve = { service: 'registration', token: file, officers: { [name]: publicKey } };
    await call('approve-quorum-token', approve).catch((error: KeyferryError) => help(ceremony, error));
    const { approval } = (await call('approve-quorum-token', approve)).outputs;
    await call('register-quorum-key', { 'public-key': publicKey, token: approval });
    if (name === 'officer2') await call('set-quorum-value', { service: 'user', value: 2 });
    await device.close();
  }
}

/**
 * Does what the run asks for: the officer types commands, or every officer who is asked signs with the command that the
 * error shows.
 */
async function help(ceremony: Ceremony, error: Pick<KeyferryError, 'code' | 'hint'>, officer?: OfficerAtTerminal) {
  expect(error.code).toBe('approval-waiting');
  if ((await officer?.follow(error)) === true) return;
  const [, toSign = ''] = /-out \S+ (\S+\.to-sign)/.exec(error.hint) ?? [];
  for (const file of error.hint.match(/[^\s,()]+\.sig/g) ?? []) {
    const name = /\.([a-z0-9]+)\.sig$/.exec(file)?.[1] ?? '';
    ceremony.sign(name, toSign, file);
  }
}

const officerAt = (fixture: ClusterFixture): OfficerAtTerminal =>
  new OfficerAtTerminal(join(fixture.dir, 'cluster'), { login: 'simulated-password', typed: PASSWORD });

/** Resumes the run, and does what it asks for, until it is over. */
async function toTheEnd(
  fixture: ClusterFixture,
  ceremony: Ceremony,
  officer: OfficerAtTerminal,
  begun: RunResult,
): Promise<RunResult> {
  let result = begun;
  for (let waits = 0; result.exitCode === 4; waits += 1) {
    if (waits > 8 || result.error === null) throw new Error(`still waiting: ${result.error?.message}`);
    await help(ceremony, result.error, officer);
    result = await fixture.resume(begun.run);
  }
  return result;
}

async function expectOneUser(fixture: ClusterFixture, run: string): Promise<void> {
  await expectMade(fixture);
  expect(await fixture.applied(run)).toEqual(['token', 'approved', 'user']);
}

async function expectMade(fixture: ClusterFixture): Promise<void> {
  const cluster = await openCluster({
    stateDir: join(fixture.dir, 'cluster'),
    nodes: [],
    users: [],
    hsmType: 'unlimited',
  });
  try {
    for (const node of cluster.nodes) {
      // Ids 1 to 7 are admin, the appliance user, two officers and three crypto users. So nobody was created before
      // auditor.
      expect(node.users().filter((user) => user.name === 'auditor')).toMatchObject([{ id: 8, type: 'CU' }]);
      expect(node.users()).toHaveLength(8);
      // The only token was used up by this operation.
      expect(node.quorumTokens()).toEqual([]);
      node.login('CU', 'auditor', PASSWORD).logout();
    }
    expect(cluster.syncCheck()).toEqual([]);
  } finally {
    await cluster.close();
  }
}

/** A run that has a token, and waits for signatures. */
async function waitingForSignatures() {
  const ceremony = aCeremony(['officer1', 'officer2']);
  const fixture = aFixture(ceremony, ({ dir }) => join(dir, 'user.token'));
  await wantQuorum(fixture, ceremony);
  const officer = officerAt(fixture);
  const begun = await fixture.run();
  expect(begun.error?.message).toContain('officer1 must request a quorum token for user');
  await officer.follow(begun.error ?? { hint: '' });
  const waiting = await fixture.resume(begun.run);
  expect(waiting.error?.message).toContain('0 of 2 signatures');
  return { ceremony, fixture, officer, run: begun.run, waiting };
}

describe('quorum-create-user', () => {
  it('waits again if nobody has signed', async () => {
    const { fixture, run } = await waitingForSignatures();
    const again = await fixture.resume(run);
    expect(again).toMatchObject({ exitCode: 4, error: { code: 'approval-waiting' } });
    expect(again.error?.message).toContain('0 of 2 signatures');
    expect(await fixture.applied(run)).toEqual(['token']);
  });

  // In CI, crashes.long.test.ts kills this playbook.
  soakTest('continues after a crash at any moment, with another token and new signatures', async () => {
    const ceremony = aCeremony(['officer1', 'officer2']);
    const fixture = aFixture(ceremony, ({ dir }) => join(dir, 'user.token'));
    await wantQuorum(fixture, ceremony);
    const officer = officerAt(fixture);
    const whole = await toTheEnd(fixture, ceremony, officer, await fixture.run());
    expect(whole).toMatchObject({ state: 'done', exitCode: 0, leftovers: [], error: null });
    await officer.leave();
    await expectOneUser(fixture, whole.run);
    let renewed = 0;
    for (const image of await fixture.develop(whole.run)) {
      image.restore();
      const wasSigned = readdirSync(fixture.dir).filter((name) => name.endsWith('.sig'));
      vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + TOKEN_ENDED_MS });
      const begun = await fixture.resume(image.run).catch((error: KeyferryError) => error);
      if (begun instanceof KeyferryError) {
        expect(begun.code).toBe('run-finished');
      } else {
        if (begun.exitCode === 4 && wasSigned.length > 0) renewed += 1;
        const result = await toTheEnd(fixture, ceremony, officer, begun);
        expect(result, image.name).toMatchObject({ state: 'done', exitCode: 0, leftovers: [], error: null });
      }
      await officer.leave();
      vi.useRealTimers();
      await expectMade(fixture);
    }
    // The run is stopped with signatures, with an approved token, and while the officer creates the user.
    expect(renewed).toBeGreaterThan(4);
  });

  it('keeps waiting with --wait, and continues when the officer has created the user', async () => {
    const { ceremony, fixture, officer, run } = await waitingForSignatures();
    const told: string[] = [];
    const result = await fixture.resume(run, (notice) => {
      told.push(notice);
      const [, file = '', toSign = ''] = /-out (\S+) (\S+\.to-sign)/.exec(notice) ?? [];
      if (file !== '') ceremony.sign(/\.([a-z0-9]+)\.sig$/.exec(file)?.[1] ?? '', toSign, file);
      if (notice.startsWith('  user create'))
        void officer.follow({ hint: `In the open session of officer1:\n${notice}` });
    });
    expect(told.filter((notice) => notice.includes('of 2 signatures'))).toEqual([
      expect.stringContaining('0 of 2 signatures'),
      expect.stringContaining('1 of 2 signatures'),
    ]);
    expect(result).toMatchObject({ state: 'done', exitCode: 0, error: null });
    await expectOneUser(fixture, run);
  });

  it('can be interrupted while it waits, without any change', async () => {
    const { ceremony, fixture, officer, run } = await waitingForSignatures();
    const stopped = await fixture.resume(run, (_notice, handle) => handle.interrupt());
    expect(stopped).toMatchObject({ state: 'paused', exitCode: 130, error: { code: 'interrupted' } });
    expect(await fixture.applied(run)).toEqual(['token']);
    const result = await toTheEnd(fixture, ceremony, officer, await fixture.resume(run));
    expect(result).toMatchObject({ state: 'done', exitCode: 0 });
    await expectOneUser(fixture, run);
  });

  it('can be interrupted while the officer creates the user, and sees the user afterwards', async () => {
    const { ceremony, fixture, officer, run, waiting } = await waitingForSignatures();
    await help(ceremony, waiting.error ?? { code: 'interrupted', hint: '' });
    const stopped = await fixture.resume(run, (_notice, handle) => handle.interrupt());
    expect(stopped).toMatchObject({ state: 'paused', exitCode: 130, error: { code: 'interrupted' } });
    const again = await fixture.resume(run);
    expect(again).toMatchObject({ exitCode: 4, error: { code: 'approval-waiting', outcome: 'unknown' } });
    await officer.follow(again.error ?? { hint: '' });
    expect(await fixture.resume(run)).toMatchObject({ state: 'done', exitCode: 0, leftovers: [] });
    await expectOneUser(fixture, run);
  });

  it('names what an officer can still do when the run is cancelled', async () => {
    const fixture = new PlaybookFixture();
    await prepareQuorum(fixture);
    const secrets = ['-i', 'password=env:NEW_PASSWORD'];
    const officer = new OfficerAtTerminal(join(fixture.dir, 'simulated/users-cluster'), {
      login: 'simulated-password',
      typed: PASSWORD,
    });
    let result = await fixture.keyferry(
      'run',
      'quorum-create-user.yaml',
      '--yes',
      '--json',
      '-i',
      'username=auditor',
      ...secrets,
    );
    for (let waits = 0; waits < 2; waits += 1) {
      const error = errorOf(result) as Pick<KeyferryError, 'code' | 'hint'>;
      if (!(await officer.follow(error))) fixture.sign(error.hint);
      result = await fixture.keyferry('resume', '--json', ...secrets);
    }
    expect(errorOf(result)).toMatchObject({ outcome: 'unknown', hint: expect.stringContaining('user create') });
    const cancelled = await fixture.keyferry('cancel', '--yes', '--json');
    expect(lastJson(cancelled)).toMatchObject({
      state: 'cancelled',
      leftovers: [
        {
          reason: expect.stringMatching(
            /^the run no longer needs this, but it can still happen: .*create the crypto-user auditor/,
          ),
        },
      ],
    });
  });
});
