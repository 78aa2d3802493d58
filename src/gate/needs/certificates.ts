/** The copy of a private key needs the same certificates. The successor of a certified key needs a new one. */

import { relative } from 'node:path';
import type { OtherObject } from '../../device/adapter.ts';
import {
  allowedChanges,
  changesInWords,
  isAllowedChange,
  sortedChanges,
} from '../../primitives/keys/certificate-changes.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import {
  type Dossier,
  everUsesOf,
  type Forecast,
  type Prospect,
  type Remedies,
  unlessAnswered,
} from '../assessment/dossier.ts';
import { asksForParts, isUnseen, type KeyAtRisk } from '../at-risk.ts';
import type { Judged } from '../certificates/certificate-folder.ts';
import { fits } from '../certificates/successor-certificates.ts';
import type { Certificates, CopyDescription, CountedDemand } from '../copy/description.ts';
import { withoutFact } from '../copy/unknown-facts.ts';
import { isServiceCopy } from '../substitutes/substitute.ts';
import type { Proof } from '../what-stays.ts';

export async function certificates(key: KeyAtRisk): Promise<Answer> {
  const { stays, question, own, copy, noun } = key;
  if (question.record.class !== 'private') return notConcerned('no-certificate');
  if (isUnseen(key)) return met(stays.leftToRun());
  if (copy === undefined) return notConcerned('no-substitute');
  if (noun === 'copy') return await ofMovedKey(key, copy);

  const isListed = await own.isCertified(question.record.locator);
  const fact = await copy.newCertificates();
  if (fact.state === 'unknown')
    return withoutFact(key, copy, fact, { fact: 'the certificates of a successor', finding: 'uncertified' });
  if (fact.state === 'known') return newCertificates(key, copy, fact.value.demands, isListed);
  return isListed ? open('uncertified', noCertificate(copy)) : notConcerned('no-certificate');
}

async function ofMovedKey(key: KeyAtRisk, copy: CopyDescription): Promise<Answer> {
  const { stays, question, own } = key;
  const fact = await copy.certificates();
  if (fact.state === 'unknown')
    return withoutFact(key, copy, fact, { fact: 'the certificates of a copy', finding: 'lost-certificate' });
  if (!asksForParts(key)) return notConcerned('certificates-stay');
  const old = await own.certificatesOf(question.record.locator);
  if (old.length === 0) return notConcerned('no-certificate');

  const stored = fact.value;
  const answer = await sameCertificates(key, copy, stored, old);
  if (answer.state !== 'open' || question.loss === 'device') return answer;
  // A retirement leaves the certificates on the old device, so the applications of the copy need only one of them.
  if (!stored.areSought) return notConcerned('certificates-stay');
  return (await stored.hasOwn()) ? met(stays.shownBy(copy, 'a certificate for its copy')) : answer;
}

async function sameCertificates(
  key: KeyAtRisk,
  copy: CopyDescription,
  stored: Certificates,
  old: readonly OtherObject[],
): Promise<Answer> {
  const { stays, substitute } = key;
  const missing = await missingAmong(old, stored.has);
  if (missing.length === 0) return met(stays.shownBy(copy, 'the same certificates'));
  // A key service stores no certificates, so the escrow device may keep them.
  for (const escrow of isServiceCopy(substitute) ? stays.escrows : [])
    if ((await missingAmong(old, (each) => escrow.hasCertificate(each))).length === 0)
      return met(stays.seen(escrow.bound, 'the same certificates'));
  return await certificatesInFiles(key, copy, stored, missing);
}

/** A file counts only for a certificate that the device of the copy cannot store. */
async function certificatesInFiles(
  { context, stays, question }: KeyAtRisk,
  copy: CopyDescription,
  stored: Certificates,
  missing: readonly OtherObject[],
): Promise<Answer> {
  const { locator } = question.record;
  let lacking = missing[0];
  let remedy = stored.wayToAdd(false);
  for (const { path: place, isLeftOut } of stored.folders) {
    const refusal = await stored.refusal(place);
    if (refusal === null) {
      if (isLeftOut) remedy = stored.wayToAdd(true);
      continue;
    }
    const folder = await context.certificateFolder(place);
    const paths = missing.map((certificate) => folder.pathOf(certificate));
    // The certificate of an issuer is in the files of other keys too.
    const path = paths[missing.findIndex(({ id }) => id === locator.id)] ?? paths[0];
    if (path !== undefined && !paths.includes(undefined)) return met(stays.certificateFile(path));
    lacking = missing[paths.indexOf(undefined)];
    remedy = `, and cannot store it; ${refusal.wayToFile}`;
  }
  return open('lost-certificate', `${copy.deviceName} lacks its certificate ${lacking?.name}${remedy}`);
}

async function missingAmong(all: readonly OtherObject[], has: Certificates['has']): Promise<readonly OtherObject[]> {
  const missing: OtherObject[] = [];
  for (const certificate of all) if (!(await has(certificate))) missing.push(certificate);
  return missing;
}

const noCertificate = ({ place }: CopyDescription): string => `its successor ${place} has no certificate yet`;

function newCertificates(
  key: KeyAtRisk,
  successor: CopyDescription,
  demands: readonly CountedDemand[],
  isListed: boolean,
): Answer {
  const unanswered = demands.find(({ counting }) => counting.length === 0);
  const isCertified = isListed || demands.some(({ words }) => words !== undefined);
  const answer = demands[0]?.counting[0];
  if (unanswered === undefined && answer !== undefined)
    return isCertified
      ? met(proofOf(key, successor, answer, 'a valid certificate for its successor'))
      : notConcerned('no-certificate');

  const { answers = [], words } = unanswered ?? {};
  // A stored certificate that differs may keep a better file from the device.
  const wrong = answers.some(fits) ? answers.find(({ isStored }) => isStored && unanswered?.isTaken) : answers[0];
  if (!isCertified && !isWorthReporting(wrong)) return notConcerned('no-certificate');
  const name = successor.deviceName;
  const lack = demands.length > 1 ? `nothing on ${name} replaces ${words}` : undefined;
  if (wrong === undefined) return open('uncertified', lack ?? noCertificate(successor));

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

export function proofOf(
  { stays }: KeyAtRisk,
  successor: CopyDescription,
  { isStored, file }: Judged,
  what: string,
): Proof {
  return isStored || file === undefined ? stays.shownBy(successor, what) : stays.certificateFile(file.path);
}

export function foreseeCertificates(key: Dossier, prospect?: Prospect): Forecast {
  const { view, ledgerEntry: entry, isCertified } = key;
  if (!key.isReplaced) return {};
  if (key.arrival !== null) {
    const isNeeded = isCertified !== false || entry?.objection?.changed !== undefined;
    return { finding: isNeeded && entry?.certificate?.isMissing ? 'uncertified' : undefined };
  }
  if (prospect === undefined || view.locator.class !== 'private') return {};
  return { asks: { certificates: isCertified === true } };
}

export const CERTIFICATE_REMEDIES: Remedies = {
  uncertified({ changed }, prospect) {
    if (changed === undefined) return 'certificates';
    const isAccepted = changed.every((name) => isAllowedChange(name, allowedChanges(prospect.choices.inputs)));
    return unlessAnswered('changed-certificates', isAccepted, prospect);
  },
};

/** True if the successor can sign a CSR. In a key service, it has only the one usage that its run has chosen. */
export function signsRequest(key: Dossier): boolean {
  if (key.ledgerEntry?.hasRequest) return true;
  const usage = key.ledgerEntry?.successor?.by.inputs?.usage;
  return everUsesOf(key).includes('sign') && usage !== 'ENCRYPT_DECRYPT' && usage !== 'KEY_AGREEMENT';
}
