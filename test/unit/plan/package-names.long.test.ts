/**
 * Plans packages for other clouds from the command line: no two keys may get the same name there, and every name is
 * known before the run.
 */
import { expect, test } from 'vitest';
import {
  forCloudPackages,
  makeToken,
  PACKAGING,
  PlaybookFixture,
  withTokens,
} from '../../support/playbooks/playbook-fixture.ts';

const KEK = 'https://h.managedhsm.azure.net/keys/kek/0123';

test.each([
  ['vault', [], ['payments-db', 'payments-db'], 1],
  ['vault', [], ['payments-x-db', 'payments-x:db'], 1],
  ['vault', [], ['payments-db', 'payments-DB'], 2],
  ['azure-managed-hsm', ['-i', `destination=${KEK}`, '-i', 'hash=sha1'], ['payments-db', 'payments-DB'], 1],
])('%s %s: keys named %s give %i packages', async (service, more, labels, count) => {
  const fixture = new PlaybookFixture();
  withTokens(fixture);
  forCloudPackages(fixture);
  const key = (label: string): string =>
    `{ do: token.generate-key, with: { type: aes, bits: 256, label: "${label}", extractable: true } }`;
  await makeToken(fixture, ...labels.map(key));
  const inputs = [...PACKAGING, '-i', `service=${service}`, ...more];
  const { stdout } = await fixture.keyferry('plan', 'yubihsm-to-cloud-package.yaml', ...inputs, '--json');
  const { summary, items } = JSON.parse(stdout) as {
    readonly summary: Readonly<Record<string, number>>;
    readonly items: readonly { readonly action: string; readonly reason: string }[];
  };
  expect(summary).toMatchObject({ move: count, block: 2 - count });
  for (const { reason } of items.filter(({ action }) => action === 'block'))
    expect(reason).toMatch(/would (?:get the|have the same) name/);
});
