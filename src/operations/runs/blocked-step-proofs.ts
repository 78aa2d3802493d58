/**
 * Some devices disable keys only with the vendor's tool. The plan of a retirement step blocks those keys, and is the
 * last occasion on which an EC key can prove its public key. This file records these proofs.
 */

import type { BoundDevice } from '../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import { materialOf } from '../../device/proof/material.ts';
import { needsPairProof, ownershipOf, provingUses } from '../../device/proof/own-public-key.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { recordPairProofs } from '../../records/ledger/pair-proofs.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { factLines } from '../../records/plans/facts.ts';
import type { Plan } from '../../records/plans/model.ts';

export async function recordProofsOfBlocked(
  home: string,
  { head, items }: Plan,
  devices: Iterable<BoundDevice>,
): Promise<void> {
  const [line] = [...factLines(head.each, 'encryption-off'), ...factLines(head.each, 'decryption-off')];
  const bound = [...devices].find(({ settings }) => settings.name === line?.device);
  if (bound === undefined) return;
  const blocked = items.flatMap(({ action, source }) =>
    action === 'block' && source.kind === 'key' ? source.record : [],
  );
  const keys = blocked.filter((key) => needsPairProof(bound, key) && provingUses(key).length > 0);

  const isProven = async (record: KeyRecord): Promise<boolean> => {
    const material = materialOf(record.locator, head.salt);
    try {
      return material !== undefined && (await ownershipOf({ bound, record, entry: undefined }, material)) === 'proven';
    } catch (error) {
      // The gate has used this key too, so the plan names its failure.
      if (error instanceof KeyferryError && error.scope !== 'run') return false;
      throw error;
    }
  };
  const answers = await inParallel(keys, keysAtOnce([bound]), isProven);
  const device = { name: bound.settings.name, adapter: bound.description.adapter, serial: bound.description.serial };
  await recordPairProofs(
    { home, device, ...plannedMoment(head), salt: head.salt },
    keys.filter((_, at) => answers[at]),
  );
}
