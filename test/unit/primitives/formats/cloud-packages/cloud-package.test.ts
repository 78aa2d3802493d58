import { describe, expect, it } from 'vitest';
import {
  type CloudTarget,
  formatNote,
  packageFor,
  packageNote,
  packageProblem,
  usageNote,
} from '../../../../../src/primitives/formats/cloud-packages/cloud-package.ts';

const JOB = 'projects/p/locations/l/keyRings/r/importJobs/j';
const AES: CloudTarget['payload'] = { class: 'secret', type: 'aes', bits: 256 };
const SIGNING: CloudTarget['payload'] = { class: 'private', type: 'rsa', bits: 2048, usage: { sign: true } };
const AGREEING: CloudTarget['payload'] = { ...SIGNING, type: 'ec', bits: 256, curve: 'P-256', usage: { derive: true } };
const HMAC: CloudTarget['payload'] = { class: 'secret', type: 'other', bits: 256, algorithm: 'hmac-sha256' };

const target = (service: CloudTarget['service'], more: Partial<CloudTarget>): CloudTarget => ({
  service,
  destination: service === 'google' ? JOB : 'transit',
  wrappingKeyBits: 4096,
  mechanism: service.startsWith('azure') ? 'rsa-aes-kwp-sha1' : 'rsa-aes-kwp-sha256',
  payload: AES,
  padding: 'pss',
  allowsRotation: true,
  ...more,
});
const script = (wanted: CloudTarget, name = 'pay'): string =>
  packageFor(wanted, name, new Uint8Array(16), 'run-1').upload('pay.file');

describe('packages for Azure', () => {
  it.each([
    ['azure', 'v.vault.azure.net', 'AzureCloud'],
    ['azure', 'v.vault.azure.cn', 'AzureChinaCloud'],
    ['azure', 'v.vault.usgovcloudapi.net', 'AzureUSGovernment'],
    ['azure-managed-hsm', 'v.managedhsm.azure.cn', 'AzureChinaCloud'],
    ['azure-managed-hsm', 'v.managedhsm.usgovcloudapi.net', 'AzureUSGovernment'],
  ] as const)('go to %s at %s, in the cloud %s', (service, host, cloud) => {
    const wanted = target(service, { destination: `https://${host}/keys/kek/0123`, payload: SIGNING });
    expect(packageProblem(wanted)).toBeNull();
    expect(script(wanted)).toContain(`az cloud set --name ${cloud}`);
    expect(script(wanted)).toMatch(/--(vault|hsm)-name v --name pay/);
  });

  it.each(['v.vault.azure.com', 'v.managedhsm.azure.net', 'vault.azure.net', 'v.vaultXazure.net'])(
    'never go to %s',
    (host) => {
      const wanted = target('azure', { destination: `https://${host}/keys/kek/0123`, payload: SIGNING });
      expect(packageProblem(wanted)).toContain('must be the id of the key exchange key');
    },
  );
});

describe('keys for Azure', () => {
  const inHsm = (payload: CloudTarget['payload']): CloudTarget =>
    target('azure-managed-hsm', { destination: 'https://h.managedhsm.azure.net/keys/kek/0123', payload });

  it.each([
    [SIGNING, 'sign verify'],
    [{ ...SIGNING, usage: { sign: false, unwrap: true } }, 'wrapKey unwrapKey'],
    [{ ...AES, usage: { encrypt: false, decrypt: true } }, 'decrypt'],
  ])('get the uses of their source: %j', (payload, operations) => {
    expect(script(inHsm(payload))).toContain(`--ops ${operations} --tags`);
  });

  it.each([
    [{ ...SIGNING, bits: 1024 }, 'does not import rsa keys of 1024 bits'],
    [AGREEING, 'may only derive'],
    [{ ...AES, usage: {} }, 'may not be used for anything'],
  ])('are refused: %j', (payload, problem) => {
    expect(packageProblem(inHsm(payload))).toContain(problem);
  });
});

it('names the uses that a key gains and loses', () => {
  const both = { ...SIGNING, usage: { sign: true, decrypt: true } };
  expect(usageNote(target('google', { payload: SIGNING }))).toBeNull();
  expect(usageNote(target('google', { payload: both }))).toMatch(/Google Cloud KMS cannot decrypt$/);
  expect(usageNote(target('vault', { payload: { ...AES, usage: { decrypt: true } } }))).toMatch(/can also encrypt$/);
});

it.each([
  ['rsa-oaep-sha256', 'RSA_OAEP_SHA256'],
  ['rsa-aes-kwp-sha256', 'RSA_OAEP_AES_SHA256'],
])('tells Oracle that an AES key is wrapped with %s', (mechanism, algorithm) => {
  const wanted = target('oracle', { destination: 'ocid1.compartment.oc1..a@https://kms.example', mechanism });
  const { content } = packageFor(wanted, 'pay', new Uint8Array(16), 'run-1');
  expect(JSON.parse(Buffer.from(content).toString())).toMatchObject({ wrappingAlgorithm: algorithm });
  expect(packageProblem({ ...wanted, payload: { ...AES, bits: 0 } })).toContain('length the device does not show');
});

describe('packages for Google Cloud', () => {
  it('hold no EC key that may not sign, and no HMAC key for another hash than its length gives', () => {
    expect(packageProblem(target('google', { payload: AGREEING }))).toContain('may only derive');
    expect(script(target('google', { payload: HMAC }))).toContain('--purpose mac --default-algorithm hmac-sha256');
    expect(packageProblem(target('google', { payload: { ...HMAC, bits: 512 } }))).toContain('hmac-sha256 keys of 512');
  });

  it.each([
    ['pss', 'rsa-sign-pss-2048-sha256'],
    ['pkcs1', 'rsa-sign-pkcs1-2048-sha256'],
  ] as const)('fix the padding %s of signatures, and say so', (padding, algorithm) => {
    const wanted = target('google', { payload: SIGNING, padding });
    expect(packageNote(wanted, 'pay')).toContain(`algorithm ${algorithm}, which nobody can change later`);
    expect(script(wanted)).toContain(`--algorithm ${algorithm}`);
  });

  it('warn that an AES-256 key cannot decrypt its old data, and name the input', () => {
    expect(formatNote(target('google', {}))).toMatch(/cannot decrypt.*raw_aes/);
  });

  it.each(['gcm', 'cbc', 'ctr'] as const)('bring AES-256 keys for raw encryption with %s', (rawAes) => {
    const wanted = target('google', { rawAes });
    expect(script(wanted)).toContain(`--purpose raw-encryption --default-algorithm aes-256-${rawAes}`);
    expect(script(wanted)).not.toContain('set-primary-version');
    expect(formatNote(wanted)).toBeNull();
    expect(packageProblem({ ...wanted, payload: { ...AES, bits: 192 } })).toContain('keys of 192 bits');
  });

  it('bring AES-128 keys as keys for raw encryption', () => {
    const wanted = target('google', { payload: { ...AES, bits: 128 } });
    expect(packageProblem(wanted)).toBeNull();
    expect(script(wanted)).toContain('--purpose raw-encryption --default-algorithm aes-128-gcm');
    expect(packageProblem(target('google', { payload: { ...AES, bits: 192 } }))).toContain('of 192 bits');
  });
});

describe.each(['vault', 'openbao'] as const)('packages for %s', (service) => {
  it('hold Ed25519 keys and HMAC keys with a type of their own', () => {
    const edwards = { ...SIGNING, type: 'other', bits: 255, curve: 'Ed25519' } as const;
    expect(script(target(service, { payload: edwards }))).toContain('type=ed25519 ');
    expect(script(target(service, { payload: HMAC }))).toContain('type=hmac ');
  });

  it.each([true, false])('say whether the key may be rotated: %s', (allowsRotation) => {
    const wanted = target(service, { allowsRotation });
    expect(script(wanted)).toContain(`allow_rotation=${allowsRotation}`);
    expect(packageNote(wanted, 'pay')).toContain(allowsRotation ? 'may be rotated' : 'can never be rotated');
  });

  it.each([
    [248, false],
    [256, true],
    [4096, true],
    [4104, false],
  ])('can hold a secret of %i bits: %s', (bits, isAccepted) => {
    const payload = { class: 'secret', type: 'generic-secret', bits } as const;
    expect(packageProblem(target(service, { payload })) === null).toBe(isAccepted);
  });
});
