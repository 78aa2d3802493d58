import { generateKeyPairSync } from 'node:crypto';
import { expect, test } from 'vitest';
import { withPublicKey } from '../../../../src/adapters/pkcs11/jobs/data/rewrap-key.ts';
import type { Token } from '../../../../src/adapters/pkcs11/token.ts';

const SPKI = generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey.export({ type: 'spki', format: 'der' });

function aToken() {
  const objects = new Set<bigint>();
  let created = 0n;
  const C_CreateObject = async () => {
    created += 1n;
    objects.add(created);
    return created;
  };
  const destroy = async (handle: bigint) => void objects.delete(handle);
  const pool = { use: (call: (session: bigint) => unknown) => call(1n) };
  return { objects, login: {}, pool, module: { C_CreateObject }, destroy } as unknown as Token & {
    objects: Set<bigint>;
  };
}

/** Uses the public key until the test calls `end`. */
function begin(token: Token) {
  let end = () => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  return { end, handle: withPublicKey(token, SPKI, (handle) => ended.then(() => handle)) };
}

test('overlapping wraps share one copy of a public key, and the last one destroys it', async () => {
  const token = aToken();
  const [first, second] = [begin(token), begin(token)];
  first.end();
  expect(await first.handle).toBe(1n);
  expect([...token.objects]).toEqual([1n]);
  second.end();
  expect(await second.handle).toBe(1n);
  expect([...token.objects]).toEqual([]);
  expect(await withPublicKey(token, SPKI, async (handle) => handle)).toBe(2n);
});

test('after a failed wrap, later ones get a new copy, and none stays behind', async () => {
  const token = aToken();
  const slow = begin(token);
  await expect(withPublicKey(token, SPKI, () => Promise.reject(new Error('gone')))).rejects.toThrow('gone');
  expect(await withPublicKey(token, SPKI, async (handle) => handle)).toBe(2n);
  slow.end();
  await slow.handle;
  expect([...token.objects]).toEqual([]);
});
