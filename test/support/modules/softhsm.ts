/**
 * Creates SoftHSM 2.6.1 tokens for tests. Each token has its own folder and its own configuration.
 *
 * SoftHSM reads SOFTHSM2_CONF from the environment when the module is initialised. `useSoftHsm` sets this variable for
 * the current process. So call it before anything loads the module, and use only one token folder in each process. A
 * child process gets the variable in its `env`.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '../runner/temporary-folder.ts';

export const SOFTHSM_MODULE = '/usr/lib/softhsm/libsofthsm2.so';

export interface SoftHsmToken {
  /** Path of softhsm2.conf: the value of SOFTHSM2_CONF. */
  readonly conf: string;
  /** Path of the PKCS#11 module. */
  readonly module: string;
  /** Label of the token; its slot number is random. */
  readonly token: string;
  readonly pin: string;
  readonly soPin: string;
  readonly dir: string;
}

export interface SoftHsmOptions {
  readonly label?: string;
  readonly pin?: string;
  readonly soPin?: string;
  /**
   * Folder for configuration and tokens; a new temporary one when absent. Several calls with one folder add tokens to
   * it.
   */
  readonly dir?: string;
}

export function makeSoftHsmToken(options: SoftHsmOptions = {}): SoftHsmToken {
  if (!existsSync(SOFTHSM_MODULE))
    throw new Error(`SoftHSM is not installed: ${SOFTHSM_MODULE} is missing (apt-get install softhsm2)`);
  const { label = 'classic', pin = '1234', soPin = '12345678' } = options;
  const dir = options.dir ?? temporaryFolder();
  const tokens = join(dir, 'tokens');
  mkdirSync(tokens, { recursive: true, mode: 0o700 });
  const conf = join(dir, 'softhsm2.conf');
  writeFileSync(
    conf,
    `directories.tokendir = ${tokens}\nobjectstore.backend = file\nlog.level = ERROR\nslots.removable = false\n`,
  );
  execFileSync('softhsm2-util', ['--init-token', '--free', '--label', label, '--so-pin', soPin, '--pin', pin], {
    env: { ...process.env, SOFTHSM2_CONF: conf },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  return { conf, module: SOFTHSM_MODULE, token: label, pin, soPin, dir };
}

let usedFolder: string | null = null;

/** Points this process (main thread) at the token's configuration. */
export function useSoftHsm({ conf, dir }: SoftHsmToken): void {
  if (usedFolder !== null && usedFolder !== dir)
    throw new Error(
      'Another test file uses SoftHSM in this process. See WITH_SOFTHSM in test/config/programs.config.ts.',
    );
  usedFolder = dir;
  process.env.SOFTHSM2_CONF = conf;
}
