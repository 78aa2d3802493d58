/**
 * Devices that answer differently from SoftHSM, as the documents of their vendors say. A module in front of SoftHSM
 * plays them.
 */
import { execFileSync } from 'node:child_process';
import { createDecipheriv, randomBytes } from 'node:crypto';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { CKK, CKM, CKO, CKU } from '../../../src/adapters/pkcs11/module/constants.ts';
import { loadNativeModule } from '../../../src/adapters/pkcs11/native/native-module.ts';
import type { KeyDevice } from '../../../src/device/adapter.ts';
import { parametersOf } from '../../../src/primitives/keys/curve.ts';
import type { KeyRecord } from '../../../src/primitives/keys/key-record.ts';
import { lastJson, REPOSITORY } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { openDevice } from '../../support/engine/adapters.ts';
import { vendorModule } from '../../support/modules/canary-module.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../../support/modules/softhsm.ts';
import { template } from '../../support/pkcs11/cryptoki-templates.ts';
import { listKeys, makeRoute, openContext, refOf, unwrapCall, wrapCall } from '../../support/pkcs11/pkcs11-devices.ts';
import { folderOfFile } from '../../support/runner/test-folders.ts';

const PIN = 'pin-48151623';
const TYPED_PIN = 'typed-2342';
const DATA_KEY = randomBytes(32);
const dir = folderOfFile();
let env: Record<string, string>;
const MODULES: Record<string, string> = {};

const keyferry = (...args: readonly string[]) => runCli([...args, '--json'], { cwd: dir, env });

const openHere = (name: string): Promise<KeyDevice> =>
  openDevice(
    { name, adapter: 'pkcs11', driver: 'pkcs11', values: { module: MODULES[name], token: 'old', pin: {} } },
    openContext(PIN),
  );

/** An AES key whose value the test knows, and two key pairs. */
async function makeKeys(): Promise<void> {
  const module = await loadNativeModule({ path: SOFTHSM_MODULE });
  for (const slot of await module.C_GetSlotList(true)) {
    if ((await module.C_GetTokenInfo(slot)).label !== 'old') continue;
    const session = await module.C_OpenSession(slot);
    await module.C_Login(session, CKU.USER, PIN);
    const guarded = { TOKEN: true, PRIVATE: true, SENSITIVE: true, EXTRACTABLE: true };
    const aes = { CLASS: CKO.SECRET_KEY, KEY_TYPE: CKK.AES, ENCRYPT: true, DECRYPT: true, VALUE: DATA_KEY };
    await module.C_CreateObject(session, template({ ...aes, ...guarded, LABEL: 'data', ID: '1' }));
    const pairs = [
      { LABEL: 'signer', ID: '2', type: CKM.EC_KEY_PAIR_GEN, domain: { EC_PARAMS: parametersOf('P-256') } },
      { LABEL: 'careful', ID: '4', type: CKM.EC_KEY_PAIR_GEN, domain: { EC_PARAMS: parametersOf('P-256') } },
      { LABEL: 'server', ID: '3', type: CKM.RSA_PKCS_KEY_PAIR_GEN, domain: { MODULUS_BITS: 2048 } },
    ];
    for (const { type, domain, ...name } of pairs) {
      const half = template({ TOKEN: true, VERIFY: true, ...name, ...domain });
      await module.C_GenerateKeyPair(
        session,
        { type },
        half,
        template({ ...guarded, SIGN: true, ...name, ALWAYS_AUTHENTICATE: name.LABEL === 'careful' }),
      );
    }
  }
}

beforeAll(async () => {
  const soft = makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'old', pin: PIN });
  for (const [label, pin] of [
    ['new', PIN],
    ['pad', TYPED_PIN],
  ] as const)
    makeSoftHsmToken({ dir: join(dir, 'softhsm'), label, pin });
  useSoftHsm(soft);
  env = { SOFTHSM2_CONF: soft.conf, PIN };
  const exporting = vendorModule(dir, ['luna-numbers', 'luna-fips']);
  MODULES.neutral = exporting;
  MODULES.fixed = vendorModule(dir, ['fixed-extractable']);
  const cloning = vendorModule(dir, ['luna-numbers', 'luna-fips', 'luna-cloning']);
  const device = (adapter: string, module: string, token: string): string =>
    `{ adapter: ${adapter}, driver: pkcs11, module: ${module}, token: ${token}, pin: { env: PIN } }`;
  const devices = {
    soft: device('pkcs11', SOFTHSM_MODULE, 'old'),
    neutral: device('pkcs11', exporting, 'old'),
    luna: device('luna-classic', exporting, 'old'),
    'cloning-luna': device('luna-classic', cloning, 'old'),
    'cloning-neutral': device('pkcs11', cloning, 'old'),
    target: device('pkcs11', exporting, 'new'),
  };
  await makeKeys();
  const pads = {
    pad: `{ adapter: pkcs11, driver: pkcs11, module: ${vendorModule(dir, ['pin-pad'], TYPED_PIN)}, token: pad }`,
    'pad-with-pin': device('pkcs11', vendorModule(dir, ['pin-pad'], TYPED_PIN), 'pad'),
    'no-pad': `{ adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: pad }`,
  };
  for (const [file, entries] of Object.entries({ devices, pads })) {
    const lines = Object.entries(entries).map(([name, entry]) => `  ${name}: ${entry}\n`);
    writeFileSync(join(dir, `${file}.yaml`), `devices:\n${lines.join('')}`, { mode: 0o600 });
  }
  copyFileSync(join(REPOSITORY, 'playbooks/hsm-to-hsm.yaml'), join(dir, 'hsm-to-hsm.yaml'));
});

/** What `keyferry keys` says about the private key `signer`. */
async function signerOn(device: string): Promise<{ readonly exportable: boolean; readonly reason: string | null }> {
  const { keys } = JSON.parse((await keyferry('keys', device)).stdout);
  return keys.find((key: KeyRecord) => key.label === 'signer' && key.class === 'private');
}

describe('a Luna 7 in FIPS mode', () => {
  it('wraps keys under the numbers of the vendor, and generates RSA keys', async () => {
    const { devices } = JSON.parse((await keyferry('devices')).stdout);
    const offers = Object.fromEntries(
      devices.map(({ name, capabilities }: { name: string; capabilities: Record<'wrap' | 'generate', string[]> }) => [
        name,
        [capabilities.wrap.includes('aes-kwp'), capabilities.generate.includes('rsa')],
      ]),
    );
    expect(offers).toMatchObject({ neutral: [true, true], luna: [true, true], target: [true, true] });
  });

  it.each(['luna', 'neutral'])('gives private keys in Key Export Mode through the adapter of %s', async (device) => {
    expect(await signerOn(device)).toMatchObject({ exportable: true, reason: null });
  });

  it('keeps private keys in Cloning Mode, and the plan says so', async () => {
    expect(await signerOn('cloning-luna')).toMatchObject({
      exportable: false,
      reason: expect.stringContaining('not wrappable by partition policy'),
    });
    const plan = await keyferry('plan', 'hsm-to-hsm.yaml', '--device', 'source=cloning-neutral');
    expect(plan.code).toBe(3);
    expect(plan.stdout).toContain('cloning-neutral does not wrap rsa-2048 keys with aes-kwp');
  });

  it('gives its keys to another one', async () => {
    const run = await keyferry('run', 'hsm-to-hsm.yaml', '--device', 'source=luna', '--yes');
    expect(run.code, run.stderr + run.stdout).toBe(0);
    expect(lastJson(run).summary).toMatchObject({ total: 4, migrated: 4 });
  });

  it('creates the IV of AES-GCM itself, and keyferry returns this IV', async () => {
    const device = await openHere('neutral');
    const key = refOf((await listKeys(device)).find(({ label }) => label === 'data') as KeyRecord);
    const request = { key, algorithm: 'aes-gcm', aad: Buffer.from('aad') } as const;
    const content = Buffer.from('what the file contains');
    const given = { direction: 'encrypt', iv: new Uint8Array(12), data: content } as const;
    if (device.crypt === undefined) throw new Error('this device encrypts nothing');
    const { iv, data } = await device.crypt({ ...request, ...given });
    expect(iv).toHaveLength(16);
    const cipher = createDecipheriv('aes-256-gcm', DATA_KEY, iv).setAAD(request.aad).setAuthTag(data.subarray(-16));
    expect(Buffer.concat([cipher.update(data.subarray(0, -16)), cipher.final()])).toEqual(content);
    expect(await device.crypt({ ...request, direction: 'decrypt', iv, data })).toMatchObject({
      data: { ...content },
    });
    await device.close();
  });
});

describe('a token with a PIN pad', () => {
  it('gets no PIN from keyferry, which tells the operator to enter it there', async () => {
    const keys = await keyferry('keys', 'pad', '-d', 'pads.yaml');
    expect(keys.code, keys.stderr).toBe(0);
    expect(JSON.parse(keys.stdout).keys).toEqual([]);
    expect(keys.stderr).toContain('pad: the devices file has no PIN, so enter it at the device');
  });

  it('says what to do if it refuses the PIN of the devices file', async () => {
    const keys = await keyferry('keys', 'pad-with-pin', '-d', 'pads.yaml');
    expect(keys.code).toBe(7);
    expect(keys.stdout + keys.stderr).toContain('This token has a PIN pad');
  });

  it('is not assumed: any other token without a PIN gets none', async () => {
    const keys = await keyferry('keys', 'no-pad', '-d', 'pads.yaml');
    expect(keys.stdout + keys.stderr).toContain('needs a PIN, and the devices file has none');
  });
});

describe('a key that asks for the PIN at each use', () => {
  it('signs a CSR', async () => {
    const device = await openHere('neutral');
    const key = refOf(
      (await listKeys(device)).find((each) => each.label === 'careful' && each.class === 'private') as KeyRecord,
    );
    const path = join(dir, 'careful.csr');
    await device.perform({ action: 'request-certificate', args: { key, path, subject: 'CN=careful' } });
    await device.close();
    const check = execFileSync('openssl', ['req', '-in', path, '-noout', '-verify', '-subject'], { stdio: 'pipe' });
    expect(check.toString()).toContain('CN = careful');
  });
});

it('a device that refuses CKA_EXTRACTABLE in C_UnwrapKey gets the key without it, and the key is exportable', async () => {
  const [source, target] = [await openHere('neutral'), await openHere('fixed')];
  const key = (await listKeys(source)).find(({ label }) => label === 'data') as KeyRecord;
  const route = await makeRoute(source, target);
  const wrapped = await source.perform(wrapCall(refOf(key), route));
  const like = { ...refOf(key), record: key };
  const more = { label: 'copy', attributes: { extractable: true } };
  const arrival = await target.perform(unwrapCall(wrapped.outputs.data, like, route, more));
  expect(arrival.violations).toEqual([]);
  const copy = (await listKeys(target)).find(({ label }) => label === 'copy');
  expect(copy?.attributes).toMatchObject({ extractable: true, sensitive: true, derive: false });
  await Promise.all([source.close(), target.close()]);
});
