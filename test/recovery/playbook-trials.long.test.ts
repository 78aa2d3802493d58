/**
 * Rehearses every playbook of playbooks/ with faults and kills. rehearsal-trials.long.test.ts has many trials of two of
 * them. CI rehearses only a few playbooks, but crashes.long.test.ts kills a run of every playbook in CI too.
 */
import { expect, test } from 'vitest';
import { playbooks } from '../support/playbooks/playbook-fixture.ts';
import { rehearsePlaybook } from '../support/playbooks/playbook-trials.ts';
import { sized } from '../support/runner/sizes.ts';

const TRIALS = sized(1, 3);
/** The first trial of this seed has two kills, both at changes if the playbook changes a device. */
const SEED = 14;
/** The officers of a cluster sign outside of keyferry, so no trial can finish the run. */
const FOR_OFFICERS = 'quorum-create-user.yaml';
/** CI leaves these out. It keeps moves into KMS and Vault, the re-encryption of files and the destruction of keys. */
const ONLY_IN_SOAK = [
  // rehearsal-trials.long.test.ts rehearses these two in CI.
  'classic-to-cloudhsm',
  'hsm-to-hsm',
  'cloudhsm-to-kms',
  'cluster-to-cluster',
  'cluster-to-cluster-plaintext',
  'commit-data',
  'copy-objects',
  'delete-wrapping-key',
  'external-cmk',
  'handover-1-open',
  'handover-2-pack',
  'handover-3-unpack',
  'handover-4-close',
  'handover-5-accept',
  'handover-6-ask',
  'handover-7-answer',
  'hsm-backup',
  'hsm-backup-objects',
  'hsm-backup-trial',
  'hsm-restore',
  'hsm-restore-objects',
  'hsm-to-cloud-package',
  'import-plaintext-key',
  'kms-reimport',
  'kms-replicate',
  'kms-rotate',
  'replace-keys',
  'replace-signing-keys',
  'retire-keys-1-stop-encrypting',
  'retire-keys-2-stop-decrypting',
  'rewrap-data-keys',
  'share-keys',
  'split-wrap-roles',
  'store-certificates',
  'to-hsm',
  'to-kms',
  'vault-to-vault',
  'yubihsm-backup',
  'yubihsm-restore',
  'yubihsm-to-cloud-package',
  'yubihsm-to-kms',
  'yubihsm-to-kms-symmetric',
].map((name) => `${name}.yaml`);
const LEFT_OUT = [...playbooks.filter((name) => name.startsWith('quorum-')), ...sized(ONLY_IN_SOAK, [])];

test.each(playbooks.filter((name) => !LEFT_OUT.includes(name)))('%s', async (playbook) => {
  const done = await rehearsePlaybook(playbook, TRIALS, SEED);
  expect(done).toMatchObject({ code: 0, trials: 1 + TRIALS, problems: [] });
  expect(done.kills).toBeGreaterThan(0);
});

test(`${FOR_OFFICERS}: the rehearsal says that it needs the officers`, async () => {
  const { code, trials, problems } = await rehearsePlaybook(FOR_OFFICERS, TRIALS);
  expect([code, trials]).toEqual([5, 1]);
  expect(problems).toEqual([
    expect.stringMatching(/must request a quorum token.* A trial cannot sign for the officers of a device/),
  ]);
});
