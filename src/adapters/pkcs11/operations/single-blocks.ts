/** Encrypts or decrypts blocks as ECB does, also with an AES key whose list of mechanisms allows only CBC. */
import { listedMechanisms } from '../../../primitives/keys/operation-limits.ts';
import { CKM } from '../module/constants.ts';
import type { Mechanism } from '../module/cryptoki.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import type { Token } from '../token.ts';

const BLOCK_BYTES = 16;

/** For one block, CBC with an IV of zeros gives the same result as ECB. */
const ZERO_CBC: Mechanism = { type: CKM.AES_CBC, parameter: { kind: 'bytes', value: new Uint8Array(BLOCK_BYTES) } };

/** `ecb` is the CKM_… number of ECB for the type of the key. Throws CryptokiError. */
export async function cryptBlocks(
  token: Token,
  { handle, restrictions }: KeyFacts,
  direction: 'encrypt' | 'decrypt',
  ecb: number,
  data: Uint8Array,
): Promise<Uint8Array> {
  const crypt = (mechanism: Mechanism, input: Uint8Array): Promise<Uint8Array> =>
    token.pool.use((session) => token.module[direction](session, mechanism, handle, input));
  const allowed = listedMechanisms(restrictions) ?? [ecb];
  if (allowed.includes(ecb) || !allowed.includes(CKM.AES_CBC)) return await crypt({ type: ecb }, data);

  const result = new Uint8Array(data.length);
  for (let start = 0; start < data.length; start += BLOCK_BYTES) {
    const block = await crypt(ZERO_CBC, data.subarray(start, start + BLOCK_BYTES));
    result.set(block, start);
    // The encrypted zero block is the hash key of GCM.
    block.fill(0);
  }
  return result;
}
