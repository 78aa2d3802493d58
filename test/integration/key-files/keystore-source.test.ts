/** Uses a keystore from the command line, with a simulated target. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { keystore } from '../../../src/adapters/keystore/adapter.ts';
import { conformanceCases } from '../../../src/testing/index.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { keystoreFolder } from '../../support/files/keystore-files.ts';

const folder = keystoreFolder();
const content = JSON.stringify({ kty: 'oct', kid: 'data', alg: 'A256GCM', k: randomBytes(32).toString('base64url') });
const path = folder.write('data.jwk', content);
folder.write(
  'devices.yaml',
  `devices:
  source: { adapter: keystore, driver: file, path: data.jwk }
  target: { adapter: pkcs11, driver: simulated, accepts-real-keys: true, state: target }\n`,
);
const keyferry = (line: string) => runCli(line.split(' '), { cwd: folder.dir });

it.each(conformanceCases({ adapter: keystore, settings: { path } }))('conforms: $name', async (each) => {
  await each.run();
});

it('counts as plaintext', async () => {
  expect((await keyferry('plan to-hsm')).stdout).toContain('needs --allow-plaintext');
  expect((await keyferry('run to-hsm --yes')).stderr).toContain('plaintext-not-allowed');
});

it('blocks the deletion of a key of the file in the plan', async () => {
  folder.write(
    'delete.yaml',
    `keyferry: 1
playbook: delete
devices: { source: keystore }
keys: { from: source }
each:
  - do: source.delete-key
    with: { key: "\${{ key }}" }\n`,
  );
  const { json, stderr } = await keyferry('plan delete.yaml --json');
  expect(json, stderr).toMatchObject({
    items: [{ action: 'block', reason: expect.stringContaining('never changes the keystore') }],
  });
  expect((await keyferry('plan retire-keys-3-destroy -i elsewhere=none')).stderr).toContain('needs pkcs11 as source');
  expect(String(folder.read('data.jwk'))).toBe(content);
});

it('takes a file of raw bytes into a PKCS#11 device that is no CloudHSM', async () => {
  folder.write('raw.key', randomBytes(32));
  const options = '--device cluster=target -i files=raw.key --yes --allow-plaintext --json';
  const { json, stderr } = await keyferry(`run import-plaintext-key ${options}`);
  expect(json, stderr).toMatchObject({ state: 'done', summary: { migrated: 1 } });
});
