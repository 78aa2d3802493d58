/**
 * The table of needs. The gate asks them in this order, and the first open need that blocks gives the finding. So the
 * needs that no copy can meet come first. questions.ts explains the kinds of questions.
 */

import type { Answer } from './answers.ts';
import type { CopyAtRisk, FileAtRisk, KeyAtRisk, ObjectAtRisk } from './at-risk.ts';
import { applications } from './needs/applications.ts';
import { backups } from './needs/backups.ts';
import { certificates } from './needs/certificates.ts';
import { escrow } from './needs/escrow.ts';
import { hmacHash } from './needs/hmac-hash.ts';
import { keyItself } from './needs/key-itself.ts';
import { listedFiles } from './needs/listed-files.ts';
import { listedUsage } from './needs/listed-usage.ts';
import { names } from './needs/names.ts';
import { objections } from './needs/objections.ts';
import { oldVersions } from './needs/old-versions.ts';
import { preparedKey } from './needs/prepared-key.ts';
import { readableRecords } from './needs/readable-records.ts';
import { serviceMaterial } from './needs/service-material.ts';
import { trust } from './needs/trust.ts';
import { unlistedData } from './needs/unlisted-data.ts';
import { untriedFiles } from './needs/untried-files.ts';
import { uses } from './needs/uses.ts';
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
  readonly judge: (atRisk: NoInfer<ObjectOf<Kind>>) => Promise<Answer>;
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
    judge: escrow,
  }),
  material: need({
    title: 'material for a key service',
    blocks: [...WITH_SUBSTITUTE, 'bare-switch-off', ...PLANNED],
    warns: [],
    judge: serviceMaterial,
  }),
  key: need({
    title: 'the key itself',
    blocks: [...WITH_SUBSTITUTE, ...PLANNED, 'rollback', 'clean-up'],
    warns: ['bare-switch-off'],
    judge: keyItself,
  }),
  'kms-key': need({
    title: 'the KMS key in its row',
    blocks: WITH_SUBSTITUTE,
    warns: [],
    judge: preparedKey,
  }),
  'kms-usage': need({
    title: 'the usage in its row',
    blocks: WITH_SUBSTITUTE,
    warns: [],
    judge: listedUsage,
  }),
  uses: need({
    title: 'uses, users and restrictions',
    blocks: [...WITH_SUBSTITUTE, 'rollback', 'clean-up'],
    warns: ['bare-switch-off'],
    judge: uses,
  }),
  certificates: need({
    title: 'certificates',
    blocks: WITH_SUBSTITUTE,
    warns: ['bare-switch-off'],
    judge: certificates,
  }),
  files: need({
    title: 'listed files and DEKs',
    blocks: [...WITH_SUBSTITUTE, 'bare-switch-off', 'planned-destroy', 'rollback', 'file-rollback'],
    warns: [],
    judge: listedFiles,
  }),
  hash: need({
    title: 'the hash of its HMACs',
    blocks: WITH_SUBSTITUTE,
    warns: [],
    judge: hmacHash,
  }),
  'unlisted-data': need({
    title: 'data that nobody has listed',
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
    warns: [],
    judge: unlistedData,
  }),
  trust: need({
    title: 'trust in its public key',
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
    warns: ['switch-off', 'bare-switch-off', 'planned-switch-off'],
    judge: trust,
  }),
  name: need({
    title: 'its names',
    blocks: ['check', 'destroy'],
    warns: [],
    judge: names,
  }),
  // These three needs come late, because `retire` takes a key that is open only here through step 2.
  applications: need({
    title: 'remaining use',
    blocks: [...WITH_SUBSTITUTE, 'bare-switch-off', ...PLANNED, 'rollback'],
    warns: [],
    judge: applications,
  }),
  'untried-files': need({
    title: 'unconverted files',
    blocks: ['check', 'destroy', 'planned-destroy'],
    warns: [],
    judge: untriedFiles,
  }),
  'old-versions': need({
    title: 'old versions of converted files',
    blocks: ['check', 'destroy', 'planned-destroy'],
    warns: [],
    judge: oldVersions,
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
