/**
 * A run that its plan blocks gets no journal. This file records the lost copies that the plan has seen, and the retired
 * keys that work again.
 */

import { viewOf } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { writeRecord } from '../../records/ledger/records.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { recordWorking, worksAgain } from '../../records/ledger/working-again.ts';
import type { Plan } from '../../records/plans/model.ts';

export async function recordRefusal(home: string, plan: Plan, ledger: Ledger): Promise<void> {
  await recordLostCopies(home, plan);
  await recordWorkingKeys(home, plan, ledger);
}

/** A plan that nobody runs has seen these keys too. */
export async function recordWorkingKeys(home: string, plan: Plan, ledger: Ledger): Promise<void> {
  const keys = plan.items.flatMap(({ source }) =>
    source.kind === 'key' && worksAgain(source.record, ledger) ? source.record : [],
  );
  const device = plan.head.devices.find(({ serial }) => serial === keys[0]?.locator.serial);
  if (device !== undefined) await recordWorking(home, { device, keys, ...plannedMoment(plan.head) });
}

async function recordLostCopies(home: string, { head, items }: Plan): Promise<void> {
  const lines = items.flatMap(({ refutes, source }) =>
    refutes && source.kind === 'key' ? [{ key: viewOf(source.record), isCertified: false }] : [],
  );
  const devices = head.devices.map(({ name, adapter, serial }) => ({ name, adapter, serial }));
  const device = devices.find(({ serial }) => serial === lines[0]?.key.locator.serial);
  if (device === undefined) return;
  const others = devices.filter(({ serial }) => serial !== device.serial);
  const size = { isComplete: false, total: lines.length };
  await writeRecord(home, { kind: 'refusal', ...plannedMoment(head), device, others, salt: '', ...size }, lines);
}
