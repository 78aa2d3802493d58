/**
 * A key service can lose imported material or let it expire, and never gives it back. So the material must stay
 * somewhere else, as an exportable copy or in a tried backup.
 */
import { recordedConventions } from '../../device/migration-abilities.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { awaitsMove, type Dossier, type Forecast, type Prospect, type Remedies } from '../assessment/dossier.ts';
import { type KeyAtRisk, recordedSubstitute } from '../at-risk.ts';
import { valueIn } from '../copy/description.ts';
import {
  escrowsOf,
  exportableCopies,
  type Import,
  importOf,
  isImportedByThisRun,
  whyNoSource,
} from '../substitutes/service-imports.ts';
import { hasCopyOnHsm } from '../substitutes/substitute.ts';

export async function serviceMaterial(key: KeyAtRisk): Promise<Answer> {
  const { context, stays, question, old, substitute } = key;
  if (question.expected !== undefined && !isImportedByThisRun(key)) return met(stays.leftToRun());
  const imported = await importOf(key);
  if (imported === undefined) return notConcerned('no-import');
  // No plan may import a key and retire it in one run.
  if (question.expected !== undefined) return stillNeeded(key, imported);

  const backup = isImportedByThisRun(key) ? undefined : await context.backups.find(old, substitute);
  if (backup !== undefined) return met(stays.triedBackup(backup));
  if (!context.mayUseKeys) return hasRecordedCopy(key) ? met(stays.leftToRun()) : stillNeeded(key, imported);
  let obstacle: string | undefined;
  for await (const { holder, record } of exportableCopies(key)) {
    const why = await whyNoSource(holder, record, imported.service);
    if (why === null)
      return met(stays.seen(holder, `an exportable copy, from which ${imported.service} can get it again`));
    obstacle ??= why;
  }
  return stillNeeded(key, imported, obstacle);
}

function hasRecordedCopy(key: KeyAtRisk): boolean {
  return (
    hasCopyOnHsm(key.substitute) || recordedSubstitute({ old: key.old, others: escrowsOf(key) }).finding === 'same'
  );
}

/** The ledger finds a key by its name, which somebody may have given to a new key since the import. */
async function isNamesakeOfImport({ context, old }: KeyAtRisk): Promise<boolean> {
  const imported = old.entry?.arrivals.findLast(({ kind }) => kind === 'service-copy');
  return context.mayUseKeys && imported !== undefined && (await old.wasSourceOf(imported)) === false;
}

const KEEP_MATERIAL =
  'first make an exportable copy on another HSM, with escrow in the migration or with to-hsm, ' +
  'or a backup that another HSM has tried and that the devices file names';

async function stillNeeded(key: KeyAtRisk, { service, run }: Import, remedy: string = KEEP_MATERIAL): Promise<Answer> {
  const { copy, substitute } = key;
  if (substitute.kind === 'none' && (await isNamesakeOfImport(key)))
    return open(
      'service-need',
      `it differs from the key with this name whose material ${service} got in ${run}; ${substitute.reason}`,
    );
  const end = copy && valueIn(await copy.expiry());
  const expiry = end === undefined ? '' : `its copy expires at ${end}; `;
  return open(
    'service-need',
    `${expiry}${service} got its material in ${run}, and may need it again: ` +
      `after a loss or an expiry, the key on ${service} works only when the same material is imported again; ${remedy}`,
    end === undefined ? undefined : { code: 'expiry', at: end },
  );
}

export function foreseeMaterial(key: Dossier, prospect?: Prospect): Forecast {
  if (prospect === undefined || !awaitsMove(key, prospect) || prospect.choices.escrow !== undefined) return {};
  return { asks: { 'escrow-device': recordedConventions(prospect.to).mayLoseImports === true } };
}

function hasCopyOn(name: string, key: Dossier | undefined): boolean {
  return (key?.ledgerEntry?.arrivals ?? []).some(
    ({ state, locator, by }) =>
      state === 'holds' && by.devices.some((device) => device.name === name && device.serial === locator.serial),
  );
}

export const MATERIAL_REMEDIES: Remedies = {
  'service-need'(_objection, { choices, attempt }, key) {
    if (choices.escrow === undefined) return 'escrow-device';
    // If the check has not accepted the escrow copy, another migrate would change nothing.
    return attempt === undefined && !hasCopyOn(choices.escrow, key) ? 'escrow' : 'decision';
  },
};
