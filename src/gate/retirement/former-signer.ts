/**
 * Says whether a private key could sign before its retirement. The state directory may have lost the run that switched
 * this use off, so the devices are asked for its traces too.
 */

import { conventionsOf } from '../../device/conventions.ts';
import { onCode, readIfThere, refOn } from '../../device/proof/material.ts';
import { usesIn } from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { KeyAtRisk } from '../at-risk.ts';
import { isSigner } from '../certificates/trust-rule.ts';
import { type CopyState, valueIn } from '../copy/description.ts';
import type { OldKey } from '../old-key.ts';

export async function hasEverSigned({ context, old, copy }: KeyAtRisk): Promise<boolean> {
  if (isSigner(old.record.class, old.uses)) return true;
  return (
    (copy !== undefined && (await hasInheritedSigning(copy))) || (await hasVerifyingPublicKey(old, context.ledger))
  );
}

/** If a run can choose the uses of a successor, it takes those of the old key. */
async function hasInheritedSigning(successor: CopyState): Promise<boolean> {
  return valueIn(await successor.hasChosenUses()) === true && valueIn(await successor.uses())?.attributes.sign === true;
}

/**
 * Step 1 of the retirement leaves a public key that only verifies. Many tokens allow `verify` by default, so it means
 * nothing for a public key that was seen to encrypt or wrap too.
 */
async function hasVerifyingPublicKey({ bound, record }: OldKey, ledger: Ledger): Promise<boolean> {
  if (!conventionsOf(bound.settings).isToken) return false;
  const locator = { ...record.locator, class: 'public', fingerprint: null, uniqueId: undefined } as const;
  const publicKey = await readIfThere(bound, refOn(bound, locator)).catch(onCode('key-ambiguous', 'unknown' as const));
  if (publicKey === 'unknown') return true;
  const uses = [...usesIn(publicKey?.attributes ?? {}), ...(ledger.find({ locator })?.everUses ?? [])];
  return uses.includes('verify') && !uses.includes('encrypt') && !uses.includes('wrap');
}
