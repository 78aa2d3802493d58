/**
 * Compares the versions of a key in two Vaults. The source uses each version on public data, and the target must
 * recognise each result under the same number.
 */

import { staysInVault } from './key-settings.ts';
import { isComparable, type Policy, type TransitKey, versionsOf } from './keys.ts';
import { base64, canProduce, type Transit } from './transit.ts';

export interface Proofs extends Pick<Policy, 'type' | 'derived' | 'kdf' | 'min_encryption_version'> {
  readonly kind: 'vault-proofs';
  /** The number of the oldest version. It is 1 unless the key is trimmed. */
  readonly first: number;
  /** For each version, oldest first: a public key, or the result of an operation on public data. */
  readonly proofs: readonly string[];
}

export const latestOf = ({ first, proofs }: Proofs): number => first + proofs.length - 1;

async function proofOf(transit: Transit, version: TransitKey): Promise<string> {
  return version.class === 'private' ? base64(await transit.publicKey(version)) : await transit.sample(version);
}

export async function fits(transit: Transit, version: TransitKey, proof: string): Promise<boolean> {
  if (version.class === 'secret') return await transit.recognises(version, proof);
  return (await proofOf(transit, version)) === proof && (await transit.hasPrivateKey(version));
}

/** Returns null if keyferry can prove and export all versions of the key. `first` is its oldest version. */
export function whyHeld(first: TransitKey): string | null {
  if (first.declared?.versionOf !== undefined)
    return `it is a later version of ${first.declared.versionOf}, and moves only with that key`;
  if (!isComparable(first.policy)) return staysInVault(first);
  if (first.class === 'secret' && !canProduce(first))
    return `its min_encryption_version keeps keyferry from comparing the old versions; set it to ${first.policy.min_available_version} for the move, then raise it to ${first.policy.min_encryption_version} again, and repeat migrate, which raises it on the copy too`;
  return first.reason ?? null;
}

/** Covers this version and all later ones. */
export async function proofsOf(transit: Transit, { policy, version }: TransitKey): Promise<Proofs> {
  const proofs: string[] = [];
  for (const each of versionsOf(policy)) if (each.version >= version) proofs.push(await proofOf(transit, each));
  const { type, derived, kdf, min_encryption_version } = policy;
  return { kind: 'vault-proofs', type, derived, kdf, min_encryption_version, first: version, proofs };
}

/**
 * copy: the key has every version of the source, and perhaps later ones. earlier: it has the first versions of the
 * source, and no others. diverged: it has the first versions, but `version` differs. hidden: its settings prevent the
 * comparison of `version`. other: nothing shows that it is the same key.
 */
export type Likeness =
  | { readonly state: 'copy' | 'earlier' | 'other' }
  | { readonly state: 'diverged' | 'hidden'; readonly version: number };

export async function likenessOf(transit: Transit, policy: Policy, source: Proofs): Promise<Likeness> {
  const { type, derived, first, proofs } = source;
  if (policy.type !== type || policy.derived !== derived || policy.latest_version < first) return { state: 'other' };
  const versions = new Map(versionsOf(policy).map((each) => [each.version, each]));
  for (const [index, proof] of proofs.slice(0, policy.latest_version - first + 1).entries()) {
    const [version, own] = [first + index, versions.get(first + index)];
    const mustProduce = own?.class === 'secret' && !policy.supports_encryption;
    if (own === undefined || own.unusableState !== undefined || (mustProduce && !canProduce(own)))
      return { state: 'hidden', version };
    if (!(await fits(transit, own, proof))) return index === 0 ? { state: 'other' } : { state: 'diverged', version };
  }
  return { state: policy.latest_version < latestOf(source) ? 'earlier' : 'copy' };
}
