/**
 * The causes to which code reacts. Released journals, plans, ledger files and JSON documents have no field for a cause,
 * and store it as a part of a sentence. Only this file writes and reads those parts. Their wording must never change.
 */
import type { Step } from '../playbook/model.ts';
import type { PlanItem } from './model.ts';

const SKIP_CAUSES = ['already-there', 'blocked'] as const;

/** Why a run has skipped an item. An item without a cause was left out by its playbook. */
export type SkipCause = (typeof SKIP_CAUSES)[number];

/** Returns the `reason` that a journal stores. */
export const storedReason = (cause: SkipCause | null, text: string): string =>
  cause === null ? text : `${cause}: ${text}`;

/** Splits a stored `reason` into its cause and the text for people. */
export function readReason(reason: string | null | undefined): { cause: SkipCause | null; text: string } {
  const cause = SKIP_CAUSES.find((each) => reason?.startsWith(storedReason(each, ''))) ?? null;
  return { cause, text: reason?.slice(storedReason(cause, '').length) ?? '' };
}

/** The cause with which a run skips an item that its plan does not move. */
export const plannedCause = ({ action }: PlanItem): SkipCause | null =>
  action === 'duplicate' ? 'already-there' : action === 'block' ? 'blocked' : null;

const LEFT_OUT = 'the playbook leaves it out, because ';

/** Returns the `reason` of an item whose work is left out. Each cause is a clause. */
export const leftOutReason = (causes: readonly string[]): string => `${LEFT_OUT}${causes.join(', and ')}`;

export const isWorkLeftOut = ({ reason }: { readonly reason: string }): boolean => reason.startsWith(LEFT_OUT);

/** The reason that a check stores for a key that only waits for a statement about other data. */
export const NO_STATEMENT =
  'no listed file needs it, but nobody has said that no other data needs it; say so with elsewhere under inputs in the migration, in its row of the list of keys, or with -i elsewhere=… when you retire it';

/** Stored checks of earlier releases have this reason. */
const EARLIER_NO_STATEMENT =
  'its successor cannot read its data, and nobody has said that no other data needs it; say so with elsewhere under inputs in the migration, or with -i elsewhere=… when you retire it';

/** The reason for a key that keyferry cannot switch off, so that its statement counts only after the cut-over. */
export const NO_CUT_OVER =
  'applications can still encrypt with it, so the statement about other data counts only after the cut-over; when they have changed to the successor, run keyferry migrate --cut-over';

export const ROTATED_SINCE_CUT_OVER =
  'it was rotated after the cut-over, so an application may still encrypt with it; when all have changed to the successor, run keyferry migrate --cut-over again';

/** For a key that reads no data, and so needs a cut-over only after a rotation. */
export const ROTATED_SINCE_REPLACEMENT =
  'it was rotated after it was replaced, so an application may still sign with it; when all have changed to the successor, run keyferry migrate --cut-over';

export const lacksCutOver = (reason: string): boolean =>
  [NO_CUT_OVER, ROTATED_SINCE_CUT_OVER, ROTATED_SINCE_REPLACEMENT].includes(reason);

export const lacksStatement = (reason: string): boolean =>
  [NO_STATEMENT, EARLIER_NO_STATEMENT, NO_CUT_OVER, ROTATED_SINCE_CUT_OVER].includes(reason);

/** The start of a plan's warning about data that may be lost. Pages show such a warning as a problem. */
export const OPEN_DATA = 'data may still need ';

export const isAboutOpenData = (warning: string): boolean => warning.startsWith(OPEN_DATA);

/** Returns a plan's block or warning for the finding of a step that runs only once. */
export const stepSentence = ({ block, id, target, action }: Step, reason: string): string =>
  `${block} step ${id} (${target}.${action}): ${reason}`;

/** Returns the finding of such a warning if it names objects that no key takes along. */
export const leftBehindIn = (warning: string): string | undefined =>
  /^\S+ step \S+ \(\S+\.report-certificates\): (.*)$/s.exec(warning)?.[1];

/** The `reason` that a result gives for a temporary object which stays on a device because its run has not ended. */
export const HELD = 'held by this run until it ends; resume or cancel it';

export const isHeld = ({ reason }: { readonly reason: string }): boolean => reason === HELD;

const ENDING = 'not deleted yet: ';

/** Returns the `reason` for an object that its device will delete later by itself. `fate` says how. */
export const endingReason = (fate: string): string => `${ENDING}${fate}`;

export const isEnding = ({ reason }: { readonly reason: string }): boolean => reason.startsWith(ENDING);

const ROUTINE_NOTES = [
  /^has \d+ certificates?(, and \d+ certificates? of its issuers)?$/,
  /^gets a successor: [^;]*, with new material$/,
  /^its CSR has the same subject, names and uses as /,
  /^gets alias\/\S*$/,
  /^[a-z, ]+ will be switched off$/,
];

/** True for a note about an item that only repeats what its plan is for. */
export const isRoutineNote = (note: string): boolean => ROUTINE_NOTES.some((pattern) => pattern.test(note));

/** True for the warning of a plan that leaves out nothing but public keys which travel with their private keys. */
export const isAboutHalves = (warning: string): boolean =>
  /^the playbook leaves out [^;]*; (it is the public key of a selected pair|all of them (are public keys|is the public key) of selected pairs)$/.test(
    warning,
  );

/** True if a plan blocks a key pair because nothing says whom its CSR is for. The second wording is that of 0.3. */
export const lacksSubject = (reason: string): boolean =>
  /so its CSR needs a subject|so the playbook must set the subject of the CSR/.test(reason);

/** Returns the usages to choose from, if a plan blocks a key because AWS KMS allows only one. */
export const usagesToChoose = (reason: string): readonly string[] | undefined =>
  /a KMS key has one usage: say with usage: whether it is for (\w+(?: or \w+)*)/.exec(reason)?.[1]?.split(' or ');

/** True if a plan blocks an HMAC key until somebody names its hash. */
export const lacksHash = (reason: string): boolean => reason.includes('no HMAC spec follows from a secret of');

/** True if a check has found a statement about trust whose name fits several keys, or that was about other keys. */
export const isVoidTrust = (reason: string): boolean =>
  /about trust (fits several keys|was made for another key)/.test(reason);

/** Returns when a copy expires according to the reason of a check, in milliseconds since the epoch. */
export function expiryIn(reason: string): number | undefined {
  const [, end] = /expires (?:there )?at (\d[\d:.T-]+Z)/.exec(reason) ?? [];
  return end === undefined ? undefined : Date.parse(end);
}
