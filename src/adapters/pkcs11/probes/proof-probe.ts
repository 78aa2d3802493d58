/** Foresees whether the copy of an EC or Ed25519 private key can prove its public key on this token. */
import type { Finding } from '../../../device/adapter.ts';
import { note } from '../../../device/kit/action.ts';
import type { KeyAttributes, KeyRecord } from '../../../primitives/keys/key-record.ts';
import { boolAttributes } from '../module/attribute-codec.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { findSpki } from '../objects/public-half.ts';
import { refusesPlainEcdh } from '../operations/key-agreement.ts';
import { provesPublicKey } from '../operations/pair-proof.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { temporaryKey } from './session-objects.ts';

const TRIALS = new Answers<boolean>();

/** `attributes` are those that the copy will have. Throws CryptokiError. */
export async function proofFindings(
  token: Token,
  key: KeyRecord,
  attributes: KeyAttributes,
): Promise<readonly Finding[]> {
  if (key.class !== 'private' || key.type === 'rsa') return [];
  const needsTypedPin = token.isPinTyped && key.restrictions?.['always-authenticate'] !== undefined;
  if (attributes.sign === true && !needsTypedPin) return [];
  const derives = key.type === 'ec' && attributes.derive === true;
  const isCopyable = key.restrictions?.copyable === undefined;
  const trial = { derives, isCopyable, isUsable: !needsTypedPin };
  if (await TRIALS.get(token, JSON.stringify(trial), () => mayProve(token, trial))) return [];

  const wayOn = needsTypedPin
    ? 'it asks for the PIN at each use, so name the PIN in the devices file'
    : derives && (await refusesPlainEcdh(token))
      ? token.profile.ecdhAdvice
      : 'let the old key sign (CKA_SIGN) with the tool of its device';
  const reason = `its copy could not be compared, because it would neither show nor prove its public key on ${token.name}; ${wayOn}`;
  return [{ ...note(reason), cause: 'no-pair-proof' }];
}

type Trial = Readonly<Record<'derives' | 'isCopyable' | 'isUsable', boolean>>;

/** Tries a throw-away key that cannot sign. If the token creates none, only the run can tell. */
async function mayProve(token: Token, { derives, isCopyable, isUsable }: Trial): Promise<boolean> {
  const template = boolAttributes({ SIGN: false, DERIVE: derives });
  const generate = () => temporaryKey(token, { class: 'private', type: 'ec' }, template);
  const handles = (token.isProbing ? await attempt(generate) : null) ?? [];
  const [privateKey, publicKey] = handles;
  if (privateKey === undefined || publicKey === undefined) return isUsable && derives;
  try {
    const [key, half] = [await token.facts(privateKey, 'private'), await token.facts(publicKey, 'public')];
    if (key.numbers?.point?.length) return true;
    const shown = await findSpki(token, half);
    return isUsable && 'spki' in shown && (await provesPublicKey(token, key, shown.spki, isCopyable)) === true;
  } finally {
    await discard(token, ...handles);
    for (const handle of handles) token.cache.forget(handle);
  }
}
