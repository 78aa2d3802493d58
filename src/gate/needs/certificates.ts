/** The copy of a private key needs the same certificates. The successor of a certified key needs a new one. */

import { relative } from 'node:path';
import { isKind, type OtherObject } from '../../device/adapter.ts';
import { leavesCertificates } from '../../device/migration-abilities.ts';
import type { ExaminedCopy } from '../../device/receipts.ts';
import { changesInWords, sortedChanges } from '../../keys/certificate-changes.ts';
import type { Locator } from '../../keys/key-record.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import type { Answered, CertificateFolder, Judged } from '../certificate-folder.ts';
import type { DeviceIndex } from '../device-index.ts';
import { isServiceCopy } from '../substitute.ts';
import type { Proof } from '../what-stays.ts';

export async function certificates(key: KeyAtRisk): Promise<Answer> {
  const { stays, question, own, substitute } = key;
  if (question.record.class !== 'private') return notConcerned('no-certificate');
  if (isUnseen(key)) return met(stays.leftToRun());
  if (substitute.kind === 'none') return notConcerned('no-substitute');
  const { on, locator } = substitute;
  if (substitute.kind === 'receipt') {
    const { examined } = substitute;
    if (examined === undefined) return notConcerned('reversible');
    return await ofMovedKey(key, {
      all: (old) => sameAtOtherSite(key, on, examined, old),
      one: async () => (examined.isCertified ? met(stays.examined(on.bound, 'a certificate for its copy')) : null),
    });
  }
  if (locator === undefined) return notConcerned('no-substitute');
  if (substitute.kind === 'successor')
    return await newCertificates(key, on, locator, await own.isCertified(question.record.locator));
  return await ofMovedKey(key, {
    all: (old) => sameCertificates(key, { on, locator }, old),
    one: () => usableCopy(key, { on, locator }),
  });
}

/** Looks for certificates beside a copy, on its device or in its receipt. */
interface Search {
  all(old: readonly OtherObject[]): Promise<Answer>;
  /** Returns null if the applications of the copy lack a certificate. */
  one(): Promise<Answer | null>;
}

async function ofMovedKey({ question, own }: KeyAtRisk, search: Search): Promise<Answer> {
  const isAsked = question.loss === 'device' || (question.isSuccessorRequired === true && question.fresh === undefined);
  if (!isAsked) return notConcerned('certificates-stay');
  const old = await own.certificatesOf(question.record.locator);
  if (old.length === 0) return notConcerned('no-certificate');
  const answer = await search.all(old);
  return answer.state === 'open' && question.loss !== 'device' ? ((await search.one()) ?? answer) : answer;
}

const WAY_TO_OTHER_SITE =
  'run handover-2-pack and handover-3-unpack again, with a new handover if this one is closed; ' +
  'or store the certificate there with the tool of the device, and run handover-7-answer';

/** The folder of a handover is erased in the end, so a certificate in the file of its key does not count. */
async function sameAtOtherSite(
  { context, stays, question }: KeyAtRisk,
  on: DeviceIndex,
  examined: ExaminedCopy,
  old: readonly OtherObject[],
): Promise<Answer> {
  const missing = old.filter(({ digest }) => digest === null || !examined.certificates.includes(digest));
  if (missing.length === 0) return met(stays.examined(on.bound, 'the same certificates'));
  const lack = (at: number): string => `the other site lacks its certificate ${missing[at]?.name}`;
  if (!examined.refusesCertificates) return open('lost-certificate', `${lack(0)}; ${WAY_TO_OTHER_SITE}`);

  const place = context.ledger.consentsOf(question.record.locator.serial)[0]?.certificates ?? 'certificates';
  const folder = await context.certificateFolder(place);
  const paths = missing.map((certificate) => folder.pathOf(certificate));
  if (paths[0] !== undefined && !paths.includes(undefined)) return met(stays.certificateFile(paths[0]));
  const way = `save it as a PEM file in the folder ${relative('.', place)}`;
  return open('lost-certificate', `${lack(paths.indexOf(undefined))}, and cannot store it; ${way}`);
}

interface Copy {
  readonly on: DeviceIndex;
  readonly locator: Locator;
}

/** A retirement leaves the certificates on the old device, so the applications of the copy need only one of them. */
async function usableCopy({ stays }: KeyAtRisk, { on, locator }: Copy): Promise<Answer | null> {
  // Only the applications of a PKCS#11 device look for the certificate beside the key.
  if (!isKind(on.bound.settings, 'pkcs11')) return notConcerned('certificates-stay');
  const stored = await on.certificatesWithKeyOf(locator);
  return stored.length === 0 ? null : met(stays.seen(on.bound, 'a certificate for its copy'));
}

async function sameCertificates(key: KeyAtRisk, copy: Copy, old: readonly OtherObject[]): Promise<Answer> {
  const { on } = copy;
  const { context, stays, substitute, own, question } = key;
  // A key service stores no certificates, so the escrow device may keep them.
  const holders = isServiceCopy(substitute) ? [on, ...stays.escrows] : [on];
  for (const holder of holders)
    if ((await missingOn(holder, old)).length === 0) return met(stays.seen(holder.bound, 'the same certificates'));

  const missing = await missingOn(on, old);
  const { locator } = question.record;
  let lacking = missing[0];
  let remedy = '';
  for (const choices of context.ledger.choicesOf(locator.serial)) {
    const folder = await context.certificateFolder(choices.certificates);
    if ((await folder.unstorableOf(own.bound, locator, on.bound, copy.locator)) === null) {
      if (choices.inputs.without_certificates === 'true')
        remedy = ', but can store certificates; remove the input without_certificates, and run migrate';
      continue;
    }
    const paths = missing.map((certificate) => folder.pathOf(certificate));
    // The certificate of an issuer is in the files of other keys too.
    const path = paths[missing.findIndex(({ id }) => id === locator.id)] ?? paths[0];
    if (path !== undefined && !paths.includes(undefined)) return met(stays.certificateFile(path));
    lacking = missing[paths.indexOf(undefined)];
    const consent = leavesCertificates(on.bound.settings) ? '' : 'with the input without_certificates, ';
    remedy = `, and cannot store it; ${consent}migrate writes it into ${relative('.', choices.certificates)}`;
  }
  return open('lost-certificate', `${on.bound.settings.name} lacks its certificate ${lacking?.name}${remedy}`);
}

async function missingOn(holder: DeviceIndex, all: readonly OtherObject[]): Promise<readonly OtherObject[]> {
  const missing: OtherObject[] = [];
  for (const certificate of all) if (!(await holder.hasCertificate(certificate))) missing.push(certificate);
  return missing;
}

async function newCertificates(
  key: KeyAtRisk,
  on: DeviceIndex,
  successor: Locator,
  isListed: boolean,
): Promise<Answer> {
  const demands = await demandsOn(key, on, successor);
  const unanswered = demands.find(({ counting }) => counting.length === 0);
  const isCertified = isListed || demands.some(({ words }) => words !== undefined);
  const answer = demands[0]?.counting[0];
  if (unanswered === undefined && answer !== undefined)
    return isCertified
      ? met(proofOf(key, on, answer, 'a valid certificate for its successor'))
      : notConcerned('no-certificate');

  const { answers = [], words } = unanswered ?? {};
  // A stored certificate that differs may keep a better file from the device.
  const wrong = answers.some(fits) ? answers.find(({ isStored }) => isStored && unanswered?.isTaken) : answers[0];
  if (!isCertified && !isWorthReporting(wrong)) return notConcerned('no-certificate');
  const { name } = on.bound.settings;
  const lack = demands.length > 1 ? `nothing on ${name} replaces ${words}` : undefined;
  if (wrong === undefined) return open('uncertified', lack ?? `its successor on ${name} has no certificate yet`);

  const place = wrong.file === undefined ? `on ${name}` : `in ${relative('.', wrong.file.path)}`;
  const difference = `the new certificate ${place} ${changesInWords(wrong.refused)}`;
  const remedy = unanswered?.isTaken
    ? `; keyferry replaces no certificate on ${name}, so do that with its own tools`
    : '';
  const reason = `${lack === undefined ? '' : `${lack}: `}${difference}${remedy}${withoutMigration(key)}`;
  return { ...open('uncertified', reason), changed: sortedChanges(wrong.refused.map((change) => change.name)) };
}

/**
 * A key without a certificate needs none for its successor, but people must not overlook a wrong one. An application
 * may have stored its own certificate, for which keyferry knows no request.
 */
function isWorthReporting(wrong: Judged | undefined): boolean {
  return wrong !== undefined && (!wrong.isStored || wrong.refused.some(({ name }) => name !== 'unknown'));
}

function withoutMigration({ context, old }: KeyAtRisk): string {
  if (context.ledger.choicesOf(old.record.locator.serial).length > 0) return '';
  return '; store a better one, or accept it with the input allow_changed in a migration.yaml for these devices';
}

export function proofOf({ stays }: KeyAtRisk, on: DeviceIndex, { isStored, file }: Judged, what: string): Proof {
  return isStored || file === undefined ? stays.seen(on.bound, what) : stays.certificateFile(file.path);
}

interface CountedDemand extends Answered {
  /** The answers that fit, and that are on the device or cannot be stored there. */
  readonly counting: readonly Judged[];
  /** True if an answer fits, but a certificate that does not fit has its place on the device. */
  readonly isTaken: boolean;
}

/** Returns at least one demand. If the old device has several migrations, the one with the best answers speaks. */
export async function demandsOn(
  { context, old }: KeyAtRisk,
  on: DeviceIndex,
  successor: Locator,
): Promise<readonly CountedDemand[]> {
  const replacement = { from: old.bound, old: old.record.locator, entry: old.entry, to: on, successor };
  const migrations = context.ledger.consentsOf(old.record.locator.serial);
  let best: readonly CountedDemand[] = [];
  for (const choices of migrations.length === 0 ? [undefined] : migrations) {
    const folder = await context.certificateFolder(choices?.certificates ?? '');
    const demands = await counted((await folder.judge(replacement, choices ?? {})).demands, folder, on);
    if (demands.every(({ counting }) => counting.length > 0)) return demands;
    if (best.every(({ answers }) => answers.length === 0)) best = demands;
  }
  return best;
}

async function counted(
  demands: readonly Answered[],
  folder: CertificateFolder,
  on: DeviceIndex,
): Promise<readonly CountedDemand[]> {
  const isRightlyStored = demands.some(({ answers }) => answers.some((answer) => answer.isStored && fits(answer)));
  const results: CountedDemand[] = [];
  for (const demand of demands) {
    const fitting = demand.answers.filter(fits);
    const counting = fitting.filter(({ isStored }) => isStored);
    let isTaken = false;
    for (const answer of counting.length > 0 ? [] : fitting) {
      const room = answer.file && (await folder.roomFor(on.bound, answer.file));
      if (room === 'none' || (room === 'taken' && isRightlyStored)) counting.push(answer);
      else if (room === 'taken') isTaken = true;
    }
    results.push({ ...demand, counting, isTaken });
  }
  return results;
}

const fits = ({ refused }: Judged): boolean => refused.length === 0;
