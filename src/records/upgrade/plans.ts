/**
 * Converts the plan of an earlier release, from a file or a journal, to the newest format. The caller has verified the
 * stored bytes, and never writes the result in their place. `document` keeps the data that the digest covers.
 */
import type { Fact } from '../../device/action-spec.ts';
import { storedWarnings } from '../plans/causes.ts';
import type { PlanHead, PlanItem, PlanStepLine } from '../plans/model.ts';
import { causesOfReason, routineNotesIn, warningOf } from './causes.ts';

export function upgradeHead(head: PlanHead): PlanHead {
  const { prepare, each, afterEach, warnings, warningCauses } = head;
  const hasFacts = each.every(({ establishes }) => establishes !== undefined);
  return {
    ...head,
    prepare: withFacts(prepare),
    each: hasFacts ? each.map(withChosenDifferences) : withPlaybookDifferences(withFacts(each), head),
    ...(afterEach && { afterEach: withFacts(afterEach) }),
    finally: withFacts(head.finally),
    ...(warningCauses === undefined && storedWarnings(warnings.map(warningOf))),
  };
}

/** Changes an item that was just parsed, because a plan can have a million of them. */
export function upgradeItem(item: PlanItem): PlanItem {
  const { action, reason, notes = [] } = item;
  if ((action === 'block' || action === 'skip') && item.causes === undefined)
    Object.assign(item, { causes: causesOfReason(reason ?? '') });
  if (notes.length > 0 && item.routineNotes === undefined) Object.assign(item, { routineNotes: routineNotesIn(notes) });
  return item;
}

const withFacts = (block: readonly PlanStepLine[]): readonly PlanStepLine[] =>
  block.map((line) => (line.establishes === undefined ? { ...line, establishes: earlierFact(line, block) } : line));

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

interface EarlierStep {
  readonly with?: { readonly attributes?: object; readonly 'allow-lost'?: unknown } | null;
}

/** Plans without facts have the differences only in their playbook: in its attributes, and in `allow_lost`. */
function withPlaybookDifferences(each: PlanHead['each'], { inputs, document }: PlanHead): PlanHead['each'] {
  const steps = (document as { readonly playbook?: { readonly each?: readonly EarlierStep[] } }).playbook?.each ?? [];
  const allowed = [inputs.allow_lost, ...steps.map((step) => step.with?.['allow-lost'])];
  const differs = [
    ...steps.flatMap((step) => Object.keys(step.with?.attributes ?? {})),
    ...allowed.flatMap((names) => (typeof names === 'string' ? names.split(/[\s,]+/) : [])),
  ];
  const arrivals: readonly (Fact | null)[] = ['copy', 'service-copy', 'successor'];
  return each.map((line) => (arrivals.includes(line.establishes) ? { ...line, differs } : line));
}

/** In the order of release 0.2.0. */
const ALL_USES = ['encrypt', 'decrypt', 'sign', 'verify', 'wrap', 'unwrap', 'derive'];

/** Release 0.2.0 put all uses after the others if the target has no usage flags. Nobody has consented to those. */
function withChosenDifferences(line: PlanStepLine): PlanStepLine {
  const { differs = [] } = line;
  const hasAllUses = differs.slice(-ALL_USES.length).join() === ALL_USES.join();
  return hasAllUses ? { ...line, differs: differs.slice(0, -ALL_USES.length) } : line;
}
