/** If a migration names an escrow device, that device needs an exportable copy of each key that moves. */
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { copyInEscrow, escrowNameOf, importOf } from '../substitutes/service-imports.ts';
import { hasCopy } from '../substitutes/substitute.ts';

export async function escrow(key: KeyAtRisk): Promise<Answer> {
  const { context, stays, old, substitute, decision } = key;
  const name = escrowNameOf(key);
  if (name === undefined) return notConcerned('no-escrow');
  if (isUnseen(key)) return met(stays.leftToRun());
  if (decision === undefined && substitute.kind === 'successor') return notConcerned('is-replaced');
  if (decision === undefined && !hasCopy(substitute)) return notConcerned('no-substitute');
  if (!old.record.exportable && (await importOf(key)) === undefined) return notConcerned('not-exportable');

  const copy = await copyInEscrow(key);
  if (copy !== undefined) return met(stays.seen(copy.holder, 'an exportable copy of it'));
  // A key that can no longer be exported cannot reach the escrow device any more.
  const backup = old.record.exportable ? undefined : await context.backups.find(old, substitute);
  if (backup !== undefined) return met(stays.triedBackup(backup));
  if (context.escrows.some(({ bound }) => bound.settings.name === name))
    return open('no-escrow', `the escrow device ${name} has no exportable copy of it; run keyferry migrate`);
  return open('no-escrow', `the escrow device ${name} is not open, so nothing shows that it has an exportable copy`);
}
