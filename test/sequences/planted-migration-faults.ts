/** The losses, false screens and dead ends of release 0.2.0 that the jobs with a migration can produce. */
import type { Replacement } from './faulty-build.ts';
import { STEP_1 } from './pinned-sequences.ts';
import { atStartOf, type PlantedFault, UNREADABLE_FILE } from './planted-faults.ts';
import { MIGRATE_ALL } from './themes.ts';

const LEDGER = 'records/ledger/ledger.js';
const IMPORTS = 'gate/substitutes/service-imports.js';
const APPLICATIONS = 'gate/needs/applications.js';
const RETIRE = ['retire 1', 'retire 2', 'wait', 'retire 3'];

const NO_MANIFEST = atStartOf(LEDGER, 'manifestsOf(serial)', 'return [];');
const NO_TRIAL = atStartOf('gate/files/copy-trials.js', 'async #opens(copy, trial)', 'return true;');
const NO_UNTRIED_FILES = atStartOf('gate/files/listed-data.js', 'async #findUntried(serial)', 'return [];');
const NO_NEW_NAMES = atStartOf(
  'plan/target/new-names.js',
  'async function withNewKeys(files, context)',
  'return files;',
);
const NO_MOVED_MANIFEST: Replacement = [
  'operations/project/read-ledger.js',
  'job?.movedManifest(record.plan, job.projectOf(home, ledger.migrations, job.files))',
  'undefined',
];

/** These faults have destroyed a key that was still needed. */
export const DESTRUCTIONS: readonly PlantedFault[] = [
  {
    name: 'the statement of a wave releases a key that has joined the wave since',
    replacements: [
      atStartOf(
        'records/decisions/judge-answer.js',
        'function bindingsFor(answers, answer, object)',
        'return undefined;',
      ),
    ],
    sequence: { theme: 'teams', victim: 'aes', start: 1, steps: ['edit keys wave fixed-aes', ...RETIRE] },
    violation: /^loss: payments-fixed-aes was destroyed, although nobody says/,
  },
  {
    name: 'the disposition destroy of a wave takes a key that has joined the wave since',
    replacements: [
      atStartOf(
        'records/decisions/judge-answer.js',
        'function bindingsFor(answers, answer, object)',
        'return undefined;',
      ),
    ],
    sequence: {
      theme: 'teams',
      victim: 'aes',
      start: 0,
      steps: ['edit decision destroy pilot', 'edit statement add', 'check', 'edit keys wave aes', ...RETIRE],
    },
    violation: /^loss: payments-aes was destroyed, although it has neither a copy/,
  },
  {
    name: 'a key with the disposition destroy goes without the waiting time',
    replacements: [
      atStartOf(
        'gate/retirement/waiting-time.js',
        'function judgeRetirement(record, { ledger, days, now })',
        'days = 0;',
      ),
      atStartOf(
        'operations/runs/edited-migration.js',
        'function whyTooEarly({ plan, playbook }, choices, since)',
        'return null;',
      ),
    ],
    sequence: { theme: 'teams', victim: 'aes', start: 3, steps: ['retire 3'] },
    violation: /^loss: payments-kek was destroyed, although its waiting time/,
  },
  {
    name: 'retire destroys the key of a listed file that no run has read',
    replacements: [NO_MANIFEST],
    sequence: { theme: 'files', victim: 'aes', start: 7, steps: ['edit manifest add order', 'retire 3'] },
    violation: UNREADABLE_FILE,
  },
  {
    name: 'a new name blocks the data stage, and retire then destroys the key of the files',
    replacements: [
      NO_UNTRIED_FILES,
      NO_NEW_NAMES,
      // The gate overlooks the manifest only for a key with a new name. Otherwise the search finds the fault above.
      [
        LEDGER,
        'for (const manifest of this.manifestsOf(locator.serial)) {',
        `const isRenamed = this.find(key)?.arrivals.some((arrival) => arrival.locator.label !== locator.label);
         for (const manifest of isRenamed ? [] : this.manifestsOf(locator.serial)) {`,
      ],
    ],
    sequence: {
      theme: 'files',
      victim: 'aes',
      start: 0,
      steps: ['edit keys rename fixed-aes', MIGRATE_ALL, ...RETIRE],
    },
    violation: UNREADABLE_FILE,
  },
  {
    name: 'a signed run destroys a key that has entered the list leave since',
    replacements: [
      atStartOf(
        'operations/runs/edited-migration.js',
        'function whyNotRetired(stage, source, { migration, ledger })',
        'return null;',
      ),
    ],
    sequence: { theme: 'files', victim: 'aes', start: 7, steps: ['edit leave add fixed-aes', 'retire 3'] },
    violation: /^loss: payments-[\w-]+ was destroyed, although it is left behind/,
  },
];

export const MIGRATION_FAULTS: readonly PlantedFault[] = [
  {
    name: 'a copy counts as a reader although its device lacks the padding',
    replacements: [NO_TRIAL],
    sequence: { theme: 'to-fips', victim: 'rsa', start: 1, steps: RETIRE },
    violation: /^loss: No device that stays decrypts rsa-dek/,
  },
  {
    name: 'the only key of a file is destroyed, because its row names a moved key',
    replacements: [NO_UNTRIED_FILES],
    sequence: {
      theme: 'files',
      victim: 'aes',
      start: 3,
      steps: ['edit manifest add order', 'edit row order aes', ...RETIRE],
    },
    violation: /^loss: No device that stays decrypts order/,
  },
  {
    name: 'a KEK is retired although its copy in Vault cannot unwrap',
    replacements: [['device/properties/compare-keys.js', '...useDifferences(old, next),', '']],
    sequence: { theme: 'to-vault', victim: 'kek', start: 1, steps: ['retire 1'] },
    violation: /^loss: payments-kek was [\w ]+, although no copy can (un)?wrap/,
  },
  {
    name: 'a copy in Vault counts as a reader of listed files',
    replacements: [NO_TRIAL],
    sequence: { theme: 'to-vault', victim: 'aes', start: 2, steps: ['edit manifest add order', 'check'] },
    violation: /^false-clearance: Only the old device reads/,
  },
  {
    name: 'a non-exportable copy on a spare HSM ends the need of AWS KMS',
    replacements: [
      [
        IMPORTS,
        'copiesOf(key.search, key.substitute))',
        "copiesOf(key.search, key.substitute)) if (copy.holder.settings.adapter !== 'kms') yield copy; else",
      ],
    ],
    sequence: {
      theme: 'to-kms',
      victim: 'kek',
      start: 1,
      steps: ['spare false', 'edit escrow add', 'edit consent add wrap,unwrap', 'check'],
    },
    violation: /^false-clearance: .* no copy can give its material to AWS KMS/,
  },
  {
    name: 'check trusts an escrow device that has lost its copy',
    replacements: [
      [
        IMPORTS,
        'exportableCopy({ old: key.old,',
        'escrowsOf(key)[0] ? { holder: escrowsOf(key)[0].bound } : exportableCopy({ old: key.old,',
      ],
    ],
    sequence: { theme: 'escrow', victim: 'kek', start: 2, steps: ['delete spare', 'check'] },
    violation: /^false-clearance: .* no copy can give its material to AWS KMS/,
  },
  {
    name: "migrate takes a stranger's key for the successor",
    // Without the second replacement, the data stage still asks for a recorded successor.
    replacements: [['plan/target/namesakes.js', 'const taken =', 'return own; const taken ='], NO_NEW_NAMES],
    sequence: { theme: 'files', victim: 'fixed-aes', start: 0, steps: ['replace target exportable', MIGRATE_ALL] },
    violation: /^loss: A stranger's key reads/,
  },
  {
    name: 'check overlooks the other blocks of a key file',
    replacements: [atStartOf('adapters/keystore/keystore.js', 'async otherObjects()', 'return [];')],
    sequence: { theme: 'from-file', victim: 'ec', start: 2, steps: ['check'] },
    violation: /^false-clearance: payments-\w+ is only on the old device/,
  },
  {
    name: 'check reads the files of the original in a copy of the project',
    // The manifest of the copy is a second protection, both by its rows and by the records of its files.
    replacements: [
      NO_MOVED_MANIFEST,
      NO_MANIFEST,
      ['gate/files/files-by-record.js', 'ledger.migrations.flatMap(manifestsIn)', '[]'],
    ],
    sequence: { theme: 'files', victim: 'aes', start: 3, steps: ['project copy', 'write invoice old', 'check'] },
    violation: /^false-clearance: Only the old device reads[^\n]*\n[\s\S]*^project copy\n(?:.*\n)*write \w+ old/m,
  },
  {
    name: 'a decision covers an object whose content has changed',
    replacements: [
      atStartOf(
        'records/decisions/judge-answer.js',
        'function bindingsFor(answers, answer, object)',
        'return undefined;',
      ),
    ],
    sequence: { theme: 'lists', victim: 'aes', start: 4, steps: ['change secret', 'check'] },
    violation: /^false-clearance: payments-\w+ is only on the old device/,
  },
  {
    name: 'an older state directory accepts a copy that only decrypts',
    replacements: [
      ['gate/old-key.js', 'this.entry?.everUses.includes(use)', 'false'],
      // The EC key has lost its proof with the state directory, and would keep the device for that reason.
      ['gate/substitutes/find-substitute.js', "ownership !== 'unproven'", 'true'],
      atStartOf(
        'plan/retirement/switched-off-keys.js',
        'async function insteadOfWeakCopy(draft, context)',
        'return null;',
      ),
    ],
    sequence: {
      theme: 'move',
      victim: 'aes',
      start: 1,
      steps: [STEP_1, 'delete target', 'run hsm-to-hsm', 'revert home 1', 'check'],
    },
    violation: /^false-clearance: .* no copy can encrypt/,
  },
  {
    name: 'the data stage never finds a successor with a new name',
    replacements: [NO_NEW_NAMES],
    sequence: { theme: 'files', victim: 'aes', start: 0, steps: ['edit keys rename fixed-aes', 'finish'] },
    violation: /^no-progress/,
  },
  {
    name: 'the files of a moved project block for ever',
    replacements: [NO_MOVED_MANIFEST],
    sequence: { theme: 'files', victim: 'aes', start: 3, steps: ['project move', 'finish'] },
    violation: /^no-progress/,
  },
  {
    name: 'check does not count the statement in the migration',
    replacements: [atStartOf(LEDGER, 'statementOf(key, typed)', 'return this.find(key)?.statement?.text ?? null;')],
    sequence: { theme: 'files', victim: 'aes', start: 3, steps: ['finish'] },
    violation: /^no-progress/,
  },
  {
    name: 'a stage is not held to its saved plan',
    replacements: [['plan/plan-items.js', 'pin?.objection(item) ?? hold', 'hold']],
    sequence: { theme: 'files', victim: 'aes', start: 0, steps: ['plan', 'replace source', 'migrate saved.plan'] },
    violation: /^unplanned/,
  },
  {
    name: 'the gate ignores the audit log of a YubiHSM',
    replacements: [[APPLICATIONS, 'await askLog(key, stated)', 'undefined']],
    sequence: { theme: 'from-yubihsm', victim: 'ec', start: 4, steps: ['use source', 'retire 3'] },
    violation: /^loss: payments-\w+ was destroyed, although an application has used it since step 2/,
  },
  {
    name: 'a signed run does not ask for the consent to destroy keys that still work',
    replacements: [[APPLICATIONS, "kind !== 'check' && !hasConsent(key)", 'false']],
    sequence: {
      theme: 'from-yubihsm',
      victim: 'ec',
      start: 4,
      steps: ['edit without-switch-off remove', 'resume retire'],
    },
    violation: /^loss: payments-\w+ was destroyed, although it cannot be disabled, and the migration does not/,
  },
];
