/** Says how to go on if a check finds that a key is needed again after its uses were disabled. */

import { keys } from '../../../primitives/encoding/quantities.ts';
import { firstNames } from '../../../primitives/encoding/wording.ts';
import { shownName } from '../../../primitives/keys/key-record.ts';
import { hasUnknownUses } from '../../../primitives/keys/unknown-uses.ts';
import { isCleared } from '../../../records/ledger/findings.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import {
  copyingRuns,
  inheritedLosses,
  rollbacksOf,
  runsOf,
  type WayBack,
  wayBackFor,
} from '../../../records/ledger/way-back.ts';
import type { CheckedDevice } from './check-device.ts';
import { checkRow } from './check-report.ts';

function escrowAdvice(serial: string, ledger: Ledger): string {
  const [name] = ledger.choicesOf(serial).flatMap(({ escrow }) => escrow ?? []);
  if (name === undefined) return '';
  return ` If the escrow device ${name} has the keys with these key usages, you can instead run only the rollback, and then a second migration from ${name}.`;
}

/** Names the rollbacks for keys that are needed again after their retirement has begun. */
export function wayBackNotes({ head, objects }: CheckedDevice, ledger: Ledger): readonly string[] {
  const serials = head.others.map(({ serial }) => serial);
  const ways: WayBack[] = [];
  const lacksManifest = ledger.manifestsOf(head.device.serial).some(({ problem }) => problem !== null);
  const labels: string[] = [];
  for (const object of objects) {
    if (!('key' in object) || isCleared(object.result)) continue;
    // Until the manifest can be read, nobody knows of a file that needs the old key.
    if (lacksManifest && object.result.finding === 'unread-data' && object.result.file === undefined) continue;
    const way = wayBackFor(ledger, object.key, object.result, serials);
    if (runsOf([way]).length === 0) continue;
    ways.push(way);
    labels.push(checkRow(object).name ?? checkRow(object).label);
  }
  if (labels.length === 0) return [];
  const which = `${keys(labels.length)} (${firstNames(labels, 3)})`;
  return [
    `The retirement has disabled key usages of ${which} that the migration needs again. To copy such a key with all its key usages, or to re-encrypt its files, first run: ${rollbacksOf(runsOf(ways))}`,
  ];
}

/** A key without a use gets neither a proven copy nor a successor, so only the tools of the device lead on. */
export function forgottenRetirementNotes({ head, objects }: CheckedDevice, ledger: Ledger): readonly string[] {
  const labels: string[] = [];
  for (const object of objects) {
    if (!('key' in object) || object.key.uses.length > 0 || isCleared(object.result)) continue;
    const { finding } = object.result;
    const { locator, kind } = object.key;
    if (hasUnknownUses({ type: locator.type, algorithm: kind.startsWith('other') ? undefined : kind })) continue;
    // Other objects, such as stored secrets, often have no use from the start.
    const isMissingKey = finding === 'only-here' && (locator.class === 'private' || locator.type === 'aes');
    if (
      (finding === 'other-key' || finding === 'lost-successor' || isMissingKey) &&
      !ledger.whereabouts.find(object.key)?.isSwitchedOff
    )
      labels.push(shownName(object.key));
  }
  if (labels.length === 0) return [];
  return [
    `${head.device.name} allows no use of ${keys(labels.length)} (${firstNames(labels, 3)}), and this state directory knows no retirement. If there was one, use its state directory. If that is lost, enable the key usages again with the tools of the device, and run keyferry migrate, which says how to adopt any successors.`,
  ];
}

/** If a use was disabled before the move, the copy lacks it too. No recorded run can enable it again. */
export function forgottenUsesNotes({ head, objects }: CheckedDevice, ledger: Ledger): readonly string[] {
  const serials = head.others.map(({ serial }) => serial);
  const labels: string[] = [];
  const [uses, runs] = [new Set<string>(), new Set<string>()];
  for (const object of objects) {
    if (!('key' in object) || isCleared(object.result)) continue;
    const entry = ledger.whereabouts.find(object.key);
    if (entry === undefined || entry.isSwitchedOff) continue;
    const lost = inheritedLosses(object.key, object.result.lost ?? []);
    const moves = copyingRuns(entry, serials);
    if (lost.length === 0 || moves.length === 0) continue;
    labels.push(shownName(object.key));
    for (const use of lost) uses.add(use);
    for (const run of moves) runs.add(run);
  }
  if (labels.length === 0) return [];
  return [
    `${head.device.name} no longer lets ${keys(labels.length)} (${firstNames(labels, 3)}) ${[...uses].join(', ')}, and no run in this state directory has disabled that. The copies lack the same key usages. To get complete copies, enable these key usages again with the tools of the device, then run ${rollbacksOf([...runs])}, and migrate again.${escrowAdvice(head.device.serial, ledger)}`,
  ];
}

/** A successor inherits such a loss too. It may protect data by now, so it gets the uses and is not generated again. */
export function weakSuccessorNotes({ head, objects }: CheckedDevice, ledger: Ledger): readonly string[] {
  const labels: string[] = [];
  const uses = new Set<string>();
  for (const object of objects) {
    if (!('key' in object) || isCleared(object.result)) continue;
    const entry = ledger.whereabouts.find(object.key);
    if (entry?.arrival?.kind !== 'successor' || entry.isSwitchedOff) continue;
    const lost = inheritedLosses(object.key, object.result.lost ?? []);
    if (lost.length > 0) labels.push(shownName(object.key));
    for (const use of lost) uses.add(use);
  }
  if (labels.length === 0) return [];
  return [
    `The successors of ${keys(labels.length)} (${firstNames(labels, 3)}) cannot ${[...uses].join(', ')}. The old keys on ${head.device.name} have lost these key usages too, and no run in this state directory has disabled them. If applications need them, allow them for the successors with the tools of the new device, and check again.`,
  ];
}
