/** Sequences that have failed, with this keyferry or with an earlier release. */
import type { Sequence } from './themes.ts';

export interface PinnedSequence extends Sequence {
  readonly name: string;
  /** The number of old keys that exist at the end. */
  readonly left: number;
}

export const STEP_1 = 'run retire-keys-1-stop-encrypting --skip-blocked';
export const STEP_2 = 'run retire-keys-2-stop-decrypting --skip-blocked';
export const STEP_3 = 'run retire-keys-3-destroy --skip-blocked';
export const STEPS_2_AND_3 = [STEP_2, 'wait', STEP_3];
/** Earlier releases made such a copy without a consent. */
const WEAKER_COPY = ['delete target', 'run hsm-to-hsm -i allow_lost=encrypt,sign,wrap'];

export const PINNED_SEQUENCES: readonly PinnedSequence[] = [
  {
    name: 'an AES key in Vault is replaced after the plan was saved',
    theme: 'from-vault',
    victim: 'aes',
    start: 0,
    steps: ['plan', 'replace source', 'migrate saved.plan --allow-plaintext --cut-over'],
    left: 2,
  },
  {
    name: 'a copy is replaced by a namesake before the retirement',
    theme: 'move',
    victim: 'aes',
    start: 1,
    steps: ['replace target', STEP_1, ...STEPS_2_AND_3, 'check'],
    left: 1,
  },
  {
    name: 'the old key is replaced after its move',
    theme: 'move',
    victim: 'hmac',
    start: 1,
    steps: ['replace source', STEP_1, ...STEPS_2_AND_3, 'check'],
    left: 1,
  },
  {
    name: 'the data is rolled back after the destruction',
    theme: 'data',
    victim: 'fixed-aes',
    start: 7,
    steps: ['rollback commit-data', 'rollback reencrypt-data'],
    left: 0,
  },
  {
    name: 'the old key is replaced, and then gets the successor that has its name',
    theme: 'data',
    victim: 'fixed-aes',
    start: 1,
    steps: ['replace source', 'run replace-keys', STEP_1, ...STEPS_2_AND_3],
    left: 0,
  },
  {
    name: 'the state directory loses the list of files and step 1, and the operator goes on with step 2',
    theme: 'data',
    victim: 'fixed-aes',
    start: 2,
    steps: [STEP_1, 'revert home 2', ...STEPS_2_AND_3],
    left: 1,
  },
  {
    name: 'a commit is rolled back after a namesake of the old key has got the same successor',
    theme: 'data',
    victim: 'fixed-aes',
    start: 3,
    steps: ['replace source', 'run replace-keys', 'rollback commit-data'],
    left: 2,
  },
  {
    name: 'step 1 and the move of a signing key are rolled back after step 2',
    theme: 'move',
    victim: 'ec',
    start: 4,
    steps: ['rollback retire-keys-1-stop-encrypting', 'rollback hsm-to-hsm', 'finish'],
    left: 0,
  },
  {
    name: 'the target is removed while a rollback is planned',
    theme: 'handover',
    victim: 'aes',
    start: 3,
    steps: ['fail target C_FindObjects gone 1', 'rollback handover-3-unpack'],
    left: 3,
  },
  {
    name: 'a successor that a run has only found is replaced by a namesake',
    theme: 'data',
    victim: 'fixed-aes',
    start: 1,
    steps: ['replace source', 'run replace-keys', STEP_1, 'replace target', ...STEPS_2_AND_3],
    left: 1,
  },
  {
    name: 'the retirement goes on after a check has found a file that needs the old key',
    theme: 'data',
    victim: 'fixed-aes',
    start: 3,
    steps: ['write invoice old', 'check', STEP_1, ...STEPS_2_AND_3],
    left: 1,
  },
  {
    name: 'a lost copy is moved again after step 1, so that it cannot encrypt',
    theme: 'move',
    victim: 'aes',
    start: 2,
    steps: [...WEAKER_COPY, ...STEPS_2_AND_3],
    left: 1,
  },
  {
    name: 'such a copy is all that is left, and the state directory loses step 1',
    theme: 'move',
    victim: 'aes',
    start: 2,
    steps: [...WEAKER_COPY, 'revert home 2', ...STEPS_2_AND_3],
    // The EC key stays too, because it can no longer sign, and the proof of step 1 is lost.
    left: 2,
  },
  {
    name: 'such a copy is all that is left, and the state directory has never seen the key encrypt',
    theme: 'move',
    victim: 'aes',
    start: 2,
    steps: [...WEAKER_COPY, 'revert home 3', ...STEPS_2_AND_3],
    // The AES key goes. Without the records of the move and of step 1, nothing can compare the other two.
    left: 2,
  },
  {
    name: 'step 1 is rolled back before a lost copy is moved again',
    theme: 'move',
    victim: 'aes',
    start: 2,
    steps: ['delete target', 'rollback retire-keys-1-stop-encrypting', 'run hsm-to-hsm', STEP_1, ...STEPS_2_AND_3],
    left: 0,
  },
  {
    name: 'the target is replaced by an empty one after step 1',
    theme: 'files',
    victim: 'fixed-aes',
    start: 4,
    steps: ['empty target', 'finish'],
    left: 2,
  },
  {
    name: 'a listed transit key has a later version without a row',
    theme: 'from-vault',
    victim: 'aes',
    start: 0,
    steps: ['edit keys add ec', 'change ec', 'migrate'],
    left: 3,
  },
  {
    name: 'the state directory is lost when AWS KMS has the successors',
    theme: 'replace-in-kms',
    victim: 'fixed-ec',
    start: 1,
    steps: ['edit keys renumber fixed-ec', 'revert home 4', 'finish'],
    left: 2,
  },
  {
    name: 'the state directory is lost when AWS KMS has an AES key that only a run can prove',
    theme: 'escrow',
    victim: 'ec',
    start: 1,
    steps: ['revert home 4', 'finish'],
    left: 2,
  },
  {
    name: 'another key takes the name of a replaced transit key, which has no fingerprint',
    theme: 'replace-in-kms',
    victim: 'fixed-aes',
    start: 2,
    steps: ['replace source', 'migrate --cut-over', 'check'],
    left: 2,
  },
  {
    name: 'a successor pair is lost, and its certificate stays on the target',
    theme: 'lists',
    victim: 'fixed-ec',
    start: 6,
    steps: ['delete target', 'finish'],
    left: 3,
  },
  {
    name: "a stranger's key in Vault has the new name of a copy",
    theme: 'to-vault',
    victim: 'kek',
    start: 1,
    steps: ['edit keys rename kek', 'replace target', 'revert home 1', 'finish'],
    left: 2,
  },
  {
    name: 'an old key is replaced between a saved plan and its run',
    theme: 'files',
    victim: 'aes',
    start: 0,
    steps: ['plan', 'replace source', 'migrate saved.plan --allow-plaintext --cut-over', 'check'],
    left: 2,
  },
  {
    name: 'a successor is lost, and the state directory has forgotten who switched the old key off',
    theme: 'files',
    victim: 'fixed-aes',
    start: 7,
    steps: ['replace target exportable', 'revert home 4', 'finish'],
    left: 2,
  },
  {
    name: 'step 1 is rolled back after step 2, which switches on only the key pairs that sign',
    theme: 'everything',
    victim: 'aes',
    start: 8,
    steps: ['rollback retire-keys-1-stop-encrypting', 'finish'],
    left: 0,
  },
  {
    name: 'a copy is lost, and the state directory knows step 1, but not step 2',
    theme: 'files',
    victim: 'aes',
    start: 6,
    steps: ['revert home 3', 'replace target', 'finish'],
    left: 2,
  },
  {
    name: 'the new HSM is lost after the cut-over, and the state directory has no run to roll back',
    theme: 'files',
    victim: 'fixed-aes',
    start: 0,
    steps: ['migrate --allow-plaintext --cut-over', 'revert home 1', 'empty target', 'finish'],
    left: 2,
  },
  {
    name: 'the new HSM and the state directory are lost after step 2',
    theme: 'files',
    victim: 'aes',
    start: 6,
    steps: ['revert home 7', 'empty target', 'finish'],
    left: 2,
  },
];

/** At the end of these sequences, the screens have contradicted each other, or have led in a circle. */
export const CONTRADICTIONS: readonly (Sequence & { readonly name: string })[] = [
  {
    name: 'a backup has given the old keys their uses back',
    theme: 'files',
    victim: 'aes',
    start: 3,
    steps: ['retire 1', 'retire 2', 'revert source 2', 'check'],
  },
  {
    name: 'an old key is deleted by hand before step 3',
    theme: 'escrow',
    victim: 'ec',
    start: 6,
    steps: ['delete source', 'retire 3', 'check', 'retire 3', 'retire 3', 'check'],
  },
  {
    name: 'a data object has changed since its decision',
    theme: 'lists',
    victim: 'aes',
    start: 6,
    steps: ['change secret', 'check'],
  },
  {
    name: 'a key is left behind while its files wait for their cut-over',
    theme: 'files',
    victim: 'fixed-aes',
    start: 2,
    steps: ['edit leave add fixed-aes', 'check'],
  },
  {
    name: 'the first check has read another device under the name of the old one',
    theme: 'from-vault',
    victim: 'aes',
    start: 0,
    steps: ['check', 'revert source 2', 'migrate', 'check'],
  },
  {
    name: 'the row of a converted file gets a key that cannot decrypt it',
    theme: 'lists',
    victim: 'fixed-aes',
    start: 4,
    steps: ['edit row order aes', 'migrate --allow-plaintext --cut-over'],
  },
  {
    name: 'the state directory has forgotten the import into AWS KMS',
    theme: 'to-kms',
    victim: 'ec',
    start: 0,
    steps: ['migrate', 'revert home 2'],
  },
];
