/** Says how to give up a key in AWS KMS that has a wrong property which can never change. */
import { hashInWords, isKmsHash } from '../../primitives/keys/hmac-hash.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import { switchingRuns, wayToSwitchOn } from '../../records/ledger/way-back.ts';
import type { OldKey } from '../old-key.ts';

type Kind = 'copy' | 'successor';

function wayToGiveUp(old: OldKey, { id }: Locator): string {
  const runs = switchingRuns(old.entry?.decryption, old.entry?.encryption);
  const first = runs.length === 0 ? '' : `${wayToSwitchOn(runs)}; then `;
  const tagging = `aws kms tag-resource --key-id ${id} --tags TagKey=keyferry:given-up,TagValue=yes`;
  return `${first}give that KMS key up (${tagging})`;
}

export function wayToOtherHash(old: OldKey, kind: Kind, locator: Locator, hash: string): string {
  const { bits } = old.record;
  const isTooShort = kind === 'copy' && bits > 0 && bits < Number(hash.slice('sha'.length));
  if (!isKmsHash(hash) || isTooShort)
    return `keep the old key, or move it to another device, because AWS KMS cannot use it with ${hashInWords(hash)}`;
  const option = kind === 'successor' ? ' with -i replace_alias=true' : '';
  return `${wayToGiveUp(old, locator)}, and migrate the key again${option}, which moves the alias to a new KMS key`;
}

export function wayToOtherUsage(old: OldKey, kind: Kind, locator: Locator): string {
  // UpdateAlias refuses a key with another usage.
  const alias = 'delete its alias, which cannot move to a key with another usage';
  const files = kind === 'successor' ? ', move its CSR and public key to another folder' : '';
  return `${wayToGiveUp(old, locator)}, ${alias}${files}, and migrate the key again`;
}
