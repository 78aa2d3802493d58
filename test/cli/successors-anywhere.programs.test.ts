/** Non-exportable keys get their successors from any store, and on any device that generates keys. */
import { execFileSync } from 'node:child_process';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { STORES } from '../sequences/stores.ts';
import { MigrationFixture, simulated, trusting, waits, work } from '../support/migration/migration-fixture.ts';

const HELD = { isExportable: false };
const STATED = 'subject: "CN={label}", elsewhere: "nothing, says Operations"';

const between = (source: string, target: string): MigrationFixture =>
  new MigrationFixture(simulated('source', source) + simulated('target', target));

function verifyRequests({ dir }: MigrationFixture): readonly string[] {
  const names = readdirSync(join(dir, 'requests')).filter((name) => name.endsWith('.csr'));
  for (const name of names)
    execFileSync('openssl', ['req', '-in', join(dir, 'requests', name), '-noout', '-verify'], { stdio: 'pipe' });
  return names;
}

test('a YubiHSM is left for Vault, and its statement counts only after the cut-over', async () => {
  const fixture = between('yubihsm', 'vault');
  await fixture.fill('aes-', 1, HELD);
  for (const type of ['ec-p384', 'rsa-2048']) await fixture.fill(`${type}-`, 1, { type, ...HELD });
  fixture.describe(`inputs: { ${STATED}, allow_lost: purpose }\n${trusting('ec-p384-0001', 'rsa-2048-0001')}`);
  const first = await fixture.migrate(4);
  expect([work(first), waits(first)]).toEqual([{ replace: 1, 'replace-pairs': 2 }, ['cut-over']]);
  expect(verifyRequests(fixture)).toHaveLength(2);
  expect((await fixture.keyferry('check')).code).toBe(5);
  expect((await fixture.keyferry('overview')).stdout).toContain('keyferry migrate --cut-over');

  expect(work(await fixture.migrate(0, '--cut-over'))).toEqual({});
  const { code, stdout } = await fixture.keyferry('check');
  expect([code, stdout.replace(/\s+/g, ' ')]).toEqual([
    0,
    expect.stringMatching(/still work.*An application may still use them.*just before anything is deleted/),
  ]);
  const { stderr } = await fixture.keyferry('retire', '--step', '1');
  expect(stdout + stderr).not.toMatch(/reset|clear (it|the device)/i);
});

test("a stranger's key under the name of a successor in Vault does not count, and a new successor needs a new cut-over", async () => {
  const fixture = between('yubihsm', 'vault');
  await fixture.fill('aes-', 1, HELD);
  fixture.describe(`inputs: { ${STATED} }`);
  const { runs } = await fixture.migrate(0, '--cut-over');
  const [[label = ''], dir] = [await fixture.labels('target'), join(fixture.dir, 'simulated/target')];
  STORES.vault.delete?.(dir, label);
  await STORES.vault.generate?.(dir, label, { id: '01', type: 'aes', isExportable: false });
  expect((await fixture.keyferry('check')).stdout).toContain('is not the successor from run');
  expect((await fixture.keyferry('verify', runs[0]?.run ?? '')).code).toBe(5);

  STORES.vault.delete?.(dir, label);
  expect(waits(await fixture.migrate(4))).toEqual(['cut-over']);
});

test('a successor that lacks a use needs consent, and the plan names that use', async () => {
  const fixture = between('pkcs11', 'vault');
  await fixture.fill('aes-', 1, HELD);
  fixture.describe(`inputs: { ${STATED} }`);
  const first = await fixture.migrate(4);
  expect(first.stages[0]?.cannotBeUndone?.join(' ')).toMatch(/will not be able to .*wrap/);
  fixture.describe(`inputs: { ${STATED}, allow_lost: "${first.check?.lostUses?.allowLost}" }`);
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
});

test('all versions of a transit key share one successor', async () => {
  const fixture = between('vault', 'pkcs11');
  await fixture.fill('aes-', 1, HELD);
  await fixture.fill('ec-', 1, { type: 'ec-p256', ...HELD });
  for (const label of ['aes-00001', 'ec-00001'])
    await STORES.vault.change?.(join(fixture.dir, 'simulated/source'), label);
  fixture.describe(`inputs: { ${STATED}, allow_lost: hmac }\n${trusting('ec-00001')}`);
  const result = await fixture.migrate(0, '--cut-over');
  expect([work(result), result.withoutStage]).toEqual([{ replace: 1, 'replace-pairs': 1 }, undefined]);
  expect(result.check).toMatchObject({ canGo: true, counts: { replaced: 4 } });
  expect(await fixture.labels('target')).toEqual(['aes-00001', 'ec-00001']);
  expect((await fixture.keyferry('overview')).stdout).toContain('keyferry evidence');
});

test.each([
  ['vault', '', { certificates: 1 }],
  ['kms', ', region: eu-west-1', {}],
])('the certificate of a successor on %s is checked, and counts', async (adapter, more, stored) => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', adapter, more));
  await fixture.fill('web-', 1, { type: 'ec-p256', ...HELD });
  expect(waits(await fixture.migrate(4))).toEqual(['certificates']);
  const stranger = 'req -x509 -newkey ed25519 -nodes -keyout other.key -subj /CN=web-0001 -out certificates/web.pem';
  execFileSync('openssl', stranger.split(' '), { cwd: fixture.dir, stdio: 'pipe' });
  const first = await fixture.migrate(3);
  expect(first.stages.at(-1)?.blocked[0]?.reason).toContain('no private key on target belongs to the certificate');
  expect(first.check?.counts).toEqual({ uncertified: 1 });

  rmSync(join(fixture.dir, 'certificates/web.pem'));
  fixture.certify();
  fixture.describe(trusting('web-0001'));
  const second = await fixture.migrate(0);
  expect([work(second), second.check?.canGo]).toEqual([stored, true]);
  expect(work(await fixture.migrate(0))).toEqual({});
});
