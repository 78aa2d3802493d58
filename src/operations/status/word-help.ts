/** Explains the columns of a list of keys, and the words that screens ask people to write into `migration.yaml`. */

export interface WordHelp {
  /** Follows the word in the heading. */
  readonly is: string;
  readonly text: string;
  /** Lines of `migration.yaml` that use the word. Empty for a column that only a list can have. */
  readonly example: readonly string[];
  /** The page of the manual, below `docs`. */
  readonly page: string;
}

const TEAMS = 'migrate/choose-keys.md';
const DECISIONS = 'reference/decisions.md';
const CHECK = 'finish/check.md';
const KMS = 'devices/kms.md';
const RETIRE = 'finish/retire.md';
const SUCCESSORS = 'replace/keys.md';
const FILES = 'replace/files.md';

const decision = (page: string, text: string, ...lines: readonly string[]): WordHelp => ({
  is: 'a column of the list of keys, which an entry under "decisions" can fill too',
  text,
  example: ['decisions:', '  - keys: [orders]', ...lines.map((line) => `    ${line}`)],
  page,
});

const selector = (text: string, line: string): WordHelp => ({
  is: 'a column of the list of keys, by which an entry under "decisions" can select keys',
  text,
  example: ['decisions:', `  - ${line}`, '    allow-lost: sign, verify'],
  page: TEAMS,
});

const column = (page: string, text: string): WordHelp => ({
  is: 'a column of the list of keys',
  text,
  example: [],
  page,
});

const surveyed = (text: string): WordHelp => ({
  is: 'a column that keyferry survey fills in for your information',
  text,
  example: [],
  page: TEAMS,
});

const field = (page: string, text: string, ...example: readonly string[]): WordHelp => ({
  is: 'a field of migration.yaml',
  text,
  example,
  page,
});

const input = (page: string, text: string, line: string): WordHelp => ({
  is: 'an input, which applies to the whole migration',
  text,
  example: ['inputs:', `  ${line}`],
  page,
});

const LEFT = ['disposition: leave', 'decided-by: Security office', 'decision-reason: the test system still needs it'];
const DESTROYED = ['disposition: destroy', 'decided-by: Security office', 'decision-reason: a test key from 2019'];
const TRUSTED = 'trust-statement: confirmed';

const APPROVAL = field(
  'migrate/plan.md',
  'Nothing changes on a device until "quorum" approvers of the devices file have signed. They sign one saved plan for each wave, and each step of the retirement. keyferry writes their texts into the folder to-sign, and takes their signatures from there.',
  'approval: { quorum: 2 }',
);

const TRUST = decision(
  SUCCESSORS,
  'A successor has another public key, so a verifier that knows only the old key rejects its signatures. The answer "confirmed" says that nobody needs signatures of the old key any more. The old key stays until then. The list "trust" in migration.yaml says the same, with "keys" and "statement".',
  TRUSTED,
);

/** The names have hyphens. Inputs are written with underscores instead. */
export const WORD_HELP: Readonly<Record<string, WordHelp>> = {
  label: column(
    TEAMS,
    'It is the name of the key on the old device (CKA_LABEL). Together with "id" and "class", it selects the key, so do not change it. To rename the key, fill in "new-label".',
  ),
  id: column(
    TEAMS,
    'It is the id of the key on the old device (CKA_ID), in hex. It tells keys with the same label apart. In a spreadsheet, keep this column as text.',
  ),
  class: column(
    TEAMS,
    'It says what the object is: secret, private, public, certificate or data. A key pair needs only the row of its private key.',
  ),
  route: surveyed(
    'It says how the key gets to the new device. "move" and "move-pair": it is copied in wrapped form. "re-encrypt" and "re-issue": it gets a successor, so its data must be converted, or its new public key must be certified. "clone": the tool of the vendor can copy it. "decide": a person must say what becomes of it. "nothing": it needs no work. "object": it is a certificate or a data object that belongs to no key.',
  ),
  reason: surveyed(
    'It says why the key has its route. In a list under "leave", the column with this name has your reason for leaving the object behind.',
  ),
  to: surveyed(
    'It names the device to which the key can go. In migration.yaml, the field with this name names the new device.',
  ),
  by: surveyed(
    'It names the playbook, or the command of the vendor, that moves or replaces the key. In a list under "leave", the column with this name says who has decided.',
  ),
  concerns: surveyed(
    'It has warnings about the old key, such as a weak algorithm or a certificate that expires soon. They do not stop the migration.',
  ),
  'new-label': column(
    TEAMS,
    'It is the label that the key gets on the new device. With an empty cell, the key keeps its label. Fill it in before you migrate, because keyferry never renames a key that has arrived.',
  ),
  'new-id': column(TEAMS, 'It is the id that the key gets on the new device, in hex. Fill it in before you migrate.'),
  'kms-key': column(
    KMS,
    'It names a KMS key that you have created without material, by its id, its ARN or an alias. keyferry imports the old key into it, instead of creating a KMS key.',
  ),
  'adopt-successor': column(
    SUCCESSORS,
    'It names a key that an application has generated on the new device, by its label or id. keyferry records it as the successor, instead of generating one.',
  ),
  decisions: field(
    DECISIONS,
    'Each entry answers questions about the keys that it selects by "keys", "wave" or "owner", as if you had filled in their rows in the list of keys. A statement or a disposition covers only the keys that the entry selected when keyferry first recorded it.',
    'decisions:',
    '  - owner: Intranet team',
    '    elsewhere: none',
  ),
  wave: selector(
    'A wave is a group of keys that move together, with --wave NAME. keyferry suggests the pilot first, then the numbered waves, and then the others.',
    'wave: pilot',
  ),
  owner: selector(
    'It names the team that answers for a key. With --owner NAME, report, overview and check show only the keys of that team.',
    'owner: Intranet team',
  ),
  disposition: decision(
    DECISIONS,
    'It says what becomes of a key. "move": the key is copied or blocked, and never replaced. "replace": it gets a successor, even if it is exportable. "leave": it stays on the old device. "destroy": it gets no copy, and retire destroys it with the others, after the waiting time and the signatures. Without a disposition, keyferry moves the key if it can, and replaces a non-exportable key.',
    ...DESTROYED,
  ),
  'decided-by': decision(
    DECISIONS,
    'It names the team or the person who has given the answer. The dispositions "leave" and "destroy" need it, and the evidence shows it.',
    ...DESTROYED,
  ),
  'decision-reason': decision(
    DECISIONS,
    'It says why a key has the disposition "leave" or "destroy". The evidence shows it.',
    ...DESTROYED,
  ),
  leave: {
    ...decision(
      CHECK,
      'The object stays on the old device. migrate and retire do not touch it, and check no longer waits for it. The field "leave" names a CSV file that says the same, with the columns label, by and reason.',
      ...LEFT,
    ),
    is: 'a disposition, and a field of migration.yaml',
  },
  destroy: {
    ...decision(
      DECISIONS,
      'The key gets neither a copy nor a successor. retire takes it through all three steps, with the waiting time, and the approvers find it named in their text. A listed file that needs the key still keeps it.',
      ...DESTROYED,
    ),
    is: 'a disposition',
  },
  elsewhere: decision(
    CHECK,
    'keyferry knows only the data that you have listed. The answer "none" says that no other data needs the old key, not even backups or stored MACs. The answer "expendable" says that such data exists and may be lost. A replaced key stays until then, and no key is destroyed without it. Under "inputs", it speaks for all keys.',
    'elsewhere: none',
  ),
  trust: { ...TRUST, is: 'a field of migration.yaml, and short for the column trust-statement' },
  'trust-statement': TRUST,
  statement: { ...TRUST, is: 'the text of an entry under "trust"' },
  unused: decision(
    RETIRE,
    'keyferry cannot disable some keys, such as those of a YubiHSM, so no waiting time would reveal a forgotten application. The answer "confirmed" says that no application uses the key any more. Step 2 of retire records it.',
    'unused: confirmed',
  ),
  'allow-lost': decision(
    'reference/allow-lost.md',
    'It accepts that a copy or successor differs from its old key in the named ways. The screen that asks for it names the words. The input allow_lost accepts them for all keys, and the words of both add up.',
    'allow-lost: sign, verify',
  ),
  extractable: decision(
    'reference/mechanisms.md',
    'With false, nobody can ever export or read the copy of the key, except its escrow copy. With true, its copy or its successor is exportable. Without this decision, a copy between HSMs is like its key, and a successor is non-exportable. The input "extractable" says the same for all copies, but never for a successor.',
    'extractable: false',
  ),
  'hmac-hash': decision(
    KMS,
    'An HMAC key in AWS KMS works with one hash for ever. Name the hash that the applications use: sha224, sha256, sha384 or sha512. The input hmac_hash names it for all keys.',
    'hmac-hash: sha256',
  ),
  'kms-usage': decision(
    KMS,
    'A key in AWS KMS has one usage for ever: SIGN_VERIFY, ENCRYPT_DECRYPT or KEY_AGREEMENT. Choose it for a private key that has several key usages, and accept the loss of the others with allow-lost. The input "usage" chooses it for all keys.',
    'kms-usage: SIGN_VERIFY',
  ),
  subject: decision(
    SUCCESSORS,
    'It is the name in the certificate signing request (CSR) of a new key pair whose old key has no certificate. {label} stands for the label of the key. Under "inputs", it applies to all such keys.',
    'subject: "CN={label}, O=Example, C=CH"',
  ),
  approval: APPROVAL,
  quorum: { ...APPROVAL, is: 'the number of approvers under "approval"' },
  escrow: field(
    KMS,
    'It names a second HSM of the devices file, which keeps an exportable copy of each key that moves. AWS KMS never gives imported material back, and can need it again.',
    'escrow: spare',
  ),
  data: field(
    FILES,
    'It names a manifest of the files that are encrypted under keys that cannot move. migrate re-encrypts them for the successors.',
    'data: data/files.csv',
  ),
  deks: field(
    'replace/data-keys.md',
    'It names a manifest of the data keys (DEKs) that are encrypted under old keys. migrate rewraps them for the new device.',
    'deks: deks.csv',
  ),
  inputs: field(
    'reference/migration-file.md',
    'It has the settings that apply to all keys of the migration. A decision about a key takes precedence.',
    'inputs:',
    '  extractable: false',
  ),
  'without-switch-off': field(
    RETIRE,
    'With false, retire leaves the keys alone that keyferry cannot disable. Otherwise step 2 takes them with the statement "unused".',
    'without-switch-off: false',
  ),
  'allow-changed': input(
    SUCCESSORS,
    'It accepts the named differences between a new certificate and its request. The screen that asks for it names the words.',
    'allow_changed: names',
  ),
  'also-extractable': input(
    SUCCESSORS,
    'It gives a successor to each exportable key that the new device cannot take. The disposition "replace" does that for single keys.',
    'also_extractable: true',
  ),
  type: {
    ...input(
      SUCCESSORS,
      'The column shows the algorithm and the length of the old key, such as aes-256. The input chooses the type of the successors of secret keys, if the new device lacks the old type.',
      'type: aes-256',
    ),
    is: 'a column that keyferry survey fills in, and an input',
  },
  domains: input(
    'devices/yubihsm.md',
    'It names the domains of new keys on a YubiHSM. Every application in these domains can use the keys, and nobody can change that later.',
    'domains: "1,3"',
  ),
  'without-csr': input(
    SUCCESSORS,
    'A new key pair whose old key has no certificate then gets no CSR.',
    'without_csr: true',
  ),
  'without-certificates': input(
    'reference/mechanisms.md',
    'Keys then move without their certificates, for a device that cannot store them. migrate keeps the certificates as files.',
    'without_certificates: true',
  ),
};

export function wordHelp(word: string): WordHelp | undefined {
  const name = word.toLowerCase().replaceAll('_', '-');
  return Object.hasOwn(WORD_HELP, name) ? WORD_HELP[name] : undefined;
}
