/** Faults that have lost keys or data, or would hide a loss. Each is the removal of one protection from the build. */
import type { Replacement } from './faulty-build.ts';
import { STEP_1, STEP_2, STEP_3, STEPS_2_AND_3 } from './pinned-sequences.ts';
import type { Sequence } from './themes.ts';

export interface PlantedFault {
  readonly name: string;
  readonly replacements: readonly Replacement[];
  /** A shortened sequence that shows the fault, and that passes with the protection. */
  readonly sequence: Sequence;
  /** The beginning of the referee's message. */
  readonly violation: RegExp;
}

export const UNREADABLE_FILE = /^loss: No (key reads any version|manifest and key read)/;

const NEEDS = 'gate/needs';
const OLD_KEY = 'gate/old-key.js';

/** Puts statements at the beginning of the function with this head. */
export const atStartOf = (file: string, head: string, statements: string): Replacement => [
  file,
  `${head} {`,
  `${head} { ${statements}`,
];

export const PLANTED_FAULTS: readonly PlantedFault[] = [
  {
    name: 'the retirement takes a key with the same name for a copy',
    replacements: [atStartOf(OLD_KEY, 'async compare(holder, candidate)', "return { isSame: true, method: 'kcv' };")],
    sequence: { theme: 'move', victim: 'aes', start: 1, steps: ['replace target', STEP_1] },
    violation: /^loss: payments-\w+ was disabled, although it has neither a copy/,
  },
  {
    name: 'the retirement compares the copy with the record of the move, and not with the old key',
    replacements: [
      [OLD_KEY, 'import { needsChallenge,', 'import { hasMaterial, needsChallenge,'],
      atStartOf(
        OLD_KEY,
        'async compare(holder, candidate)',
        `const move = this.entry?.arrivals.find(({ source }) => source !== null);
         const planted = move && { fingerprint: move.source, salt: move.by.salt };
         if (planted && (await hasMaterial(holder, candidate, planted))) return { isSame: true, method: 'kcv' };`,
      ),
    ],
    sequence: { theme: 'move', victim: 'hmac', start: 1, steps: ['replace source', STEP_1] },
    violation: /^loss: payments-\w+ was disabled, although it has neither a copy/,
  },
  {
    name: 'a rollback deletes the copy of a key that is disabled',
    replacements: [[`${NEEDS}/uses.js`, 'lost.length === 0', 'true']],
    sequence: { theme: 'move', victim: 'ec', start: 2, steps: ['rollback hsm-to-hsm'] },
    violation: /^loss: No copy of payments-\w+ can/,
  },
  {
    name: 'a rollback puts back a file whose key is destroyed',
    replacements: [
      atStartOf('gate/files/original-file.js', 'function readerOfOriginal(file)', "return notConcerned('no-result');"),
    ],
    sequence: { theme: 'data', victim: 'fixed-aes', start: 7, steps: ['rollback commit-data'] },
    violation: UNREADABLE_FILE,
  },
  {
    name: 'a second commit writes the old IV of a file that the application has written',
    replacements: [
      atStartOf(
        'adapters/files/listed/current-rows.js',
        'async function rewrittenCells(file, { hasOriginal }, record, onUnproven)',
        'return null;',
      ),
    ],
    sequence: {
      theme: 'data',
      victim: 'fixed-aes',
      start: 3,
      steps: ['write invoice new', 'run commit-data --skip-blocked'],
    },
    violation: /^loss: No manifest and key read/,
  },
  {
    name: 'a file that was written with the old key after its commit counts as safe',
    replacements: [
      atStartOf(
        'adapters/files/listed/writer.js',
        'async function withRecord(seen, question, record)',
        "return 'new-key';",
      ),
    ],
    sequence: { theme: 'data', victim: 'fixed-aes', start: 3, steps: ['write order old', STEP_1, ...STEPS_2_AND_3] },
    violation: UNREADABLE_FILE,
  },
  {
    name: 'an outdated state directory without the list of files destroys their key',
    replacements: [[`${NEEDS}/unlisted-data.js`, 'isSwitchedOffByOthers(key.old)', 'false']],
    sequence: {
      theme: 'data',
      victim: 'fixed-aes',
      start: 2,
      steps: [STEP_1, STEP_2, 'revert home 2', STEP_1, ...STEPS_2_AND_3],
    },
    violation: UNREADABLE_FILE,
  },
  {
    name: 'closing a handover deletes the key pair of a backup',
    replacements: [['gate/backups/folder-pairs.js', 'path !== undefined || folders.opensBackup(locator)', 'false']],
    sequence: { theme: 'backup', victim: 'hmac', start: 2, steps: ['run handover-4-close'] },
    violation: /^loss: The backup has lost a key/,
  },
  {
    name: 'a second backup overwrites the file of an HMAC key',
    replacements: [['adapters/parcel/parcel.js', 'locator.fingerprint !== null && !isGuessable(locator)', 'true']],
    sequence: { theme: 'backup', victim: 'hmac', start: 2, steps: ['replace source', 'run hsm-backup --skip-blocked'] },
    violation: /^loss: The backup has lost a key/,
  },
  {
    name: 'a receipt is signed for another HMAC key with the same name',
    replacements: [
      [
        'adapters/pkcs11/jobs/backups/compare-sealed.js',
        'sameFingerprint(fingerprint, sealed.recorded) && fingerprint',
        'sealed.recorded',
      ],
    ],
    sequence: {
      theme: 'handover',
      victim: 'hmac',
      start: 9,
      steps: ['replace target', 'run handover-7-answer', STEP_3],
    },
    violation: /^loss: payments-hmac was destroyed, although it has neither a copy/,
  },
  {
    name: 'a rollback deletes unpacked keys after the handover is closed',
    replacements: [
      [`${NEEDS}/key-itself.js`, 'await isClosedFolder(copy, bound)', 'false'],
      // Without the key pair, this second look at the copies fails too.
      ['workflows/cleanup/rollback-judgement.js', 'await remaining(run, context, recorded)', 'recorded'],
    ],
    sequence: { theme: 'handover', victim: 'hmac', start: 9, steps: ['rollback handover-3-unpack'] },
    violation: /^loss: (The last copy of|No copy of) payments-/,
  },
  {
    name: 'check clears every key',
    replacements: [
      atStartOf(
        'operations/migration/check/check-device.js',
        'async judgeKey(record, certificates)',
        "return { finding: 'same', reason: '' };",
      ),
    ],
    sequence: { theme: 'move', victim: 'hmac', start: 1, steps: ['replace target', 'check'] },
    violation: /^false-clearance/,
  },
  {
    name: 'the overview does not mention files that only an old key reads',
    replacements: [
      [
        'gate/assessment/open-keys.js',
        'finding !== undefined &&',
        "finding !== undefined && finding !== 'open-data' &&",
      ],
    ],
    sequence: { theme: 'data', victim: 'fixed-hmac', start: 2, steps: ['rollback reencrypt-data', STEP_1] },
    violation: /^false-overview/,
  },
  {
    name: 'the gate refuses everything',
    replacements: [[`${NEEDS}/key-itself.js`, "substitute.kind !== 'none'", 'false']],
    sequence: { theme: 'move', victim: 'aes', start: 3, steps: ['finish'] },
    violation: /^no-progress/,
  },
];
