/** Finds the run whose retirement of a key relies on a use that is disabled, or on the name of the key. */
import type { Locator } from '../../primitives/keys/key-record.ts';
import { isOff, type KeyEntry } from '../../records/ledger/entry.ts';
import type { SwitchOff, Witness } from '../../records/ledger/facts.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { outOfService } from '../../records/ledger/out-of-service.ts';
import { type Moment, outranks, prevailing } from '../../records/order/moment.ts';

/** `planned` is the plan of the run that wants to take its change back. */
export function retiringRun(
  ledger: Ledger,
  locator: Locator,
  { concernsStep1, planned }: { readonly concernsStep1: boolean; readonly planned: Moment },
): string | null | undefined {
  const entry = ledger.find({ locator });
  const secondStep = isOff(entry?.decryption) ? entry.decryption : outOfService(entry);
  if (secondStep !== undefined || entry === undefined || !concernsStep1) return secondStep?.by.run;
  return (isOff(entry.encryption) ? entry.encryption.by : firstStepBeside(ledger, entry, planned))?.run;
}

const FIRST_STEPS = new WeakMap<Ledger, ReadonlyMap<string, SwitchOff>>();

/** Step 1 of `retire` leaves out a moved key that no longer encrypts, so only other keys have its record. */
function firstStepBeside(ledger: Ledger, entry: KeyEntry, planned: Moment): Witness | undefined {
  if (entry.encryption !== undefined || entry.arrival?.state !== 'holds') return undefined;
  const steps = FIRST_STEPS.get(ledger) ?? newestFirstSteps(ledger);
  FIRST_STEPS.set(ledger, steps);
  const step = steps.get(entry.locator.serial);
  return outranks(step, planned) && outranks(step, entry.arrival) ? step?.by : undefined;
}

/** Maps the serial number of a device to the newest step 1 that a migration has taken there. */
function newestFirstSteps(ledger: Ledger): ReadonlyMap<string, SwitchOff> {
  const steps = new Map<string, SwitchOff>();
  for (const { encryption, locator } of ledger.keys()) {
    const isOfMigration = isOff(encryption) && encryption.by.typedInputs !== undefined;
    if (isOfMigration) steps.set(locator.serial, prevailing(steps.get(locator.serial), encryption));
  }
  return steps;
}
