/** Tells a change board how to back out of a migration. docs/migrate/run.md describes the same rules of a rollback. */

import { isConverting } from '../../playbook/stages.ts';
import { type MigrationPlan, mayExpose, type SavedStage } from '../../records/plans/migration-plan.ts';
import { type Content, html, type Markup } from './markup.ts';
import { bullets } from './page.ts';

/** These adapters are for key services, which have their own format of ciphertext. */
const KEY_SERVICES = ['kms', 'vault'];

function limitsOf({ head }: MigrationPlan, working: readonly SavedStage[]): readonly Content[] {
  const has = (...names: readonly string[]): boolean => working.some(({ name }) => names.includes(name));
  const adapter = head.devices.find(({ name }) => name === head.to)?.adapter ?? '';
  const limits: Content[] = [];
  if (has('move', 'escrow'))
    limits.push(
      'A rollback deletes the copies that its run has created. It keeps a copy that somebody has changed, or whose old key is missing or disabled.',
    );
  if (has('move') && adapter === 'kms')
    limits.push('In AWS KMS, it deletes the key material at once, and schedules the deletion of the KMS key.');
  if (has('move') && KEY_SERVICES.includes(adapter))
    limits.push(html`<b>Data that ${head.to} has encrypted with a copy cannot be decrypted after the rollback.</b>`);
  if (has('replace', 'replace-pairs'))
    limits.push(`A rollback keeps the successors. Data that is encrypted with a successor still needs ${head.to}.`);
  if (has('cut-over')) limits.push('A rollback of the cut-over puts the original files back.');
  if (working.some(({ name }) => isConverting(name)))
    limits.push('A rollback of the re-encryption deletes the new files that lie beside the original files.');
  if (working.some(mayExpose)) limits.push('A rollback cannot undo that a computer has seen plaintext.');
  if (head.quorum > 0) limits.push('After a rollback, this plan needs new signatures before it can run again.');
  return limits;
}

/** `working` has the stages that have something to do. */
export function backingOut(plan: MigrationPlan, working: readonly SavedStage[]): Markup {
  if (working.length === 0) return html`<p>This plan changes nothing, so there is nothing to take back.</p>`;
  const { from } = plan.head;
  const limits = limitsOf(plan, working);
  return html`<ol><li>Point the applications back to ${from}, whose keys this plan leaves in place. keyferry cannot see which device an application uses.</li>
<li>Undo the runs one by one with <code>keyferry rollback RUN</code>, and begin with the newest. With <code>--dry-run</code>, the command only shows what it would do.</li></ol>
${limits.length === 0 ? '' : html`<p>The way back has these effects and limits:</p>${bullets(limits)}`}
<p>The way back ends when the old keys are destroyed, or when ${from} is given away.</p>`;
}
