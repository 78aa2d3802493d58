/**
 * try-key shows that a wrapped key can be restored. The device unwraps the key, keyferry compares it with its source,
 * and the device destroys it. The key is a session object: the device never stores it, and it disappears with the
 * connection if keyferry is killed.
 */

import { done } from '../../../../device/kit/action.ts';
import { artifact, key, mechanism } from '../../../../device/kit/arguments.ts';
import { sameFingerprint } from '../../../../primitives/keys/fingerprint.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import { spkiFromPem } from '../../../../primitives/keys/public-key.ts';
import { isWrappedKey } from '../../../../primitives/keys/wrapped-key.ts';
import { type ArgsOf, object, optional } from '../../../../primitives/schema/shape.ts';
import { arrivingAttributes, mechanismFor, unwrapBlocks } from '../../actions/unwrap-key.ts';
import { wrappingFacts } from '../../actions/wrap-key.ts';
import { boolAttribute } from '../../module/attribute-codec.ts';
import { isUndecryptable, isUnexplained } from '../../module/ckr-errors.ts';
import { confirmed } from '../../module/confirmed-failure.ts';
import { CKA } from '../../module/constants.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { differencesAfterSetting, templateOf } from '../../objects/template.ts';
import { fingerprintKey } from '../../operations/fingerprints.ts';
import { provesPublicKey } from '../../operations/pair-proof.ts';
import { unwrap } from '../../operations/unwrap.ts';
import { pkcs11Action, type Token } from '../../token.ts';
import { useOnce } from '../data/rewrap-key.ts';
import { matchSealed } from './compare-sealed.ts';

const input = object({
  'wrapped-key': artifact(isWrappedKey, 'The wrapped key'),
  'unwrapping-key': key('The key that decrypts it'),
  like: key('The key from which it was wrapped'),
  mechanism: optional(mechanism),
});
type Args = ArgsOf<typeof input>;

/**
 * Returns the method that has shown that both keys are the same. Null: no method works with this key. False: the keys
 * differ.
 */
async function compare(
  token: Token,
  { like, 'wrapped-key': { proof }, 'unwrapping-key': unwrappingKey }: Args,
  arrived: KeyFacts,
  salt: Uint8Array,
): Promise<string | null | false> {
  if (proof?.kind === 'sealed-fingerprint') {
    const sealed = { fingerprint: proof, 'unwrapping-key': unwrappingKey };
    const match = await matchSealed(token, arrived.handle, sealed, salt);
    return match ? match.method : match;
  }
  if (proof?.kind === 'public-key') {
    const isSame = await provesPublicKey(token, arrived, spkiFromPem(proof.pem), true);
    if (isSame !== null) return isSame && 'use of the private key';
  }
  const expected = like.locator.fingerprint;
  const fingerprint = expected === null ? null : await fingerprintKey(token, arrived, salt, [expected.method]);
  return fingerprint === null ? null : sameFingerprint(fingerprint, expected) && fingerprint.method;
}

async function unwrapForNow(token: Token, args: Args, unwrapping: KeyFacts) {
  const { like, 'wrapped-key': wrapped } = args;
  const { class: keyClass, type } = like.locator;
  const template = templateOf(token, {
    class: keyClass,
    type,
    algorithm: like.record?.algorithm,
    id: '',
    label: '',
    attributes: await arrivingAttributes(token, args),
  });
  const required = template.required.map((each) => (each.type === CKA.TOKEN ? boolAttribute(CKA.TOKEN, false) : each));
  const session = { ...template, required };
  const open = () => unwrap(token, mechanismFor(token, args), wrapped, unwrapping.handle, session);
  const handle = await confirmed(token, 'keys', open).catch((error: unknown) => {
    if (!isUndecryptable(error) && !isUnexplained(error)) throw error;
    const what = inWords(like.locator);
    throw token.fail('data-invalid', `the ${what} cannot be unwrapped. Its file is damaged; back up the key again.`);
  });
  return { facts: await token.facts(handle, keyClass), template: session };
}

export const tryKey = pkcs11Action({
  spec: {
    name: 'try-key',
    summary: 'Unwrap a key for a moment, compare it with its source and destroy it. The device never stores it',
    effect: 'read',
    establishes: 'trial',
    role: { kind: 'prove', method: 'method', strength: 'strength' },
    input,
    outputs: {
      method: { type: 'string', lifetime: 'run', description: 'the method of the comparison' },
      strength: { type: 'string', lifetime: 'run', description: 'strong, or none if nothing could be compared' },
    },
  },
  preview: (token, args) =>
    token.guard('reading', 'check whether keys can be unwrapped', () => unwrapBlocks(token, args)),
  async perform(token, { args, salt = new Uint8Array(0) }) {
    const what = inWords(args.like.locator);
    return await token.guard(
      'reading',
      () => `unwrap the ${what} for a trial`,
      async () => {
        const unwrapping = await wrappingFacts(token, args['unwrapping-key']);
        const { facts, template } = await unwrapForNow(token, args, unwrapping);
        return await useOnce(token, facts, async (arrived) => {
          const method = await compare(token, args, arrived, salt);
          if (method === false)
            throw token.fail(
              'verification-failed',
              `the file of the ${what} holds another key; back up the key again.`,
            );
          return done(
            { method: method ?? 'unwrapped', strength: method === null ? 'none' : 'strong' },
            await differencesAfterSetting(token, arrived.handle, template),
          );
        });
      },
    );
  },
});
