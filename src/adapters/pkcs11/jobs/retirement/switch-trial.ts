/**
 * A token may refuse to change a key although CKA_MODIFIABLE is true (PKCS#11 2.10 §10.1.2). A throw-away session key
 * shows that in the plan.
 */
import { boolAttribute } from '../../module/attribute-codec.ts';
import { CKA, ckrName } from '../../module/constants.ts';
import { CryptokiError } from '../../module/cryptoki.ts';
import { answerOrRefusal, attempt, discard } from '../../module/optional-calls.ts';
import { temporaryKey } from '../../probes/session-objects.ts';
import type { Token } from '../../token.ts';
import { Answers } from '../../token-cache.ts';

const TRIALS = new Answers<string | null>();

/** Returns the error of the device. Returns null if it has switched a use off, or if only the canary can try that. */
export async function refusalToSwitch(token: Token): Promise<string | null> {
  if (!token.isProbing || token.canSwitchOff === true) return null;
  return await TRIALS.get(token, '', () => trySwitching(token));
}

async function trySwitching(token: Token): Promise<string | null> {
  const attributes = [boolAttribute(CKA.MODIFIABLE, true), boolAttribute(CKA.ENCRYPT, true)];
  const [key] = (await attempt(() => temporaryKey(token, { class: 'secret', type: 'aes' }, attributes))) ?? [];
  if (key === undefined) return null;
  const switchOff = (): Promise<void> =>
    token.pool.use((session) => token.module.C_SetAttributeValue(session, key, [boolAttribute(CKA.ENCRYPT, false)]));
  try {
    const answer = await answerOrRefusal(switchOff);
    return answer instanceof CryptokiError ? ckrName(answer.value) : null;
  } finally {
    await discard(token, key);
  }
}
