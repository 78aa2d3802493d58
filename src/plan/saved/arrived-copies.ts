/** Finds the copies and successors that the target has for the items of a stored plan. */

import { arrivalOf } from '../../device/action-spec.ts';
import type { Outputs } from '../../device/adapter.ts';
import type { Playbook } from '../../playbook/model.ts';
import type { FingerprintMethod } from '../../primitives/keys/fingerprint.ts';
import { isKeyRef, type KeyRef } from '../../primitives/keys/key-record.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';
import { decideItems } from '../decide-items.ts';
import type { Draft } from '../draft.ts';
import { routesOf } from '../steps/routes.ts';
import { type PreviewOptions, previewContext } from '../steps/step-preview.ts';
import { privateCopyIn } from '../target/unproven-keys.ts';

export interface ArrivedCopy {
  /** Null if the copy has another name, so that no step uses it. */
  readonly key: KeyRef | null;
  /** True if the key is the successor of the source key, and not a copy. */
  readonly isReplaced: boolean;
  /** See `Finding`. It is set under any name. */
  readonly privateCopy?: KeyRef | undefined;
  /** See `Draft`. */
  readonly isAdopted?: boolean | undefined;
  /** See `Draft`. */
  readonly comparedBy?: FingerprintMethod;
}

/**
 * Previews the steps with the records that the items have stored, so their source keys may have changed or gone.
 * Returns a map from the index of the item to its copy or successor.
 */
export async function copiesOnTarget(
  head: Pick<PlanHead, 'inputs' | 'salt' | 'fingerprinted'>,
  items: readonly PlanItem[],
  { devices, playbook, ledger }: Pick<PreviewOptions, 'devices' | 'playbook' | 'ledger'>,
): Promise<ReadonlyMap<number, ArrivedCopy>> {
  const context = previewContext({
    playbook,
    devices,
    salt: head.fingerprinted ? new Uint8Array(Buffer.from(head.salt, 'hex')) : null,
    routes: routesOf(playbook),
    ledger,
    planScope: { inputs: head.inputs, steps: {} },
  });
  const copies = new Map<number, ArrivedCopy>();
  for await (const { candidate, draft } of decideItems(items, { ...context, onlyFindsCopies: true }))
    if (draft.action === 'duplicate') copies.set(candidate.index, arrivedCopyIn(draft, playbook));
  return copies;
}

/** The action of the draft must be `duplicate`. */
export function arrivedCopyIn(draft: Draft, { each }: Playbook): ArrivedCopy {
  const facts = { comparedBy: draft.comparedBy, isAdopted: draft.isAdopted, privateCopy: privateCopyIn(draft) };
  for (const { id, spec } of each) {
    const key = (draft.scope.steps[id] as Outputs | undefined)?.[arrivalOf(spec)?.key ?? ''];
    if (isKeyRef(key)) return { key, isReplaced: spec.role?.kind === 'replace', ...facts };
  }
  return { key: null, isReplaced: false, ...facts };
}
