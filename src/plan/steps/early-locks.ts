/**
 * A *lock* is a one-way change of an attribute that prevents the export of a key. If it comes before the proof of the
 * copy, any failure strands the key. `validate`, plans and runs all ask this file whether a lock comes too early.
 */
import type { Fact } from '../../device/action-spec.ts';
import type { BoundDevice, Device } from '../../device/adapter.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import {
  type AttributeChange,
  changeInWords,
  restrictsExport,
  withChange,
} from '../../primitives/keys/attribute-change.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { isSourceKey, provesCopy } from './comparisons.ts';
import { factOf } from './gated-steps.ts';
import { previewArguments } from './preview-arguments.ts';

/** The steps for one item. */
export interface ItemSteps {
  /** The steps of `each` and `after-each` that are not left out. */
  readonly steps: readonly Step[];
  /** True for the steps that come before the lock, and have succeeded. */
  isDone(step: Step): boolean;
}

const COPYING: readonly (Fact | null)[] = ['copy', 'service-copy'];
const PACKING: readonly (Fact | null)[] = ['packed', 'package'];

const wrapsSource = ({ spec: { role }, with: args }: Step, playbook: Playbook): boolean =>
  role?.kind === 'wrap' && isSourceKey(args[role.payload], playbook);

/** Returns the steps that take the key of the item from its device to another one, or into a file. */
export const transfersIn = (steps: readonly Step[], playbook: Playbook): readonly Step[] =>
  steps.filter((step) => wrapsSource(step, playbook) || [...COPYING, ...PACKING].includes(factOf(step, playbook)));

/** Returns the end of a sentence about the lock, or null if no copy of the key is still to be made or proved. */
export function whyTooEarly(change: AttributeChange, playbook: Playbook, { steps, isDone }: ItemSteps): string | null {
  const transfers = transfersIn(steps, playbook);
  const copying = transfers.findLast((step) => COPYING.includes(factOf(step, playbook)));
  const proofs = copying && steps.slice(steps.indexOf(copying)).filter((step) => provesCopy(step, playbook));
  // Beside a proven copy, a file with the key that is wrapped already is not needed to save that key.
  const needed = transfers.filter((step) => copying === undefined || factOf(step, playbook) !== 'package');
  const awaited = proofs?.some(isDone) === false ? proofs[0] : needed.findLast((step) => !isDone(step));
  const start = `sets ${changeInWords(change)} for ever`;
  const risk = 'so the key could be stranded on its device';
  if (proofs?.length === 0)
    return `${start}, and no step compares the copy, ${risk}; compare the copy first, and change the key afterwards`;
  if (awaited === undefined) return null;
  return `${start} before step ${awaited.id} has succeeded, ${risk}; move it behind that step`;
}

interface Lock extends ItemSteps {
  readonly change: AttributeChange;
  /** The source key of the item. */
  readonly key: KeyRef;
  readonly scope: Scope;
}

interface Surroundings {
  readonly playbook: Playbook;
  readonly targets: ReadonlyMap<string, BoundDevice<Device>>;
  readonly salt: Uint8Array | null;
}

/** Like `whyTooEarly`, for any change of the source key. Returns null if the change does not prevent the export. */
export async function whyLockIsEarly(lock: Lock, surroundings: Surroundings): Promise<string | null> {
  const { change } = lock;
  const reason = restrictsExport(change) ? whyTooEarly(change, surroundings.playbook, lock) : null;
  if (reason === null || change.name === 'extractable') return reason;
  return (await canStillWrap(lock, surroundings)) ? null : reason;
}

/** A trusted wrapping key still wraps a key with `wrap-with-trusted`. */
async function canStillWrap({ change, key, steps, scope }: Lock, surroundings: Surroundings): Promise<boolean> {
  const { playbook, targets, salt } = surroundings;
  const wraps = steps.filter((step) => wrapsSource(step, playbook));
  for (const step of wraps) {
    const payload = step.spec.role?.kind === 'wrap' ? step.spec.role.payload : 'key';
    const args = { ...previewArguments(step, scope), [payload]: withChange(key, change) };
    const [findings] = (await targets.get(step.target)?.device.preview(step.action, [args], salt)) ?? [];
    if (findings === undefined || findings.some(({ level }) => level === 'block')) return false;
  }
  return wraps.length > 0;
}
