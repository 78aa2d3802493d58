/** Lets a test generate RSA keys that costly-crypto.mjs never gives out again. */
import crypto from 'node:crypto';

export async function withUniqueKeys<Result>(work: () => Promise<Result>): Promise<Result> {
  const settings = Reflect.get(crypto, Symbol.for('keyferry.costly-crypto')) as { isUnique?: boolean };
  settings.isUnique = true;
  try {
    return await work();
  } finally {
    settings.isUnique = false;
  }
}
