/** With a tenth of all reading calls of a KMS or a YubiHSM failing, keys arrive exactly as without failures. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { makeToken, PlaybookFixture, withAccount, withTokens } from '../../support/playbooks/playbook-fixture.ts';
import { sized, soakTest } from '../../support/runner/sizes.ts';

interface ListedKey {
  readonly label: string;
  readonly id: string;
  readonly attributes: object;
}

function planFaults(fixture: PlaybookFixture, devices: readonly string[], faults: readonly object[]): void {
  const text = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  const settings = `$& faults: ${JSON.stringify(faults)},`;
  fixture.write('failing.yaml', text.replaceAll(new RegExp(`(?:${devices.join('|')}): \\{`, 'g'), settings));
  fixture.devices = 'failing.yaml';
}

const KMS_READS = [
  'DescribeKey',
  'GetKeyPolicy',
  'GetPublicKey',
  'ListAliases',
  'ListKeyRotations',
  'ListKeys',
  'ListResourceTags',
];

test('keys arrive in KMS, and a second run finds each of them', async () => {
  const count = sized(6, 500);
  const move = async (faults: readonly object[]) => {
    const fixture = new PlaybookFixture();
    withAccount(fixture, 'cluster', 'cloudhsm');
    await fixture.fill('cluster', count, 0);
    planFaults(fixture, ['account'], faults);
    const first = await fixture.json('run', 'cloudhsm-to-kms', '--yes');
    const second = await fixture.json('run', 'cloudhsm-to-kms', '--yes');
    fixture.devices = 'devices.yaml';
    const keys = (await fixture.json('keys', 'account')).keys as readonly ListedKey[];
    // KMS gives each key a random id.
    const facts = keys.map((key) => JSON.stringify(key).replaceAll(key.id, 'ID'));
    return { first: first.summary, second: second.summary, facts: facts.sort() };
  };
  const expected = await move([]);
  expect(expected).toMatchObject({ first: { migrated: count }, second: { skipped: count } });
  const kinds = ['throttle', 'internal-error', 'drop-before'];
  const faults = KMS_READS.flatMap((operation) => kinds.map((kind) => ({ operation, kind, probability: 0.035 })));
  expect(await move(faults)).toEqual(expected);
});

const YUBIHSM_READS = [
  ...['list-objects', 'get-object-info', 'get-opaque', 'get-public-key', 'get-storage-info', 'get-option'],
  ...['get-log-entries', 'export-wrapped', 'encrypt-ecb', 'sign-hmac'],
];

// CI has this protection in "keys arrive in KMS, and a second run finds each of them".
soakTest('keys leave a YubiHSM and arrive on another one', async () => {
  const count = sized(8, 100);
  const fixture = new PlaybookFixture();
  withTokens(fixture);
  const steps = Array.from({ length: count }, (_, index) =>
    index % 2 === 0
      ? `{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-${index}, extractable: true } }`
      : `{ do: token.generate-ec-key-pair, with: { label: payments-${index}, curve: P-256, extractable: true } }`,
  );
  await makeToken(fixture, ...steps);
  // Only the attributes that say where a key was generated may differ.
  const keysOn = async (device: string) =>
    ((await fixture.json('keys', device)).keys as readonly ListedKey[]).map((key) => ({
      ...key,
      locator: null,
      attributes: { ...key.attributes, local: null, 'always-sensitive': null },
    }));
  const expected = await keysOn('token');
  planFaults(
    fixture,
    ['token', 'spare'],
    YUBIHSM_READS.map((command) => ({ command, kind: 'outer-error', probability: 0.1 })),
  );
  const secret = ['-i', 'wrap_key=env:WRAP_KEY', '--yes'];
  const backup = await fixture.json('run', 'yubihsm-backup', '-i', 'folder=.', ...secret);
  expect(backup).toMatchObject({ summary: { migrated: count + 1, skipped: 0 }, leftovers: [] });
  const restore = await fixture.json('run', 'yubihsm-restore', '-i', 'files=*.wrapped', ...secret);
  expect(restore).toMatchObject({ summary: { migrated: count, failed: 0 }, leftovers: [] });
  expect(await keysOn('spare')).toEqual(expected);
});
