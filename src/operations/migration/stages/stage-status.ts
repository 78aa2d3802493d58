/** The status of a planned stage. `migrate` schedules by it, and the document of the stage is only for people. */
import type { Pin } from '../../../plan/saved/pin.ts';
import type { StageName } from '../../../playbook/stages.ts';
import { hasCause } from '../../../records/plans/causes.ts';
import { itemName, type Plan, type PlanItem, type PlanSummary } from '../../../records/plans/model.ts';
import { nounOf } from '../../../records/plans/work.ts';

export interface StageStatus {
  readonly stage: StageName;
  /** later: the stage needs the result of an earlier one, so only its total is known. started: it has a run. */
  readonly state: 'planned' | 'later' | 'started';
  /** `key`, `object` or `file`. */
  readonly noun: string;
  /** An item that a saved plan has promised, and that no longer exists, counts as blocked. */
  readonly summary: PlanSummary;
  /** True if there are such items, or promised ones on which the new plan disagrees. */
  readonly hasDropped: boolean;
  /** True if the plan as a whole cannot run. */
  readonly isRefused: boolean;
  readonly exposesPlaintext: boolean;
  /** The number of CMS messages that wait for the certificate of their new recipient. */
  readonly waitingMessages: number;
  /** True if files that share an IV wait for the consent to new ones. */
  readonly hasSharedIv: boolean;
  /** The number of files that are blocked because their old key is retired, and whose rows name no other new key. */
  readonly lateFiles: number;
  /** The names of the files in the folder of certificates that are no certificates. */
  readonly strayFiles: readonly string[];
}

export function stageStatus(stage: StageName, { head, items }: Plan, pin?: Pin): StageStatus {
  const missing = pin?.missingFrom(items).length ?? 0;
  return {
    stage,
    state: 'planned',
    noun: items[0]?.source.kind === 'file' ? 'file' : nounOf(head),
    summary: { ...head.summary, total: head.summary.total + missing, block: head.summary.block + missing },
    hasDropped: missing > 0 || items.some((item) => hasCause(item, 'dropped')),
    isRefused: head.blocks.length > 0,
    exposesPlaintext: head.exposesPlaintext,
    waitingMessages: items.filter((item) => hasCause(item, 'awaits-recipient')).length,
    hasSharedIv: items.some((item) => hasCause(item, 'shared-iv')),
    lateFiles: items.filter(isLateFile).length,
    strayFiles: items.filter((item) => hasCause(item, 'no-certificate')).map(itemName),
  };
}

const isLateFile = (item: PlanItem): boolean =>
  hasCause(item, 'retired-key') && item.source.kind === 'file' && !item.source.row?.values.new_key;

export const isBlocked = ({ isRefused, summary }: StageStatus): boolean => isRefused || summary.block > 0;

export const awaitsRecipient = ({ waitingMessages }: StageStatus): boolean => waitingMessages > 0;

/** True if the stage has work, or may get some from an earlier stage. */
export const expectsWork = ({ state, summary }: StageStatus): boolean => state === 'later' || summary.move > 0;

/** Whole files always need plaintext, although a plan that depends on an earlier stage cannot show that yet. */
export const willExpose = (status: { readonly stage: string; readonly exposesPlaintext: boolean }): boolean =>
  status.exposesPlaintext || status.stage === 'data';

/** Returns the number of items that the stage will probably process. */
export const amountOf = ({ state, summary, waitingMessages }: StageStatus): number =>
  state === 'later' ? summary.total - summary.skip + waitingMessages - summary.duplicate : summary.move;

/** The options with which the operator has consented. */
export interface GivenConsents {
  readonly allowPlaintext: boolean;
  /** Says that the applications change to the new keys, so that re-encrypted files take the place of the old ones. */
  readonly cutOver: boolean;
}
