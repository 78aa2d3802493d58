/**
 * Tests quorum tokens with the administration tool. They are requested, signed by the openssl program, and used once.
 */
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { KeyDevice } from '../../../../../src/device/adapter.ts';
import type { KeyferryError } from '../../../../../src/primitives/errors/keyferry-error.ts';
import { Secret } from '../../../../../src/primitives/keys/secret.ts';
import type { SimulatedCluster } from '../../../../../src/simulators/cluster/cluster.ts';
import { simulatedTool } from '../../../../../src/simulators/cluster/tool/simulated-tool.ts';
import { administered, intent, perform, silentAfter } from '../../../../support/cloudhsm/cluster-administration.ts';
import { aCluster, nodeAt, PASSWORD } from '../../../../support/cloudhsm/cluster-fixtures.ts';
import { aCeremony, type Ceremony, OfficerTerminal } from '../../../../support/cloudhsm/quorum-officers.ts';

const password = new Secret('correct-horse');
const auditor = { username: 'auditor', role: 'crypto-user', password };

interface Scene {
  readonly cluster: SimulatedCluster;
  readonly device: KeyDevice;
  readonly ceremony: Ceremony;
  readonly terminal: OfficerTerminal;
  readonly token: Readonly<Record<string, unknown>>;
  readonly approve: Readonly<Record<string, unknown>>;
  /** Milliseconds since the epoch, for the cluster. */
  readonly time: { now: number };
}

/** Three officers with registered keys, two of whom must approve what concerns users. */
async function scene(): Promise<Scene> {
  const time = { now: Date.parse('2026-01-01T00:00:00Z') };
  const cluster = await aCluster({ clock: () => time.now });
  const ceremony = aCeremony();
  for (const name of Object.keys(ceremony.officers)) await registered(cluster, ceremony, name);
  const device = await administered(cluster);
  await perform(device, 'set-quorum-value', { service: 'user', value: 2 });
  return {
    cluster,
    device,
    ceremony,
    terminal: new OfficerTerminal(cluster, { login: PASSWORD, typed: 'correct-horse' }),
    time,
    token: { service: 'user', file: ceremony.tokenFile },
    approve: { service: 'user', token: ceremony.tokenFile, officers: ceremony.officers },
  };
}

async function registered(cluster: SimulatedCluster, ceremony: Ceremony, name: string): Promise<void> {
  const device = await administered(cluster, { admin: name });
  const file = `${ceremony.folder}/${name}.registration`;
  const publicKey = ceremony.officers[name] ?? '';
  const { outputs } = await perform(device, 'get-quorum-token', { service: 'registration', file });
  const approve = { service: 'registration', token: file, officers: { [name]: publicKey } };
  const waiting = await refusal(device.perform({ action: 'approve-quorum-token', args: approve }));
  expect(waiting.code).toBe('approval-waiting');
  ceremony.sign(name, String(outputs.to_sign), expectedFiles(waiting)[0] ?? '');
  const { approval } = (await perform(device, 'approve-quorum-token', approve)).outputs;
  await perform(device, 'register-quorum-key', { 'public-key': publicKey, token: approval });
}

const refusal = (call: Promise<unknown>): Promise<KeyferryError> =>
  call.then(
    () => Promise.reject(new Error('not refused')),
    (error: KeyferryError) => error,
  );

/** The files that the hint asks for. */
const expectedFiles = ({ hint }: KeyferryError): string[] => hint.match(/\S+\.sig/g) ?? [];

/** The signature file of that officer, as the waiting run asks for it. */
async function signatureFile({ device, approve }: Scene, officer: string): Promise<string> {
  const waiting = await refusal(perform(device, 'approve-quorum-token', approve));
  const file = expectedFiles(waiting).find((each) => each.endsWith(`.${officer}.sig`));
  if (file === undefined) throw new Error(`${officer} is not asked: ${waiting.hint}`);
  return file;
}

/** Officer1 requests a token in a session that stays open, with the commands that the waiting run shows. */
async function request({ device, token, terminal }: Scene): Promise<void> {
  await terminal.follow(await refusal(perform(device, 'get-quorum-token', token)));
  await perform(device, 'get-quorum-token', token);
}

/** Two officers have signed. Returns the signed token file. */
async function approved(at: Scene): Promise<unknown> {
  await request(at);
  await sign(at, 'officer1');
  await sign(at, 'officer2');
  return (await perform(at.device, 'approve-quorum-token', at.approve)).outputs.approval;
}

async function sign(at: Scene, officer: string): Promise<void> {
  at.ceremony.sign(officer, `${at.ceremony.tokenFile}.to-sign`, await signatureFile(at, officer));
}

describe('a quorum of officers', () => {
  it('creates a user with two signatures, in the session of the officer who requested the token', async () => {
    const at = await scene();
    const { cluster, device, token, approve, terminal } = at;
    const without = await refusal(perform(device, 'create-user', auditor));
    expect(without).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect(without.message).toContain('Quorum approval is required for this operation');

    const asked = await refusal(perform(device, 'get-quorum-token', token));
    expect(asked).toMatchObject({ code: 'approval-waiting', outcome: 'not-applied', exitCode: 4 });
    expect(asked.hint.split('\n').map((line) => line.trim())).toEqual([
      'In a session of officer1 that stays open until the end of the run:',
      'cloudhsm-cli interactive',
      'login --username officer1 --role admin',
      `quorum token-sign generate --service user --token ${token.file}`,
    ]);
    await terminal.follow(asked);
    expect((await perform(device, 'get-quorum-token', token)).outputs).toEqual({
      token: token.file,
      to_sign: `${token.file}.to-sign`,
    });
    await sign(at, 'officer1');
    const half = await refusal(perform(device, 'approve-quorum-token', approve));
    expect(half).toMatchObject({ code: 'approval-waiting', outcome: 'not-applied', exitCode: 4 });
    expect(half.message).toContain('1 of 2 signatures');
    expect(half.message).toMatch(/the token ends at \d{4}-\d\d-\d\dT\d\d:\d\dZ/);
    const second = await signatureFile(at, 'officer2');
    await sign(at, 'officer2');
    // E-mail programs and web forms take signatures as text.
    writeFileSync(second, `${readFileSync(second).toString('base64').replaceAll(/.{64}/g, '$&\n')}\n`);
    const { approval } = (await perform(device, 'approve-quorum-token', approve)).outputs;
    expect((await perform(device, 'list-quorum-tokens')).outputs.tokens).toEqual(['officer1 user 0/2 600 s']);

    const call = await intent(device, 'create-user', { ...auditor, approval });
    const waiting = await refusal(device.perform(call));
    // The officer can create the user at any time, so the result of the call is open.
    expect(waiting).toMatchObject({ code: 'approval-waiting', outcome: 'unknown', exitCode: 4 });
    expect(waiting.hint).toBe(
      `In the open session of officer1, with the new password at its prompt:\n  user create --username auditor --role crypto-user --approval ${approval}`,
    );
    await expect(device.reconcile(call, null)).rejects.toMatchObject({ code: 'approval-waiting' });
    await terminal.follow(waiting);
    expect((await device.perform(call)).outputs).toEqual({ user: 'auditor' });
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'done', outputs: { user: 'auditor' } });
    for (const node of cluster.nodes) expect(node.users().map((user) => user.name)).toContain('auditor');
    expect((await perform(device, 'list-quorum-tokens')).outputs.tokens).toEqual([]);

    const again = { username: 'custodian', role: 'crypto-user', password, approval };
    await expect(perform(device, 'create-user', again)).rejects.toMatchObject({
      code: 'quorum-token-ended',
      outcome: 'not-applied',
    });
    for (const node of cluster.nodes) expect(node.users().map((user) => user.name)).not.toContain('custodian');
  });

  it('never logs in as the officer whose session is open, and says how long a token can be signed', async () => {
    const at = await scene();
    const { cluster, terminal, token } = at;
    const users = new Set<string | undefined>();
    const simulated = simulatedTool(cluster);
    const device = await administered(cluster, {
      tool: {
        run: (args, options) => {
          users.add(options.login?.pin.reveal().split(':')[0]);
          return simulated.run(args, options);
        },
      },
    });
    const asked = await refusal(perform(device, 'get-quorum-token', token));
    expect(asked.message).toContain('a quorum token for user, which ends after 10 minutes');
    await terminal.follow(asked);
    await perform(device, 'get-quorum-token', token);
    await sign(at, 'officer1');
    await sign(at, 'officer2');
    const { approval } = (await perform(device, 'approve-quorum-token', at.approve)).outputs;
    const call = await intent(device, 'create-user', { ...auditor, approval });
    await terminal.follow(await refusal(device.perform(call)));
    await device.perform(call);
    expect([...users]).toEqual([undefined, 'user4']);
  });

  it('asks for a new token if the officer has closed the session', async () => {
    const at = await scene();
    const { device, approve, terminal, token } = at;
    const approval = await approved(at);
    await terminal.close();
    await expect(perform(device, 'create-user', { ...auditor, approval })).rejects.toMatchObject({
      code: 'quorum-token-ended',
      outcome: 'not-applied',
    });
    const asked = await refusal(perform(device, 'approve-quorum-token', approve));
    expect(asked.message).toContain('the earlier token has ended, so officer1 must request a quorum token for user');
    await terminal.follow(asked);
    const renewed = await refusal(perform(device, 'approve-quorum-token', approve));
    expect(renewed.message).toContain('0 of 2 signatures');
    expect(renewed.message.match(/signs an earlier token/g)).toHaveLength(2);
    expect(existsSync(String(token.file))).toBe(true);
  });

  it('keeps the documented form of the token file, with the service and the role of each officer', async () => {
    const at = await scene();
    const approval = String(await approved(at));
    const before = JSON.parse(readFileSync(at.ceremony.tokenFile, 'utf8'));
    expect(before).toMatchObject({ version: '2.0', service: 'user-management', signatures: [] });
    const signature = expect.stringMatching(/^[A-Za-z0-9+/]{342}==$/);
    expect(JSON.parse(readFileSync(approval, 'utf8'))).toEqual({
      ...before,
      signatures: ['officer1', 'officer2'].map((username) => ({ username, role: 'admin', signature })),
    });
  });

  it('refuses an altered, a foreign and a repeated signature, each with its reason', async () => {
    const at = await scene();
    const { device, approve, ceremony } = at;
    await request(at);
    const [one, two] = [await signatureFile(at, 'officer1'), await signatureFile(at, 'officer2')];
    ceremony.sign('officer1', `${ceremony.tokenFile}.to-sign`, one);
    ceremony.sign('admin', `${ceremony.tokenFile}.to-sign`, two);
    const foreign = await refusal(perform(device, 'approve-quorum-token', approve));
    expect(foreign).toMatchObject({ code: 'approval-waiting' });
    expect(foreign.message).toContain(`${two} is not a signature of this token by officer2`);

    const bytes = readFileSync(one);
    bytes[0] = (bytes[0] ?? 0) ^ 1;
    writeFileSync(one, bytes);
    const altered = await refusal(perform(device, 'approve-quorum-token', approve));
    expect(altered.message).toContain('0 of 2 signatures');
    expect(altered.message).toContain(`${one} is not a signature of this token by officer1`);

    ceremony.sign('officer1', `${ceremony.tokenFile}.to-sign`, one);
    const { officer1 = '' } = ceremony.officers;
    const twice = { ...approve, officers: { officer1, other: officer1 } };
    const doubled = await refusal(perform(device, 'approve-quorum-token', twice));
    expect(doubled.message).toContain('other has the same key as another officer');
  });

  it('asks for a new token when the first has expired, and refuses signatures of the first', async () => {
    const at = await scene();
    const { device, approve, ceremony, time, terminal } = at;
    await request(at);
    await sign(at, 'officer1');
    await sign(at, 'officer2');
    const before = readFileSync(ceremony.tokenFile, 'utf8');
    time.now += 601_000;
    await terminal.follow(await refusal(perform(device, 'approve-quorum-token', approve)));
    const renewed = await refusal(perform(device, 'approve-quorum-token', approve));
    expect(renewed).toMatchObject({ code: 'approval-waiting' });
    expect(renewed.message.match(/signs an earlier token/g)).toHaveLength(2);
    expect(readFileSync(ceremony.tokenFile, 'utf8')).not.toBe(before);

    // Renaming the old signature file for the new token does not help.
    const [wanted = ''] = expectedFiles(renewed);
    const old = readdirSync(ceremony.folder).find((name) => name.endsWith('.officer1.sig'));
    renameSync(`${ceremony.folder}/${old}`, wanted);
    const replayed = await refusal(perform(device, 'approve-quorum-token', approve));
    expect(replayed.message).toContain(`${wanted} is not a signature of this token by officer1`);
    ceremony.sign('officer1', `${ceremony.tokenFile}.to-sign`, wanted);
    await sign(at, 'officer2');
    const { approval } = (await perform(device, 'approve-quorum-token', approve)).outputs;
    const call = await intent(device, 'create-user', { ...auditor, approval });
    await terminal.follow(await refusal(device.perform(call)));
    expect((await device.perform(call)).outputs).toEqual({ user: 'auditor' });
  });

  it('reports an approved token that has expired before the change, whatever the change is', async () => {
    const at = await scene();
    const { device, time, cluster } = at;
    const approval = await approved(at);
    time.now += 601_000;
    for (const [action, args] of [
      ['create-user', auditor],
      ['delete-user', { username: 'user5', role: 'crypto-user' }],
      ['set-quorum-value', { service: 'user', value: 3 }],
    ] as const) {
      await expect(perform(device, action, { ...args, approval })).rejects.toMatchObject({
        code: 'quorum-token-ended',
        outcome: 'not-applied',
        message: expect.stringContaining('has ended or was used'),
      });
    }
    expect(
      nodeAt(cluster, 0)
        .users()
        .map((user) => user.name),
    ).not.toContain('auditor');
  });

  it('deletes a user in the session of the officer, and refuses a name that nobody has', async () => {
    const at = await scene();
    const { device, terminal, cluster } = at;
    const approval = await approved(at);
    const nobody = { username: 'user55', role: 'crypto-user', approval };
    await expect(perform(device, 'delete-user', nobody)).rejects.toMatchObject({ code: 'device-refused' });
    const call = { action: 'delete-user', args: { username: 'user5', role: 'crypto-user', approval } };
    await terminal.follow(await refusal(device.perform(call)));
    await device.perform(call);
    for (const node of cluster.nodes) expect(node.users().map((user) => user.name)).not.toContain('user5');
  });

  it('leaves a new password to a person, because nothing shows which password is valid', async () => {
    const at = await scene();
    const { device, terminal, cluster } = at;
    const approval = await approved(at);
    const call = { action: 'change-password', args: { username: 'user5', role: 'crypto-user', password, approval } };
    await terminal.follow(await refusal(device.perform(call)));
    await expect(device.perform(call)).rejects.toMatchObject({ code: 'device-refused', outcome: 'unknown' });
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'ambiguous' });
    nodeAt(cluster, 0).login('CU', 'user5', 'correct-horse').logout();
  });

  it('uses the token of the open session, and waits until its file is here', async () => {
    const at = await scene();
    const { device, token, ceremony, cluster } = at;
    await request(at);
    const first = readFileSync(ceremony.tokenFile, 'utf8');
    await perform(device, 'get-quorum-token', token);
    expect(readFileSync(ceremony.tokenFile, 'utf8')).toBe(first);
    expect(nodeAt(cluster, 0).quorumTokens()).toHaveLength(1);
    const elsewhere = { ...token, file: `${ceremony.folder}/other.token` };
    const waiting = await refusal(perform(device, 'get-quorum-token', elsewhere));
    expect(waiting).toMatchObject({ code: 'approval-waiting', hint: expect.stringContaining(elsewhere.file) });
    expect(waiting.message).toContain('its file is missing here');
  });

  it('reconciles a lost answer of a registration by asking again', async () => {
    const { cluster, ceremony } = await scene();
    const tool = silentAfter(simulatedTool(cluster), 'quorum token-sign generate');
    const device = await administered(cluster, { tool });
    const file = `${ceremony.folder}/again.registration`;
    const call = { action: 'get-quorum-token', args: { service: 'registration', file } };
    await expect(device.perform(call)).rejects.toMatchObject({ outcome: 'not-applied' });
    expect(await device.reconcile(call, null)).toEqual({ state: 'absent' });
    expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual({
      version: '2.0',
      tokens: [{ approval_data: expect.any(String), unsigned: expect.any(String), signed: '' }],
    });
  });

  it('refuses a file that is not a token', async () => {
    const at = await scene();
    const { device, ceremony } = at;
    const approve = { ...at.approve, service: 'registration' };
    for (const text of ['', '{}', '{"version":"2.0","approval_data":"AAAA","token":"AAAA","signatures":[]}']) {
      writeFileSync(ceremony.tokenFile, text);
      await expect(perform(device, 'approve-quorum-token', approve)).rejects.toMatchObject({ code: 'file-unreadable' });
    }
  });
});

describe('set-quorum-value', () => {
  it('needs no approval the first time only, and cannot exceed the number of officers', async () => {
    const { device } = await scene();
    const change = { action: 'set-quorum-value', args: { service: 'user', value: 3 } };
    await expect(device.perform(change)).rejects.toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect(await device.reconcile(change, null)).toEqual({ state: 'absent' });
    const before = { action: 'set-quorum-value', args: { service: 'user', value: 2 } };
    expect(await device.reconcile(before, null)).toMatchObject({ state: 'done' });
    await expect(perform(device, 'set-quorum-value', { service: 'quorum', value: 8 })).rejects.toMatchObject({
      outcome: 'not-applied',
    });
  });
});

describe('register-quorum-key', () => {
  it('can be reconciled for a first key, but needs a person for a second key', async () => {
    const cluster = await aCluster();
    const ceremony = aCeremony(['officer1']);
    const device = await administered(cluster);
    const args = { 'public-key': '/keys/officer1.pem', token: '/tokens/registration.json' };
    const first = await intent(device, 'register-quorum-key', args);
    expect(await device.reconcile(first, null)).toEqual({ state: 'absent' });
    await registered(cluster, ceremony, 'officer1');
    expect(await device.reconcile(first, null)).toMatchObject({ state: 'done', outputs: { user: 'officer1' } });
    const second = await intent(device, 'register-quorum-key', args);
    expect(await device.reconcile(second, null)).toMatchObject({ state: 'ambiguous' });
  });
});
