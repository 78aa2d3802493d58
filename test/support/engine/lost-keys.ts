/**
 * Somebody with another state directory deletes two new keys after files were encrypted under them, and generates
 * others with their names.
 */
import { expect } from 'vitest';
import type { EncryptedFiles } from '../files/encrypted-files.ts';
import { filesUnder, type PlaybookFixture } from '../playbooks/playbook-fixture.ts';

const STEPS = ['payments-0001', 'payments-0002'].map(
  (label, at) =>
    `  - { id: key${at}, do: target.find-key, with: { name: ${label} } }\n` +
    `  - { do: target.delete-key, with: { key: "\${{ steps.key${at}.key }}" } }\n`,
);
const LOSE = `keyferry: 1\nplaybook: lose\ntitle: Lose keys\ndevices: { target: pkcs11 }\nprepare:\n${STEPS.join('')}`;

/** For a fixture of `filesToReencrypt`. `files` gets the values of the keys that are on the device afterwards. */
export async function loseKeys(fixture: PlaybookFixture, files: EncryptedFiles): Promise<void> {
  fixture.write('lose.yaml', LOSE);
  await fixture.json('run', 'lose.yaml', '--yes', '--home', 'elsewhere', '--override', 'somebody deletes a key');
  const { summary } = await fixture.json('run', 'replace-keys.yaml', '--yes', '--home', 'elsewhere');
  expect(summary).toMatchObject({ replaced: 2 });
  for (const [label, values] of filesUnder(fixture).keys) files.keys.set(label, values);
}
