/** Two SoftHSM tokens, the source with keys to move. */
import { aPair, aSecret, type PairKind, type SecretKind, write } from '../test/support/modules/object-kinds.ts';
import { CK, type Handle, KEY, MECHANISM, PlainModule } from '../test/support/modules/plain-module.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';

export const BENCH_PIN = 'bench-pin';
/**
 * With `stray`, each EC pair has the certificate of another key, for which keyferry searches the token. With `mixed`,
 * ten keys are six AES keys, an HMAC key, two EC pairs and an RSA pair.
 */
export type KeyKind = 'aes' | 'ec-pair' | 'stray' | 'mixed';

/**
 * The tokens are called `source` and `target`. Sets SOFTHSM2_CONF for this process and its children, and returns it. No
 * other tokens may be in use in this process.
 */
export function makeSoftHsmTokens(dir: string, count: number, kind: KeyKind = 'aes'): string {
  const { conf, token } = makeSoftHsmToken({ dir, label: 'source', pin: BENCH_PIN });
  makeSoftHsmToken({ dir, label: 'target', pin: BENCH_PIN });
  process.env.SOFTHSM2_CONF = conf;
  const module = PlainModule.load(SOFTHSM_MODULE);
  try {
    const session = module.open(token, BENCH_PIN);
    for (let index = 0; index < count; index += 1) {
      const label = `payments-${index}`;
      const id = Buffer.from([index >> 24, index >> 16, index >> 8, index]);
      if (kind === 'aes') generateAesKey(module, session, label, id);
      else if (kind === 'mixed') write(module, session, { ...mixedKey(label, index), id });
      else {
        const certified = aPair(label, 'P-256', { certificates: 1 });
        const pair = kind === 'stray' ? aPair(label, 'P-256') : certified;
        write(module, session, { ...pair, id, certificates: certified.certificates });
      }
    }
  } finally {
    module.finalize();
  }
  return conf;
}

function mixedKey(label: string, index: number): SecretKind | PairKind {
  const place = index % 10;
  if (place < 6) return aSecret(label, KEY.AES, place < 2 ? 16 : 32);
  if (place === 6) return aSecret(label, KEY.GENERIC_SECRET, 32);
  return aPair(label, place === 7 ? 'rsa-2048' : place === 8 ? 'P-256' : 'P-384');
}

function generateAesKey(module: PlainModule, session: Handle, label: string, id: Buffer): void {
  module.generate(session, MECHANISM.AES_KEY_GEN, [
    [CK.TOKEN, true],
    [CK.LABEL, label],
    [CK.ID, id],
    [CK.PRIVATE, true],
    [CK.SENSITIVE, true],
    [CK.EXTRACTABLE, true],
    [CK.VALUE_LEN, 32],
    [CK.ENCRYPT, true],
    [CK.DECRYPT, true],
  ]);
}
