/** Faults that have lost keys or data, or would hide a loss. Each is the removal of one protection from the build. */
import type { Replacement } from './faulty-build.ts';
import type { ThemeName } from './themes.ts';

export interface PlantedFault {
  readonly name: string;
  readonly replacements: readonly Replacement[];
  /** The search plays sequences of this theme, or those that test progress. */
  readonly theme: ThemeName | 'progress';
  /** A seed that finds the fault early. After a change of the generator, the search takes longer with it. */
  readonly seed: number;
  /** The beginning of the referee's message. */
  readonly violation: RegExp;
}

const UNREADABLE_FILE = /^loss: No (key reads any version|manifest and key read)/;

const GATE = 'ledger/gate/gate.js';
const OLD_KEY = 'ledger/gate/old-key.js';

/** Puts statements at the beginning of the function with this head. */
const atStartOf = (file: string, head: string, statements: string): Replacement => [
  file,
  `${head} {`,
  `${head} { ${statements}`,
];

export const PLANTED_FAULTS: readonly PlantedFault[] = [
  {
    name: 'the retirement takes a key with the same name for a copy',
    replacements: [atStartOf(OLD_KEY, 'async compare(holder, candidate)', 'return { isSame: true };')],
    theme: 'move',
    seed: 3,
    violation: /^loss: payments-\w+ was (destroyed|switched off) without another way/,
  },
  {
    name: 'the retirement compares the copy with the record of the move, and not with the old key',
    replacements: [
      atStartOf(
        OLD_KEY,
        'async compare(holder, candidate)',
        `const move = this.entry?.arrivals.find(({ source }) => source !== null);
         const planted = move && { fingerprint: move.source, salt: move.by.salt };
         if (planted && (await hasMaterial(holder, candidate, planted))) return { isSame: true };`,
      ),
    ],
    theme: 'move',
    seed: 21,
    violation: /^loss: payments-\w+ was (destroyed|switched off) without another way/,
  },
  {
    name: 'a rollback deletes the copy of a key that is switched off',
    replacements: [[GATE, 'needsUses && off.length > 0', 'false']],
    theme: 'move',
    seed: 13,
    violation: /^loss: No copy of payments-\w+ can/,
  },
  {
    name: 'a rollback puts back a file whose key is destroyed',
    replacements: [atStartOf(GATE, 'async judgeFile(path)', 'return null;')],
    theme: 'data',
    seed: 1461,
    violation: UNREADABLE_FILE,
  },
  {
    name: 'a second commit writes the old IV of a file that the application has written',
    replacements: [
      atStartOf(
        'device/files/current-rows.js',
        'async function rewrittenCells(file, record, onUnproven)',
        'return null;',
      ),
    ],
    theme: 'data',
    seed: 1129,
    violation: /^loss: No manifest and key read/,
  },
  {
    name: 'a file that was written with the old key after its commit counts as safe',
    replacements: [
      ['ledger/gate/dependents.js', 'await whyChangedUnreadable(path, record, { devices, manifest })', 'null'],
    ],
    theme: 'data',
    seed: 365,
    violation: UNREADABLE_FILE,
  },
  {
    name: 'an outdated state directory without the list of files destroys their key',
    replacements: [[GATE, '!isSwitchedByOthers ||', 'true ||']],
    theme: 'data',
    seed: 4570,
    violation: UNREADABLE_FILE,
  },
  {
    name: 'closing a handover deletes the key pair of a backup',
    replacements: [['ledger/gate/folder-pairs.js', 'path !== undefined || folders.opensBackup(locator)', 'false']],
    theme: 'backup',
    seed: 691,
    violation: /^loss: The backup has lost a key/,
  },
  {
    name: 'a second backup overwrites the file of an HMAC key',
    replacements: [['adapters/parcel/parcel.js', 'locator.fingerprint !== null && !isGuessable(locator)', 'true']],
    theme: 'backup',
    seed: 58,
    violation: /^loss: The backup has lost a key/,
  },
  {
    name: 'a receipt is signed for another HMAC key with the same name',
    replacements: [
      [
        'adapters/pkcs11/actions/compare-sealed.js',
        'sameFingerprint(fingerprint, sealed.recorded) && fingerprint',
        'sealed.recorded',
      ],
    ],
    theme: 'handover',
    seed: 792,
    violation: /^loss: payments-hmac was destroyed without another way/,
  },
  {
    name: 'a rollback deletes unpacked keys after the handover is closed',
    replacements: [
      atStartOf(GATE, 'async #whyClosed(folder, opener)', 'return null;'),
      // Without the key pair, this second look at the copies fails too.
      ['workflows/cleanup/rollback-judgement.js', 'await remaining(run, context, recorded)', 'recorded'],
    ],
    theme: 'handover',
    seed: 138,
    violation: /^loss: (The last copy of|No copy of) payments-/,
  },
  {
    name: 'check clears every key',
    replacements: [
      atStartOf(
        'workflows/checks/check-device.js',
        'async judgeKey(record)',
        "return { finding: 'same', reason: '' };",
      ),
    ],
    theme: 'move',
    seed: 41,
    violation: /^false-clearance/,
  },
  {
    name: 'the overview does not mention files that only an old key reads',
    replacements: [['report/concerns.js', "at('openData')", '[]']],
    theme: 'data',
    seed: 131,
    violation: /^false-overview/,
  },
  {
    name: 'the gate refuses everything',
    replacements: [[GATE, 'isAsked && !mayGo && !isDecided', 'true']],
    theme: 'progress',
    seed: 2,
    violation: /^no-progress/,
  },
];
