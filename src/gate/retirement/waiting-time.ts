/**
 * Decides whether a retired key has been unused for long enough. PKCS#11 objects have no time of change, so the waiting
 * time is counted from the run that disabled decryption, or that recorded the statement that the key is unused.
 */

import type { RetirementVerdict } from '../../device/built-in/connection.ts';
import { hasFixedUses } from '../../device/properties/working-key.ts';
import { dayOf } from '../../primitives/encoding/quantities.ts';
import { type KeyRecord, usesIn } from '../../primitives/keys/key-record.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { hasRemovedStatement, type OutOfService, outOfService } from '../../records/ledger/out-of-service.ts';

export const DAY_MS = 86_400_000;

/** The default of retire-keys-3-destroy. */
export const WAITING_DAYS = 30;

export interface WaitingTime {
  readonly ledger: Ledger;
  readonly days: number;
  /** Milliseconds since the epoch. */
  readonly now: number;
}

/** A key that was disabled must still be without any use. `reason` is the end of a sentence about the key. */
export function judgeRetirement(record: KeyRecord, { ledger, days, now }: WaitingTime): RetirementVerdict {
  const refuse = (reason: string, end = 0) => ({ isReady: false, reason, end });
  const uses = usesIn(record.attributes);
  const entry = ledger.find(record);
  const retirement = outOfService(entry, now);
  if (retirement?.isMisdated) return refuse(whyMisdated(retirement, now));
  if ((uses.length > 0 || hasFixedUses(record)) && entry?.isStatedUnused !== true)
    return refuse(whyWorking(record, entry));
  if (retirement === undefined && entry?.worked !== undefined)
    return refuse(`it was seen working on ${dayOf(entry.worked.at)}; repeat step 2, which starts a new waiting time`);
  if (retirement === undefined)
    return refuse(
      'no run in this state directory has retired it; use the state directory of the run that did, or run stop-decrypting here, which starts the waiting time today',
    );
  const { at, isOver } = retirement;
  const { run } = retirement.by;
  const [hidden] = ledger.unreadable;
  if (hidden !== undefined)
    return refuse(`run ${hidden} cannot be read, and may know files that still need it; see keyferry status ${hidden}`);
  if (!isOver) return refuse(`run ${run}, which retires it, has not ended; resume or cancel that run first`);
  const start = `run ${run}${retirement.startsLater ? '; counted from a later run of step 1' : ''}`;
  const since = `${entry?.isStatedUnused ? 'stated to be unused' : 'unused'} since ${dayOf(at)} (${start})`;
  const end = at + days * DAY_MS;
  return now < end
    ? refuse(`${since}, and may be destroyed after ${new Date(end).toISOString().slice(0, 16)}Z`, end)
    : { isReady: true, reason: since, end };
}

/** Returns the end of a sentence about the key. */
export function whyMisdated({ by: { run }, at }: OutOfService, now: number): string {
  const fact = `run ${run} retired it on ${dayOf(at)}, which is ${at > now ? 'in the future' : 'before the date of an earlier record'}`;
  return `${fact}; make sure that the clock of this computer is right, and repeat step 2, which starts a new waiting time`;
}

function whyWorking(record: KeyRecord, entry: KeyEntry | undefined): string {
  if (!hasFixedUses(record))
    return `can still ${usesIn(record.attributes).join(', ')}; run stop-encrypting and stop-decrypting first`;
  if (entry?.objection?.finding === 'in-use') return entry.objection.reason;
  if (entry !== undefined && hasRemovedStatement(entry))
    return 'the statement "unused" was removed from its migration, so it needs step 2 again';
  return 'it cannot be disabled, and step 2 has not recorded that it is unused';
}
