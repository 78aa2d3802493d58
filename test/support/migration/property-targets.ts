/**
 * Starts one new device of each kind for a test. None counts as simulated, so that `check` judges their copies: the
 * token and Vault are real, and the other two are served on loopback.
 */
import { randomBytes } from 'node:crypto';
import { onTestFinished } from 'vitest';
import { CKU } from '../../../src/adapters/pkcs11/module/constants.ts';
import type { Cryptoki, Handle } from '../../../src/adapters/pkcs11/module/cryptoki.ts';
import { loadNativeModule } from '../../../src/adapters/pkcs11/native/native-module.ts';
import { SERVED_SIMULATORS } from '../../../src/simulators/served.ts';
import { type ServedTarget, servedTarget } from '../kms/served-target.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../modules/softhsm.ts';
import { VaultServer } from '../vault/vault-server.ts';

export const TARGETS = ['pkcs11', 'vault', 'kms', 'yubihsm'] as const;
export type Target = (typeof TARGETS)[number];

const softHsm = makeSoftHsmToken({ label: 'unused' });
useSoftHsm(softHsm);

export interface TestDevice {
  /** Its line in a devices file. */
  readonly entry: string;
  readonly env: Readonly<Record<string, string>>;
  /** The label of a token. It is empty for the other kinds. */
  readonly token: string;
  readonly vault?: VaultServer;
  readonly kms?: ServedTarget;
}

const entryOf = (role: string, settings: object): string => `  ${role}: ${JSON.stringify(settings)}\n`;

export function newToken(role: string): TestDevice {
  const { token } = makeSoftHsmToken({ dir: softHsm.dir, label: `${role}-${randomBytes(4).toString('hex')}` });
  const settings = { adapter: 'pkcs11', driver: 'pkcs11', module: SOFTHSM_MODULE, token, pin: { env: 'PIN' } };
  return { token, entry: entryOf(role, settings), env: { SOFTHSM2_CONF: softHsm.conf, PIN: softHsm.pin } };
}

/** keyferry gets only the policy of the manual on a Vault. */
export async function newTarget(target: Target): Promise<TestDevice> {
  if (target === 'pkcs11') return newToken('target');
  if (target === 'kms') {
    const kms = await servedTarget();
    return { entry: kms.entry, env: {}, token: '', kms };
  }
  if (target === 'yubihsm') {
    const served = await SERVED_SIMULATORS.yubihsm?.serve({ port: 0, stateDir: null, options: {}, env: {} });
    onTestFinished(() => served?.close());
    const login = { 'authentication-key': '0001', password: { env: 'PASSWORD' } };
    const entry = entryOf('target', { adapter: 'yubihsm', driver: 'connector', url: served?.facts.url, ...login });
    return { entry, env: { PASSWORD: 'password' }, token: '' };
  }
  const vault = new VaultServer();
  onTestFinished(() => vault.stop());
  await vault.start();
  await vault.call('POST', 'sys/mounts/transit', { type: 'transit' });
  await vault.call('GET', 'transit/wrapping_key');
  const connection = { address: vault.address, 'ca-cert': vault.caFile, token: { env: 'NEW_TOKEN' } };
  const env = { NEW_TOKEN: await vault.token(await vault.printedPolicy('target', 'transit')) };
  return { entry: entryOf('target', { adapter: 'vault', driver: 'https', ...connection }), env, token: '', vault };
}

/** Works on a token without keyferry. The module is loaded for each call, so that it sees what keyferry has done. */
export async function onSoftHsm<Result>(
  token: string,
  work: (module: Cryptoki, session: Handle) => Promise<Result>,
  isOfficer = false,
): Promise<Result> {
  const module = await loadNativeModule({ path: SOFTHSM_MODULE });
  await module.C_Initialize();
  try {
    for (const slot of await module.C_GetSlotList(true)) {
      if ((await module.C_GetTokenInfo(slot)).label !== token) continue;
      const session = await module.C_OpenSession(slot);
      await module.C_Login(session, isOfficer ? CKU.SO : CKU.USER, isOfficer ? softHsm.soPin : softHsm.pin);
      return await work(module, session);
    }
    throw new Error(`SoftHSM has no token ${token}`);
  } finally {
    await module.C_Finalize();
  }
}
