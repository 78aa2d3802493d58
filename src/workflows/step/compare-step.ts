/** Carries out a step that compares two keys. No single device can do this, so the engine does it. */

import type { Outputs } from '../../device/adapter.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { isKeyRef } from '../../keys/key-record.ts';
import type { Step } from '../../playbook/model.ts';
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
  const known = context.source?.ref.device === source.device ? context.source.fingerprint : null;
  const verification = await compareKeys('run', run, { source, target, known, mayBeWeak });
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
      { hint: 'Set `verify: weak` in the playbook if a comparison of the KCVs, or no comparison, is enough.' },
    );
  }
  return { method, strength };
}
