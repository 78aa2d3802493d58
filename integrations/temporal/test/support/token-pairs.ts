/** The old and the new token of a migration. The tests read them without keyferry's adapters and reports. */
import { execFileSync } from 'node:child_process';
import { createCipheriv, randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CKA } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { FLAG } from '../../../../src/simulators/pkcs11/attributes.ts';
import { canaryModule } from '../../../../test/support/modules/canary-module.ts';
import { PlainModule } from '../../../../test/support/modules/plain-module.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from '../../../../test/support/modules/softhsm.ts';
import { TokenOracle } from '../../../../test/support/modules/token-oracle.ts';
import { objectsIn } from '../../../../test/support/secrets/canary-device-state.ts';

export const KEYFERRY = join(import.meta.dirname, '../../../../dist/main.js');

export type Role = 'source' | 'target';

export interface TokenPair {
  readonly keys: readonly { readonly label: string; readonly value: Uint8Array }[];
  /** The entry in the devices file. */
  entryOf(role: Role): string;
  objectsOn(role: Role): readonly { readonly label: string; readonly check: string; readonly usage: string }[];
}

export interface PairOptions {
  readonly folder: string;
  readonly prefix: string;
  readonly count: number;
  readonly pin: string;
}

export const kcvOf = (value: Uint8Array): string =>
  createCipheriv('aes-256-ecb', value, null).update(Buffer.alloc(16)).toString('hex', 0, 3);

/** SoftHSM behind a module that writes each wrapped key to a file. It takes four times as long as the simulator. */
export function softHsmPair({ folder, prefix, count, pin }: PairOptions): TokenPair {
  const module = canaryModule(folder);
  for (const label of ['source', 'target']) makeSoftHsmToken({ label, pin, dir: folder });
  // SoftHSM reads its configuration when it is initialised, so each look ends with C_Finalize.
  function withToken<Result>(role: Role, look: (token: TokenOracle) => Result): Result {
    process.env.SOFTHSM2_CONF = join(folder, 'softhsm2.conf');
    try {
      return look(new TokenOracle(SOFTHSM_MODULE, role, pin));
    } finally {
      PlainModule.load(SOFTHSM_MODULE).finalize();
    }
  }
  const keys = Array.from({ length: count }, (_, at) => ({ label: `${prefix}${at}`, value: randomBytes(32) }));
  withToken('source', (token) => {
    for (const key of keys) token.make({ type: 'aes', id: randomBytes(4), usage: ['encrypt', 'decrypt'], ...key });
  });
  return {
    keys,
    entryOf: (role) => `{ adapter: pkcs11, driver: pkcs11, module: ${module}, token: ${role}, pin: { env: SITE_PIN } }`,
    objectsOn: (role) => withToken(role, (token) => token.seeFinished()),
  };
}

export function simulatedPair({ folder, prefix, count }: PairOptions): TokenPair {
  const entryOf = (role: Role): string => `{ adapter: pkcs11, driver: simulated, state: ${role}, crypto-workers: 0 }`;
  writeFileSync(join(folder, 'devices.yaml'), `devices:\n  source: ${entryOf('source')}\n`, { mode: 0o600 });
  const fill = ['simulator', 'fill', 'source', '--count', `${count}`, '--prefix', prefix];
  execFileSync(process.execPath, [KEYFERRY, ...fill], { cwd: folder, env: {}, stdio: 'pipe' });
  const read = (role: Role) =>
    objectsIn(join(folder, role))
      .filter(({ isDeleted }) => !isDeleted)
      .map((object) => ({
        label: Buffer.from(object.value(CKA.LABEL) ?? []).toString(),
        value: object.material,
        check: object.material.length === 32 ? kcvOf(object.material) : 'no AES key',
        usage: [object.flags & FLAG.ENCRYPT && 'encrypt', object.flags & FLAG.DECRYPT && 'decrypt']
          .filter(Boolean)
          .join(),
      }));
  return { keys: read('source'), entryOf, objectsOn: read };
}
