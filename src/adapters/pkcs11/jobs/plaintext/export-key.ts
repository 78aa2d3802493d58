/**
 * export-key returns an extractable symmetric key in plaintext on this computer, like exSymKey of the older tools. The
 * device wraps the key under an RSA key pair that keyferry creates for this one call. keyferry then compares the bytes
 * with the key on the device.
 */

import { block, blocks, done } from '../../../../device/kit/action.ts';
import { key } from '../../../../device/kit/arguments.ts';
import {
  CLEAR_KEY_TYPES,
  ClearKey,
  type ClearKeyType,
  fingerprintClearKey,
  isClearMethod,
} from '../../../../primitives/keys/clear-key.ts';
import { inWords, type KeyRef, usageOf } from '../../../../primitives/keys/key-record.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { whyNotExportable } from '../../objects/key-record.ts';
import { locate } from '../../objects/locate.ts';
import { fingerprintKey, fingerprintMethods } from '../../operations/fingerprints.ts';
import { pkcs11Action, type Token } from '../../token.ts';
import { exportClearKey, transportOut } from './clear-transport.ts';

const clearType = (facts: KeyFacts): ClearKeyType | undefined =>
  facts.class === 'secret' ? CLEAR_KEY_TYPES.find((type) => type === facts.type) : undefined;

const NO_TRANSPORT = 'cannot export a key in plaintext, because it cannot wrap with RSA-OAEP';

const factsOf = async (token: Token, ref: KeyRef): Promise<KeyFacts> =>
  await token.facts(await locate(token, ref), ref.locator.class);

/**
 * Throws `verification-failed` if the bytes are not the key. A key that supports no suitable fingerprint is accepted
 * without a comparison.
 */
async function requireSame(token: Token, facts: KeyFacts, clear: ClearKey): Promise<void> {
  const salt = new Uint8Array(16);
  const methods = fingerprintMethods(token).filter(isClearMethod);
  const onDevice = await fingerprintKey(token, facts, salt, methods);
  if (onDevice === null || !isClearMethod(onDevice.method)) return;
  if (fingerprintClearKey(clear, salt, onDevice.method)?.value === onDevice.value) return;
  throw token.fail('verification-failed', `the exported bytes are not the ${inWords(facts)} (${onDevice.method}).`);
}

export const exportKey = pkcs11Action({
  spec: {
    name: 'export-key',
    summary: 'Read an extractable symmetric key in plaintext',
    effect: 'read',
    exposes: 'plaintext',
    input: object({ key: key('The key to export') }),
    outputs: { material: { type: 'artifact', lifetime: 'run', description: 'The key in plaintext' } },
  },
  async preview(token, { key }) {
    if (transportOut(token) === undefined) return [block(`${token.name} ${NO_TRANSPORT}`)];
    if (key === undefined) return [];
    return await token.guard('reading', 'check whether keys can be exported', async () => {
      const facts = await factsOf(token, key);
      return blocks(
        clearType(facts) === undefined
          ? `only ${CLEAR_KEY_TYPES.join(' and ')} keys are exported in plaintext`
          : whyNotExportable(facts),
      );
    });
  },
  async perform(token, { args: { key } }) {
    const transport = transportOut(token);
    if (transport === undefined) throw token.fail('capability-missing', `it ${NO_TRANSPORT}.`);
    return await token.guard(
      'reading',
      () => `export the ${inWords(key.locator)}`,
      async () => {
        const facts = await factsOf(token, key);
        const type = clearType(facts);
        if (type === undefined)
          throw token.fail('argument-invalid', `the ${inWords(facts)} is not of a type that is exported in plaintext.`);
        const reason = whyNotExportable(facts);
        if (reason !== null) {
          throw token.fail('key-not-extractable', `the ${inWords(facts)} cannot be exported: ${reason}.`);
        }
        const clear = new ClearKey(type, await exportClearKey(token, transport, facts), usageOf(facts.attributes));
        try {
          await requireSame(token, facts, clear);
        } catch (error) {
          clear.wipe();
          throw error;
        }
        return done({ material: clear });
      },
    );
  },
});
