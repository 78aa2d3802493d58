/** Prepares a call that changes an attribute: refuses a lock that comes too early, and reads the present value. */

import { isSourceKey } from '../../plan/steps/comparisons.ts';
import { transfersIn, whyLockIsEarly } from '../../plan/steps/early-locks.ts';
import { whyLeftOut } from '../../plan/steps/left-out-steps.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { changeIn, restrictsExport, valueIn } from '../../primitives/keys/attribute-change.ts';
import { FINGERPRINT_METHODS } from '../../primitives/keys/fingerprint.ts';
import { isKeyRef, type KeyRef, locatorName, shownName } from '../../primitives/keys/key-record.ts';
import { CANARY_ITEM, type ChangedAttribute } from '../../records/journal/entry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';
import type { SequenceContext } from './sequence-context.ts';

type Arguments = Readonly<Record<string, unknown>>;
type AttributeRun = Pick<RunBasis, 'playbook' | 'devices' | 'targets' | 'salt'>;

/**
 * Returns what the intent of the call records, so that a rollback can restore the value. Returns null for a lock in
 * `after-each` whose key has not arrived. Rejects with `data-at-risk` for any other lock that comes too early: the
 * plan may be from an earlier release, or a condition may have left out the comparison.
 */
export async function passAttributeChange(
  run: AttributeRun,
  step: Step,
  context: SequenceContext,
  args: Arguments,
): Promise<{ readonly changed?: ChangedAttribute } | null> {
  const [change, { key }] = [changeIn(args), args];
  // The device reports arguments that are not valid.
  if (change === null || !isKeyRef(key)) return {};
  // An administrator can change a key that only its owner can read.
  const { device } = run.devices.get(key.device) ?? boundDevice(run.devices, step.target);
  const record = await device.read(key, { kcv: false });
  const before = valueIn(record, change.name);
  if (before !== change.value && restrictsExport(change) && isItemKey(key, step, context, run.playbook)) {
    const { playbook } = run;
    const steps = [...playbook.each, ...playbook.afterEach].filter(
      (each) =>
        context.hasPassed(each) || (context.whyLeftOut(each.id) ?? whyLeftOut(each, playbook, context.values)) === null,
    );
    const hasEndedBadly = context.failure !== null || context.reason !== null;
    if (step.block === 'after-each' && hasEndedBadly && transfersIn(playbook.each, playbook).length > 0) return null;
    const isDone = (each: Step): boolean => context.hasPassed(each);
    const reason = await whyLockIsEarly({ change, key, steps, isDone, scope: context.values }, run);
    if (reason !== null && step.block === 'after-each') return null;
    if (reason !== null)
      throw new KeyferryError('data-at-risk', `${shownName(record)}: step ${step.id} ${reason}. It changed nothing.`);
  }
  const fingerprint =
    key.locator.fingerprint ?? (await device.fingerprint({ key, salt: run.salt, methods: FINGERPRINT_METHODS }));
  return { changed: { ...change, before, holder: key.device, key: { ...key.locator, fingerprint } } };
}

function isItemKey(key: KeyRef, step: Step, { planned, item }: SequenceContext, playbook: Playbook): boolean {
  if (item === CANARY_ITEM || planned?.source.kind !== 'key') return false;
  return (
    isSourceKey(step.with.key, playbook) || locatorName(key.locator) === locatorName(planned.source.record.locator)
  );
}
