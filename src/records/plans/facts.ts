/** Says which steps of a stored plan establish a fact. */

import type { Fact } from '../../device/action-spec.ts';
import type { PlanHead, PlanStepLine } from './model.ts';

/** Returns the steps of a block that establish this fact. */
export const factLines = (block: readonly PlanStepLine[], fact: Fact): readonly PlanStepLine[] =>
  block.filter(({ establishes }) => establishes === fact);

/** Returns the uses and restrictions that the copies of a plan may lack on purpose. */
export const namedDifferences = ({ each }: PlanHead): readonly string[] => each.flatMap(({ differs = [] }) => differs);

const FOLDER_FACTS = ['packed', 'object-packed', 'receipt'] as const;

/**
 * True if the run writes into a handover or a backup. Such a run belongs to one state directory, which lists and signs
 * only the files that it remembers. Nobody can unpack a file that is in no list.
 */
export function writesIntoFolder({ each, afterEach = [] }: Pick<PlanHead, 'each' | 'afterEach'>): boolean {
  const steps = FOLDER_FACTS.flatMap((fact) => factLines([...each, ...afterEach], fact));
  return steps.some(({ effect }) => effect !== 'read');
}

/** Returns the steps that create the key of a service for an import. The import itself may be a repeated one. */
export function serviceKeyLines(each: PlanHead['each']): PlanHead['each'] {
  const [line] = factLines(each, 'service-copy');
  const untilImport = line === undefined ? [] : each.slice(0, each.indexOf(line) + 1);
  return untilImport.filter(({ device, effect }) => device === line?.device && effect === 'create');
}

/**
 * True if the calls for an item have only added something to a copy that was there already, such as its certificates.
 * Their rollback leaves that copy. `called` has the ids of the steps that have changed a device.
 */
export function onlyCompletesCopy(each: PlanHead['each'], called: readonly string[]): boolean {
  const copying = [...factLines(each, 'copy'), ...serviceKeyLines(each)];
  if (copying.length === 0 || copying.some(({ id }) => called.includes(id))) return false;
  const later = each.slice(each.findLastIndex((line) => copying.includes(line)) + 1);
  return later.some(({ id }) => called.includes(id));
}

/** True for the leftover of a run that could not write its new manifest. Journals know it by the name of its step. */
export const isUnwrittenManifest = ({ object }: { readonly object: string }): boolean =>
  object.startsWith('file.write-manifest (step ');
