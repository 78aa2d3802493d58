/**
 * Creates NSS databases for tests. The PKCS#11 module of NSS is a second real device, which answers differently from
 * SoftHSM in many cases.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface NssToken {
  readonly module: string;
  /** What the module wants to be told at C_Initialize. */
  readonly parameters: string;
  /** All databases have the same label. */
  readonly token: string;
  readonly pin: string;
}

const MODULES = ['/usr/lib/x86_64-linux-gnu/libsoftokn3.so', '/usr/lib/aarch64-linux-gnu/libsoftokn3.so'];

/** `dir` is created. */
export function makeNssToken(dir: string, pin: string): NssToken {
  const module = MODULES.find((path) => existsSync(path));
  if (module === undefined) {
    throw new Error(`NSS is not installed: ${MODULES.join(' and ')} are missing (apt-get install libnss3-tools)`);
  }
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const pinFile = join(dir, 'pin');
  writeFileSync(pinFile, pin, { mode: 0o600 });
  execFileSync('certutil', ['-N', '-d', `sql:${dir}`, '-f', pinFile], { stdio: ['ignore', 'pipe', 'pipe'] });
  const parameters = `configdir='sql:${dir}' certPrefix='' keyPrefix='' secmod='secmod.db' flags=`;
  return { module, parameters, token: 'NSS Certificate DB', pin };
}
