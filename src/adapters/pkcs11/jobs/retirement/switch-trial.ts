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

/** Returns the error of the device. Returns null if it has disabled a use, or if only the canary can try that. */
export async function refusalToSwitch(token: Token): Promise<string | null> {
  if (!token.isProbing || token.canSwitchOff === true) return null;
  return await TRIALS.get(token, '', () => trySwitching(token, [false]));
}

/** Returns the error of a device that has disabled a use, and not on again. Returns null in all other cases. */
export async function refusalToRestore(token: Token): Promise<string | null> {
  return token.isProbing ? await TRIALS.get(token, 'restore', () => trySwitching(token, [false, true])) : null;
}

/** Gives a use these values in turn. Only a refusal of the last one counts. */
async function trySwitching(token: Token, values: readonly boolean[]): Promise<string | null> {
  const attributes = [boolAttribute(CKA.MODIFIABLE, true), boolAttribute(CKA.ENCRYPT, true)];
  const [key] = (await attempt(() => temporaryKey(token, { class: 'secret', type: 'aes' }, attributes))) ?? [];
  if (key === undefined) return null;
  try {
    for (const [at, value] of values.entries()) {
      const template = [boolAttribute(CKA.ENCRYPT, value)];
      const answer = await answerOrRefusal(() =>
        token.pool.use((session) => token.module.C_SetAttributeValue(session, key, template)),
      );
      if (answer instanceof CryptokiError) return at === values.length - 1 ? ckrName(answer.value) : null;
    }
    return null;
  } finally {
    await discard(token, key);
  }
}
