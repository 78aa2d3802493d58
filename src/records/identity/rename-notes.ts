/** Tells people which keys keyferry knows under another name, and what to do about a key that it cannot recognise. */
import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { inWords, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { NamedDevice } from '../ledger/facts.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { rollbacksOf, switchingRuns } from '../ledger/way-back.ts';

/** The halves of a pair count as one key, so the name of a public key is left out. */
const nameInWords = (key: Locator): string => inWords(key).replace(/^\w+ key /, '');

/** Returns sentences about the keys of these devices that have another name than keyferry has first recorded. */
export function renameNotes(ledger: Ledger, devices: readonly Pick<NamedDevice, 'name' | 'serial'>[]): string[] {
  const { names } = ledger;
  const present = new Map(names.renames.map(({ to }) => [locatorName(to), to]));
  const renamed = [...present.values()].flatMap((now) => {
    const first = names.formerNames(now).at(-1);
    const isCurrent = now.class !== 'public' && ledger.find({ locator: now })?.destroyed === undefined;
    return first !== undefined && isCurrent ? { first, now } : [];
  });
  const bySerial = groupBy(renamed, ({ now }) => now.serial);
  return devices.flatMap(({ name, serial }) => {
    const keys = bySerial.get(serial) ?? [];
    const changes = keys
      .filter(({ first, now }) => first.label !== now.label || first.id !== now.id)
      .map(({ first, now }) => `${nameInWords(first)} is now ${nameInWords(now)}`)
      .sort();
    const restored = groupBy(keys, ({ first }) => first.serial);
    return [
      ...[...restored]
        .filter(([former]) => former !== serial)
        .map(
          ([former, { length }]) =>
            `keyferry has recognised ${quantity(length, 'key')} on ${name} that it had recorded under the serial number ${former}.`,
        ),
      ...(changes.length === 0
        ? []
        : [
            `keyferry has recognised ${quantity(changes.length, 'renamed key')} on ${name}: ${firstNames(changes, 3)}.`,
          ]),
    ];
  });
}

/** Returns null unless a hint says that this is a recorded key under a new name. Returns the end of a sentence. */
export function whyUnrecognised(ledger: Ledger, key: Locator): string | null {
  const entry = ledger.doubtAbout(key);
  if (entry === undefined) return null;
  const { locator } = entry;
  const runs = switchingRuns(entry.decryption, entry.encryption);
  const byHand = 'enable its key usages again with the tool of its device';
  if (locator.serial !== key.serial)
    return `it may be the ${inWords(locator)} of the device with the serial number ${locator.serial}, but it cannot prove that; if this is a restored device, ${byHand}; otherwise give the device a name of its own in the devices file`;
  const proof = runs.length === 0 ? byHand : `let it give its proof with: ${rollbacksOf(runs)}`;
  return `it may be the ${inWords(locator)} under a new name, but it cannot prove that; if it is another key, give it a label and an id that the recorded key did not have; otherwise give it its former name, or ${proof}`;
}
