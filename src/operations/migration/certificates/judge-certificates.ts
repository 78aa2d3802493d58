/**
 * Prepares the stage that stores certificates. Its playbook knows only the new device, so this file compares each
 * certificate with its request beforehand, and tells the stage what the certificate inherits from the old one.
 */

import { type BoundDevice, isKind } from '../../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../../device/in-parallel.ts';
import { onCode, refOn } from '../../../device/proof/material.ts';
import { chainEnds, inheritanceOf } from '../../../device/returned-certificates.ts';
import { requestOf } from '../../../gate/assessment/recorded.ts';
import {
  type Answered,
  bestFirst,
  CertificateFolder,
  type Judged,
  type Replacement,
} from '../../../gate/certificates/certificate-folder.ts';
import { DeviceIndex } from '../../../gate/substitutes/device-index.ts';
import type { JudgedCertificate } from '../../../plan/plan-items.ts';
import { listedName } from '../../../plan/selection/listed-keys.ts';
import { changesInWords } from '../../../primitives/keys/certificate-changes.ts';
import { type NewName, renamed } from '../../../primitives/keys/key-record.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import { withRetry } from '../../../workflows/calls/retry.ts';
import { systemClock } from '../../../workflows/clock.ts';
import { deviceOpener, namedDevice, withOpenDevice } from '../../devices/open-devices.ts';
import { readDevices } from '../../project/read-devices.ts';
import { ledgerIn } from '../../project/read-ledger.ts';
import type { Work } from '../work.ts';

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

  for (const path of folder.ofMovedKeys) judgements.set(path, { skip: 'it keeps the certificates of a moved key' });

  const judge = async (replacement: Renaming): Promise<void> => {
    const { old, newName, to, successor } = replacement;
    if ((await folder.filesOf(to.bound, successor).catch(onCode('key-not-found', []))).length === 0) return;
    const { demands, oldCertificates } = await folder.judge(replacement, { inputs, requests: migration.requests });
    const replacedLabel = newName?.label === undefined ? undefined : old.label;
    let isPlaceTaken = false;
    for (const { file, answer, answered } of bestOfEachFile(demands)) {
      // A file with a chain can have the certificates of two successors. It is meant for the one at its end.
      if (judgements.has(file.path) && !chainEnds(file.all).includes(file.certificate)) continue;
      let skip = answer.isStored ? undefined : whyNotStored(answer, answered.answers);
      // Other devices keep one certificate for a key, and two files would be stored there at the same time.
      if (
        skip === undefined &&
        !isKind(to.bound.settings, 'pkcs11') &&
        (await folder.roomFor(to.bound, file)) === 'free'
      ) {
        if (isPlaceTaken)
          skip = `${migration.to} stores one certificate for a key; give this file to your applications`;
        isPlaceTaken = true;
      }
      const like = inheritanceOf(file.certificate, answered.demand, oldCertificates, replacedLabel);
      judgements.set(file.path, skip === undefined ? { like, oldKey: listedName(old) } : { skip });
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

interface FileAnswer {
  readonly file: NonNullable<Judged['file']>;
  readonly answer: Judged;
  readonly answered: Answered;
}

/** Pairs each file with the demand that it answers best. A demand that has a better answer comes last. */
function bestOfEachFile(demands: readonly Answered[]): readonly FileAnswer[] {
  const all: FileAnswer[] = [];
  for (const answered of demands)
    for (const answer of answered.answers)
      if (answer.file !== undefined) all.push({ file: answer.file, answer, answered });
  const rank = ({ answer, answered }: FileAnswer): number =>
    Number(whyNotStored(answer, answered.answers) !== undefined);
  all.sort((one, other) => rank(one) - rank(other) || bestFirst(one.answer, other.answer));
  return all.filter((each) => all.find(({ file }) => file === each.file) === each);
}

function whyNotStored({ refused, changes }: Judged, all: readonly Judged[]): string | undefined {
  if (refused.length > 0) return `it ${changesInWords(refused)}`;
  const hasBetter = changes.length > 0 && all.some((other) => other.changes.length === 0);
  return hasBetter ? `it ${changesInWords(changes)}, and another certificate is as requested` : undefined;
}

/** If the ledger knows no successor, the key with its name may be adopted later, so its certificate is compared too. */
async function replacementsOf(from: BoundDevice, to: BoundDevice, ledger: Ledger): Promise<readonly Renaming[]> {
  const [choices] = ledger.choicesOf(from.description.serial);
  const index = new DeviceIndex(to);
  const replacements: Renaming[] = [];
  for await (const batch of from.device.inventory({ classes: ['private'], kcv: false }))
    for (const record of batch) {
      if (record.versionOf !== undefined) continue;
      const entry = ledger.whereabouts.find(record);
      const newName = choices?.newNameOf(namedKey(record));
      const recorded = entry?.successor?.locator;
      const successors = recorded?.serial === to.description.serial ? [recorded] : [];
      if (entry?.arrival === undefined && !record.exportable)
        successors.push(...(await index.namesakes(renamed({ ...refOn(from, record.locator), newName }).locator)));
      for (const successor of successors)
        replacements.push({
          from,
          old: record.locator,
          entry: requestOf(ledger, record),
          to: index,
          successor: { ...successor, fingerprint: null },
          newName,
        });
    }
  return replacements;
}
