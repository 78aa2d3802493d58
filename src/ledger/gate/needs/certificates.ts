/** The copy of a private key needs the same certificates. The successor of a certified key needs a new one. */
import type { OtherObject } from '../../../device/adapter.ts';
import type { Locator } from '../../../keys/key-record.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { CertificateFile } from '../certificate-folder.ts';
import type { DeviceIndex } from '../device-index.ts';
import { type GoingKey, isUnseen } from '../going.ts';

export async function certificates(key: GoingKey): Promise<Answer> {
  const { stays, question, own, way, decision } = key;
  if (question.record.class !== 'private') return notConcerned('no-certificate');
  if (isUnseen(key)) return met(stays.leftToRun());
  if (decision !== undefined) return met(stays.decision(decision));
  if (way.basis === 'receipt') return met(stays.substitute(way));
  if (way.on === undefined || way.locator === undefined) return notConcerned('no-substitute');
  if (!way.isSuccessor && question.loss !== 'device') return notConcerned('certificates-stay');

  const old = await own.certificatesOf(question.record.locator);
  if (old.length === 0) return notConcerned('no-certificate');
  return way.isSuccessor ? await newCertificate(key, way.on, way.locator) : await sameCertificates(key, way.on, old);
}

async function sameCertificates(
  { stays, way }: GoingKey,
  on: DeviceIndex,
  old: readonly OtherObject[],
): Promise<Answer> {
  // A key service stores no certificates, so the escrow device may keep them.
  const holders = way.isService === true ? [on, ...stays.escrows] : [on];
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
  const [file] = await certificateFiles(key, on, successor);
  if (file !== undefined) return met(key.stays.certificateFile(file.path));
  return open('uncertified', `its successor on ${on.bound.settings.name} has no certificate yet`);
}

/** Returns the certificates in the folders of the migrations, for a successor whose device cannot store them. */
export async function certificateFiles(
  { scene, old }: GoingKey,
  on: DeviceIndex,
  successor: Locator,
): Promise<readonly CertificateFile[]> {
  const files: CertificateFile[] = [];
  for (const choices of scene.ledger.choicesOf(old.record.locator.serial)) {
    const folder = await scene.certificateFolder(choices.certificates);
    files.push(...(await folder.filesFor(on.bound, successor)));
  }
  return files;
}
