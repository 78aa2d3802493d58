/** Two SoftHSM tokens, the source with keys to move. Each key pair has a certificate. */
import { aPair } from '../test/support/modules/object-kinds.ts';
import { CK, CLASS, KEY, MECHANISM, PlainModule, type Template } from '../test/support/modules/plain-module.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';

export const BENCH_PIN = 'bench-pin';
export type KeyKind = 'aes' | 'ec-pair';

/** DER of the object identifier of P-256. */
const P256 = Buffer.from('06082a8648ce3d030107', 'hex');

/**
 * The tokens are called `source` and `target`. Sets SOFTHSM2_CONF for this process and its children, and returns it. No
 * other tokens may be in use in this process.
 */
export function makeSoftHsmTokens(dir: string, count: number, kind: KeyKind = 'aes'): string {
  const { conf, token } = makeSoftHsmToken({ dir, label: 'source', pin: BENCH_PIN });
  makeSoftHsmToken({ dir, label: 'target', pin: BENCH_PIN });
  process.env.SOFTHSM2_CONF = conf;
  // A certificate of another key does as well, because devices do not compare them.
  const [certificate] = kind === 'aes' ? [] : aPair('bench', 'P-256', { certificates: 1 }).certificates;
  const module = PlainModule.load(SOFTHSM_MODULE);
  try {
    const session = module.open(token, BENCH_PIN);
    for (let index = 0; index < count; index += 1) {
      const name: Template = [
        [CK.TOKEN, true],
        [CK.LABEL, `payments-${index}`],
        [CK.ID, Buffer.from([index >> 24, index >> 16, index >> 8, index])],
      ];
      const movable: Template = [...name, [CK.PRIVATE, true], [CK.SENSITIVE, true], [CK.EXTRACTABLE, true]];
      if (kind === 'aes') {
        const rights: Template = [
          [CK.VALUE_LEN, 32],
          [CK.ENCRYPT, true],
          [CK.DECRYPT, true],
        ];
        module.generate(session, MECHANISM.AES_KEY_GEN, [...movable, ...rights]);
      } else {
        const publicHalf: Template = [...name, [CK.KEY_TYPE, KEY.EC], [CK.EC_PARAMS, P256], [CK.VERIFY, true]];
        module.generatePair(session, MECHANISM.EC_KEY_PAIR_GEN, publicHalf, [...movable, [CK.SIGN, true]]);
      }
      if (certificate !== undefined) {
        const subject: Template = [
          [CK.SUBJECT, Buffer.from('3000', 'hex')],
          [CK.VALUE, certificate],
        ];
        module.create(session, [[CK.CLASS, CLASS.CERTIFICATE], [CK.CERTIFICATE_TYPE, 0], ...name, ...subject]);
      }
    }
  } finally {
    module.finalize();
  }
  return conf;
}
