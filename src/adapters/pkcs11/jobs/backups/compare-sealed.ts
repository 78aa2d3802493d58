/**
 * compare-sealed compares a new key with the fingerprint that its source has sealed for this device, because anybody
 * else could guess the key with it. The plan compares the keys that have this name already, so that no key arrives
 * twice. After a handover is closed, nothing can open the seal. Then the fingerprint that the state directory has
 * recorded at the arrival of the key counts.
 */

import { block, done, note } from '../../../../device/kit/action.ts';
import { artifact, key, optionalKey } from '../../../../device/kit/arguments.ts';
import {
  type Fingerprint,
  fingerprintOf,
  PROBE_MESSAGE,
  sameFingerprint,
} from '../../../../primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../../../primitives/keys/key-record.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import {
  answerFor,
  isSealedFingerprint,
  SEALING,
  type SealedFingerprint,
} from '../../../../primitives/keys/sealed-fingerprint.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { wrappingFacts } from '../../actions/wrap-key.ts';
import { CKM } from '../../module/constants.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { duplicatesOn } from '../../objects/duplicates.ts';
import { locate } from '../../objects/locate.ts';
import { nameOf } from '../../objects/object-index.ts';
import { fingerprintKey } from '../../operations/fingerprints.ts';
import { pkcs11Action, type Token } from '../../token.ts';
import { withDataKey } from '../data/rewrap-key.ts';

/** The length of the fingerprint. */
const BITS = 256;

interface Sealed {
  readonly fingerprint: SealedFingerprint;
  readonly 'unwrapping-key'?: KeyRef | undefined;
}

/** Finds the private key that opens the seal by its public key. Returns null if the device does not have it. */
async function openerOf(token: Token, { sealedFor }: SealedFingerprint, salt: Uint8Array): Promise<KeyRef | null> {
  if (sealedFor === undefined) return null;
  await token.ensureIndexed();
  const fingerprint = fingerprintOf('public-key', salt, sealedFor);
  const pair = { serial: token.serial, class: 'private', type: 'rsa', id: '', label: '', fingerprint } as const;
  const name = await duplicatesOn(token, salt).copyOf(pair);
  return name === null ? null : token.ref(name, fingerprint);
}

/** Says why the device can compare no key with this fingerprint, or returns null if it can. */
async function whyIncomparable(token: Token, args: Sealed, salt: Uint8Array): Promise<string | null> {
  const { fingerprint, 'unwrapping-key': given } = args;
  if ((given ?? fingerprint.recorded ?? (await openerOf(token, fingerprint, salt))) !== null) return null;
  return `cannot be compared, because ${token.name} no longer has the key pair of the folder, and this state directory has no record of its arrival; use the state directory that unpacked it, or hand it over again in a new folder`;
}

/** Returns the fingerprint of the key if it is the sealed one. Null: the key on this device cannot be compared. */
export async function matchSealed(
  token: Token,
  handle: Handle,
  { fingerprint: sealed, 'unwrapping-key': given }: Sealed,
  salt: Uint8Array,
): Promise<Fingerprint | false | null> {
  const fingerprint = await fingerprintKey(token, await token.facts(handle, 'secret'), salt, [sealed.method]);
  if (fingerprint === null) return null;
  if (given === undefined && sealed.recorded !== undefined)
    return sameFingerprint(fingerprint, sealed.recorded) && fingerprint;
  const unwrappingKey = given ?? (await openerOf(token, sealed, salt));
  if (unwrappingKey === null) return null;
  const payload = { class: 'secret', type: 'generic-secret', bits: BITS } as const;
  const wrapped = { kind: 'wrapped-key', mechanism: SEALING, bytes: sealed.bytes, payload } as const;
  const answer = await withDataKey(token, await wrappingFacts(token, unwrappingKey), wrapped, (opened) =>
    token.pool.use((session) => token.module.sign(session, { type: CKM.SHA256_HMAC }, opened.handle, PROBE_MESSAGE)),
  );
  return Buffer.compare(answer, answerFor(fingerprint)) === 0 && fingerprint;
}

export const compareSealed = pkcs11Action({
  spec: {
    name: 'compare-sealed',
    summary: 'Compare a secret key with its source by a fingerprint that only this device can read',
    effect: 'read',
    role: { kind: 'prove', method: 'method', strength: 'strength' },
    input: object({
      key: key('The key on this device'),
      like: optionalKey('The source key. The plan then finds out whether the device has the key already'),
      fingerprint: artifact(isSealedFingerprint, 'The sealed fingerprint of the source key'),
      'unwrapping-key': optionalKey(
        'The private key that can open it. Default: the record of the state directory, or else the key pair of the parcel',
      ),
    }),
    outputs: {
      method: { type: 'string', lifetime: 'run', description: 'the method of the comparison' },
      strength: { type: 'string', lifetime: 'run', description: 'strong' },
      key: { type: 'key', lifetime: 'run', description: 'The key, with the fingerprint that was compared' },
    },
  },
  async preview(token, { like, fingerprint, 'unwrapping-key': unwrappingKey }, salt) {
    if (fingerprint === undefined || salt === null) return [];
    const sealed = { fingerprint, 'unwrapping-key': unwrappingKey };
    return await token.guard('reading', 'compare the keys with this name', async () => {
      const problem = await whyIncomparable(token, sealed, salt);
      if (problem !== null) return [block(problem)];
      if (like === undefined) return [];
      await token.ensureIndexed();
      const namesakes = token.index.handles(nameOf(like.locator));
      // Without an unwrapping key, no step unwraps, so a key that is there is no duplicate.
      const isUnpacking = unwrappingKey !== undefined;
      for (const handle of namesakes)
        if (await matchSealed(token, handle, sealed, salt))
          return isUnpacking ? [{ level: 'duplicate', reason: `is on ${token.name} already` }] : [];
      if (namesakes.length === 0) return [];
      const other = `${token.name} has another key with its name, id and type`;
      return [isUnpacking ? block(`${other}; rename or delete that key first`) : note(`${other}, so it will fail`)];
    });
  },
  async perform(token, { args, salt }) {
    const what = inWords(args.key.locator);
    const result = await token.guard('reading', `compare the ${what} with its source`, async () =>
      salt === undefined ? null : await matchSealed(token, await locate(token, args.key), args, salt),
    );
    if (result === null) throw token.fail('capability-missing', `the ${what} cannot be compared with its source.`);
    if (!result) throw token.fail('verification-failed', `the ${what} is not the key that the source has packed.`);
    return done({ method: `sealed ${result.method}`, strength: 'strong', key: token.ref(args.key.locator, result) });
  },
});
