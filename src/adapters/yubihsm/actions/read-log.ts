/**
 * read-log and acknowledge-log: read the device's audit log as evidence, and check that each entry follows the one
 * before. Reading does not change the log. Acknowledging frees the places of the entries, and the device then no longer
 * has them. https://developers.yubico.com/YubiHSM2/Concepts/Logs.html
 */

import type { Finding, Violation } from '../../../device/adapter.ts';
import { ABSENT, blocks, done, note } from '../../../device/kit/action.ts';
import { permanent } from '../../../device/kit/arguments.ts';
import { changes, leavesNothing } from '../../../device/kit/predictions.ts';
import { object, optional, required, withDefault } from '../../../primitives/schema/shape.ts';
import {
  type DeviceLog,
  encodeLogEntry,
  followsInLog,
  getLogEntries,
  LOG_DIGEST_BYTES,
  type LogEntry,
  logDigest,
  NO_OBJECT,
  setLogIndex,
} from '../commands/audit-log.ts';
import { EVIDENCE_COMMANDS, sessionLacks } from '../objects/request-checks.ts';
import { COMMAND, commandName, deviceErrorName } from '../wire/frame.ts';
import { idText } from '../wire/object-names.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const objectText = (id: number): string => (id === NO_OBJECT ? '' : idText(id));

/** A successful reply has the code of its command with the highest bit set. Every other value is an error byte. */
const resultText = ({ command, result }: LogEntry): string =>
  result === (command | 0x80) ? 'ok' : deviceErrorName(result);

/** Entries without a command are boots (all zeros) or resets (all ones). */
function commandText({ command, length }: LogEntry): string {
  if (command === 0xff && length === 0xffff) return 'reset';
  return command === 0 && length === 0 ? 'boot' : commandName(command);
}

const lineOf = (entry: LogEntry) => ({
  number: entry.number,
  command: commandText(entry),
  length: entry.length,
  session_key: objectText(entry.sessionKey),
  target: objectText(entry.targetKey),
  second: objectText(entry.secondKey),
  result: resultText(entry),
  tick: entry.tick,
  raw: hex(encodeLogEntry(entry).subarray(0, -LOG_DIGEST_BYTES)),
  digest: hex(entry.digest),
});

/**
 * Firmware 2.3.1 and later records almost nothing by default. The plan says so, because after the run it is too late.
 */
async function unrecordedCommands(hsm: YubiHsm): Promise<readonly Finding[]> {
  const audited = await hsm.auditSwitches();
  if (audited === null) return [];
  const missing = EVIDENCE_COMMANDS.filter((name) => !audited.get(COMMAND[name]));
  if (missing.length === 0) return [];
  const isAll = missing.length === EVIDENCE_COMMANDS.length;
  const what = isAll ? 'commands that create, move or destroy objects' : missing.join(', ');
  return [note(`the audit log of ${hsm.name} does not record ${what} (option command-audit)`)];
}

const mismatch = (message: string): Violation => ({ code: 'verification-failed', message });

/** Reports where the chain of entries is broken, and which events the full log could not record. */
function violationsOf(hsm: YubiHsm, log: DeviceLog, after: string | undefined): readonly Violation[] {
  const violations: Violation[] = [];
  const { entries, unloggedBoots, unloggedAuthentications } = log;
  for (const [index, entry] of entries.entries()) {
    const previous = entries[index - 1];
    if (previous !== undefined && !followsInLog(entry, previous)) {
      violations.push(
        mismatch(`the audit log of ${hsm.name} is broken: entry ${entry.number} does not follow ${previous.number}.`),
      );
    }
  }
  if (after !== undefined && !continues(entries, after)) {
    violations.push(
      mismatch(`the audit log of ${hsm.name} does not go on from the digest ${after}: entries are missing.`),
    );
  }
  if (unloggedBoots + unloggedAuthentications > 0) {
    const what = `${unloggedBoots} boots and ${unloggedAuthentications} logins`;
    violations.push(mismatch(`${hsm.name} did not log ${what}, for its log was full.`));
  }
  return violations;
}

/** True if the entry with this digest is still in the log, or if the first entry follows it. */
function continues(entries: readonly LogEntry[], after: string): boolean {
  const [first] = entries;
  if (first === undefined) return false;
  const digest = Buffer.from(after, 'hex');
  return entries.some((entry) => hex(entry.digest) === after) || hex(logDigest(first, digest)) === hex(first.digest);
}

interface SinceLast {
  /** The index of the first entry that this process has not read yet. */
  readonly start: number;
  /** The number of entries that the device has overwritten before they were read. */
  readonly missing: number;
  readonly violations: readonly Violation[];
}

/**
 * Compares the log with the last entry that this process has read. That entry must be unchanged, or the first entry
 * must follow it.
 */
function sinceLast(hsm: YubiHsm, { entries }: DeviceLog): SinceLast {
  const { lastLogEntry: last } = hsm;
  const [first] = entries;
  if (last === null || first === undefined) return { start: 0, missing: 0, violations: [] };
  const at = entries.findIndex(({ number }) => number === last.number);
  const replaced = mismatch(
    `the audit log of ${hsm.name} does not go on from entry ${last.number}, which was read before.`,
  );
  if (at >= 0) {
    const isSame = hex(entries[at]?.digest ?? new Uint8Array(0)) === hex(last.digest);
    return { start: at + 1, missing: 0, violations: isSame ? [] : [replaced] };
  }
  const missing = (first.number - last.number - 1) & 0xffff;
  return { start: 0, missing, violations: missing > 0 || followsInLog(first, last) ? [] : [replaced] };
}

export const readLog = yubihsmAction({
  spec: {
    name: 'read-log',
    summary: "Read the device's audit log and check that its entries follow each other",
    predict: leavesNothing,
    // Evidence must be in the journal, which keeps only the outputs of steps that change something. This action changes
    // nothing, so it may be repeated.
    effect: 'change',
    input: object({
      after: optional({
        kind: 'string',
        pattern: '^[0-9a-f]{32}$',
        description: 'The output last_digest of an earlier read-log. The log must continue from this entry',
      }),
      from: optional({
        kind: 'integer',
        minimum: 0,
        maximum: 65_535,
        description: 'Return only the entries from this number on',
      }),
      'only-new': withDefault(
        {
          kind: 'boolean',
          description:
            'Return only entries that this process has not read yet. After a crash, all entries are returned again',
        },
        false,
      ),
    }),
    outputs: {
      entries: permanent('list', 'The entries, oldest first'),
      count: permanent('int', 'The number of entries or objects'),
      first_number: permanent('int', 'Number of the first entry, or -1 if there is none'),
      last_number: permanent('int', 'Number of the last entry, or -1 if there is none'),
      first_digest: permanent('string', 'Digest of the first entry, hex'),
      last_digest: permanent('string', 'Digest of the last entry, hex. It also covers all earlier entries'),
      missing: permanent('int', 'Number of entries that the device overwrote before this process could read them'),
    },
  },
  async preview(hsm, { 'only-new': isOnlyNew }) {
    const lacking = sessionLacks(hsm, 'get-log-entries');
    if (lacking !== null) return blocks(lacking);
    // The step that reads the whole log already reports this.
    return isOnlyNew === true ? [] : await unrecordedCommands(hsm);
  },
  async perform(hsm, { args: { after, from, 'only-new': isOnlyNew } }) {
    const log = await hsm.call(getLogEntries, undefined, 'read the audit log');
    const since = sinceLast(hsm, log);
    const start = isOnlyNew ? since.start : 0;
    const at = from === undefined ? start : log.entries.findIndex(({ number }) => number === from);
    const entries = at < 0 ? [] : log.entries.slice(at);
    const [first, last] = [entries[0], entries.at(-1)];
    const violations = [...violationsOf(hsm, log, after), ...since.violations];
    if (at < 0) violations.push(mismatch(`the audit log of ${hsm.name} no longer has the entry ${from}.`));
    hsm.lastLogEntry = log.entries.at(-1) ?? hsm.lastLogEntry;
    return done(
      {
        entries: entries.map(lineOf),
        count: entries.length,
        first_number: first?.number ?? -1,
        last_number: last?.number ?? -1,
        first_digest: hex(first?.digest ?? new Uint8Array(0)),
        last_digest: hex(last?.digest ?? new Uint8Array(0)),
        missing: since.missing,
      },
      violations,
    );
  },
  reconcile: async () => ABSENT,
});

export const acknowledgeLog = yubihsmAction({
  spec: {
    name: 'acknowledge-log',
    summary: 'Free the entries of the audit log that were read. The device deletes them',
    predict: () => [{ ...changes('audit log', undefined, 'Free its entries'), whyFinal: 'The device deletes them' }],
    effect: 'change',
    pointOfNoReturn: true,
    input: object({
      number: required({
        kind: 'integer',
        minimum: 0,
        maximum: 65_535,
        description: 'The output last_number of read-log',
      }),
    }),
    outputs: {},
  },
  preview: (hsm) => blocks(sessionLacks(hsm, 'get-log-entries')),
  async perform(hsm, { args: { number } }) {
    await hsm.call(setLogIndex, { number }, `give the audit log free up to entry ${number}`);
    return done({});
  },
  // Acknowledging the same number again has no further effect.
  reconcile: async () => ABSENT,
});
