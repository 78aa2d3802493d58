/** Runs the upload scripts with programs that play the services. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  type CloudServiceName,
  packageFor,
} from '../../../../../src/primitives/formats/cloud-packages/cloud-package.ts';
import { REPOSITORY } from '../../../../support/cli/built-cli.ts';
import { folderOfTest } from '../../../../support/runner/test-folders.ts';

const DESTINATIONS = {
  'azure-managed-hsm': 'https://h.managedhsm.azure.net/keys/kek/0123',
  google: 'projects/p/locations/l/keyRings/r/importJobs/j',
  vault: 'transit',
  oracle: 'ocid1.compartment.oc1..abc@https://kms.example',
  openbao: 'transit',
} as const satisfies Partial<Record<CloudServiceName, string>>;
type Service = keyof typeof DESTINATIONS;

interface Cloud {
  readonly calls: readonly string[];
  readonly fault?: string;
  readonly key?: { tag?: string; primary?: string; versions: readonly { state: string; job?: string }[] };
}

/** A package in a folder, and a service in the given state. The name of the file looks like an option. */
function packed(service: Service, state: Partial<Cloud> = {}, name = 'pay') {
  const dir = folderOfTest();
  mkdirSync(join(dir, 'bin'));
  const write = (file: string, text: string): void => writeFileSync(join(dir, file), text, { mode: 0o700 });
  const stub = join(REPOSITORY, 'test/support/files/cloud-programs.mjs');
  for (const program of ['gcloud', 'az', 'vault', 'bao', 'oci'])
    write(`bin/${program}`, `#!/bin/sh\nexec '${process.execPath}' '${stub}' ${program} "$@"\n`);
  write('bin/sleep', '#!/bin/sh\n');
  write('cloud.json', JSON.stringify({ calls: [], ...state }));
  const target = {
    service,
    destination: DESTINATIONS[service],
    wrappingKeyBits: 4096,
    mechanism: service === 'oracle' ? 'rsa-oaep-sha256' : 'rsa-aes-kwp-sha1',
    payload: { class: 'secret', type: 'aes', bits: 256, usage: { encrypt: true } },
    padding: 'pss',
    allowsRotation: true,
  } as const;
  write('-pay.key', 'wrapped');
  write('-pay.upload.sh', packageFor(target, name, new Uint8Array(16), 'run-1').upload('-pay.key'));
  const env = { PATH: `${dir}/bin:/usr/bin:/bin`, CLOUD_STATE: join(dir, 'cloud.json') };
  const cloud = (): Cloud => JSON.parse(readFileSync(env.CLOUD_STATE, 'utf8'));
  return {
    upload: () => spawnSync('sh', [join(dir, '-pay.upload.sh')], { env, encoding: 'utf8' }),
    cloud,
    states: () => cloud().key?.versions.map((version) => version.state),
  };
}

describe.each(['azure-managed-hsm', 'google', 'vault', 'oracle'] as const)('the script for %s', (service) => {
  it('changes nothing after a failed read, then imports the key once and waits for it', () => {
    const { upload, states } = packed(service, { fault: 'read fails' });
    expect(upload()).toMatchObject({ status: 1, stderr: expect.stringContaining('503') });
    expect(states()).toBeUndefined();
    for (const result of [upload(), upload()])
      expect(result).toMatchObject({ status: 0, stderr: '', stdout: expect.stringContaining('pay is in') });
    expect(states()).toEqual(['ENABLED']);
  });

  it('finishes after a lost reply without a second import', () => {
    const { upload, states } = packed(service, { fault: 'reply is lost' });
    upload();
    expect(upload().status).toBe(0);
    expect(states()).toEqual(['ENABLED']);
  });

  it.each([undefined, 'run-2'])('leaves a key with the tag %s as it is', (tag) => {
    const key = { tag, versions: [{ state: 'ENABLED', job: tag === undefined ? 'other' : 'j' }] };
    const { upload, cloud } = packed(service, { key });
    expect(upload()).toMatchObject({ status: 1, stderr: expect.stringContaining('Nothing was changed') });
    expect(cloud().key).toEqual(key);
  });
});

it.each(['azure-managed-hsm', 'openbao'] as const)('says for %s, every time, that two imports have met', (service) => {
  const { upload } = packed(service, { fault: 'imports meet' });
  for (const result of [upload(), upload()])
    expect(result).toMatchObject({ status: 1, stderr: expect.stringContaining('several versions') });
});

it('imports into Vault after a refusal', () => {
  const { upload, states } = packed('vault', { fault: 'import is refused' });
  expect([upload().status, upload().status]).toEqual([1, 0]);
  expect(states()).toEqual(['ENABLED']);
});

it('gives Oracle a name as it is', () => {
  const name = `-a'b" $(c) \`d\``;
  const { upload, cloud } = packed('oracle', {}, name);
  expect(upload()).toMatchObject({ status: 0, stdout: `${name} is in Oracle Cloud Vault.\n` });
  expect(cloud().calls.join('\n')).toContain(`--display-name=${name} --protection-mode`);
});

describe('the script for Google Cloud', () => {
  it('reports an import that fails later, and makes the next version the primary one', () => {
    const { upload, cloud, states } = packed('google', { fault: 'import fails later' });
    expect(upload()).toMatchObject({ status: 1, stderr: expect.stringContaining('IMPORT_FAILED') });
    expect(upload().status).toBe(0);
    expect([states(), cloud().key?.primary]).toEqual([['IMPORT_FAILED', 'ENABLED'], '2']);
  });

  it('creates no key if the import job has expired', () => {
    const { upload, cloud } = packed('google', { fault: 'job has expired' });
    expect(upload()).toMatchObject({ status: 1, stderr: expect.stringContaining('EXPIRED') });
    expect(cloud().key).toBeUndefined();
  });

  it('fills the empty key of an earlier package', () => {
    const { upload, cloud } = packed('google', { key: { tag: 'run-0', versions: [] } });
    expect(upload().status).toBe(0);
    expect(cloud().key).toMatchObject({ tag: 'run-1', primary: '1' });
  });

  it('says, every time, that gcloud has repeated the import', () => {
    const { upload, states } = packed('google', { fault: 'import is repeated' });
    for (const result of [upload(), upload()])
      expect(result).toMatchObject({ status: 1, stderr: expect.stringContaining('several versions') });
    expect(states()).toHaveLength(2);
  });

  it.each(['1', '2'])('goes on with version %s when the other one is disabled', (kept) => {
    const versions = ['1', '2'].map((number) => ({ state: number === kept ? 'ENABLED' : 'DISABLED', job: 'j' }));
    const { upload, cloud } = packed('google', { key: { tag: 'run-1', versions } });
    expect([upload().status, cloud().key?.primary]).toEqual([0, kept]);
  });

  it('keeps a later primary version', () => {
    const key = { tag: 'run-1', primary: '2', versions: [{ state: 'ENABLED', job: 'j' }, { state: 'ENABLED' }] };
    const { upload, cloud } = packed('google', { key });
    expect(upload().status).toBe(0);
    expect(cloud().key).toEqual(key);
  });
});
