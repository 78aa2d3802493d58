/** Extends the comparison of a transit key from its oldest version to all versions that its source has now. */

import { onCode, readIfThere } from '../../device/proof/material.ts';
import { keyRefOf } from '../../plan/selection/sources.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRecord, KeyRef } from '../../primitives/keys/key-record.ts';
import { isWithdrawn } from '../../primitives/keys/restrictions.ts';
import type { Verification } from '../../records/journal/entry.ts';
import { verificationOf } from '../calls/comparison.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';

type Run = Pick<RunBasis, 'playbook' | 'devices' | 'salt'>;

interface Compared {
  readonly verification: Verification | null;
  readonly error: KeyferryError | null;
}

/** `oldest` says that the oldest versions match. No run records the later ones, so they need the source. */
export async function verifyVersions(run: Run, planned: KeyRecord, key: KeyRef, oldest: Compared): Promise<Compared> {
  const { device, settings } = boundDevice(run.devices, key.device);
  const proofs = settings.adapter === 'vault' ? await proofsOfSource(run, planned) : null;
  if (proofs === 'refused') return { verification: verificationOf(null), error: null };
  if (proofs === null) {
    const hasOneVersion = planned.versions?.oldest === planned.versions?.latest;
    return hasOneVersion ? oldest : { verification: verificationOf(null), error: null };
  }
  const comparing = device.perform({ action: 'compare-versions', args: { key, proofs }, salt: run.salt });
  const isSame = (await comparing.catch(onCode('verification-failed', null))) !== null;
  const verification = verificationOf({ method: 'all-versions', isSame });
  if (isSame) return { verification, error: null };
  const message = `"${planned.label}" on ${settings.name} lacks a later version of its source; keyferry check names the version, and keyferry migrate adds it if only the source was rotated`;
  return { verification, error: new KeyferryError('verification-failed', message) };
}

/** Nothing can compare a version that both Vaults have withdrawn, and its copy is right to refuse it. */
export async function isWithdrawnAlike(run: Run, planned: KeyRecord, key: KeyRef): Promise<boolean> {
  const { over } = run.playbook;
  const source = over?.kind === 'keys' ? run.devices.get(over.from) : undefined;
  const old = source && (await readIfThere(source, keyRefOf(planned, source.role)));
  if (!old || !isWithdrawn(old)) return false;
  const copy = await readIfThere(boundDevice(run.devices, key.device), key);
  return copy !== null && isWithdrawn(copy);
}

/** Returns null if the source is not open or no longer has the key, and `refused` if it may not use all versions. */
async function proofsOfSource({ playbook: { over }, devices, salt }: Run, planned: KeyRecord): Promise<unknown> {
  const source = over?.kind === 'keys' ? devices.get(over.from) : undefined;
  if (source === undefined) return null;
  const args = { key: keyRefOf(planned, source.role) };
  const result = await source.device
    .perform({ action: 'prove-versions', args, salt })
    .catch(onCode('key-not-found', null))
    .catch(onCode('key-not-permitted', 'refused' as const));
  return result === 'refused' ? result : (result?.outputs.proofs ?? null);
}
