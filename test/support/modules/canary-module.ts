/**
 * Compiles PKCS#11 modules that pass all calls on to SoftHSM. See canary-module.c, disconnecting-module.c and
 * vendor-module.c.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { SOFTHSM_MODULE } from './softhsm.ts';

/** Path of the shared library, in the folder given. */
export const canaryModule = (folder: string): string => forwardingModule('canary-module', folder);

/**
 * The module loses the connection at every nth key that arrives, and adds a byte to the file `log`. With `hides`, a
 * process cannot find the keys of which it has lost the answer.
 */
export const disconnectingModule = (folder: string, every: number, log: string, hides = false): string =>
  forwardingModule('disconnecting-module', folder, [
    `-DLOSE_EVERY=${every}`,
    `-DLOSS_LOG="${log}"`,
    ...(hides ? ['-DHIDES'] : []),
  ]);

/**
 * What documents say about the modules of vendors, and SoftHSM does differently. The numbers are those of
 * vendor-module.c.
 */
const BEHAVIOURS = {
  /** Thales, cryptoki_v2.h: AES key wrap has numbers of its own. */
  'luna-numbers': 1,
  /**
   * Thales, "RSA Mechanism Remap" and CKM_AES_GCM: RSA keys have a generator of their own, and the HSM creates the IV
   * of AES-GCM.
   */
  'luna-fips': 2,
  /** Thales, "Cloning Mode": private keys cannot be wrapped. */
  'luna-cloning': 4,
  /**
   * PKCS#11 v2.40 §5.6, CKF_PROTECTED_AUTHENTICATION_PATH: C_Login gets no PIN, because somebody types it at the
   * device.
   */
  'pin-pad': 8,
  /** openCryptoki 3.8: C_UnwrapKey refuses CKA_EXTRACTABLE (true) in its template. */
  'fixed-extractable': 16,
  /** Yubico's module finds no key by its modulus or point. */
  'no-number-search': 32,
  /** tpm2-pkcs11 1.9.0, and Google's kmsp11 (kmsp11/token.cc): every token has the serial number 0000000000000000. */
  'zero-serial': 64,
  /** AWS CloudHSM, "Crypto user": a user sees only the keys that it owns, and those that are shared with it. */
  'own-keys': 128,
  /** tpm2-pkcs11 finds its tokens through TPM2_PKCS11_STORE. Here, the variable OWN_STORE replaces SOFTHSM2_CONF. */
  'own-store': 256,
} as const;

/** `pin`: what somebody types at the device. */
export const vendorModule = (folder: string, behaviours: readonly (keyof typeof BEHAVIOURS)[], pin = ''): string => {
  const sum = behaviours.reduce((all, behaviour) => all + BEHAVIOURS[behaviour], 0);
  return forwardingModule('vendor-module', folder, [`-DBEHAVIOUR=${sum}`, `-DTYPED_PIN="${pin}"`], `-${sum}`);
};

/** Throws with what to install when there is no C compiler. */
function forwardingModule(name: string, folder: string, settings: readonly string[] = [], suffix = ''): string {
  const library = join(folder, `${name}${suffix}.so`);
  const source = fileURLToPath(new URL(`./${name}.c`, import.meta.url));
  const flags = ['-shared', '-fPIC', '-w', '-std=gnu17', `-DSOFTHSM_MODULE="${SOFTHSM_MODULE}"`, ...settings];
  try {
    execFileSync('cc', [...flags, '-o', library, source, '-ldl', '-lpthread'], { stdio: 'pipe' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    throw new Error('This test needs a C compiler (apt-get install gcc libc6-dev)', { cause: error });
  }
  return library;
}
