/**
 * Finds runs that are not finished. People repeat a command after an interruption, as with other tools. A second run
 * would create its own wrapping keys and ask for its own approvals, so `plan` and `run` name the first one.
 */

import { runsIn } from '../../operations/project/find-run.ts';
import { withRecord } from '../../operations/project/read-run.ts';
import { isOver, type RunRecord } from '../../operations/status/run-record.ts';
import { canonicalJson } from '../../primitives/encoding/canonical-json.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { locatorName } from '../../primitives/keys/key-record.ts';
import { pinnedDocument } from '../../records/plans/digest.ts';
import type { Plan, PlanHead, PlanItem } from '../../records/plans/model.ts';
import { nounOf } from '../../records/plans/work.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';

/** Says enough about a run to tell it from others. */
export function runInWords({ run, plan, state, counts, isOwned, isRollback }: RunRecord): string {
  const where = isOwned ? 'at work' : isRollback ? 'its rollback was interrupted' : state;
  const left = counts.total === 0 ? '' : `, ${count(counts.pending)} of ${count(counts.total)} ${nounOf(plan)}s to do`;
  return `${run} (${escapeControls(plan.playbook)}, ${where}${left})`;
}

/**
 * Names the unfinished runs that work on keys or files of the plan, and returns them, newest first. Runs that cannot be
 * read are left out; `runs` lists them.
 */
export async function showUnfinishedRuns(
  shell: Shell,
  plan: Plan,
  options: CommonOptions,
): Promise<readonly RunRecord[]> {
  const records: RunRecord[] = [];
  for (const run of await runsIn(options.home)) {
    await withRecord(options.home, run, async (record) => {
      if (!isOver(record.state) && (await overlaps(record, plan))) records.push(record);
    }).catch(operatorError);
  }
  for (const record of records) {
    const what = plan.items.length === 0 ? 'steps' : `${nounOf(plan.head)}s`;
    const difference = isSameWork(record.plan, plan.head) ? '' : ', with another playbook, devices or inputs';
    const [verb, command] = record.isOwned ? ['Follow', 'status --watch'] : ['Continue', 'resume'];
    await shell.notice(
      `The unfinished run ${runInWords(record)} works on the same ${what}${difference}. ${verb} it with: keyferry ${command} ${record.run}`,
    );
  }
  return records;
}

async function overlaps(record: RunRecord, { head, items }: Plan): Promise<boolean> {
  // Some playbooks only have steps that run once.
  if (items.length === 0) return isSameWork(record.plan, head);
  const names = new Set(items.map(nameOf));
  for await (const { item } of record.items()) if (item.action === 'move' && names.has(nameOf(item))) return true;
  return false;
}

const nameOf = ({ source }: PlanItem): string =>
  source.kind === 'key' ? locatorName(source.record.locator) : source.path;

function isSameWork(a: PlanHead, b: PlanHead): boolean {
  const workOf = (head: PlanHead): string =>
    canonicalJson([pinnedDocument(head), head.inputs, head.devices.map(({ role, serial }) => [role, serial])]);
  return workOf(a) === workOf(b);
}
