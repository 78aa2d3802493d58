/** Explains each word of `allow_lost`, for `keyferry help allow_lost` and the manual. */
import type { LossName, LossPrefix } from '../../primitives/keys/allowed-losses.ts';

export interface LossHelp {
  /** Says what people accept with the word. */
  readonly risk: string;
  /** Says what they can do instead. */
  readonly remedy: string;
}

const OTHER_DEVICE = 'Choose a device that has this attribute.';

const limit = (risk: string, remedy = OTHER_DEVICE): LossHelp => ({ risk, remedy });

const use = (work: string): LossHelp => ({
  risk: `An application that ${work} with the key fails on the new device.`,
  remedy: 'Choose a device or a kms-usage that allows this, or give the application another key.',
});

const template = (keys: string): LossHelp =>
  limit(`The new key no longer dictates the attributes of the keys that it ${keys}.`);

const WORDS: Readonly<Record<LossName | `${LossPrefix}:`, LossHelp>> = {
  encrypt: use('encrypts'),
  decrypt: use('decrypts'),
  sign: use('signs or computes MACs'),
  verify: use('verifies'),
  wrap: use('wraps other keys'),
  unwrap: use('unwraps other keys'),
  derive: use('derives keys'),
  'sign-recover': {
    risk: 'An application that calls C_SignRecover fails on the new device.',
    remedy: 'Let the application call C_Sign. keyferry shows this difference, and never asks for the word.',
  },
  purpose: {
    risk: 'The new key can do something that its old key refuses, such as decrypt, be exported, or sign any message.',
    remedy:
      'Choose a PKCS#11 device, which can withhold each key usage, or limit the callers in the policy of the service.',
  },
  readable: {
    risk: 'An application that reads the value of the key fails, and nobody can make the copy readable later.',
    remedy: 'Choose a PKCS#11 device that allows keys that are not sensitive.',
  },
  'allowed-mechanisms': limit('The new key works with other mechanisms than its old key, such as raw RSA.'),
  'oaep-only': limit(
    'The new key decrypts PKCS#1 v1.5, which is open to padding-oracle attacks.',
    'Choose AWS KMS, a YubiHSM, or a token that has CKA_ALLOWED_MECHANISMS.',
  ),
  'always-authenticate': limit('The new key works without a PIN for each use.'),
  'wrap-template': limit('The new key wraps keys that its old key refuses to wrap.'),
  'unwrap-template': template('unwraps'),
  'derive-template': template('derives'),
  'wrap-with-trusted': limit(
    'Any wrapping key can export the new key, if that key is exportable.',
    `${OTHER_DEVICE} Or set extractable to false.`,
  ),
  copyable: limit('Somebody can copy the new key on its device.'),
  destroyable: limit(
    'Somebody can delete the new key.',
    'Set allow_undeletable. A rollback then cannot delete the new key.',
  ),
  modifiable: limit('Somebody can change the attributes of the new key.'),
  'start-date': limit('The new key does not say from which day it is valid.'),
  'end-date': limit('The new key does not say until which day it is valid.'),
  quorum: limit(
    'One user can use or manage the new key without the consent of others.',
    'Set the quorum of the new key with the tools of its device.',
  ),
  'usage-limit': limit(
    'Nothing counts the uses of the new key, and keyferry spends some uses of the old one.',
    'Leave the key behind, and give its application a new key with a limit of its own.',
  ),
  'min-encryption-version': limit(
    'Older versions of the key can protect new data again.',
    'Move the key to another Vault.',
  ),
  'min-decryption-version': limit(
    'The new key decrypts or verifies with a version that its owner has withdrawn.',
    'Move the key to another Vault, and repeat migrate after each change of this setting.',
  ),
  domains: limit(
    'Other applications than before can use the new key on a YubiHSM.',
    'Use a login that is in the domains of the old key.',
  ),
  capabilities: limit(
    'The new key has other capabilities than its old key on a YubiHSM.',
    'Use a login that may delegate the capabilities of the old key.',
  ),
  delegation: limit('The new wrap key wraps every exportable key of its device.', 'Move the key to another YubiHSM.'),
  hmac: limit(
    'Nobody can verify the stored results of hmac/NAME with the new key.',
    'Compute these HMACs again with the new key.',
  ),
  convergent: limit(
    'Equal plaintexts no longer give equal ciphertexts, so a search by ciphertext fails.',
    'Keep the key in the old Vault, or change the search.',
  ),
  'auto-rotation': limit(
    'The new key never rotates by itself.',
    'Choose a device that rotates keys, or rotate the key on a schedule of your own.',
  ),
  'key-policy': limit(
    'The successor allows what the policy of the old KMS key denies, or IAM policies can give access to it.',
    'Give the step such a policy in your own playbook. If keyferry cannot read the old one, grant kms:GetKeyPolicy.',
  ),
  permissions: limit(
    'A principal that the old key policy or a grant names may be unable to use the successor.',
    'Add the same statement or grant to the successor. If keyferry cannot read the grants, grant kms:ListGrants.',
  ),
  'multi-region': limit(
    'The successor can never have replicas in other Regions.',
    'Generate the successor in AWS KMS. If it exists there already, tag it with keyferry:given-up first.',
  ),
  trusted: limit(
    'Applications no longer trust the certificate or the wrapping key.',
    'Have the security officer of the new device mark the copy as trusted.',
  ),
  'unknown-properties': limit(
    'The new key lacks a setting whose effect keyferry does not know.',
    'Look the setting up in the documentation of the old device, and repeat it by hand.',
  ),
  'hmac-type': limit(
    'The key arrives as a generic secret, so it works with every hash, and a search by its type fails.',
    'Choose a device that has the type of the key.',
  ),
  name: limit(
    'An application that searches by the old label or alias finds another key, or none.',
    'Rename the other key, or choose a name with the column new-label.',
  ),
  aad: limit(
    'A rewrapped data key is no longer tied to its additional authenticated data.',
    'Choose a new-algorithm that authenticates such data.',
  ),
  signature: limit(
    'A key comes from a file of a backup that no signature covers, so somebody may have planted it.',
    'Name the signer of the backup with signed-by.',
  ),
  copy: limit(
    'A copy is retired in favour of its original, so applications that use the copy fail.',
    'Point the applications to the original first.',
  ),
  'user:': limit(
    'The named crypto user cannot use the new key.',
    'Create that user on the new cluster, and repeat migrate.',
  ),
  'iv:': limit(
    'Files that share this IV get different IVs, which their application must read.',
    'Let the application convert these files itself, and remove their rows.',
  ),
  'unconfirmed:': limit(
    'Nothing proves that the named results have the right content.',
    'Add the SHA-256 of each plaintext to the manifest, or test each result with its application.',
  ),
  'hard-links:': limit(
    'Other names of a converted file still have the content that only the old key reads.',
    'List these names too, or link them to the new file.',
  ),
};

const PARAMETERS: Readonly<Record<string, string>> = {
  'user:': 'NAME',
  'iv:': 'HEX',
  'unconfirmed:': 'CODE',
  'hard-links:': 'CODE',
};

/** The words are spelled as people write them, for example `user:NAME`. */
export const LOSS_HELP: readonly (readonly [word: string, help: LossHelp])[] = Object.entries(WORDS).map(
  ([word, help]) => [`${word}${PARAMETERS[word] ?? ''}`, help],
);
