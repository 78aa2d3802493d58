/**
 * The applications of a PKCS#11 device verify, encrypt and wrap with a public object. So a pair that had this object
 * needs it beside its copy or successor too. Other devices keep a public key only as a part of its pair.
 */
import { type BoundDevice, isKind } from '../device/adapter.ts';
import { fingerprintOf } from '../keys/fingerprint.ts';
import { idleUses } from '../keys/idle-uses.ts';
import { type KeyRecord, type Locator, type Usage, usesIn } from '../keys/key-record.ts';
import { switchingRuns } from '../ledger/way-back.ts';
import { refOn, saltBytes } from '../proof/material.ts';
import type { KeyAtRisk } from './at-risk.ts';
import type { GateContext } from './context.ts';
import type { DeviceIndex } from './device-index.ts';
import { isFoundKey } from './substitute.ts';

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
  /** The runs that have switched off uses of the old public key, which a new copy of it would lack too. */
  readonly runs?: readonly string[];
}

/** Returns undefined if the public key on the new device lacks nothing, or if the question is not about that. */
export async function lossOfPublicKey(key: KeyAtRisk): Promise<PublicLoss | undefined> {
  const { context, question, old, substitute } = key;
  const isAsked = question.loss === 'device' || (question.isSuccessorRequired === true && question.fresh === undefined);
  if (!isAsked || old.record.class !== 'private' || !isFoundKey(substitute)) return undefined;
  const { on, locator } = substitute;
  if (![old.bound, on.bound].every(({ settings }) => isKind(settings, 'pkcs11'))) return undefined;

  const name = `public keys of ${old.bound.description.serial}`;
  const losses = await on.once(name, () => comparePublicKeys(context, old.bound, on.bound));
  const loss = losses.get(old.record.locator.fingerprint?.value ?? '');
  if (loss === undefined) return undefined;

  if (substitute.kind === 'copy') return neededPart(loss, key, substitute.record);
  return locator && (await lossOfSuccessor(key, loss.uses, on, locator));
}

function neededPart(loss: PublicLoss, { old }: KeyAtRisk, newKey: KeyRecord | undefined): PublicLoss | undefined {
  const ofPair = old.uses.filter((use) => newKey?.attributes[use] === true);
  const uses = loss.uses.filter((use) => ofPair.some((each) => each === COUNTERPARTS.get(use)));
  return uses.length === 0 ? undefined : { ...loss, uses };
}

async function lossOfSuccessor(
  key: KeyAtRisk,
  oldUses: readonly Usage[],
  on: DeviceIndex,
  locator: Locator,
): Promise<PublicLoss | undefined> {
  if (locator.class !== 'private') return undefined;
  const { salt } = key.context.options;
  const all = await on.once('uses of public keys', async () => {
    const uses = new Map<string, readonly Usage[]>();
    for await (const [value, { attributes }] of publicKeysOn(on.bound, salt))
      uses.set(value, [...(uses.get(value) ?? []), ...usesIn(attributes)]);
    return uses;
  });

  const { device } = on.bound;
  const successor = refOn(on.bound, { ...locator, fingerprint: null });
  const kept = all.get(fingerprintOf('public-key', saltBytes(salt), await device.publicKey(successor)).value);
  const uses = oldUses.filter((use) => !kept?.includes(use));
  if (uses.length === 0) return undefined;
  return neededPart({ uses, isMissing: kept === undefined }, key, await device.read(successor, { kcv: false }));
}

/** Maps fingerprints to losses. Only the public keys that lack something stay in memory. */
async function comparePublicKeys(
  { ledger, options: { salt } }: GateContext,
  from: BoundDevice,
  to: BoundDevice,
): Promise<ReadonlyMap<string, PublicLoss>> {
  const losses = new Map<string, PublicLoss>();
  for await (const [value, key] of publicKeysOn(from, salt)) {
    const entry = ledger.find(key);
    const known = [usesIn(key.attributes), entry?.everUses, losses.get(value)?.uses].flat();
    const uses = [...COUNTERPARTS.keys()].filter((use) => known.includes(use) && !idleUses(key).includes(use));
    losses.set(value, { uses, isMissing: true, runs: switchingRuns(entry?.decryption, entry?.encryption) });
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
