/** Says why a key must not get a new successor. */

import { materialOf, oldKeyHas } from '../../device/proof/material.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { rollbacksOf, switchingRuns } from '../../records/ledger/way-back.ts';
import type { GateContext } from '../context.ts';
import { whyLost } from './find-substitute.ts';
import { isRotatedAway } from './rotated-successor.ts';

export async function whyNoNewSuccessor(context: GateContext, record: KeyRecord): Promise<string | null> {
  if (await lacksPrivateKey(context, record))
    return 'its device has only its public key; import that with the tool of the new device, and list the key under "leave"';
  const successor = context.ledger.find(record)?.successor;
  const holder = successor && context.indexes.get(successor.locator.serial);
  if (successor === undefined || holder === undefined) return whySwitchedOff(context, record);
  const loss = await whyLost(holder.bound, successor);
  if (loss === null) return null;
  // The name is taken, so the run can only adopt a later version. Listed files are tried before the key goes.
  if (await isRotatedAway(holder, successor.locator)) return null;
  const files = context.ledger.namesFiles
    ? await (await context.listedData()).whySuccessorIsNeeded(record, loss)
    : null;
  return files ?? whySwitchedOff(context, record);
}

/** Vault lists an imported public key as if it were a key pair. A new pair cannot replace its private key. */
async function lacksPrivateKey(context: GateContext, { locator, versions }: KeyRecord): Promise<boolean> {
  const source = context.indexes.get(locator.serial);
  if (source === undefined || versions === undefined || locator.class !== 'private') return false;
  return (await oldKeyHas(source.bound, locator, materialOf(locator, context.options.salt))) === false;
}

function whySwitchedOff({ ledger }: GateContext, record: KeyRecord): string | null {
  const { decryption, encryption, uses = [] } = ledger.find(record) ?? {};
  const runs = switchingRuns(decryption, encryption);
  if (runs.length === 0 || uses.every((use) => record.attributes[use] === true)) return null;
  return `a successor would lack the key usages that the retirement has disabled; enable them again first: ${rollbacksOf(runs)}`;
}
