/**
 * Recognises a successor whose recorded version has been retired by a rotation. Nothing links a later version to the
 * recorded one except its name, so a person has to adopt it. But nothing is lost, and no backup is needed.
 */

import { readIfThere, refOn } from '../../device/proof/material.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import { labelWithoutVersion } from '../../primitives/keys/key-name.ts';
import { type KeyRecord, type Locator, labelHex } from '../../primitives/keys/key-record.ts';
import type { OldKey } from '../old-key.ts';
import type { DeviceIndex } from './device-index.ts';

/** True if the recorded version is trimmed or unusable, and the key with its name has a later version that works. */
export async function isRotatedAway(index: DeviceIndex, recorded: Locator): Promise<boolean> {
  const { bound } = index;
  const read = async (label: string): Promise<KeyRecord | null> => {
    const [key, other] = await index.namesakes({ ...recorded, label, id: '' });
    return key === undefined || other !== undefined ? null : await readIfThere(bound, refOn(bound, key));
  };
  const isUsable = (key: KeyRecord | null): boolean => key !== null && key.unusableState === undefined;
  const label = labelWithoutVersion(recorded);
  const first = await read(label);
  if (first?.versions === undefined || first.versions.latest === 1) return false;
  if (isUsable(await readIfThere(bound, refOn(bound, { ...recorded, fingerprint: null })))) return false;
  const { oldest, latest } = first.versions;
  return isUsable(oldest === latest ? first : await read(label + labelHex(`:v${latest}`)));
}

/** Returns the end of a sentence about the old key, with the command that adopts a later version on this device. */
export function rotationOn(device: string, { bound, record }: OldKey): string {
  const playbook = record.class === 'secret' ? 'replace-keys' : 'replace-signing-keys -i folder=.';
  const options = [`--device ${quoted(`source=${bound.settings.name}`)}`, `--device ${quoted(`target=${device}`)}`];
  return (
    `the key with the name of its successor on ${device} has been rotated, and the recorded version cannot be compared any more; ` +
    `if that is your key, adopt a later version with: keyferry run ${playbook} ${options.join(' ')} -i ${quoted(`prefix=${record.label}`)}`
  );
}
