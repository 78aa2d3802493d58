/**
 * The two ways to log in to the device: with the two keys of a symmetric authentication key, which usually come from a
 * password, or with a P-256 private key whose public key the device holds (firmware 2.3).
 */
import { getFips, pbkdf2 } from 'node:crypto';
import { promisify } from 'node:util';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';

export interface SymmetricLogin {
  readonly kind: 'symmetric';
  /** The id of the authentication key. */
  readonly keyId: number;
  readonly keys: StaticKeys;
}

export interface AsymmetricLogin {
  readonly kind: 'asymmetric';
  readonly keyId: number;
  /** P-256, 32 bytes. */
  readonly privateKey: Uint8Array;
  /**
   * The device's own public key (X | Y) from a trusted place. null: the key that the connector returns is used, which
   * somebody between keyferry and the device could replace.
   */
  readonly devicePoint: Uint8Array | null;
}

export type Login = SymmetricLogin | AsymmetricLogin;

export async function passwordLogin(keyId: number, password: Secret): Promise<SymmetricLogin> {
  return { kind: 'symmetric', keyId, keys: await staticKeysFromPassword(password.reveal()) };
}

export function wipeLogin(login: Login): void {
  for (const secret of login.kind === 'symmetric' ? [login.keys.enc, login.keys.mac] : [login.privateKey]) {
    secret.fill(0);
  }
}

/**
 * Yubico's tools derive the two keys of a symmetric authentication key from a password with PBKDF2-HMAC-SHA256. The
 * salt is fixed, so the same password gives the same keys on every device.
 */
const SALT = 'Yubico';
const ITERATIONS = 10_000;
export const STATIC_KEY_BYTES = 16;

export interface StaticKeys {
  readonly enc: Uint8Array;
  readonly mac: Uint8Array;
}

/** OpenSSL in FIPS mode may refuse so short a salt (https://github.com/Yubico/yubihsm-shell/issues/537). */
async function deriveFrom(password: string): Promise<Buffer> {
  try {
    return await promisify(pbkdf2)(password, SALT, ITERATIONS, 2 * STATIC_KEY_BYTES, 'sha256');
  } catch (cause) {
    if (getFips() === 0) throw cause;
    throw new KeyferryError(
      'platform-unsupported',
      'Node.js is in FIPS mode, and refuses to derive the login keys of a YubiHSM from a password. No login was tried.',
      { hint: 'Log in with the setting private-key, or use a Node.js without FIPS mode.', cause },
    );
  }
}

export async function staticKeysFromPassword(password: string): Promise<StaticKeys> {
  const derived = await deriveFrom(password);
  const keys = {
    enc: new Uint8Array(derived.subarray(0, STATIC_KEY_BYTES)),
    mac: new Uint8Array(derived.subarray(STATIC_KEY_BYTES)),
  };
  derived.fill(0);
  return keys;
}
