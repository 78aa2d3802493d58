/**
 * The table of needs. The gate asks them in this order, and the first open need that blocks gives the finding. So the
 * needs that no copy can meet come first. questions.ts explains the kinds of questions.
 */

import type { Answer } from './answers.ts';
import type { Foresee, Remedies } from './assessment/dossier.ts';
import type { CopyAtRisk, FileAtRisk, KeyAtRisk, ObjectAtRisk } from './at-risk.ts';
import { APPLICATION_REMEDIES, applications } from './needs/applications.ts';
import { backups } from './needs/backups.ts';
import { CERTIFICATE_REMEDIES, certificates, foreseeCertificates } from './needs/certificates.ts';
import { escrow } from './needs/escrow.ts';
import { foreseeHash, HASH_REMEDIES, hmacHash } from './needs/hmac-hash.ts';
import { foreseeKey, KEY_REMEDIES, keyItself } from './needs/key-itself.ts';
import { laterSettings, SETTING_REMEDIES } from './needs/later-settings.ts';
import { FILE_REMEDIES, foreseeFiles, listedFiles } from './needs/listed-files.ts';
import { listedUsage } from './needs/listed-usage.ts';
import { foreseeNames, NAME_REMEDIES, names } from './needs/names.ts';
import { objections } from './needs/objections.ts';
import { foreseeOldVersions, OLD_VERSION_REMEDIES, oldVersions } from './needs/old-versions.ts';
import { preparedKey } from './needs/prepared-key.ts';
import { readableRecords } from './needs/readable-records.ts';
import { foreseeMaterial, MATERIAL_REMEDIES, serviceMaterial } from './needs/service-material.ts';
import { tiedKeys } from './needs/tied-keys.ts';
import { foreseeTrust, trust } from './needs/trust.ts';
import { DATA_REMEDIES, foreseeData, unlistedData } from './needs/unlisted-data.ts';
import { UNTRIED_FILE_REMEDIES, untriedFiles } from './needs/untried-files.ts';
import { USE_REMEDIES, uses } from './needs/uses.ts';
import type { CopyKind, KeyKind, QuestionKind } from './questions.ts';

type ObjectOf<Kind> = Kind extends KeyKind ? KeyAtRisk : Kind extends CopyKind ? CopyAtRisk : FileAtRisk;

type SwitchOffKind = Extract<KeyKind, `${string}switch-off`>;

interface Row<Kind extends QuestionKind> {
  /** For `check --explain`. */
  readonly title: string;
  /** The kinds of questions that the gate refuses while the need is open. */
  readonly blocks: readonly Kind[];
  /** The kinds of questions that ask the need only so that their plan can warn. A rollback can undo each of them. */
  readonly warns: readonly SwitchOffKind[];
  /** True if the need asks only for a copy or about one, so that `destroy` and `leave` waive it. */
  readonly isAboutCopy?: true;
  /** True if the need asks only for a statement, so that `leave` waives it. */
  readonly isAboutStatement?: true;
  /** The proof. It asks the devices, and only it lets a key go. */
  readonly judge: (atRisk: NoInfer<ObjectOf<Kind>>) => Promise<Answer>;
  /** Says from the records what the proof will ask for. Absent if only a device can show that the need is open. */
  readonly foresee?: Foresee;
  /** For the findings whose task depends on the migration. The others have the task in `FINDINGS`. */
  readonly remedies?: Remedies;
}

/** Makes the compiler check that the function of a need can judge each kind of question in its row. */
function need<Kind extends QuestionKind>(row: Row<Kind>): Row<QuestionKind> {
  return { ...row, judge: row.judge as (atRisk: ObjectAtRisk) => Promise<Answer> };
}

const WITH_SUBSTITUTE = ['check', 'retire', 'switch-off', 'destroy'] as const;
const PLANNED = ['planned-switch-off', 'planned-destroy'] as const;

export const NEEDS = {
  backups: need({
    title: 'backups',
    blocks: ['check', 'destroy', 'public-key'],
    warns: [],
    judge: backups,
  }),
  'tied-keys': need({
    title: 'keys that only it may wrap',
    blocks: ['destroy', 'public-key'],
    warns: [],
    judge: tiedKeys,
  }),
  records: need({
    title: 'readable records',
    blocks: [...WITH_SUBSTITUTE, 'bare-switch-off', ...PLANNED, 'rollback', 'file-rollback'],
    warns: [],
    judge: readableRecords,
  }),
  escrow: need({
    title: 'the escrow',
    blocks: WITH_SUBSTITUTE,
    warns: [],
    isAboutCopy: true,
    judge: escrow,
  }),
  material: need({
    title: 'material for a key service',
    blocks: [...WITH_SUBSTITUTE, 'bare-switch-off', ...PLANNED],
    warns: [],
    judge: serviceMaterial,
    foresee: foreseeMaterial,
    remedies: MATERIAL_REMEDIES,
  }),
  key: need({
    title: 'the key itself',
    blocks: [...WITH_SUBSTITUTE, ...PLANNED, 'rollback', 'clean-up'],
    warns: ['bare-switch-off'],
    isAboutCopy: true,
    judge: keyItself,
    foresee: foreseeKey,
    remedies: KEY_REMEDIES,
  }),
  'kms-key': need({
    title: 'the KMS key in its row',
    blocks: WITH_SUBSTITUTE,
    warns: [],
    isAboutCopy: true,
    judge: preparedKey,
  }),
  'kms-usage': need({
    title: 'the usage in its row',
    blocks: WITH_SUBSTITUTE,
    warns: [],
    isAboutCopy: true,
    judge: listedUsage,
  }),
  uses: need({
    title: 'key usages, users and restrictions',
    blocks: [...WITH_SUBSTITUTE, 'rollback', 'clean-up'],
    warns: ['bare-switch-off'],
    isAboutCopy: true,
    judge: uses,
    remedies: USE_REMEDIES,
  }),
  certificates: need({
    title: 'certificates',
    blocks: WITH_SUBSTITUTE,
    warns: ['bare-switch-off'],
    isAboutCopy: true,
    judge: certificates,
    foresee: foreseeCertificates,
    remedies: CERTIFICATE_REMEDIES,
  }),
  files: need({
    title: 'listed files and DEKs',
    blocks: [...WITH_SUBSTITUTE, 'bare-switch-off', 'planned-destroy', 'rollback', 'file-rollback'],
    warns: [],
    judge: listedFiles,
    foresee: foreseeFiles,
    remedies: FILE_REMEDIES,
  }),
  hash: need({
    title: 'the hash of its HMACs',
    blocks: WITH_SUBSTITUTE,
    warns: [],
    isAboutCopy: true,
    judge: hmacHash,
    foresee: foreseeHash,
    remedies: HASH_REMEDIES,
  }),
  'unlisted-data': need({
    title: 'data that nobody has listed',
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
    warns: [],
    isAboutStatement: true,
    judge: unlistedData,
    foresee: foreseeData,
    remedies: DATA_REMEDIES,
  }),
  trust: need({
    title: 'trust in its public key',
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
    warns: ['switch-off', 'bare-switch-off', 'planned-switch-off'],
    isAboutStatement: true,
    judge: trust,
    foresee: foreseeTrust,
  }),
  name: need({
    title: 'its names',
    blocks: ['check', 'destroy'],
    warns: [],
    isAboutCopy: true,
    judge: names,
    foresee: foreseeNames,
    remedies: NAME_REMEDIES,
  }),
  settings: need({
    title: 'limits and rotation in Vault',
    blocks: WITH_SUBSTITUTE,
    warns: [],
    isAboutCopy: true,
    judge: laterSettings,
    remedies: SETTING_REMEDIES,
  }),
  // These three needs come late, because `retire` takes a key that is open only here through step 2.
  applications: need({
    title: 'remaining use',
    blocks: [...WITH_SUBSTITUTE, 'bare-switch-off', ...PLANNED, 'rollback'],
    warns: [],
    judge: applications,
    remedies: APPLICATION_REMEDIES,
  }),
  'untried-files': need({
    title: 'unconverted files',
    blocks: ['check', 'destroy', 'planned-destroy'],
    warns: [],
    judge: untriedFiles,
    remedies: UNTRIED_FILE_REMEDIES,
  }),
  'old-versions': need({
    title: 'old versions of converted files',
    blocks: ['check', 'destroy', 'planned-destroy'],
    warns: [],
    judge: oldVersions,
    foresee: foreseeOldVersions,
    remedies: OLD_VERSION_REMEDIES,
  }),
  // This need must hide no finding of this computer, because the other computers have to learn of that too.
  objections: need({
    title: 'other computers',
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
    warns: [],
    judge: objections,
  }),
};

export type NeedName = keyof typeof NEEDS;

export const NEED_NAMES = Object.keys(NEEDS) as readonly NeedName[];
