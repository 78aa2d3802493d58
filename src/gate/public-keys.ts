/**
 * The applications of a PKCS#11 device verify, encrypt and wrap with a public object. So a pair that had this object
 * needs it beside its copy too. Other devices keep a public key only as a part of its pair.
 */
import { type BoundDevice, isKind } from '../device/adapter.ts';
import { idleUses } from '../keys/idle-uses.ts';
import { type KeyRecord, type Usage, usesIn } from '../keys/key-record.ts';
import { saltBytes } from '../proof/material.ts';
import type { KeyAtRisk } from './at-risk.ts';
import type { GateContext } from './context.ts';

/** Many tokens give a public key all uses by default. A use counts only if the private key has its counterpart. */
const COUNTERPARTS: ReadonlyMap<Usage, Usage> = new Map([
  ['encrypt', 'decrypt'],
  ['verify', 'sign'],
  ['wrap', 'unwrap'],
]);

interface PublicLoss {
  readonly uses: readonly Usage[];
  /** True if the new device has no public object with this material. */
  readonly isMissing: boolean;
}

/** Returns undefined if the public key beside the copy lacks nothing, or if the question is not about that. */
export async function lossOfPublicKey(key: KeyAtRisk): Promise<PublicLoss | undefined> {
  const { context, question, old, substitute } = key;
  const isAsked = question.loss === 'device' || (question.isSuccessorRequired === true && question.fresh === undefined);
  if (!isAsked || old.record.class !== 'private' || substitute.kind !== 'copy') return undefined;
  const { on, record: copy } = substitute;
  if (![old.bound, on.bound].every(({ settings }) => isKind(settings, 'pkcs11'))) return undefined;

  const name = `public keys of ${old.bound.description.serial}`;
  const losses = await on.once(name, () => comparePublicKeys(context, old.bound, on.bound));
  const loss = losses.get(old.record.locator.fingerprint?.value ?? '');
  if (loss === undefined) return undefined;

  const ofPair = old.uses.filter((use) => copy?.attributes[use] === true);
  const uses = loss.uses.filter((use) => ofPair.some((each) => each === COUNTERPARTS.get(use)));
  return uses.length === 0 ? undefined : { ...loss, uses };
}

/** Maps fingerprints to losses. Only the public keys that lack something stay in memory. */
async function comparePublicKeys(
  { ledger, options: { salt } }: GateContext,
  from: BoundDevice,
  to: BoundDevice,
): Promise<ReadonlyMap<string, PublicLoss>> {
  const losses = new Map<string, PublicLoss>();
  for await (const [value, key] of publicKeysOn(from, salt)) {
    const known = [usesIn(key.attributes), ledger.find(key)?.everUses, losses.get(value)?.uses].flat();
    const uses = [...COUNTERPARTS.keys()].filter((use) => known.includes(use) && !idleUses(key).includes(use));
    losses.set(value, { uses, isMissing: true });
  }

  for await (const [value, key] of losses.size === 0 ? [] : publicKeysOn(to, salt)) {
    const uses = losses.get(value)?.uses.filter((use) => key.attributes[use] !== true) ?? [];
    if (uses.length === 0) losses.delete(value);
    else losses.set(value, { uses, isMissing: false });
  }
  return losses;
}

async function* publicKeysOn({ device }: BoundDevice, salt: string): AsyncIterable<readonly [string, KeyRecord]> {
  const fingerprint = { salt: saltBytes(salt), methods: ['public-key'] } as const;
  for await (const batch of device.inventory({ classes: ['public'], kcv: false, fingerprint }))
    for (const key of batch) if (key.locator.fingerprint !== null) yield [key.locator.fingerprint.value, key];
}
