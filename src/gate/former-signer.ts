/**
 * Says whether a private key could sign before its retirement. The state directory may have lost the run that switched
 * this use off, so the devices are asked for its traces too.
 */
import { isKind } from '../device/adapter.ts';
import { usesIn } from '../keys/key-record.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { isSigner } from '../ledger/trust-rule.ts';
import { onCode, readIfThere, refOn } from '../proof/material.ts';
import type { KeyAtRisk } from './at-risk.ts';
import type { OldKey } from './old-key.ts';
import { isFoundKey, type Substitute } from './substitute.ts';

export async function hasEverSigned({ context, old, substitute }: KeyAtRisk): Promise<boolean> {
  if (isSigner(old.record.class, old.uses)) return true;
  return (await hasInheritedSigning(substitute)) || (await hasVerifyingPublicKey(old, context.ledger));
}

/** On a PKCS#11 device, a successor gets the uses of its old key. */
async function hasInheritedSigning(substitute: Substitute): Promise<boolean> {
  if (!isFoundKey(substitute)) return false;
  const { on, locator } = substitute;
  if (locator === undefined || !isKind(on.bound.settings, 'pkcs11')) return false;
  const record = await readIfThere(on.bound, refOn(on.bound, { ...locator, fingerprint: null }));
  return record?.attributes.sign === true;
}

/**
 * Step 1 of the retirement leaves a public key that only verifies. Many tokens allow `verify` by default, so it means
 * nothing for a public key that was seen to encrypt or wrap too.
 */
async function hasVerifyingPublicKey({ bound, record }: OldKey, ledger: Ledger): Promise<boolean> {
  if (!isKind(bound.settings, 'pkcs11')) return false;
  const locator = { ...record.locator, class: 'public', fingerprint: null, uniqueId: undefined } as const;
  const publicKey = await readIfThere(bound, refOn(bound, locator)).catch(onCode('key-ambiguous', 'unknown' as const));
  if (publicKey === 'unknown') return true;
  const uses = [...usesIn(publicKey?.attributes ?? {}), ...(ledger.find({ locator })?.everUses ?? [])];
  return uses.includes('verify') && !uses.includes('encrypt') && !uses.includes('wrap');
}
