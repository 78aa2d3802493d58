/**
 * Compares the wrapping keys on both devices before the first real key moves. The public key is read back from the
 * source. It must belong to the private key on the target, and that private key must have been generated there.
 * Otherwise, somebody who replaced the public key on its way could decrypt every key.
 */

import { createHash } from 'node:crypto';
import type { Outputs } from '../../device/adapter.ts';
import { allOf } from '../../device/in-parallel.ts';
import { stepsIn, templateValue } from '../../plan/steps/preview-arguments.ts';
import { routesOf } from '../../plan/steps/routes.ts';
import type { Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRef } from '../../primitives/keys/key-record.ts';
import { compareKeys } from '../calls/comparison.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';

export type GuardedRun = Pick<RunBasis, 'journal' | 'playbook' | 'devices' | 'inputs' | 'salt' | 'clock'>;

/** Compares the keys of all routes at the same time. The journal gets the results in the order of the playbook. */
export async function guardWrappingKeys(run: GuardedRun, prepared: Scope['steps']): Promise<void> {
  const scope = { inputs: run.inputs, steps: prepared };
  const routes = routesOf(run.playbook).flatMap(({ wrap, unwrap }) => {
    if (wrap?.spec.role?.kind !== 'wrap' || unwrap?.spec.role?.kind !== 'unwrap') return [];
    const wrapping = keyArgument(wrap, wrap.spec.role.wrappingKey, scope);
    const unwrapping = keyArgument(unwrap, unwrap.spec.role.unwrappingKey, scope);
    if (wrapping === null || unwrapping === null) return [];
    const generated = generatedBy(unwrap, unwrap.spec.role.unwrappingKey, scope);
    return { name: `wrapping-key ${wrap.id} → ${unwrap.id}`, wrapping, unwrapping, generated };
  });
  const checks = routes.map(({ name, wrapping, unwrapping, generated }) => ({
    name,
    comparison:
      unwrapping.locator.class === 'secret'
        ? compareSecretKeys(run, wrapping, unwrapping)
        : comparePublicKeys(run, wrapping, unwrapping, generated),
  }));
  await Promise.allSettled(checks.map(({ comparison }) => comparison));
  for (const { name, comparison } of checks) {
    const detail = await comparison.catch(async (error: unknown) => {
      if (error instanceof KeyferryError)
        await run.journal.append({ kind: 'check', name, result: 'failed', detail: error.toRecord() });
      throw error;
    });
    await run.journal.append({ kind: 'check', name, result: 'passed', detail });
  }
}

/** `generated` contains the outputs of the step that generated the unwrapping key, if this run generated it. */
async function comparePublicKeys(
  run: GuardedRun,
  wrapping: KeyRef,
  unwrapping: KeyRef,
  generated: Outputs,
): Promise<unknown> {
  const source = boundDevice(run.devices, wrapping.device);
  const target = boundDevice(run.devices, unwrapping.device);
  const [there, here] = await allOf([
    withRetry(run.clock, () => source.device.publicKey(wrapping)).then(spkiHash),
    withRetry(run.clock, () => target.device.publicKey(unwrapping)).then(spkiHash),
  ]);
  if (there !== here) {
    throw new KeyferryError(
      'wrapping-key-swapped',
      `the public key on ${source.settings.name} (SHA-256 ${there.slice(0, 16)}…) does not belong to the private key on ${target.settings.name} (${here.slice(0, 16)}…); nothing was wrapped`,
      { device: source.settings.name, operation: 'publicKey' },
    );
  }
  const { attributes } = await withRetry(run.clock, () => target.device.read(unwrapping, { kcv: false }));
  // Some devices do not report that they generated a key themselves. For these devices, the public key shows that this
  // is the key pair that the run has generated.
  const isOwnPair = generated.is_marked === false && generated.spki_sha256 === here;
  if (attributes.local !== true && !isOwnPair) {
    throw new KeyferryError(
      'wrapping-key-not-local',
      `the unwrapping key on ${target.settings.name} was not generated there (LOCAL is ${attributes.local === false ? 'false' : 'not given'}); nothing was wrapped`,
      { device: target.settings.name, operation: 'read' },
    );
  }
  return { spkiSha256: here };
}

/** Checks a transit KEK. It is a secret key that exists on both devices, and both copies must be the same. */
async function compareSecretKeys(run: GuardedRun, wrapping: KeyRef, unwrapping: KeyRef): Promise<unknown> {
  const verification = await withRetry(run.clock, () =>
    compareKeys('run', run, { source: wrapping, target: unwrapping, mayBeWeak: true }),
  );
  if (verification.result === 'different') {
    throw new KeyferryError(
      'wrapping-key-swapped',
      `the wrapping keys on ${wrapping.device} and ${unwrapping.device} are not the same; nothing was wrapped`,
    );
  }
  return verification;
}

/**
 * Returns null if the wrapping key is created for each item. Such a key does not exist yet, so there is nothing to
 * compare.
 */
function keyArgument(step: Step, argument: string, scope: Scope): KeyRef | null {
  const template = step.with[argument];
  if (template === undefined || template.kind !== 'expression') return null;
  if (stepsIn(template.expression.references).some((name) => !(name in scope.steps))) return null;
  const value = templateValue(template, scope);
  return isKeyRef(value) ? value : null;
}

function generatedBy(step: Step, argument: string, { steps }: Scope): Outputs {
  const template = step.with[argument];
  const [name = ''] = template?.kind === 'expression' ? stepsIn(template.expression.references) : [];
  return steps[name] ?? {};
}

const spkiHash = (spki: Uint8Array): string => createHash('sha256').update(spki).digest('hex');
