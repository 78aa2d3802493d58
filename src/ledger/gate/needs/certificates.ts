/** The copy of a private key needs the same certificates. The successor of a certified key needs a new one. */
import { relative } from 'node:path';
import type { OtherObject } from '../../../device/adapter.ts';
import { changesInWords, sortedChanges } from '../../../keys/certificate-changes.ts';
import type { Locator } from '../../../keys/key-record.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { JudgedFile } from '../certificate-folder.ts';
import type { DeviceIndex } from '../device-index.ts';
import { type GoingKey, isUnseen } from '../going.ts';
import { isServiceCopy } from '../way.ts';

export async function certificates(key: GoingKey): Promise<Answer> {
  const { stays, question, own, way } = key;
  if (question.record.class !== 'private') return notConcerned('no-certificate');
  if (isUnseen(key)) return met(stays.leftToRun());
  if (way.kind === 'receipt') return met(stays.substitute(way));
  if (way.kind === 'none' || way.locator === undefined) return notConcerned('no-substitute');
  if (way.kind === 'copy' && question.loss !== 'device') return notConcerned('certificates-stay');

  const old = await own.certificatesOf(question.record.locator);
  if (old.length === 0)
    return way.kind === 'successor' ? await firstCertificate(key, way.on, way.locator) : notConcerned('no-certificate');
  return way.kind === 'successor'
    ? await newCertificate(key, way.on, way.locator)
    : await sameCertificates(key, way.on, old);
}

async function sameCertificates(
  { stays, way }: GoingKey,
  on: DeviceIndex,
  old: readonly OtherObject[],
): Promise<Answer> {
  // A key service stores no certificates, so the escrow device may keep them.
  const holders = isServiceCopy(way) ? [on, ...stays.escrows] : [on];
  for (const holder of holders)
    if ((await firstMissing(old, holder)) === undefined) return met(stays.seen(holder.bound, 'the same certificates'));
  const missing = await firstMissing(old, on);
  return open('lost-certificate', `${on.bound.settings.name} lacks its certificate ${missing?.name}`);
}

async function firstMissing(all: readonly OtherObject[], holder: DeviceIndex): Promise<OtherObject | undefined> {
  for (const certificate of all) if (!(await holder.hasCertificate(certificate))) return certificate;
  return undefined;
}

async function newCertificate(key: GoingKey, on: DeviceIndex, successor: Locator): Promise<Answer> {
  if (await on.isCertified(successor)) return met(key.stays.seen(on.bound, 'a certificate for its successor'));
  const { counting, refused } = await certificateFiles(key, on, successor);
  if (counting[0] !== undefined) return met(key.stays.certificateFile(counting[0].path));
  if (refused !== undefined) return differing(refused);
  return open('uncertified', `its successor on ${on.bound.settings.name} has no certificate yet`);
}

/** A key without a certificate needs none for its successor. But people must not overlook a wrong one. */
async function firstCertificate(key: GoingKey, on: DeviceIndex, successor: Locator): Promise<Answer> {
  const { refused } = await certificateFiles(key, on, successor);
  if (refused === undefined || (await on.isCertified(successor))) return notConcerned('no-certificate');
  return differing(refused);
}

function differing({ path, refused }: JudgedFile): Answer {
  const reason = `the new certificate in ${relative('.', path)} ${changesInWords(refused)}`;
  return { ...open('uncertified', reason), changed: sortedChanges(refused.map(({ name }) => name)) };
}

interface CertificateFiles {
  /** The files that fit the request, and that the device of the successor cannot store. */
  readonly counting: readonly JudgedFile[];
  /** The best file, if every file differs from the request without consent. */
  readonly refused: JudgedFile | undefined;
}

/** Looks for certificates of the successor in the folders of the migrations. */
export async function certificateFiles(
  { scene, old }: GoingKey,
  on: DeviceIndex,
  successor: Locator,
): Promise<CertificateFiles> {
  const replacement = { from: old.bound, old: old.record.locator, entry: old.entry, to: on.bound, successor };
  const all: JudgedFile[] = [];
  const counting: JudgedFile[] = [];
  for (const choices of scene.ledger.choicesOf(old.record.locator.serial)) {
    const folder = await scene.certificateFolder(choices.certificates);
    const files = (await folder.answersFor(replacement, choices))?.files ?? [];
    all.push(...files);
    counting.push(...(await folder.unstorable(on.bound, files.filter(fits))));
  }
  return { counting, refused: all.some(fits) ? undefined : all[0] };
}

const fits = ({ refused }: JudgedFile): boolean => refused.length === 0;
