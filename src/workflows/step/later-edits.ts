/**
 * Compares a run with its migration as it is now. An edit can take an item away from a run, and never adds work. Each
 * function returns the end of a sentence about the item, or null if the run may go on with it.
 */

import { isDeepStrictEqual } from 'node:util';
import { fixesUsage } from '../../device/action-spec.ts';
import { applicationName } from '../../device/names/application-name.ts';
import { retiredAt } from '../../gate/assessment/recorded.ts';
import { DAY_MS } from '../../gate/retirement/waiting-time.ts';
import { type DecisionKind, KIND_NAMES } from '../../playbook/answers/decision-kinds.ts';
import { readInput } from '../../playbook/inputs.ts';
import { dayOf } from '../../primitives/encoding/quantities.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import { isHmacKey } from '../../primitives/keys/hmac-hash.ts';
import { isObjectClass, USAGE_ATTRIBUTES } from '../../primitives/keys/key-record.ts';
import type { Decisions } from '../../records/decisions/decisions.ts';
import type { Choices, CurrentMigration } from '../../records/ledger/current-migration.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { decidedIn, valueAmong } from '../../records/plans/decision.ts';
import {
  namedKey,
  namedSuccessorIn,
  PREPARED_COLUMN,
  preparedCellIn,
  USAGE_COLUMN,
} from '../../records/plans/key-list.ts';
import { isEscrow, migrationOf, type PlanItem } from '../../records/plans/model.ts';
import type { RunBasis } from '../calls/run-basis.ts';

type PlannedRun = Pick<RunBasis, 'plan' | 'playbook' | 'clock'>;

/** For the stages that copy or replace the objects of the old device. */
export function whyNotMigrated(run: PlannedRun, item: PlanItem, migration: CurrentMigration): string | null {
  const { source } = item;
  if (source.kind !== 'key') return null;
  const { choices, file } = migration;
  if (choices === undefined) return migration.problem ?? `${file} cannot be read`;
  const devices = [migration.from, isEscrow(run.plan) ? choices.escrow : choices.to];
  const dropped = run.plan.devices.find(({ role, name }) => role in run.playbook.devices && !devices.includes(name));
  if (dropped !== undefined) return `${file} no longer names ${dropped.name} for this stage`;
  const key = namedKey(source.record);
  const reason =
    choices.whyLeft(key) ??
    whyDecidedOtherwise(run, item, choices.decisions) ??
    whyTooFewSignatures(run, choices) ??
    whyOtherInputs(run, choices);
  // The public key of a pair has no row of its own.
  if (reason !== null || key.class === 'public') return reason;
  if (!isObjectClass(key.class)) return choices.whyUnlisted(key, source) ?? whyRenamed(run, item, choices);
  // Rows of several waves can name one object, and a row can call a lone public key "public".
  if (key.class === 'public-key' && choices.whyUnlisted({ ...key, class: 'public' }) === null) return null;
  return choices.whyUnlisted(key);
}

/** Compares only the decisions that change what this run does with the item. */
export function whyDecidedOtherwise(
  { plan, playbook }: Pick<PlannedRun, 'plan' | 'playbook'>,
  { source, action }: PlanItem,
  decisions: Decisions,
): string | null {
  if (source.kind !== 'key' || action !== 'move') return null;
  const { record } = source;
  const now = decisions.about(namedKey(record));
  const isReplacing = playbook.each.some(({ spec }) => spec.establishes === 'successor');
  const allowed = [isReplacing ? 'replace' : 'move', decidedIn(source, 'disposition')];
  const other = now.find(({ kind, value }) => kind === 'disposition' && !allowed.includes(value));
  if (other?.value === 'leave') return `${other.by} now leaves it behind: ${other.reason}`;
  if (other !== undefined) return `its disposition is ${other.value} now (${other.place})`;
  if (record.class === 'public') return null;
  const kept = [plan.inputs.allow_lost, valueAmong(now, 'allow-lost')].flatMap(lossesIn);
  // A copy lacks a use whatever people say, and only the gate asks for that consent.
  const isWithdrawn = (word: string): boolean => !kept.includes(word) && !USAGE_ATTRIBUTES.some((use) => use === word);
  const withdrawn = lossesIn(decidedIn(source, 'allow-lost')).find(isWithdrawn);
  if (withdrawn !== undefined) return `its decision under allow-lost no longer has ${withdrawn}`;
  const kinds = {
    'hmac-hash': isHmacKey(record) && fixesUsage(playbook.each),
    [USAGE_COLUMN]: fixesUsage(playbook.each),
    subject: isReplacing && record.class === 'private' && Object.hasOwn(playbook.inputs, 'subject'),
  } satisfies Partial<Record<DecisionKind, boolean>>;
  const changed = KIND_NAMES.find(
    (kind) => Reflect.get(kinds, kind) && valueAmong(now, kind) !== decidedIn(source, kind),
  );
  return changed === undefined ? null : `its decision under ${changed} has changed since this run was planned`;
}

/** An input that was typed for the run, or saved in a plan file, counts more than the file of the migration. */
function whyOtherInputs({ plan, playbook }: PlannedRun, { inputs }: Choices): string | null {
  if (plan.migrationPlan !== undefined || plan.typedInputs === undefined) return null;
  for (const [name, spec] of Object.entries(playbook.inputs)) {
    if (spec.type === 'secret' || spec.type === 'path' || plan.typedInputs.includes(name)) continue;
    // The stage sets these inputs itself.
    if (name === 'prefix' || name === 'also_extractable' || (name === 'extractable' && isEscrow(plan))) continue;
    const text = inputs[name];
    const value = text === undefined ? spec.default : readInput(text, spec, undefined);
    if (value !== plan.inputs[name]) return `the input ${name} has changed since this run was planned`;
  }
  return null;
}

function whyRenamed({ plan, playbook }: PlannedRun, item: PlanItem, choices: Choices): string | null {
  const { source } = item;
  if (source.kind !== 'key' || item.action !== 'move' || isEscrow(plan)) return null;
  const { record, newName: planned } = source;
  const successor = choices.namedSuccessorOf(namedKey(record));
  if (successor !== namedSuccessorIn(source))
    return 'its cell under adopt-successor has changed since this run was planned';
  if (fixesUsage(playbook.each) && choices.preparedCellOf(namedKey(record)) !== preparedCellIn(source))
    return `its cell under ${PREPARED_COLUMN} has changed since this run was planned`;
  // A key that has or had a successor keeps the name of that successor, whatever the list says.
  if (item.refutes || item.successor || successor !== undefined) return null;
  const listed = choices.newNameOf(namedKey(record));
  if (planned !== undefined && isDeepStrictEqual(planned, applicationName(record, listed))) return null;
  const version = record.versionOf === undefined ? '' : record.label.slice(record.versionOf.length);
  const labels = listed?.label === undefined ? [record.label] : [listed.label, listed.label + version];
  const hasId = listed?.id === undefined || record.versionOf !== undefined || listed.id === (planned?.id ?? record.id);
  return labels.includes(planned?.label ?? record.label) && hasId ? null : 'the list of keys gives it another name now';
}

/** For the steps of `retire`. gate/retirement/withdrawn.ts looks at the lists and the statements. */
export function whyNotRetiredYet(run: PlannedRun, { source }: PlanItem, ledger: Ledger): string | null {
  const choices = ledger.migrations.find(({ name }) => name === migrationOf(run.plan))?.choices;
  if (choices === undefined || source.kind !== 'key') return null;
  const since = retiredAt(ledger, source.record);
  return whyTooFewSignatures(run, choices) ?? (since === undefined ? null : whyTooEarly(run, choices, since));
}

/** The playbook checks the waiting time that was planned, so the longer of the two counts. */
function whyTooEarly({ plan, playbook, clock }: PlannedRun, choices: Choices, since: number): string | null {
  const input = playbook.inputs.after_days;
  // `--skip-wait` removes the step that checks the waiting time.
  if (input === undefined || !playbook.each.some(({ spec }) => spec.asksRuns)) return null;
  if (!choices.hasWaitingTime && plan.typedInputs?.includes('after_days')) return null;
  const days = choices.hasWaitingTime ? choices.waitingDays : input.default;
  if (typeof days !== 'number') return 'after_days in the migration is no number of days now; correct it';
  const end = since + days * DAY_MS;
  return clock.now() < end ? `the waiting time is ${days} days now, and ends on ${dayOf(end)}` : null;
}

function whyTooFewSignatures({ playbook }: PlannedRun, { quorum }: Choices): string | null {
  if (quorum === 0) return null;
  const steps = [...playbook.prepare, ...playbook.each, ...playbook.afterEach];
  const changesDevices = steps.some(({ target, spec }) => target in playbook.devices && spec.effect !== 'read');
  if (!changesDevices || steps.some(({ approval }) => approval !== null && approval.quorum >= quorum)) return null;
  return `the migration has a quorum of ${quorum} now, and this run was planned with fewer signatures`;
}
