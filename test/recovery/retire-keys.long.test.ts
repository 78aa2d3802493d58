/**
 * Retires keys on devices that refuse to change them, lose their answers, or have changed since the plan. No key may
 * end up half retired.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { USAGE_ATTRIBUTES } from '../../src/primitives/keys/key-record.ts';
import { lastJson } from '../support/cli/built-cli.ts';
import { aFixtureWithKeys, changeKey } from '../support/engine/fixture-changes.ts';
import { tracesIn } from '../support/engine/run-end.ts';
import {
  atDay,
  filesUnder,
  PlaybookFixture,
  prepareRetirement,
  REENCRYPTING,
  RETIREMENT,
} from '../support/playbooks/playbook-fixture.ts';
import { withKeyToRetire } from '../support/playbooks/playbook-runs.ts';
import { errorOf } from '../support/secrets/canary-refusals.ts';

const [STOP_ENCRYPTING, STOP_DECRYPTING] = RETIREMENT;
const DESTROY = 'retire-keys-3-destroy.yaml';

async function prepared(stages = 0): Promise<PlaybookFixture> {
  const fixture = new PlaybookFixture();
  await prepareRetirement(fixture, { stages });
  return fixture;
}

/** The objects on the old device with all attributes, read from its state folder. */
const keysOf = async (fixture: PlaybookFixture) =>
  (await tracesIn(fixture)).filter(({ name }) => name.includes('simulated/source'));

/** Changes a setting of the old device. */
function change(fixture: PlaybookFixture, setting: string): void {
  const text = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  fixture.write('devices.yaml', text.replace('state: simulated/source', `state: simulated/source\n    ${setting}`));
}

const reasonsOf = async (fixture: PlaybookFixture, ...args: string[]): Promise<readonly (string | null)[]> =>
  (lastJson(await fixture.keyferry('plan', ...args, '--json')).items as { reason: string | null }[]).map(
    ({ reason }) => reason,
  );

it('the plan finds a device that disables no use', async () => {
  const fixture = await prepared();
  change(fixture, 'defects: [fixed-usage]');
  expect(await reasonsOf(fixture, STOP_ENCRYPTING)).toEqual(Array(2).fill(expect.stringMatching(/switch-off: false/)));
});

it('a device that cannot enable a use again fails with the throw-away key, so no real key is changed', async () => {
  const message = /source disabled the usage of the throw-away key, but not on again; no real key was changed/;
  const fixture = await prepared();
  const before = await keysOf(fixture);
  change(fixture, 'defects: [one-way-usage]');
  const refused = await fixture.keyferry('run', STOP_ENCRYPTING, '--yes', '--json');
  expect(errorOf(refused)).toMatchObject({ code: 'canary-failed', message: expect.stringMatching(message) });
  expect(lastJson(refused)).toMatchObject({ state: 'failed', summary: { migrated: 0, pending: 2 }, leftovers: [] });
  expect(await keysOf(fixture)).toEqual(before);
});

it('a cluster without the vendor’s tool blocks the plan and names what is left to do', async () => {
  const fixture = await prepared();
  const cluster = '  cluster: { adapter: cloudhsm, driver: simulated, state: state/cluster }\n';
  fixture.write(
    'devices.yaml',
    readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8').replace('devices:\n', `devices:\n${cluster}`),
  );
  await fixture.fill('cluster', 1, 0);
  const args = [STOP_ENCRYPTING, '--device', 'source=cluster', '-i', 'without_successor=true'];
  expect(await reasonsOf(fixture, ...args)).toEqual([
    expect.stringMatching(
      /cannot change the usage of an existing key .*; disable encrypt and wrap with cloudhsm-cli key set-attribute/,
    ),
  ]);
});

it('the tool of CloudHSM disables keys and on again, but only for their owner', async () => {
  const fixture = new PlaybookFixture();
  await withKeyToRetire(fixture);
  const inputs = ['-i', 'prefix=old', '-i', 'without_successor=true'];
  const uses = async (): Promise<string> => {
    const [key] = await fixture.keys('source');
    return USAGE_ATTRIBUTES.filter((name) => Object(key).attributes[name] === true)
      .sort()
      .join(' ');
  };
  const before = await uses();
  expect(await reasonsOf(fixture, STOP_ENCRYPTING, '--device', 'source=guest', ...inputs)).toEqual([
    expect.stringMatching(/belongs to crypto_user3, not to crypto_user4, and only its owner may change it/),
  ]);
  const first = await fixture.json('run', STOP_ENCRYPTING, '--yes', ...inputs);
  expect(await uses()).toBe('decrypt unwrap verify');
  const second = await fixture.json('run', STOP_DECRYPTING, '--yes', ...inputs);
  expect(await uses()).toBe('');
  for (const { run } of [second, first]) await fixture.json('rollback', String(run), '--yes');
  expect(await uses()).toBe(before);
});

it('a key that can never be changed is blocked, with what is left to do', async () => {
  const fixture = await prepared();
  fixture.write(
    'make.yaml',
    `keyferry: 1
playbook: make
title: Make a key that cannot be changed
devices: { source: pkcs11 }
prepare:
  - do: source.generate-key
    with: { type: aes, bits: 256, label: fixed, attributes: { modifiable: false } }
`,
  );
  await fixture.json('run', 'make.yaml', '--yes');
  expect(await reasonsOf(fixture, STOP_ENCRYPTING, '-i', 'prefix=fixed', '-i', 'without_successor=true')).toEqual([
    expect.stringMatching(/CKA_MODIFIABLE is false.*; keyferry retire takes such a key with the statement "unused"/),
  ]);
});

it('a retired key does not count as a successor', async () => {
  const fixture = await prepared();
  const retired = ['-i', 'without_successor=true', '--device', 'source=target'];
  await fixture.json('run', STOP_ENCRYPTING, '--yes', ...retired);
  expect(await reasonsOf(fixture, STOP_ENCRYPTING)).toEqual(
    Array(2).fill(expect.stringMatching(/its successor on target cannot encrypt, sign, wrap/)),
  );
  await fixture.json('run', STOP_DECRYPTING, '--yes', ...retired);
  expect(await reasonsOf(fixture, STOP_ENCRYPTING)).toEqual(
    Array(2).fill(expect.stringMatching(/no usable successor/)),
  );
});

it('a run that retired keys has nothing to verify, and its report says what it did', async () => {
  const fixture = await prepared();
  const { run } = await fixture.json('run', STOP_ENCRYPTING, '--yes');
  const verified = await fixture.keyferry('verify', String(run), '--json');
  expect([verified.code, errorOf(verified).message]).toEqual([
    2,
    expect.stringContaining('retired keys and moved none'),
  ]);
  const text = (await fixture.keyferry('report', '--format', 'html')).stdout;
  for (const words of ['2 of 2 keys were limited to decrypting, and nothing failed.', 'No key was moved'])
    expect(text).toContain(words);
});

it('the runs that later plans depend on are never pruned', async () => {
  const fixture = await prepared(2);
  for (const label of ['one', 'two']) {
    const step = `{ do: target.generate-key, with: { type: aes, bits: 256, label: ${label} } }`;
    fixture.write('other.yaml', `keyferry: 1\nplaybook: other\ndevices: { target: pkcs11 }\nprepare:\n  - ${step}\n`);
    await fixture.json('run', 'other.yaml', '--yes');
  }
  expect((await fixture.json('runs', 'prune', '--keep', '1', '--yes')).pruned).toHaveLength(1);
  const { runs } = (await fixture.json('runs')) as { runs: readonly { playbook: string }[] };
  // Both retirements begin at the same time, because the clock stands still. So their order is random.
  expect(runs.map(({ playbook }) => playbook).sort()).toEqual([
    'other',
    'replace-keys',
    'retire-keys-1-stop-encrypting',
    'retire-keys-2-stop-decrypting',
  ]);
});

it('a lost reply is reconciled by a look at the key', async () => {
  const fixture = await prepared();
  const before = await keysOf(fixture);
  // The first call is the trial of the plan, and the next two disable the canary and on.
  change(fixture, 'faults: [{ call: C_SetAttributeValue, kind: lost-reply, nth: 4 }]');
  const { summary, run } = await fixture.json('run', STOP_ENCRYPTING, '--yes', '--concurrency', '1');
  expect(summary).toMatchObject({ migrated: 2, failed: 0, needsAttention: 0 });
  await fixture.json('rollback', String(run), '--yes');
  expect(await keysOf(fixture)).toEqual(before);
});

it('a key that somebody has enabled again is not destroyed, not even by an earlier plan', async () => {
  const fixture = await prepared(2);
  const args = [DESTROY, '-i', 'elsewhere=nothing'];
  expect(await reasonsOf(fixture, ...args)).toEqual([null, null]);
  await fixture.json('plan', ...args, '--out', 'destroy.plan');
  fixture.write(
    'switch-on.yaml',
    `keyferry: 1
playbook: switch-on
title: Enable a key by hand
devices: { source: pkcs11 }
keys: { from: source, where: key.label == "payments-0001" }
each:
  - do: source.set-attribute
    with: { key: "\${{ key }}", name: decrypt, value: true }
`,
  );
  await fixture.json('run', 'switch-on.yaml', '--yes');
  expect(await reasonsOf(fixture, ...args)).toEqual([expect.stringMatching(/^can still decrypt; run stop-enc/), null]);
  // The plan that was made before does not destroy it either.
  const late = await fixture.finish(['run', 'destroy.plan', '--yes']);
  expect(lastJson(late).summary, late.stderr).toMatchObject({ migrated: 1, failed: 1 });
  expect((await keysOf(fixture)).map(({ name }) => name.includes('payments-0001'))).toEqual([true]);
});

it('a paused run proves nothing until it has ended', async () => {
  const fixture = await prepared(1);
  change(fixture, 'faults: [{ call: C_SetAttributeValue, kind: gone, nth: 5 }]');
  const lost = await atDay(-31, () =>
    fixture.keyferry('run', STOP_DECRYPTING, '--yes', '--json', '--concurrency', '1'),
  );
  expect(lastJson(lost)).toMatchObject({ state: 'paused', summary: { migrated: 1, pending: 1 } });
  fixture.write('devices.yaml', readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8').replace(/\n {4}faults.*/, ''));
  expect(await reasonsOf(fixture, DESTROY, '-i', 'elsewhere=nothing')).toEqual([
    expect.stringMatching(/^run .*, which retires it, has not ended; resume or cancel that run first$/),
    expect.stringMatching(/^can still decrypt/),
  ]);
  await fixture.json('resume');
  expect(await reasonsOf(fixture, DESTROY, '-i', 'elsewhere=nothing')).toEqual([
    null,
    expect.stringMatching(/^unused since/),
  ]);
});

it('a key is not destroyed while a listed file needs it', async () => {
  const fixture = await prepared();
  const files = filesUnder(fixture);
  files.add('invoice.bin', 'aes-gcm', randomBytes(100), { key: 'payments-0001' });
  files.writeManifest();
  await atDay(-31, async () => {
    await fixture.json('run', 'reencrypt-data.yaml', '--yes', ...REENCRYPTING);
    for (const stage of RETIREMENT) await fixture.json('run', stage, '--yes');
  });
  const reasons = () => reasonsOf(fixture, DESTROY, '-i', 'elsewhere=nothing');
  expect(await reasons()).toEqual([
    expect.stringMatching(/invoice.bin still needs it: its result is not in its place yet; run commit-data first/),
    null,
  ]);
  await fixture.json('run', 'commit-data.yaml', '--yes', '-i', 'manifest=files.csv');
  expect(await reasons()).toEqual([null, null]);
  // Nothing is assumed about a file that has changed since its commit.
  fixture.write('invoice.bin', 'Nobody knows which key has written this file.');
  expect(await reasons()).toEqual([
    expect.stringMatching(/nothing proves that the new key reads it/),
    expect.stringMatching(/invoice.bin may need it/),
  ]);
});

it('a key does not move again without the uses that its retirement has disabled', async () => {
  const fixture = await aFixtureWithKeys(['payments-a', 'payments-b']);
  const plan = async () => (await fixture.keyferry('plan', 'hsm-to-hsm.yaml')).stdout;
  await fixture.json('run', 'hsm-to-hsm.yaml', '--yes');
  const { run } = await fixture.json('run', STOP_ENCRYPTING, '--yes');
  expect(await plan()).not.toContain('retired');
  await changeKey(fixture, 'target', 'payments-a', 'delete-key');
  expect(await plan()).toContain(`a new copy could not encrypt; enable it again first: keyferry rollback ${run}`);
  await fixture.json('rollback', String(run), '--yes');
  await fixture.json('run', 'hsm-to-hsm.yaml', '--yes');
  expect((await fixture.keyferry('check', 'source', 'target')).code).toBe(0);
});
