/** The words of the screens and of the manual. `keyferry help` explains them, and the manual's glossary lists them. */

export interface GlossaryEntry {
  /** The first word names the entry, and the others lead to it too. */
  readonly words: readonly string[];
  readonly meaning: string;
  /** The page of the manual, below `docs`. */
  readonly page: string;
}

const entry = (words: string, page: string, meaning: string): GlossaryEntry => ({
  words: words.split(', '),
  meaning,
  page: `${page}.md`,
});

const CONCEPTS = 'start/how-it-works';
const OFFLINE = 'migrate/offline';
const MECHANISMS = 'reference/mechanisms';

/** In alphabetical order. */
export const GLOSSARY: readonly GlossaryEntry[] = [
  entry(
    'action, step',
    'automate/playbooks',
    'An action is one operation of a device, such as wrap-key. Each step of a playbook calls one action.',
  ),
  entry(
    'adapter, driver',
    'migrate/connect',
    'An adapter supports one kind of device, such as a YubiHSM. Its driver either connects to the real device or simulates it.',
  ),
  entry(
    'approver, approval',
    'migrate/plan',
    'An approver signs a plan or a run with a private key of their own. keyferry waits until enough approvers have signed.',
  ),
  entry(
    'blocked',
    CONCEPTS,
    'keyferry leaves a blocked key unchanged, because the work would fail or be unsafe. The plan names the reason and the remedy.',
  ),
  entry(
    'can go, cannot go',
    'finish/check',
    'The old device can go when it is safe to decommission, because none of its objects is needed on it any longer.',
  ),
  entry(
    'canary',
    MECHANISMS,
    'A canary is a throw-away key that a run sends through all its steps before it touches the first real key.',
  ),
  entry(
    'copy, moved, migrated',
    CONCEPTS,
    'A copy is a key on the new device that has the same material as an old key. That old key has moved, although it also remains on the old device.',
  ),
  entry(
    'cut-over',
    'replace/files',
    'The cut-over is the moment at which your applications switch to the new device, and re-encrypted files take the place of the old ones.',
  ),
  entry(
    'decision',
    'reference/decisions',
    'A decision is the answer of a person to a question about particular keys. It stands in the list of keys or in migration.yaml.',
  ),
  entry(
    'DEK, KEK, data key',
    'replace/data-keys',
    'A data encryption key (DEK) encrypts data, and is stored outside the HSM. A key-encryption key (KEK) inside the HSM wraps it.',
  ),
  entry(
    'device',
    'migrate/connect',
    'A device is anything that holds keys: an HSM, a key service, a key file, or a folder of wrapped keys.',
  ),
  entry(
    'digest',
    'migrate/plan',
    'The digest of a plan is a hash that identifies it. Approvers compare it with the digest in the text that they sign.',
  ),
  entry(
    'disable',
    'finish/retire',
    'keyferry disables an old key by setting all its key usage attributes to false. A rollback enables the key again.',
  ),
  entry(
    'escrow device',
    'devices/kms',
    'An escrow device is an additional HSM that keeps an exportable copy of every moved key.',
  ),
  entry(
    'exportable, non-exportable',
    MECHANISMS,
    'A key is exportable if its device can wrap it for another device. In PKCS#11, that needs CKA_EXTRACTABLE.',
  ),
  entry('finding', 'reference/findings', 'A finding is the result of keyferry check for one object.'),
  entry(
    'fingerprint',
    'finish/check',
    'A fingerprint is computed with a key and does not reveal it, so equal fingerprints prove equal keys. In a handover, the word also means the hash of the public wrapping key.',
  ),
  entry(
    'gate, need',
    'reference/gate',
    'The gate is the safety check that runs before keyferry disables or destroys a key. It tests a fixed list of needs, which are the reasons why an old key may have to stay.',
  ),
  entry(
    'handover, receipt',
    OFFLINE,
    'A handover is an offline transfer, in which people carry wrapped keys to an air-gapped HSM. A signed receipt confirms the arrival of each key.',
  ),
  entry(
    'input',
    'reference/migration-file',
    'An input is a parameter of a playbook. Write it under "inputs" in migration.yaml, or pass it with -i NAME=VALUE.',
  ),
  entry('item', 'migrate/run', 'An item is one key, file or other object on which a run works.'),
  entry(
    'journal, intent, outcome',
    CONCEPTS,
    'The journal is the write-ahead log of a run. It records the intent before each change, and the outcome after it.',
  ),
  entry(
    'key usage, use',
    MECHANISMS,
    'The key usage says what a key may do: encrypt, decrypt, sign, verify, wrap, unwrap or derive.',
  ),
  entry(
    'ledger',
    CONCEPTS,
    'The ledger is the part of the state directory that records what keyferry has proved about each object.',
  ),
  entry(
    'left behind',
    'finish/check',
    'An object is left behind if somebody has decided not to migrate it, and has given a reason.',
  ),
  entry(
    'left out',
    'migrate/run',
    'A key is left out if the playbook has not selected it. Such a key may exist only on the old device.',
  ),
  entry(
    'manifest',
    'reference/lists',
    'A manifest is a table that lists your encrypted files or wrapped data keys, each with its key and its algorithm.',
  ),
  entry(
    'object',
    'finish/check',
    'An object is a key, a certificate or a data object. A key pair with its certificates counts as one object.',
  ),
  entry(
    'packed',
    OFFLINE,
    'A packed key has been wrapped into a file. That does not show that any device has imported it.',
  ),
  entry('parcel', OFFLINE, 'A parcel is the folder with the wrapped keys of a handover or a backup.'),
  entry(
    'plan',
    'migrate/plan',
    'A plan is the result of a dry run. It says what keyferry would do with each key, and why.',
  ),
  entry(
    'playbook',
    'automate/playbooks',
    'A playbook is a YAML file that selects keys, and lists the steps for each of them.',
  ),
  entry(
    'processed',
    'reference/playbook-language',
    'A key is processed if a playbook has finished its steps for it. That does not mean that the key has a copy.',
  ),
  entry(
    'reconcile',
    'migrate/run',
    'After a lost reply or a crash, keyferry reconciles the call: it asks the device whether the call took effect.',
  ),
  entry(
    'restriction',
    MECHANISMS,
    'A restriction limits how a key can be used, as its allowed mechanisms or its end date do.',
  ),
  entry(
    'run, rollback',
    'migrate/run',
    'A run is one execution of a playbook, with a journal of its own. A rollback undoes a run.',
  ),
  entry(
    'SIMULATED, SOFTWARE',
    'devices/simulators',
    'The screens put these marks on simulators and on software devices. A simulator proves nothing about a real device.',
  ),
  entry(
    'skipped',
    'migrate/run',
    'A run has deliberately left a skipped key unchanged, for example because the key had moved already.',
  ),
  entry(
    'stage',
    'reference/migration-file',
    'A stage is one of the runs that keyferry migrate starts, such as the move or the re-encryption.',
  ),
  entry(
    'state directory',
    CONCEPTS,
    'The state directory has the journals and the ledger. It is the folder .keyferry, unless you name another with --home.',
  ),
  entry(
    'statement, sign-off',
    'reference/decisions',
    'In a statement, a person confirms something that keyferry cannot check. The three statements are "elsewhere", "trust-statement" and "unused".',
  ),
  entry(
    'successor, replacement key, replaced',
    'replace/keys',
    'A successor is a newly generated key that takes the place of a non-exportable key. It has other material, so it cannot decrypt the old data.',
  ),
  entry(
    'survey',
    'migrate/choose-keys',
    'A survey is an inventory of the old device that says how each key can be migrated.',
  ),
  entry(
    'trial',
    MECHANISMS,
    'In a plan, a trial moves a throw-away key to test the route. In a rehearsal, it is a crash test, and for a backup, it is a test of the restore.',
  ),
  entry('wave', 'migrate/choose-keys', 'A wave is a group of keys that you migrate together.'),
];

const spelling = (word: string): string => word.toLowerCase().replaceAll(/[\s_-]/g, '');

export const glossaryEntry = (word: string): GlossaryEntry | undefined =>
  GLOSSARY.find(({ words }) => words.some((each) => spelling(each) === spelling(word)));
