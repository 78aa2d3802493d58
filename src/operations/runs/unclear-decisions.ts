/**
 * People may decide to keep a key while its retirement waits for signatures. If they mistype its name, the run must not
 * go on without their decision.
 */

import { randomBytes } from 'node:crypto';
import type { OtherObject } from '../../device/adapter.ts';
import { isRetiring } from '../../playbook/stages.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Choices } from '../../records/ledger/current-migration.ts';
import { migrationOf, type PlanHead, stageOf } from '../../records/plans/model.ts';
import { unknownNames } from '../project/decision-mistakes.ts';
import type { BoundPlaybook } from './bound-playbook.ts';

type UnclearDecisions = () => Promise<string | null>;

/** Returns `unclearDecisions` of RunOptions. It searches again only after the migration has been read again. */
export function watchDecisions(plan: PlanHead, { playbook, devices, ledger }: BoundPlaybook): UnclearDecisions {
  const old = playbook.over?.kind === 'keys' ? devices.get(playbook.over.from) : undefined;
  let last: { readonly choices: Choices; readonly places: Promise<string | null> } | undefined;
  return async () => {
    const choices = ledger.migrations.find(({ name }) => name === migrationOf(plan))?.choices;
    if (choices === undefined || old === undefined || !isRetiring(stageOf(plan))) return null;
    if (last?.choices === choices) return await last.places;
    const otherObjects = async (): Promise<readonly OtherObject[]> =>
      (await old.device.otherObjects?.(randomBytes(16))) ?? [];
    last = { choices, places: unknownNames(choices, { serial: old.description.serial, otherObjects }, ledger) };
    // A call that has failed is no answer for the next key.
    return await last.places.catch((error: unknown) => {
      last = undefined;
      throw error;
    });
  };
}

/** Rejects with `input-invalid` before a run continues, so that its signatures stay valid. */
export async function requireClearDecisions(unclearDecisions: UnclearDecisions): Promise<void> {
  const places = await unclearDecisions();
  if (places === null) return;
  throw new KeyferryError(
    'input-invalid',
    `These decisions name no known object, and may be meant to keep a key: ${places}. Nothing was done.`,
    { hint: 'Correct or delete them, then repeat the command. If a key is new, first run: keyferry check' },
  );
}
