/**
 * Prepares a migration between two SoftHSM tokens for the real command line: a folder with a devices file, a playbook
 * and the environment.
 */
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from '../cli/built-cli.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from './softhsm.ts';
import { TokenOracle } from './token-oracle.ts';

export const SOURCE_PIN = 'src-pin-48151623';
export const TARGET_PIN = 'dst-pin-42108151';

export interface SoftHsmMigration {
  readonly dir: string;
  readonly env: Readonly<Record<string, string>>;
  readonly source: TokenOracle;
  readonly target: TokenOracle;
  /** Oracles opened anew: SoftHSM shows what other processes did to a new session. */
  reopen(): { readonly source: TokenOracle; readonly target: TokenOracle };
}

export function softHsmMigration(): SoftHsmMigration {
  const dir = temporaryFolder();
  const tokens = join(dir, 'softhsm');
  const source = makeSoftHsmToken({ dir: tokens, label: 'old-hsm', pin: SOURCE_PIN });
  makeSoftHsmToken({ dir: tokens, label: 'new-hsm', pin: TARGET_PIN });
  useSoftHsm(source);
  writeFileSync(
    join(dir, 'devices.yaml'),
    [
      'devices:',
      `  classic: { adapter: luna-classic, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: old-hsm, pin: { env: SOURCE_PIN } }`,
      `  cluster: { adapter: cloudhsm, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: new-hsm, pin: { env: TARGET_PIN } }`,
      '',
    ].join('\n'),
    { mode: 0o600 },
  );
  copyFileSync(join(REPOSITORY, 'playbooks/classic-to-cloudhsm.yaml'), join(dir, 'playbook.yaml'));
  const reopen = () => ({
    source: new TokenOracle(SOFTHSM_MODULE, 'old-hsm', SOURCE_PIN),
    target: new TokenOracle(SOFTHSM_MODULE, 'new-hsm', TARGET_PIN),
  });
  return { dir, env: { SOFTHSM2_CONF: source.conf, SOURCE_PIN, TARGET_PIN }, ...reopen(), reopen };
}
