/**
 * In the China Regions, AWS KMS takes other keys than elsewhere. The plan, the import and the simulated service must
 * agree about them.
 */
import { expect, test } from 'vitest';
import { PlaybookFixture, withAccount } from '../../support/playbooks/playbook-fixture.ts';

const MAKE = `keyferry: 1
playbook: make-keys
title: Make keys for AWS KMS
devices: { cluster: cloudhsm }
prepare:
  - { do: cluster.generate-key, with: { type: aes, bits: 128, label: payments-128, extractable: true } }
  - { do: cluster.generate-key, with: { type: aes, bits: 256, label: payments-256, extractable: true } }
  - { do: cluster.generate-rsa-key-pair, with: { purpose: signing, label: payments-rsa, modulus-bits: 2048, extractable: true } }
`;

test('an AES-128 key moves to AWS KMS in China, and the plan blocks what KMS refuses there', async () => {
  const fixture = new PlaybookFixture();
  withAccount(fixture, 'cluster', 'cloudhsm', 'cn-north-1');
  fixture.write('make.yaml', MAKE);
  await fixture.json('run', 'make.yaml', '--yes');
  const { stdout } = await fixture.keyferry('plan', 'cloudhsm-to-kms.yaml', '--json');
  const { items } = JSON.parse(stdout) as { readonly items: readonly { label: string; reason: string | null }[] };
  expect(items.map(({ label, reason }) => [label, reason])).toEqual([
    ['payments-256', expect.stringContaining('only AES-128 in the China Regions')],
    ['payments-rsa', expect.stringContaining('SM2PKE')],
  ]);
  const selection = ['-i', 'prefix=payments-1', '-i', 'aes_bits=128'];
  const { summary } = await fixture.json('run', 'cloudhsm-to-kms.yaml', '--yes', ...selection);
  expect(summary).toMatchObject({ total: 1, migrated: 1 });
  expect(await fixture.keys('account')).toMatchObject([{ label: 'payments-128', type: 'aes', bits: 128 }]);
});
