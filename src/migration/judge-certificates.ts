/**
 * Prepares the stage that stores certificates. Its playbook knows only the new device, so this file compares each
 * certificate with its request beforehand, and tells the stage what the certificate inherits from the old one.
 */
import type { BoundDevice } from '../device/adapter.ts';
import { inParallel, keysAtOnce } from '../device/in-parallel.ts';
import { certificatesOfKey, inheritanceOf } from '../device/returned-certificates.ts';
import { changesInWords } from '../keys/certificate-changes.ts';
import { type NewName, renamed } from '../keys/key-record.ts';
import { CertificateFolder, type JudgedFile, type Replacement } from '../ledger/gate/certificate-folder.ts';
import { DeviceIndex } from '../ledger/gate/device-index.ts';
import type { Ledger } from '../ledger/ledger.ts';
import type { JudgedCertificate } from '../plan/plan-items.ts';
import { namedKey } from '../plan-model/key-list.ts';
import { onCode, refOn } from '../proof/material.ts';
import { deviceOpener, namedDevice, withOpenDevice } from '../session/devices/open-devices.ts';
import { readDevices } from '../session/project/read-devices.ts';
import { ledgerIn } from '../session/project/read-ledger.ts';
import { withRetry } from '../workflows/calls/retry.ts';
import { systemClock } from '../workflows/clock.ts';
import type { Work } from './stage.ts';

type Judgements = Map<string, JudgedCertificate>;
type Renaming = Replacement & { readonly newName: NewName | undefined };

/** Maps the path of each file that has the certificate of a successor to its judgement. */
export async function judgeCertificates(work: Work, inputs: Readonly<Record<string, string>>): Promise<Judgements> {
  const { caller, migration, options } = work;
  const ledger = await ledgerIn(options.home, options);
  const folder = await CertificateFolder.read(migration.certificates);
  const devices = await readDevices(options);
  const open = await deviceOpener(caller, { options });
  const judgements: Judgements = new Map();

  const judge = async (replacement: Renaming): Promise<void> => {
    const answers = await folder
      .answersFor(replacement, { inputs, requests: migration.requests })
      .catch(onCode('key-not-found', null));
    if (answers === null) return;
    const { old, newName, to, successor } = replacement;
    const stored = await certificatesOfKey(to, refOn(to, successor));
    const replacedLabel = newName?.label === undefined ? undefined : old.label;
    for (const file of answers.files) {
      const isStored = stored.certificates.some(({ der }) => file.certificate.raw.equals(der));
      const skip = isStored ? undefined : whyNotStored(file, answers.files);
      const like = inheritanceOf(file.certificate, answers.oldCertificates, replacedLabel);
      judgements.set(file.path, skip === undefined ? { like } : { skip });
    }
  };

  await withOpenDevice(caller, namedDevice(devices, migration.from), open, (from) =>
    withOpenDevice(caller, namedDevice(devices, migration.to), open, async (to) => {
      const clock = systemClock();
      ledger.noteName({ name: migration.from, serial: from.description.serial });
      const replacements = await withRetry(clock, () => replacementsOf(from, to, ledger));
      await inParallel(replacements, keysAtOnce([from, to]), (each) => withRetry(clock, () => judge(each)));
    }),
  );
  return judgements;
}

function whyNotStored({ refused, changes }: JudgedFile, all: readonly JudgedFile[]): string | undefined {
  if (refused.length > 0) return `it ${changesInWords(refused)}`;
  const hasBetter = changes.length > 0 && all.some((other) => other.changes.length === 0);
  return hasBetter ? `it ${changesInWords(changes)}, and another file has a certificate as requested` : undefined;
}

/** If the ledger knows no successor, the key with its name may be adopted later, so its certificate is compared too. */
async function replacementsOf(from: BoundDevice, to: BoundDevice, ledger: Ledger): Promise<readonly Renaming[]> {
  const [choices] = ledger.choicesOf(from.description.serial);
  const index = new DeviceIndex(to);
  const replacements: Renaming[] = [];
  for await (const batch of from.device.inventory({ classes: ['private'], kcv: false }))
    for (const record of batch) {
      if (record.versionOf !== undefined) continue;
      const entry = ledger.find(record);
      const newName = choices?.newNameOf(namedKey(record));
      const recorded = entry?.successor?.locator;
      const successors = recorded?.serial === to.description.serial ? [recorded] : [];
      if (entry?.arrival === undefined && !record.exportable)
        successors.push(...(await index.namesakes(renamed({ ...refOn(from, record.locator), newName }).locator)));
      for (const successor of successors)
        replacements.push({
          from,
          old: record.locator,
          entry,
          to,
          successor: { ...successor, fingerprint: null },
          newName,
        });
    }
  return replacements;
}
