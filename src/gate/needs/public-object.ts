/** A pair that had a public object needs it beside its copy or successor too. The need `uses` asks this. */
import { conventionsOf } from '../../device/conventions.ts';
import type { Usage } from '../../primitives/keys/key-record.ts';
import { rollbacksOf } from '../../records/ledger/way-back.ts';
import { type Answer, met, open } from '../answers.ts';
import { asksForParts, type KeyAtRisk } from '../at-risk.ts';
import { type CopyDescription, valueIn } from '../copy/description.ts';
import { withoutFact } from '../copy/unknown-facts.ts';
import { lacking } from '../copy/weakness.ts';
import { formerPublicObjectsOn } from '../substitutes/public-keys.ts';

/** Many tokens give a public key all uses by default. A use counts only if the private key has its counterpart. */
const COUNTERPARTS: Readonly<Partial<Record<Usage, Usage>>> = { encrypt: 'decrypt', verify: 'sign', wrap: 'unwrap' };

/** Returns undefined if nothing is lost. `waived` are the losses of the private key that people have accepted. */
export async function publicObject(
  key: KeyAtRisk,
  copy: CopyDescription,
  waived: readonly string[],
): Promise<Answer | undefined> {
  const { context, stays, own, old, search, noun } = key;
  const isOnToken = conventionsOf(old.bound.settings).isToken && valueIn(await copy.hasChosenUses()) !== false;
  if (!asksForParts(key) || old.record.class !== 'private' || !isOnToken) return undefined;

  const former = await formerPublicObjectsOn(own, context.options.salt, context.ledger);
  const fingerprint = old.record.locator.fingerprint?.value ?? '';
  const attributes = valueIn(await copy.uses())?.attributes;
  const ofPair = old.uses.filter((use) => attributes === undefined || attributes[use] === true);
  const expected = former.usesOf(fingerprint)?.filter((use) => ofPair.some((each) => each === COUNTERPARTS[use])) ?? [];
  if (expected.length === 0) return undefined;

  const kept = await copy.publicObject();
  if (kept.state === 'cannot-have') return undefined;
  if (kept.state === 'unknown')
    return withoutFact(key, copy, kept, { fact: `the public key of a ${noun}`, finding: 'lost-public-key' });
  const lost = expected.filter((use) => !kept.value?.includes(use));
  if (lost.length === 0) return undefined;
  const needed = lost.filter((use) => !search.allowedLosses?.includes(use));
  if (needed.length === 0) return met(stays.consent([...waived, ...lost]));
  if (key.kind !== 'check' && old.entry?.decision !== undefined) return met(stays.decision(old.entry.decision));

  const runs = former.switchingRunsOf(fingerprint);
  const first = runs.length > 0 ? `first enable the old one again with ${rollbacksOf(runs)}, then ` : '';
  const [subject, wayToAdd] =
    noun === 'copy'
      ? ['its public key', `${first}${copy.wayToComplete}, which adds the public key`]
      : ['the public key of its successor', 'import it from its .pub.pem file or CSR with the tool of the device'];
  const problem =
    kept.value === null
      ? `${subject} is missing ${copy.place}; ${wayToAdd}`
      : `${subject} ${copy.place} ${lacking(needed)}; enable that with the tool of the device${copy.afterChange}`;
  return open('lost-public-key', `${problem}, or add ${needed.join(',')} to the input allow_lost`);
}
