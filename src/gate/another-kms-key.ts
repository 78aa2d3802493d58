/** Says how to give up a key in AWS KMS that has a wrong property which can never change. */
import type { Locator } from '../keys/key-record.ts';
import { switchingRuns, wayToSwitchOn } from '../ledger/way-back.ts';
import type { KeyAtRisk } from './at-risk.ts';

export function wayToGiveUp({ old }: KeyAtRisk, { id }: Locator): string {
  const runs = switchingRuns(old.entry?.decryption, old.entry?.encryption);
  const first = runs.length === 0 ? '' : `${wayToSwitchOn(runs)}; then `;
  const tagging = `aws kms tag-resource --key-id ${id} --tags TagKey=keyferry:given-up,TagValue=yes`;
  return `${first}give that KMS key up (${tagging})`;
}
