/** Carries out a step that compares two keys. No single device can do this, so the engine does it. */

import { arrivalOf } from '../../device/action-spec.ts';
import type { Outputs } from '../../device/adapter.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import { compareKeys } from '../calls/comparison.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import type { SequenceContext } from './sequence-context.ts';

export async function sameKey(
  run: Pick<RunBasis, 'devices' | 'salt' | 'playbook'>,
  step: Pick<Step, 'target' | 'action'>,
  { source, target }: Readonly<Record<string, unknown>>,
  context: SequenceContext,
): Promise<Outputs> {
  const operation = `${step.target}.${step.action}`;
  if (!isKeyRef(source) || !isKeyRef(target))
    throw new KeyferryError('argument-invalid', `${operation} compares two keys`);
  const mayBeWeak = run.playbook.verify === 'weak';
  const known = context.source !== null && isSameObject(context.source.ref, source) ? context.source.fingerprint : null;
  const isNewCopy = isKeyAndCopy(run, context, source, target) && hasCreatedCopy(context);
  const verification = await compareKeys('run', run, { source, target, known, mayBeWeak, isNewCopy });
  if (isKeyAndCopy(run, context, source, target) || isKeyAndCopy(run, context, target, source))
    context.recordVerification(verification);
  const { method, strength, result } = verification;
  if (result === 'different') {
    throw new KeyferryError(
      'verification-failed',
      `the key on ${target.device} does not match the key on ${source.device} (${method})`,
      { device: target.device, operation },
    );
  }
  if (result === 'not-compared' && !mayBeWeak) {
    throw new KeyferryError(
      'capability-missing',
      `no method compares this key on ${source.device} and ${target.device}`,
      { hint: source.locator.class === 'private' ? PRIVATE_KEY_HINT : SECRET_KEY_HINT },
    );
  }
  return { method, strength };
}

const SECRET_KEY_HINT = 'Set `verify: weak` in the playbook if a comparison of the KCVs, or no comparison, is enough.';
const PRIVATE_KEY_HINT =
  'Let the key sign (CKA_SIGN), so that it can prove its public key. Set `verify: weak` in the playbook if no comparison is enough.';

const hasCreatedCopy = ({ target, existingObjects }: SequenceContext): boolean =>
  target !== null && !existingObjects.some(({ step }) => arrivalOf(step.spec) !== null);

const isSameObject = (one: KeyRef, other: KeyRef): boolean =>
  one.device === other.device && locatorName(one.locator) === locatorName(other.locator);

/** Only such a comparison becomes the proof of the item in the journal, and so in reports and in the ledger. */
function isKeyAndCopy(
  { devices }: Pick<RunBasis, 'devices'>,
  { source, target }: SequenceContext,
  key: KeyRef,
  copy: KeyRef,
): boolean {
  // Two roles can mean one device.
  const onDevice = (ref: KeyRef): KeyRef => ({ ...ref, device: devices.get(ref.device)?.settings.name ?? ref.device });
  if (isSameObject(onDevice(key), onDevice(copy))) return false;
  if (source !== null && !isSameObject(source.ref, key)) return false;
  if (target !== null) return isSameObject(target, copy);
  // The run has made no copy, so a step has found one. A public key is no copy of its private key.
  return source !== null && copy.locator.class === key.locator.class;
}
