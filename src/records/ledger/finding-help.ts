/** Explains each finding of `keyferry check`, for `keyferry help FINDING` and for the manual. */
import { FINDINGS, type Finding } from './findings.ts';

interface FindingHelp {
  /** Says what the finding means and, unless the old device may go, what to do. */
  readonly text: string;
  /** The part of the manual with the details, as a path in the package. */
  readonly page: string;
}

const CHECK = 'docs/finish/check.md';
const FILES = 'docs/replace/files.md';
const KMS = 'docs/devices/kms.md';
const NAMES = 'docs/reference/lists.md#names-on-the-new-device';
const OFFLINE = 'docs/migrate/offline.md';
const SUCCESSORS = 'docs/replace/keys.md';

export const FINDING_HELP: Readonly<Record<Finding, FindingHelp>> = {
  same: {
    text: 'The new device has a key with the same material, uses and restrictions. If that key has another label, the check shows it.',
    page: `${CHECK}#what-keyferry-compares`,
  },
  expiring: {
    text: 'The copy in AWS KMS has an expiry date, and another device or a tried backup also has the key. Import the material again before that date.',
    page: 'docs/devices/kms-upkeep.md#renew',
  },
  replaced: {
    text: 'The old key has a successor, and all its needs are met.',
    page: 'docs/reference/gate.md#what-the-gate-requires',
  },
  confirmed: {
    text: 'An air-gapped HSM has the key. A receipt is valid for 30 days from the day on which you packed the key, or asked for a new receipt.',
    page: `${OFFLINE}#5-read-the-receipts-in-london`,
  },
  accepted: {
    text: 'A playbook with the setting `verify: weak` has moved the key without a comparison.',
    page: 'docs/reference/gate.md#ec-keys-that-give-no-proof',
  },
  'checked-login': {
    text: 'Your login cannot see the keys of this crypto user, but the last check under the login of that user has passed.',
    page: 'docs/devices/cloudhsm.md#other-crypto-users-of-a-cluster',
  },
  'other-key': {
    text: 'The key with this name on the new device cannot decrypt the old data, so find out who has created it. To give the copy another name, use the columns `new-label` and `new-id` of a list of keys.',
    page: NAMES,
  },
  'shared-name': {
    text: 'An application may get the copy or the other key, so rename one of them. Keys that have shared their name on the old device are not reported.',
    page: NAMES,
  },
  'taken-name': {
    text: 'Another key has the label of the copy or successor, or of its public key, or the alias has been moved. Rename the other key, or move the alias back.',
    page: NAMES,
  },
  'other-name': {
    text: 'A meta object of the old YubiHSM has a name that the new key or its certificate lacks. Set it through PKCS#11, or add `name` to the input `allow_lost`.',
    page: 'docs/devices/yubihsm.md#keys-that-were-made-through-pkcs11',
  },
  'lost-name': {
    text: 'The old device has this material under several names. Run `keyferry migrate`, which gives each name a copy.',
    page: NAMES,
  },
  'lost-use': {
    text: 'If the new key is disabled, enable it. If it lacks a key usage that nobody needs, add that usage to the input `allow_lost`.',
    page: `${CHECK}#lost-key-usage`,
  },
  'no-use': {
    text: 'The old key may have been disabled before it was copied. Enable the key usage of the copy with the tool of its device.',
    page: `${CHECK}#lost-key-usage`,
  },
  'lost-public-key': {
    text: 'Run `keyferry migrate`, which adds the missing public key of a copy. If the old key is retired, first roll back the runs that the check names. Import the public key of a successor with the tool of its device. Enable a missing use with that tool, or name it in the input `allow_lost`.',
    page: `${CHECK}#what-keyferry-compares`,
  },
  'lost-restriction': {
    text: 'The old key has a restriction, such as an end date, and its copy does not. Set it with the tool of the new device, or name it in the input `allow_lost`.',
    page: 'docs/reference/mechanisms.md#restrictions',
  },
  'lost-alias': {
    text: 'Applications find the old KMS key by an alias that its successor lacks. In AWS KMS, `keyferry migrate` adds every alias that is free. If no application needs the alias, add `name` to the input `allow_lost`.',
    page: 'docs/devices/kms.md#aws-kms-as-the-old-device',
  },
  'unset-limit': {
    text: 'The old Vault refuses this version of a key, and the new one does not. Run `keyferry migrate`, which raises `min_decryption_version` and `min_encryption_version` on the copy.',
    page: 'docs/devices/vault.md#limits-and-automatic-rotation',
  },
  'unstarted-rotation': {
    text: 'The old key rotates automatically, and its copy must not do so while applications use the old Vault. When they have changed to the new one, run `keyferry migrate --cut-over`.',
    page: 'docs/devices/vault.md#limits-and-automatic-rotation',
  },
  'lost-certificate': {
    text: 'The key has moved without one of its certificates. Run `keyferry migrate`, which stores the certificate, or writes it into a file if you allow that.',
    page: 'docs/reference/mechanisms.md#objects-besides-keys',
  },
  'not-comparable': {
    text: 'The new device has a key with the same name, but keyferry has no way to test whether it is the same key. The reason in the check says which key must get a key usage.',
    page: 'docs/reference/gate.md#ec-keys-that-give-no-proof',
  },
  simulated: {
    text: 'Migrate the real key to a real device. Anybody who can read the folder of the simulator can read the key.',
    page: 'docs/devices/simulators.md',
  },
  'lost-successor': {
    text: 'The successor is missing or unusable, or a different key has taken its name. Restore it, or generate another one and convert the original files again.',
    page: 'docs/help/recovery.md#a-successor-is-lost',
  },
  'rotated-successor': {
    text: 'In Vault, the version that keyferry has generated is trimmed or below `min_decryption_version`. The check prints a command that adopts a later version.',
    page: 'docs/replace/data-keys.md#unwrap-with-the-new-kek',
  },
  unadopted: {
    text: 'The column `adopt-successor` names another key than the recorded successor. When that key is on the new device, run `keyferry migrate`.',
    page: `${SUCCESSORS}#let-an-application-generate-the-successor`,
  },
  uncertified: {
    text: 'The old key has a certificate. Put a certificate for the successor into the folder `certificates`, and run `keyferry migrate`.',
    page: 'docs/reference/certificates.md',
  },
  'open-data': {
    text: 'Convert your listed files, run `keyferry migrate --cut-over`, and make the statement `elsewhere`. If keyferry cannot disable the keys of the old device, you need `--cut-over` even without listed files.',
    page: `${CHECK}#the-statement-about-other-data`,
  },
  'open-trust': {
    text: 'When nobody needs the signatures of the old key any more, say so in its decision `trust-statement`.',
    page: `${SUCCESSORS}#who-trusts-the-old-signing-key`,
  },
  'unread-data': {
    text: 'The copy or its device cannot decrypt with the algorithm of a listed file. Copy the key to a device that can, or convert the file. For a data key, fill in the column `new-algorithm`.',
    page: 'docs/reference/file-states.md',
  },
  'untried-data': {
    text: 'The row of the file may name the wrong key, and only its conversion shows that. Convert the file, or take it off the list.',
    page: 'docs/reference/file-states.md',
  },
  'old-version': {
    text: 'No digest or tag confirms the conversion of a file, or its old content has another hard link. Fill in `sha256`, or replace the link. If the applications read the results and nobody needs the link, add the word that the check names to the input `allow_lost`.',
    page: `${FILES}#confirm-a-conversion`,
  },
  'other-format': {
    text: 'The only copy of an AES key is in Vault or AWS KMS, or the copy of an RSA key lacks a padding. Convert the old data, and make the statement `elsewhere`. A copy on another HSM is enough too, and so is a backup that another HSM has tried. AES keys that move between two Vaults never get this finding.',
    page: `${CHECK}#the-statement-about-other-data`,
  },
  'guessed-hash': {
    text: 'The key in AWS KMS has got its hash from the length of the secret. Name the hash that the applications use, in the column `hmac-hash` or the input `hmac_hash`.',
    page: `${KMS}#name-the-hash-of-an-hmac-key`,
  },
  'other-hash': {
    text: 'The old key, the list of keys or the input `hmac_hash` names another hash than the key in AWS KMS has. Correct the name, or give up that KMS key and migrate again.',
    page: `${KMS}#name-the-hash-of-an-hmac-key`,
  },
  'not-prepared-key': {
    text: 'The column `kms-key` names another key than the one that has the material. Run `keyferry migrate`, or correct the cell.',
    page: `${KMS}#import-into-a-prepared-kms-key`,
  },
  'other-usage': {
    text: 'The column `kms-usage` names another usage than the key in AWS KMS has. Correct the cell, or give up that KMS key and migrate again.',
    page: `${KMS}#choose-the-usage-of-each-key`,
  },
  unconfirmed: {
    text: 'The receipt from the air-gapped HSM is missing, is older than 30 days, does not answer your newest question, or does not describe its copy. Get a new one with the playbooks `handover-6-ask` and `handover-7-answer`.',
    page: `${OFFLINE}#6-retire-the-old-keys`,
  },
  denied: {
    text: 'The newest answer of the air-gapped site is "no", and the check shows its reason. If the copy is lost, hand the key over again.',
    page: `${OFFLINE}#6-retire-the-old-keys`,
  },
  'service-need': {
    text: 'Only the old device could supply the material for another import into AWS KMS. Name an escrow device, or make a backup and try it on another HSM.',
    page: `${KMS}#escrow`,
  },
  'no-escrow': {
    text: 'Run `keyferry migrate`. You also get this finding if keyferry cannot connect to the escrow device.',
    page: `${KMS}#escrow`,
  },
  'opens-backup': {
    text: 'Nobody can restore a backup without this key pair. Keep it for as long as you need that backup.',
    page: 'docs/migrate/backup.md',
  },
  discarded: {
    text: 'The key has the disposition `destroy`, and nothing else needs it. `keyferry retire` takes it through all three steps.',
    page: 'docs/reference/decisions.md',
  },
  unreleased: {
    text: 'The disposition `destroy` waives only the copy. Convert the listed files of the key, or answer the questions that `keyferry migrate` asks about it.',
    page: 'docs/reference/decisions.md',
  },
  'stranded-data': {
    text: 'The decision to leave the key behind waives only its copy and the statements. Remove that decision, so that the key moves. If nobody needs the file, remove its row from the manifest instead.',
    page: 'docs/finish/check.md#leave-objects-behind',
  },
  'other-disposition': {
    text: 'The key has a copy although its disposition is `replace`, or a successor although it is `move`. keyferry deletes neither. Remove the disposition, or delete the new key if nothing uses it yet.',
    page: 'docs/reference/decisions.md',
  },
  'in-use': {
    text: 'The audit log shows a use since step 2 of the retirement, or another key has its name now. Stop the application, write a new statement `unused`, and take step 2 again.',
    page: 'docs/devices/yubihsm.md#the-audit-log',
  },
  'unknown-needs': {
    text: 'Restore or correct `migration.yaml`. If a newer keyferry has written a record into the ledger, use that keyferry.',
    page: 'docs/reference/gate.md#what-the-gate-requires',
  },
  objected: {
    text: 'Settle the reason, and check again on the computer that objects.',
    page: 'docs/automate/several-machines.md#what-one-computer-finds-holds-on-all',
  },
  'only-here': {
    text: 'The object has neither a copy nor a successor. Run `keyferry migrate`, or leave it behind.',
    page: `${CHECK}#leave-objects-behind`,
  },
  hidden: {
    text: 'Your login cannot see a part of the old device, which may contain keys that you need. Check with a login that sees that part, or leave it behind.',
    page: 'docs/reference/gate.md#what-a-check-sees',
  },
  unreadable: {
    text: 'The device returns an error for the object, or does not show its content. Check again, and then look at the object with the tool of its device.',
    page: 'docs/reference/gate.md#what-a-check-sees',
  },
};

export const FINDING_NAMES = Object.keys(FINDINGS) as readonly Finding[];

/** Returns the words that `check` prints for devices with the names `source` and `target`. */
export const screenWords = (finding: Finding): string =>
  FINDINGS[finding].words.replace('NEW', 'target').replace('OLD', 'source');
