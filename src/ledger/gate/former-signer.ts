/**
 * Says whether a private key could sign before its retirement. The state directory may have lost the run that switched
 * this use off, so the devices are asked for its traces too.
 */
import { type BoundDevice, isKind } from '../../device/adapter.ts';
import { type Locator, usesIn } from '../../keys/key-record.ts';
import { onCode, readIfThere, refOn } from '../../proof/material.ts';
import type { Ledger } from '../ledger.ts';
import type { OldKey } from './old-key.ts';

interface Traces {
  /** The device of the successor, if the gate has seen the successor there. */
  readonly holder: BoundDevice | undefined;
  readonly successor: Locator;
  readonly ledger: Ledger;
}

export async function hasEverSigned(old: OldKey, traces: Traces): Promise<boolean> {
  if (old.uses.includes('sign')) return true;
  return (await hasInheritedSigning(traces)) || (await hasVerifyingPublicKey(old, traces.ledger));
}

/** On a PKCS#11 device, a successor gets the uses of its old key. */
async function hasInheritedSigning({ holder, successor }: Traces): Promise<boolean> {
  if (holder === undefined || !isKind(holder.settings, 'pkcs11')) return false;
  const record = await readIfThere(holder, refOn(holder, { ...successor, fingerprint: null }));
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
