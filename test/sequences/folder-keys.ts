/** Opens the wrapped keys of a handover or backup with Node's own cryptography. */
import { createDecipheriv, createHash, privateDecrypt } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { materialOf, privateKeyOf } from './device-keys.ts';

/** RFC 5649 §3. */
const KWP_IV = Buffer.from('a65959a6', 'hex');

/** RSA is slow, and the oracle looks at the same files after every step. */
const OPENED = new Map<string, string | null>();

/** Returns the material of every key in the folder that one of the private keys opens. */
export function readFolder(folder: string, openers: readonly Buffer[]): readonly string[] {
  const files = readdirSync(folder).filter((name) => name.endsWith('.wrap'));
  return files.flatMap((name) => {
    const text = readFileSync(join(folder, name), 'latin1');
    return openers.flatMap((opener) => {
      const digest = createHash('sha256').update(opener).update(text).digest('hex');
      if (!OPENED.has(digest)) OPENED.set(digest, open(text, opener));
      return OPENED.get(digest) ?? [];
    });
  });
}

function blockIn(text: string, name: string): Buffer | null {
  const [, base64] = new RegExp(`^-----BEGIN ${name}-----([^-]+)`, 'm').exec(text) ?? [];
  return base64 === undefined ? null : Buffer.from(base64, 'base64');
}

function open(text: string, opener: Buffer): string | null {
  const outer = blockIn(text, 'WRAPPED KEY') ?? blockIn(text, 'OUTER WRAPPED KEY');
  if (outer === null) throw new Error(`A file of the folder has no wrapped key:\n${text}`);
  let secret: Buffer;
  try {
    secret = privateDecrypt({ key: privateKeyOf(opener), oaepHash: 'sha1' }, outer);
  } catch {
    // The file was packed for another key pair.
    return null;
  }
  const inner = blockIn(text, 'INNER WRAPPED KEY');
  if (inner === null) return secret.toString('hex');
  const cipher = createDecipheriv(`id-aes${secret.length * 8}-wrap-pad`, secret, KWP_IV);
  return materialOf(privateKeyOf(Buffer.concat([cipher.update(inner), cipher.final()])));
}
