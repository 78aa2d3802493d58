/** Loses the successor of a key after files were encrypted with it, as when an HSM is restored from a backup. */
import { expect, it } from 'vitest';
import { filesToReencrypt, PlaybookFixture, REENCRYPTING } from '../support/playbooks/playbook-fixture.ts';

const LOST = 'payments-0001';

/** Generates successors, encrypts one file under each, and deletes the successor of LOST. */
async function withLostSuccessor(): Promise<{ fixture: PlaybookFixture; replacing: string; reencrypting: string }> {
  const fixture = new PlaybookFixture();
  await filesToReencrypt(fixture);
  const { runs } = (await fixture.json('runs')) as { runs: { run: string }[] };
  const replacing = String(runs[0]?.run);
  const { run } = await fixture.json('run', 'reencrypt-data.yaml', '--yes', ...REENCRYPTING);
  fixture.write(
    'lose.yaml',
    `keyferry: 1
playbook: lose
title: Lose a successor
devices: { target: pkcs11 }
prepare:
  - { id: lost, do: target.find-key, with: { name: ${LOST} } }
  - { do: target.delete-key, with: { key: "\${{ steps.lost.key }}" } }
`,
  );
  await fixture.json('run', 'lose.yaml', '--yes', '--override', 'the test loses this key');
  return { fixture, replacing, reencrypting: String(run) };
}

it('is not generated again while files lie under it, until their results are taken back', async () => {
  const { fixture, replacing, reencrypting } = await withLostSuccessor();
  const lost = new RegExp(`successor from run ${replacing} no longer exists on target, and .*${LOST}.bin is encrypted`);
  const remedy = `keyferry rollback ${reencrypting}`;

  const plan = await fixture.keyferry('plan', 'replace-keys.yaml', '--json');
  expect(plan.code).toBe(3);
  const { items } = JSON.parse(plan.stdout) as { items: { label: string; action: string; reason: string }[] };
  expect(items.map(({ label, action }) => [label, action])).toEqual([
    [LOST, 'block'],
    ['payments-0002', 'duplicate'],
  ]);
  expect(items[0]?.reason).toMatch(lost);
  expect(items[0]?.reason).toContain(remedy);

  expect((await fixture.keyferry('verify', replacing)).code).toBe(5);
  const refused = await fixture.keyferry('retry', replacing, '--yes', '--json');
  expect(refused.code).toBe(1);
  expect((await fixture.keys('target')).map(({ label }) => label)).toEqual(['payments-0002']);
  expect((await fixture.keyferry('status', replacing, '--items', '--json')).stdout).toContain('data-at-risk');

  await fixture.json('rollback', reencrypting, '--yes');
  await fixture.json('retry', replacing, '--yes');
  expect((await fixture.keys('target')).map(({ label }) => label).sort()).toEqual([LOST, 'payments-0002']);
});
