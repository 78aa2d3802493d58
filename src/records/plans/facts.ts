/** Says which steps of a stored plan establish a fact, also for the plans of earlier releases. */

import type { Fact } from '../../device/action-spec.ts';
import type { PlanHead, PlanStepLine } from './model.ts';

/** The actions of the releases that recorded no facts. This table never changes. */
const EARLIER_ACTIONS: ReadonlyMap<string, Fact> = new Map([
  ['unwrap-key', 'copy'],
  ['import-key', 'copy'],
  ['import-wrapped', 'copy'],
  ['import-key-material', 'service-copy'],
  ['import-clear-material', 'service-copy'],
  ['rotate-key', 'service-material'],
  ['generate-successor', 'successor'],
  ['generate-successor-pair', 'successor'],
  ['request-certificate', 'certificate-request'],
  ['store-certificate', 'certificate'],
  ['write-package', 'package'],
  ['put-key', 'packed'],
  ['write-readme', 'backup'],
  ['show-address', 'opener'],
  ['try-key', 'trial'],
  ['confirm-key', 'receipt'],
  ['read-receipt', 'receipt'],
  ['stop-encrypting', 'encryption-off'],
  ['stop-decrypting', 'decryption-off'],
  ['reencrypt', 'result'],
  ['write-data-key', 'result'],
  ['rewrap-in-clear', 'result'],
  ['commit', 'result-in-place'],
]);

const EARLIER_WRAPS: readonly string[] = ['wrap-key', 'export-wrapped', 'export-rsa-wrapped'];
const EARLIER_DELETIONS: readonly string[] = ['delete-key', 'delete-object', 'schedule-deletion', 'remove-key'];

const actionOf = (line: PlanStepLine): string => line.do.slice(line.do.lastIndexOf('.') + 1);

function earlierFact(line: PlanStepLine, block: readonly PlanStepLine[]): Fact | null {
  const action = actionOf(line);
  if (EARLIER_DELETIONS.includes(action)) return line.deletes === 'source' ? 'destroyed' : null;
  if (action === 'write') return block.some((other) => EARLIER_WRAPS.includes(actionOf(other))) ? 'package' : null;
  return EARLIER_ACTIONS.get(action) ?? null;
}

/** Returns the steps of a block that establish this fact. */
export const factLines = (block: readonly PlanStepLine[], fact: Fact): readonly PlanStepLine[] =>
  block.filter((line) => (line.establishes === undefined ? earlierFact(line, block) : line.establishes) === fact);

/**
 * Returns the uses and restrictions that the copies of a plan may lack on purpose. Earlier releases have them only in
 * the playbook: the attributes of its steps, and the input `allow_lost`.
 */
export function namedDifferences({ each, inputs, document }: PlanHead): readonly string[] {
  if (each.every(({ establishes }) => establishes !== undefined)) return each.flatMap(chosenDifferences);
  const steps = (document as { readonly playbook?: { readonly each?: readonly EarlierStep[] } }).playbook?.each ?? [];
  const allowed = [inputs.allow_lost, ...steps.map((step) => step.with?.['allow-lost'])];
  return [
    ...steps.flatMap((step) => Object.keys(step.with?.attributes ?? {})),
    ...allowed.flatMap((names) => (typeof names === 'string' ? names.split(/[\s,]+/) : [])),
  ];
}

/** Release 0.2.0 put all uses after the others if the target has no usage flags. Nobody has consented to those. */
function chosenDifferences({ differs = [] }: PlanStepLine): readonly string[] {
  const hasAllUses = differs.slice(-ALL_USES.length).join() === ALL_USES.join();
  return hasAllUses ? differs.slice(0, -ALL_USES.length) : differs;
}

/** In the order of that release. */
const ALL_USES = ['encrypt', 'decrypt', 'sign', 'verify', 'wrap', 'unwrap', 'derive'];

interface EarlierStep {
  readonly with?: { readonly attributes?: object; readonly 'allow-lost'?: unknown } | null;
}

const FOLDER_FACTS = ['packed', 'object-packed', 'receipt'] as const;

/**
 * True if the run writes into a handover or a backup. Such a run belongs to one state directory, which lists and signs
 * only the files that it remembers. Nobody can unpack a file that is in no list.
 */
export function writesIntoFolder({ each, afterEach = [] }: Pick<PlanHead, 'each' | 'afterEach'>): boolean {
  const steps = FOLDER_FACTS.flatMap((fact) => factLines([...each, ...afterEach], fact));
  return steps.some(({ effect }) => effect !== 'read');
}

/**
 * True if the calls for an item have only added something to a copy that was there already, such as its certificates.
 * Their rollback leaves that copy. `called` has the ids of the steps that have changed a device.
 */
export function onlyCompletesCopy(each: PlanHead['each'], called: readonly string[]): boolean {
  const copying = factLines(each, 'copy');
  if (copying.length === 0 || copying.some(({ id }) => called.includes(id))) return false;
  const later = each.slice(each.findLastIndex((line) => copying.includes(line)) + 1);
  return later.some(({ id }) => called.includes(id));
}

/** True for the leftover of a run that could not write its new manifest. Journals know it by the name of its step. */
export const isUnwrittenManifest = ({ object }: { readonly object: string }): boolean =>
  object.startsWith('file.write-manifest (step ');
