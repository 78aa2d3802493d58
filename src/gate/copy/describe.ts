/** Chooses the description for a result of the search. No other file of the gate tells the kinds of copies apart. */
import type { GateContext } from '../context.ts';
import type { OldKey } from '../old-key.ts';
import { type SubstituteSearch, substitutesFrom } from '../substitutes/find-substitute.ts';
import { type FoundSubstitute, hasCopy } from '../substitutes/substitute.ts';
import type { CopyDescription } from './description.ts';
import { Forecast } from './forecast.ts';
import { InReceipt } from './in-receipt.ts';
import { OnDevice } from './on-device.ts';

export function describe(context: GateContext, old: OldKey, found: FoundSubstitute): CopyDescription {
  const { on } = found;
  if (found.kind === 'receipt') {
    const [migration] = context.ledger.consentsOf(old.record.locator.serial);
    return new InReceipt(on.bound, found.examined, migration?.certificates);
  }
  const { kind, basis, record, key } = found;
  if (basis === 'left-to-run' || record === undefined || key === undefined) return new Forecast(context, old, on.bound);
  return new OnDevice(context, old, { kind, on, record, key });
}

/** Yields every key with the material of the old one, whatever it lacks. Each one costs device calls. */
export async function* describedCopies(context: GateContext, search: SubstituteSearch): AsyncIterable<CopyDescription> {
  for await (const found of substitutesFrom({ ...search, ignoresUsers: true }))
    if (hasCopy(found)) yield describe(context, search.old, found);
}
