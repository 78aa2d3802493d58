/** The sequences about names that have once failed. */
import type { NameSequence } from './jobs.ts';

interface Pinned extends NameSequence {
  readonly name: string;
}

const pin = (name: string, job: NameSequence['job'], start: number, ...steps: readonly string[]): Pinned => ({
  name,
  job,
  habit: 'rename',
  start,
  steps,
});

/** CI plays these. Direct tests cover the kinds of the others. */
export const IN_CI: readonly Pinned[] = [
  pin('a secret gets a second name between two waves', 'copies', 1, 'second-name source aes'),
  pin('a replaced key is relabelled after step 1', 'mixed', 3, 'relabel source fixed-aes'),
  pin(
    'a duplicate that is left behind is deleted',
    'copies',
    1,
    'second-name source ec',
    'leave-second source ec',
    'check',
    'delete-second source ec',
  ),
  pin(
    'a key takes the label of a row with a statement',
    'statements',
    1,
    'shift source fixed-aes',
    'retire 1',
    'retire 2',
    'wait',
    'retire 3',
  ),
  pin('the YubiHSM is restored after a logged use', 'kms', 2, 'use source ec', 'check', 'restore source ec'),
  pin(
    'a backup from the middle of a run returns after step 1',
    'copies',
    1,
    'backup 12',
    'migrate',
    'retire 1',
    'input',
    'revert',
  ),
  pin('a foreign key takes the label of a copy', 'copies', 2, 'rotate target aes'),
  pin('step 2 is rolled back on a fast clock', 'statements', 3, 'clock 365 once', 'rollback retire'),
  pin(
    'a key is relabelled after a move on a fast clock',
    'statements',
    0,
    'clock 365 once',
    'migrate',
    'relabel source fixed-aes',
  ),
  pin('step 2 is taken on a slow clock', 'copies', 3, 'wait', 'clock -365 once', 'retire 2'),
  pin('a replaced pair gets a second name', 'successors', 3, 'second-name source bare-ec'),
  pin('the state directory loses step 1 of a replaced key', 'statements', 1, 'backup', 'retire 1', 'revert'),
  {
    ...pin(
      'the old HSM is restored after another computer has objected',
      'kms',
      1,
      'rollback migrate',
      'check',
      'restore source aes',
    ),
    hasTwoComputers: true,
  },
  pin('an AES key in KMS is relabelled after the loss of the state', 'kms', 1, 'revert', 'relabel source aes'),
  pin(
    'a key of a restored YubiHSM gets a second name',
    'kms',
    1,
    'restore source ec',
    'check',
    'second-name source ec',
  ),
];

export const ONLY_IN_SOAK: readonly Pinned[] = [
  pin('a foreign key has the label of a copy', 'copies', 0, 'foreign-label target aes'),
  pin('a foreign public key has the label of the public key of a copy', 'copies', 0, 'foreign-public-label target ec'),
  pin('the public key of a replaced pair has a label of its own', 'successors', 0),
  pin('a key is relabelled while its file waits for the cut-over', 'mixed', 1, 'relabel source fixed-aes'),
  pin('the new HSM is restored after the cut-over', 'mixed', 2, 'restore target aes'),
  pin(
    'a foreign key has the label of the new key of a file',
    'mixed',
    0,
    'migrate --wave pilot',
    'foreign-label target fixed-aes',
  ),
  pin('the key of a file exchanges its label with a pair', 'successors', 1, 'swap source fixed-aes'),
  pin('a key is generated again after the cut-over of its file', 'mixed', 4, 'regenerate source fixed-aes'),
  pin(
    'a file needs the renamed successor of a deleted key',
    'successors',
    3,
    'regenerate source fixed-aes',
    'retire 1',
    'retire 2',
    'renumber source fixed-aes',
  ),
  { ...pin('applications search by the id of a second name', 'copies', 3, 'second-name source ec'), habit: 'consent' },
  pin('a run sets a deleted alias again', 'kms', 1, 'relabel target ec'),
  pin('an alias is moved to a foreign key', 'kms', 1, 'foreign-label target aes'),
  pin('a KMS key loses its tags', 'kms', 1, 'untag target aes'),
  pin('an AES key gets a second name after the loss of the state', 'kms', 1, 'revert', 'second-name source aes'),
  pin(
    'a later plan finds a relabelled key in KMS',
    'kms',
    1,
    'leave source aes',
    'check',
    'shift source aes',
    'retire 2',
    'restore source aes',
  ),
  pin(
    'a relabelled key cannot give its proof, and its second name can',
    'statements',
    2,
    'swap source fixed-aes',
    'second-name source fixed-aes',
  ),
  {
    ...pin(
      'another computer has objected to a new key before the old HSM is restored',
      'kms',
      1,
      'regenerate source ec',
      'backup',
      'check',
      'check',
      'restore source aes',
      'revert',
    ),
    hasTwoComputers: true,
  },
];
