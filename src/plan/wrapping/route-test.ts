/** Tries every mechanism that two PKCS#11 devices have in common, with a throw-away key of each usual kind. */

import type { BoundDevice } from '../../device/adapter.ts';
import { kindName, type Trial, type TrialKind } from '../../device/trial.ts';
import { CURVES, type KeyAttributes } from '../../primitives/keys/key-record.ts';
import { kindOnCurve } from '../../primitives/keys/key-types.ts';
import { Ladder } from './choose-mechanism.ts';
import { Trials } from './trials.ts';

const CIPHER: KeyAttributes = { encrypt: true, decrypt: true, wrap: false, unwrap: false };
const MAC: KeyAttributes = { sign: true, verify: true, wrap: false, unwrap: false };
const SIGNER: KeyAttributes = { sign: true, decrypt: false, unwrap: false };

const KINDS: readonly TrialKind[] = [
  ...[128, 192, 256].map((bits): TrialKind => ({ class: 'secret', type: 'aes', bits, usage: CIPHER })),
  { class: 'secret', type: 'des3', bits: 192, usage: CIPHER },
  // Some devices pad a secret whose length is not a multiple of 8 bytes.
  ...[160, 256].map((bits): TrialKind => ({ class: 'secret', type: 'generic-secret', bits, usage: MAC })),
  ...[2048, 3072, 4096].map((bits): TrialKind => ({ class: 'private', type: 'rsa', bits, usage: SIGNER })),
  ...[...CURVES, 'Ed25519' as const].map(
    (curve): TrialKind => ({ class: 'private', ...kindOnCurve(curve), usage: SIGNER }),
  ),
];

/** The defaults of the playbook to-hsm. */
const REQUEST = { pairBits: 3072, arriving: { private: true, sensitive: true, extractable: false } } as const;

export interface KindResult {
  readonly kind: string;
  /** In the order of the ladder. Empty if the devices have no mechanism in common for this kind. */
  readonly trials: readonly Trial[];
}

/** Creates only session objects. Rejects if a device is lost. */
export async function testRoute(
  ends: readonly [source: BoundDevice, target: BoundDevice],
  onResult: (result: KindResult, position: number, total: number) => Promise<void>,
): Promise<readonly KindResult[]> {
  const [ladder, trials] = [Ladder.between(...ends), new Trials()];
  const results: KindResult[] = [];
  try {
    for (const kind of KINDS) {
      const tried = ladder.rungs(kind).map((mechanism) => trials.try(ends, { ...REQUEST, kind, mechanism }));
      const result = { kind: kindName(kind), trials: await Promise.all(tried) };
      await onResult(result, results.push(result), KINDS.length);
    }
  } finally {
    await trials.end();
  }
  return results;
}
