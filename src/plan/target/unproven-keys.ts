/**
 * A plan finds the copy of a private key by its public key, which a PKCS#11 token may know only from another object. So
 * before a plan says that a key is there already, both keys must show or prove that public key. A key is asked before
 * it is packed too, because no comparison follows in that run.
 */
import type { BoundDevice, Finding } from '../../device/adapter.ts';
import { type Material, materialOf, provesMaterial } from '../../device/proof/material.ts';
import { FOREIGN_PUBLIC_KEY, ownershipOf, whyUnproven } from '../../device/proof/own-public-key.ts';
import { failureOfKey } from '../../primitives/errors/key-failure.ts';
import type { KeyRecord, KeyRef } from '../../primitives/keys/key-record.ts';
import type { Draft } from '../draft.ts';
import { factOf, isArrivalFact } from '../steps/gated-steps.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

const WITHOUT_COMPARISON = 'to move it without a comparison, set "verify: weak" in the playbook';

export const cannotCompare = (why: string): string =>
  `it cannot be compared with the key that looks like its copy: ${why}`;

/** Call it after the preview of the steps. Returns a finding that blocks or skips the key, a note, or null. */
export async function unprovenKeyFinding(draft: Draft, context: PreviewContext): Promise<Finding | null> {
  const { record, action, there, calls } = draft;
  const { playbook, salt } = context;
  if (record?.class !== 'private' || record.type === 'rsa' || salt === null) return null;
  if (context.onlyFindsCopies === true || (action !== 'move' && action !== 'duplicate')) return null;
  const isComparing = calls.some(({ step }) => step.spec.role?.kind === 'compare');
  const mustCompare = isComparing && playbook.verify !== 'weak';
  const facts = calls.map(({ step }) => factOf(step, playbook));
  const isPacked = facts.includes('packed');
  if (there === null && !isPacked) {
    const foreseen = calls.flatMap(({ findings }) => findings).find(({ cause }) => cause === 'no-pair-proof');
    return foreseen && mustCompare ? { level: 'block', reason: `${foreseen.reason}; ${WITHOUT_COMPARISON}` } : null;
  }

  const isCopied = isPacked || facts.some((fact) => isArrivalFact(fact) && fact !== 'successor');
  const material = materialOf(record.locator, Buffer.from(salt).toString('hex'));
  if (!isCopied || material === undefined) return null;
  const doubt = await doubtAbout(draft, record, material, context).catch(asDoubt);
  if (doubt === null) return null;
  if (doubt.isRefuted) return { level: 'block', reason: doubt.reason };
  if (there === null) return { level: 'note', reason: `its file may get a wrong public key: ${doubt.reason}` };
  if (playbook.verify === 'weak') return null;
  // A nightly backup must go on for the other keys.
  const level = isPacked ? 'skip' : 'block';
  return { level, reason: cannotCompare(doubt.reason) };
}

interface Doubt {
  readonly reason: string;
  /** True if a key has shown that it has another public key. */
  readonly isRefuted?: true;
}

const asDoubt = (error: unknown): Doubt => ({ reason: failureOfKey(error) });

async function doubtAbout(
  draft: Draft,
  record: KeyRecord,
  material: Material,
  context: PreviewContext,
): Promise<Doubt | null> {
  const { playbook, devices, gate } = context;
  const bound = playbook.over?.kind === 'keys' ? devices.get(playbook.over.from) : undefined;
  if (bound !== undefined) {
    const ownership = await ownershipOf({ bound, record, entry: gate?.ledger.whereabouts.find(record) }, material);
    if (ownership === 'foreign') return { reason: FOREIGN_PUBLIC_KEY, isRefuted: true };
    if (ownership === 'unproven') return { reason: whyUnproven(record, bound.settings.name) };
  }
  const copy = privateCopyIn(draft);
  const holder = copy && devices.get(copy.device);
  return copy && holder ? await doubtAboutCopy(holder, copy, material) : null;
}

/** Returns the private key that a preview has found on the target by its public key. */
export function privateCopyIn({ calls }: Draft): KeyRef | undefined {
  for (const { step, findings } of calls)
    for (const { privateCopy } of findings)
      if (privateCopy !== undefined) return { kind: 'key', device: step.target, locator: privateCopy };
  return undefined;
}

async function doubtAboutCopy(holder: BoundDevice, copy: KeyRef, material: Material): Promise<Doubt | null> {
  const { name } = holder.settings;
  const isSame = await provesMaterial(holder, copy.locator, material);
  if (isSame === null) return { reason: whyUnproven(await holder.device.read(copy, { kcv: false }), name) };
  const reason = `the private key with its name on ${name} has other material than its public key there; give that private key another id and label with the tool of the device, and try again`;
  return isSame ? null : { reason, isRefuted: true };
}
