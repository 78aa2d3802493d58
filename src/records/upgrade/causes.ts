/**
 * Releases up to 0.5.0 stored a cause only as a part of a sentence. This file recognises those sentences when a plan
 * file, a journal or a ledger file is loaded. The patterns describe stored text, so they never follow a new wording.
 */
import { type ItemCause, type KeyCause, type LeftoverCause, NO_CAUSES, type Warning } from '../plans/causes.ts';

/** The first group of a pattern has the values of the cause. */
const ITEM_REASONS: readonly (readonly [ItemCause['code'], RegExp])[] = [
  ['lacks-usage', /a KMS key has one usage: say with usage: whether it is for (\w+(?: or \w+)*)/],
  ['lacks-hash', /no HMAC spec follows from a secret of/],
  ['lacks-subject', /so its CSR needs a subject|so the playbook must set the subject of the CSR/],
  ['work-left-out', /^the playbook leaves it out, because /],
  ['awaits-recipient', /^it is a CMS message, and waits for the certificate of the successor/],
  ['no-certificate', /^it has no readable certificate$/],
  ['appeared', /^it is new since the plan was made$/],
];

const ROUTINE_NOTES = [
  /^has \d+ certificates?(, and \d+ certificates? of its issuers)?$/,
  /^gets a successor: [^;]*, with new material$/,
  /^its CSR has the same subject, names and uses as /,
  /^gets alias\/\S*$/,
  /^[a-z, ]+ will be switched off$/,
];

/** Returns the positions of the notes that only repeat what the plan is for. */
export const routineNotesIn = (notes: readonly string[]): readonly number[] =>
  notes.flatMap((note, at) => (ROUTINE_NOTES.some((pattern) => pattern.test(note)) ? at : []));

export function causesOfReason(reason: string): readonly ItemCause[] {
  const causes = ITEM_REASONS.flatMap(([code, pattern]) => {
    const match = pattern.exec(reason);
    return match === null ? [] : { code, values: match[1]?.split(' or ') };
  });
  return causes.length === 0 ? NO_CAUSES : causes;
}

const PUBLIC_HALVES =
  /^the playbook leaves out [^;]*; (it is the public key of a selected pair|all of them (are public keys|is the public key) of selected pairs)$/;

export function warningOf(text: string): Warning {
  if (text.startsWith('data may still need ')) return { text, cause: { code: 'open-data' } };
  if (PUBLIC_HALVES.test(text)) return { text, cause: { code: 'public-halves' } };
  const [, objects] = /^\S+ step \S+ \(\S+\.report-certificates\): (.*)$/s.exec(text) ?? [];
  return objects === undefined ? text : { text, cause: { code: 'left-behind', objects } };
}

const DATA_REASONS = [
  ['no-statement', 'no listed file needs it, but nobody has said that no other data needs it;'],
  ['no-statement', 'its successor cannot read its data, and nobody has said that no other data needs it;'],
  ['no-cut-over', 'applications can still encrypt with it, so the statement about other data counts only'],
  ['rotated-since-cut-over', 'it was rotated after the cut-over,'],
  ['rotated-since-replacement', 'it was rotated after it was replaced,'],
] as const;

/** Returns the cause of a result in the stored check of an earlier release. */
export function causeOfCheck({
  finding,
  reason,
}: Readonly<Record<'finding' | 'reason', string>>): KeyCause | undefined {
  if (finding === 'open-trust')
    return /about trust (fits several keys|was made for another key)/.test(reason) ? { code: 'void-trust' } : undefined;
  if (finding === 'expiring' || finding === 'service-need') {
    const [, at] = /expires (?:there )?at (\d[\d:.T-]+Z)/.exec(reason) ?? [];
    return at === undefined ? undefined : { code: 'expiry', at };
  }
  const [code] = DATA_REASONS.find(([, start]) => reason.startsWith(start)) ?? [];
  return code && { code };
}

/** Returns the cause of a leftover in the journal of an earlier release. */
export const causeOfLeftover = (reason: string): LeftoverCause | null =>
  reason.startsWith('not deleted yet: ') ? 'ending' : null;
