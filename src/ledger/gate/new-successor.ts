/** Says why a key must not get a new successor. */
import type { KeyRecord } from '../../keys/key-record.ts';
import { materialOf, oldKeyHas } from '../../proof/material.ts';
import { rollbacksOf, switchingRuns } from '../way-back.ts';
import { whyLost } from './other-ways.ts';
import { isRotatedAway } from './rotated-successor.ts';
import type { Scene } from './scene.ts';

export async function whyNoNewSuccessor(scene: Scene, record: KeyRecord): Promise<string | null> {
  if (await lacksPrivateKey(scene, record))
    return 'its device has only its public key; import that with the tool of the new device, and list the key under leave';
  const successor = scene.ledger.find(record)?.successor;
  const holder = successor && scene.indexes.get(successor.locator.serial);
  if (successor === undefined || holder === undefined) return whySwitchedOff(scene, record);
  const loss = await whyLost(holder.bound, successor);
  if (loss === null) return null;
  // The name is taken, so the run can only adopt a later version. Listed files are tried before the key goes.
  if (await isRotatedAway(holder, successor.locator)) return null;
  const files = scene.ledger.namesFiles ? await (await scene.listedData()).whySuccessorIsNeeded(record, loss) : null;
  return files ?? whySwitchedOff(scene, record);
}

/** Vault lists an imported public key as if it were a key pair. A new pair cannot replace its private key. */
async function lacksPrivateKey(scene: Scene, { locator, versions }: KeyRecord): Promise<boolean> {
  const source = scene.indexes.get(locator.serial);
  if (source === undefined || versions === undefined || locator.class !== 'private') return false;
  return (await oldKeyHas(source.bound, locator, materialOf(locator, scene.options.salt))) === false;
}

function whySwitchedOff({ ledger }: Scene, record: KeyRecord): string | null {
  const { decryption, encryption, uses = [] } = ledger.find(record) ?? {};
  const runs = switchingRuns(decryption, encryption);
  if (runs.length === 0 || uses.every((use) => record.attributes[use] === true)) return null;
  return `a successor would lack the uses that the retirement has switched off; switch them on again first: ${rollbacksOf(runs)}`;
}
