/** The names and passwords of a cluster's users: their limits, and the hash that is stored. */
import { scryptSync } from 'node:crypto';
import { HsmRefusal } from './hsm-refusal.ts';

/** N is an eighth of Node's default, because tests log in thousands of times. */
const COST = { N: 2048, r: 8, p: 1 } as const;

/**
 * The salt consists of the cluster id and the user name. Two nodes therefore have the same hash if and only if they
 * have the same password.
 */
export const passwordHash = (clusterId: string, userName: string, password: string): string =>
  scryptSync(password, `${clusterId}/${userName.toLowerCase()}`, 32, COST).toString('hex');

/** 8 to 32 characters on both HSM types (user guide, quotas). */
export function checkPassword(password: string): void {
  if (password.length >= 8 && password.length <= 32) return;
  throw new HsmRefusal('password-length', null, 'a password must have 8 to 32 characters');
}

/** At most 31 characters. The underscore is the only special character. */
export function checkUserName(name: string): void {
  if (/^[A-Za-z0-9_]{1,31}$/.test(name)) return;
  throw new HsmRefusal('user-name', null, 'a user name must have 1 to 31 letters, digits and underscores');
}
