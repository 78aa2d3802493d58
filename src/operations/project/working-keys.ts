/** Looks for retired keys that work again, in a command that lists keys and needs no ledger otherwise. */
import { type KeyRecord, usesIn } from '../../primitives/keys/key-record.ts';
import type { NamedDevice } from '../../records/ledger/facts.ts';
import { recordWorking, workingAgainNote, worksAgain } from '../../records/ledger/working-again.ts';
import { factLines } from '../../records/plans/facts.ts';
import { forEachRun, ledgerIn } from './read-ledger.ts';

/** Ends the waiting time of such keys. Returns the note for the operator, or null if there are none. */
export async function recordListedKeys(
  home: string,
  device: NamedDevice,
  listed: readonly KeyRecord[],
): Promise<string | null> {
  // The ledger of a large migration takes long to read.
  const hasWorkingKey = listed.some((key) => key.class !== 'public' && usesIn(key.attributes).length > 0);
  if (!hasWorkingKey || !(await hasBegunStep2(home, device))) return null;

  const ledger = await ledgerIn(home);
  const keys = listed.filter((key) => worksAgain(key, ledger));
  if (keys.length === 0) return null;
  await recordWorking(home, { device, keys, ...ledger.positions.next() });
  return workingAgainNote(device.name, keys);
}

async function hasBegunStep2(home: string, { serial }: NamedDevice): Promise<boolean> {
  let hasBegun = false;
  await forEachRun(home, async ({ plan: { devices, each, afterEach = [] } }) => {
    const names = factLines([...each, ...afterEach], 'decryption-off').map(({ device }) => device);
    hasBegun ||= devices.some((device) => device.serial === serial && names.includes(device.name));
  });
  return hasBegun;
}
