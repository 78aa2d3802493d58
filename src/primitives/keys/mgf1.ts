/** The mask generation function of RSA-OAEP and RSA-PSS (RFC 8017 §B.2.1). */
import { createHash } from 'node:crypto';

/** XORs `target` with the output of MGF1, in place. */
export function maskWithMgf1(target: Uint8Array, seed: Uint8Array, hash: string): void {
  const counter = Buffer.alloc(4);
  for (let start = 0; start < target.length; counter.writeUInt32BE(counter.readUInt32BE() + 1)) {
    for (const byte of createHash(hash).update(seed).update(counter).digest()) {
      if (start < target.length) target[start] = (target[start] ?? 0) ^ byte;
      start += 1;
    }
  }
}
