/**
 * A key in AWS KMS has one usage for ever. That must be the usage in its row. `allow_lost` cannot show a mistake here,
 * because it counts for all keys, and other rows may need consent to the opposite loss.
 */
import { isKind } from '../../device/adapter.ts';
import { kmsUsageOf } from '../../keys/kms-usage.ts';
import { namedKey } from '../../plan-model/key-list.ts';
import { refOn } from '../../proof/material.ts';
import { wayToGiveUp } from '../another-kms-key.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { isFoundKey, recordOfCopy } from '../substitute.ts';

export async function kmsUsage(key: KeyAtRisk): Promise<Answer> {
  const { context, stays, old, substitute } = key;
  const migrations = context.ledger.consentsOf(old.record.locator.serial);
  const [listed] = migrations.flatMap((choices) => choices.listedUsageOf(namedKey(old.record)) ?? []);
  if (listed === undefined || old.record.class === 'public') return notConcerned('no-listed-usage');
  if (isUnseen(key)) return met(stays.leftToRun());
  if (!isFoundKey(substitute) || substitute.locator === undefined) return notConcerned('no-substitute');
  const { kind, locator, on } = substitute;
  const { settings, device } = on.bound;
  if (!isKind(settings, 'kms')) return notConcerned('no-listed-usage');

  const record = recordOfCopy(substitute) ?? (await device.read(refOn(on.bound, locator), { kcv: false }));
  const actual = kmsUsageOf(record) ?? 'unknown';
  if (actual === listed) return met(stays.seen(on.bound, `a ${kind} with the usage ${actual}`));
  const difference = `its ${kind} on ${settings.name} has the usage ${actual}, but its kms-usage is ${listed}`;
  // UpdateAlias refuses a key with another usage.
  const alias = 'delete its alias, which cannot move to a key with another usage';
  const files = kind === 'successor' ? ', move its CSR and public key to another folder' : '';
  const way = `${wayToGiveUp(key, locator)}, ${alias}${files}, and migrate the key again`;
  return open('other-usage', `${difference}; if ${actual} is right for this key, correct that cell; otherwise ${way}`);
}
