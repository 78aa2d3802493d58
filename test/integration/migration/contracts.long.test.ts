/** Tests playbooks for kinds of devices: contracts, `mechanism: auto`, groups and names of steps. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { blockMechanism } from '../../../src/device/adapter.ts';
import { block } from '../../../src/device/kit/action.ts';
import { CONTRACTS, HINTS, OPTIONAL_ACTIONS } from '../../../src/device/kit/contracts.ts';
import { loadAdapters } from '../../../src/operations/project/registry.ts';
import type { PlanDocument } from '../../../src/operations/report/documents.ts';
import { refusalsInWords } from '../../../src/plan/wrapping/choose-mechanism.ts';
import { PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';
import { errorOf } from '../../support/secrets/canary-refusals.ts';

const QUICK = ['-i', 'wrapping_bits=2048'];

function aFixture(source = 'pkcs11', target = 'pkcs11'): PlaybookFixture {
  const fixture = new PlaybookFixture();
  const entry = (role: string, adapter: string) =>
    `  ${role}: { driver: simulated, state: ${role}, adapter: ${adapter} }\n`;
  fixture.write(fixture.devices, `devices:\n${entry('source', source)}${entry('target', target)}`);
  return fixture;
}

async function withSecrets(fixture: PlaybookFixture, ...bytes: readonly number[]): Promise<void> {
  const steps = bytes.map((each) => ({
    do: 'source.generate-key',
    with: { type: 'generic-secret', bits: 8 * each, label: `secret-${each}`, extractable: true },
  }));
  fixture.write(
    'make.yaml',
    JSON.stringify({ keyferry: 1, playbook: 'make', devices: { source: 'key-source' }, prepare: steps }),
  );
  await fixture.json('run', 'make.yaml', '--yes');
}

const planOf = async (fixture: PlaybookFixture, ...args: string[]): Promise<PlanDocument> =>
  JSON.parse((await fixture.keyferry('plan', ...args, '--json')).stdout);

test('every adapter has what its contracts promise', async () => {
  for (const adapter of Object.values(await loadAdapters()))
    for (const promised of (adapter.provides ?? []).flatMap((name) => Object.values(CONTRACTS[name].actions))) {
      const other = OPTIONAL_ACTIONS.get(promised.name);
      const own = adapter.actions[promised.name] ?? adapter.actions[other ?? ''];
      if (own === undefined && other === null) continue;
      const isOnlyForInside = !['find-key', 'check-rewrap'].includes(promised.name) && !adapter.actions['rewrap-key'];
      if (isOnlyForInside && CONTRACTS['kek-holder'].actions[promised.name] === promised && own === undefined) continue;
      const lacking = Object.entries(promised.input.fields).filter(
        ([name, { required }]) =>
          required && own?.input.fields[name] === undefined && !HINTS[promised.name]?.includes(name),
      );
      const extra = Object.entries(own?.input.fields ?? {}).filter(
        ([name, { required }]) => required && !promised.input.fields[name]?.required,
      );
      const where = `${adapter.name} ${promised.name}`;
      // A device that lets this computer wrap the key does not need the mechanism itself.
      const role = own?.name === 'wrap-secret-key' ? undefined : promised.role;
      expect([where, lacking, extra, own?.role]).toEqual([where, [], [], role]);
      for (const [name, { type }] of Object.entries(promised.outputs))
        expect([where, own?.outputs[name]?.type]).toEqual([where, type]);
    }
});

describe('a role with a contract', () => {
  test('refuses a device that does not provide it', async () => {
    expect(errorOf(await aFixture('pkcs11', 'kms').keyferry('plan', 'to-hsm', '--json'))).toMatchObject({
      code: 'device-unknown',
      message: 'The playbook needs key-target as target, but the device target has the adapter kms.',
    });
  });

  test('refuses an argument that the device would ignore', async () => {
    const fixture = aFixture('pkcs11', 'yubihsm');
    expect(errorOf(await fixture.keyferry('plan', 'to-hsm', '-i', 'keep=private', '--json'))).toMatchObject({
      code: 'capability-missing',
      message: expect.stringContaining('sets keep for target.unwrap-key, and the adapter yubihsm does not have it'),
    });
  });

  test('never drops a certificate without a word', async () => {
    const fixture = aFixture('pkcs11', 'yubihsm');
    await fixture.json('simulator', 'fill', 'source', '--count', '1', '--type', 'ec-p256');
    expect((await planOf(fixture, 'to-hsm')).items).toMatchObject([
      { action: 'block', reason: expect.stringContaining('has 1 certificate, but keyferry stores none on target') },
    ]);
    expect(
      (await fixture.run('to-hsm', ...QUICK, '-i', 'without_certificates=true', '-i', 'domains=1')).summary,
    ).toMatchObject({
      migrated: 1,
    });
  });
});

describe('mechanism: auto', () => {
  test('chooses for each key, and the digest of its plan covers the choice', async () => {
    const fixture = aFixture();
    await withSecrets(fixture, 100, 200, 512);
    const plan = await planOf(fixture, 'to-hsm', ...QUICK, '--out', 'first.plan');
    expect(Object.fromEntries(plan.items.map(({ label, mechanism }) => [label, mechanism]))).toEqual({
      'secret-100': 'rsa-oaep-sha256',
      'secret-200': 'rsa-oaep-sha1',
      'secret-512': 'rsa-aes-kwp-sha256',
    });
    expect(plan.format).toBe(5);
    expect((await fixture.keyferry('plan', 'show', 'first.plan', '--verbose')).stdout).toMatch(
      /^Wrapping: .*rsa-oaep-sha1 for 1 key/m,
    );
    fixture.write(
      'changed.plan',
      readFileSync(join(fixture.dir, 'first.plan'), 'utf8').replace(
        '"mechanism":"rsa-oaep-sha1"}',
        '"mechanism":"rsa-oaep-sha256"}',
      ),
    );
    expect(errorOf(await fixture.keyferry('run', 'changed.plan', '--yes', '--json'))).toMatchObject({
      code: 'plan-altered',
    });
    expect((await fixture.json('run', 'first.plan', '--yes')).summary).toMatchObject({ migrated: 3 });
  });

  test('gives the runbook only mechanisms that the source has, also for the canary', async () => {
    const fixture = aFixture('luna-classic', 'cloudhsm');
    await fixture.fill('source', 1, 0);
    const { mechanisms } = await planOf(fixture, 'to-hsm', '--out', 'first.plan');
    const { code, stdout } = await fixture.keyferry('runbook', 'first.plan');
    expect([mechanisms, code]).toEqual([{ 'rsa-oaep-sha1': 1 }, 0]);
    expect(stdout).toContain('throw-away key');
    expect(stdout).not.toMatch(/rsa-oaep-sha256|-t SHA256|hash-function sha256/);
  });

  test('explains each candidate, and recommends none that has failed', async () => {
    const fixture = aFixture('yubihsm', 'kms');
    await fixture.fill('source', 1, 0);
    const { reason } = (await planOf(fixture, 'to-kms')).items.find(({ action }) => action === 'block') ?? {};
    expect(reason).toMatch(/for private keys only/);
    expect(reason).not.toContain('rsa-oaep');
    expect(
      refusalsInWords(
        new Map([
          ['a', [block('taken'), blockMechanism('too long', 'try c')]],
          ['b', [block('taken'), blockMechanism('too long', 'try c')]],
          ['c', [block('taken'), block('padded')]],
        ]),
      ),
    ).toEqual(['taken', 'no mechanism works for this key; with a or b: too long; with c: padded']);
  });
});

describe('a playbook', () => {
  const playbook = (steps: string, block = 'each') =>
    `keyferry: 1\nplaybook: own\ndevices: { source: key-source }\nkeys: { from: source }\n${block}:\n${steps}`;
  const CHECK = 'do: source.require-attribute, with: { key: "${{ key }}", name: trusted }, otherwise: skip';

  test('runs a step of a group only if both conditions hold, and shows its name', async () => {
    const fixture = aFixture();
    await withSecrets(fixture, 16, 24, 32);
    fixture.write(
      'own.yaml',
      playbook(
        `  - when: key.bits > 128\n    steps:\n      - { name: Only trusted keys, when: key.bits < 256, ${CHECK} }\n`,
      ),
    );
    const { items, each } = await planOf(fixture, 'own.yaml');
    expect(items.filter(({ action }) => action === 'skip')).toMatchObject([{ label: 'secret-24' }]);
    expect(each).toMatchObject([{ id: 'each_1', summary: 'Only trusted keys' }]);
  });

  test.each([
    [`  - steps: [{ ${CHECK} }]`, 'when is missing'],
    ['  - { when: key.sign, steps: [] }', 'the group has no steps'],
    [`  - { when: key.sign, id: both, steps: [{ ${CHECK} }] }`, 'unknown field id'],
    [`  - { when: key.sign, steps: [{ when: key.wrap, steps: [{ ${CHECK} }] }] }`, 'unknown field steps'],
    [`  - { when: key.bits, steps: [{ ${CHECK} }] }`, 'must be true or false'],
    ['  - { do: source.attest }', 'source (key-source) has no action attest'],
    [
      '  - { do: source.report-certificates }\nprepare:\n  - { id: k, do: source.generate-key, with: { type: aes, bits: 256, label: k } }\n' +
        '  - { do: source.wrap-key, with: { key: "${{ steps.k.key }}", wrapping-key: "${{ steps.k.key }}", mechanism: auto } }',
      'auto is chosen for each key',
    ],
  ])('with the steps %s is refused', async (steps, message) => {
    const fixture = aFixture();
    fixture.write('own.yaml', playbook(`${steps}\n`));
    expect(await fixture.keyferry('validate', 'own.yaml')).toMatchObject({
      code: 2,
      stdout: expect.stringContaining(message),
    });
  });
});
