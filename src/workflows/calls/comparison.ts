/** Asks src/device/proof about the keys of a run, and puts its answer into the form that the journal stores. */

import type { Side } from '../../device/proof/material.ts';
import { type FactsFor, prove } from '../../device/proof/prove.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import type { Verification } from '../../records/journal/entry.ts';
import type { RunBasis } from './run-basis.ts';
import { boundDevice } from './run-devices.ts';

type Run = Pick<RunBasis, 'devices' | 'salt'>;
type Comparison = Record<'source' | 'target', KeyRef> &
  Partial<Pick<FactsFor<'run'>, 'known' | 'mayBeWeak' | 'isNewCopy'>>;

export const sideOf = ({ devices }: Run, key: KeyRef): Side => ({ bound: boundDevice(devices, key.device), key });

export async function compareKeys(
  purpose: 'run' | 'verify' | 'rollback',
  run: Run,
  { source, target, known = null, mayBeWeak = false, isNewCopy = false }: Comparison,
): Promise<Verification> {
  const facts = { source: sideOf(run, source), copy: sideOf(run, target), salt: run.salt, known, mayBeWeak, isNewCopy };
  return verificationOf(await prove(purpose, facts));
}

export function verificationOf(proof: { readonly method: string; readonly isSame: boolean } | null): Verification {
  if (proof === null) return { method: 'none', strength: 'none', result: 'not-compared' };
  const { method, isSame } = proof;
  return { method, strength: method === 'kcv' ? 'weak' : 'strong', result: isSame ? 'same' : 'different' };
}
