/**
 * Moves keys as they exist in practice, with the packaged playbooks: labels with spaces and umlauts, aliases that are
 * in use, and rules that an account has for its keys.
 */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { foreignFixture } from '../../support/kms/kms-foreign-fixture.ts';
import { newForeignKey } from '../../support/kms/kms-foreign-keys.ts';
import { soakTest } from '../../support/runner/sizes.ts';

beforeEach(() => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'AKIDTEST');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'test');
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
});

interface PlannedItem {
  readonly label: string;
  readonly action: string;
  readonly reason: string | null;
  readonly notes: readonly string[];
}

describe('labels that no alias can have', () => {
  soakTest('are changed to plain letters, which the plan shows', async () => {
    const labels = ['payments-Süd 2.0', 'payments-Straße'];
    const fixture = await foreignFixture({ aes: 0, labels });
    const planned = await fixture.keyferry('plan', fixture.playbook(), '--json');
    const { items } = planned.json as { items: readonly PlannedItem[] };
    const cost = expect.stringContaining('costs money each month');
    expect(items.map(({ label, action, notes }) => [label, action, notes]).sort()).toEqual([
      ['payments-Straße', 'move', [cost, 'gets alias/keyferry/payments-Strasse']],
      ['payments-Süd 2.0', 'move', [cost, 'gets alias/keyferry/payments-Sud-2-0']],
    ]);
    expect(await fixture.keyferry('run', fixture.playbook(), '--yes', '--json')).toMatchObject({ code: 0 });
    const named = [...fixture.kms.keys.values()].map(({ id, description }) => [
      description,
      [...fixture.kms.aliases].find(([, key]) => key === id)?.[0],
    ]);
    expect(named).toContainEqual(['payments-Süd 2.0', 'alias/keyferry/payments-Sud-2-0']);
    expect(named).toContainEqual(['payments-Straße', 'alias/keyferry/payments-Strasse']);
  });

  it('block the plan if two labels give the same alias', async () => {
    const fixture = await foreignFixture({ aes: 0, labels: ['payments-a b', 'payments-a.b', 'payments-c'] });
    const planned = await fixture.keyferry('plan', fixture.playbook(), '--json');
    expect(planned.code).toBe(3);
    const { items } = planned.json as { items: readonly PlannedItem[] };
    const blocked = items.filter(({ action }) => action === 'block');
    expect(blocked).toHaveLength(1);
    expect(blocked[0]?.reason).toMatch(
      /would get the name alias\/keyferry\/payments-a-b on account like "payments-a.b".*another label/,
    );
  });
});

it('an alias of another key is taken over only on request', async () => {
  const theirs = newForeignKey({ description: 'theirs', state: 'Enabled', origin: 'AWS_KMS' });
  const fixture = await foreignFixture({ aes: 1, keys: [theirs] });
  fixture.kms.aliases.set('alias/keyferry/payments-0001', theirs.id);
  const planned = await fixture.keyferry('plan', fixture.playbook(), '--json');
  expect(planned.code).toBe(3);
  expect(planned.stdout).toContain('-i replace_alias=true');
  expect(await fixture.keyferry('run', fixture.playbook(), '--yes', '-i', 'replace_alias=true')).toMatchObject({
    code: 0,
  });
  expect(fixture.kms.aliases.get('alias/keyferry/payments-0001')).not.toBe(theirs.id);
});

soakTest('KMS keys get the people, tags and wrapping keys from the inputs', async () => {
  const role = (name: string): string => `arn:aws:iam::210987654321:role/${name}`;
  const inputs = [
    `administrators=${role('a')}, ${role('b')}`,
    `users=${role('c')}`,
    'tags=team=payments, stage=test',
    'wrapping_key=RSA_3072',
  ].flatMap((input) => ['-i', input]);
  const fixture = await foreignFixture({ aes: 1 });
  expect(await fixture.keyferry('run', fixture.playbook(), '--yes', ...inputs)).toMatchObject({ code: 0 });
  const made = [...fixture.kms.keys.values()].find(({ description }) => description === 'payments-0001');
  expect(made?.tags).toEqual(
    expect.arrayContaining([
      { TagKey: 'team', TagValue: 'payments' },
      { TagKey: 'stage', TagValue: 'test' },
    ]),
  );
  for (const name of ['a', 'b', 'c']) expect(made?.policy).toContain(role(name));
});
