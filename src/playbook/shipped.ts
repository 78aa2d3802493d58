/** The table of the playbooks that come with keyferry. Code asks this table, and never reads meaning into a name. */

/** A survey tries the playbook between devices of these kinds. */
interface Route {
  readonly from: string;
  readonly to: string;
  /** True if `migrate` also gives the playbook those keys for which the survey has found none. */
  readonly isGeneral?: true;
  /** Set if the playbook only writes the keys to files: the playbook that reads these files. */
  readonly restoredBy?: string;
}

type Job = 'move' | 'replace' | 'check or retire' | 'back up' | 'hand over' | 'administer';

/** `keyferry playbooks` lists the playbooks in this order, and a survey tries their routes in this order. */
export const SHIPPED = {
  'to-hsm': { job: 'move', route: { from: 'key-source', to: 'key-target', isGeneral: true } },
  'to-kms': { job: 'move', route: { from: 'key-source', to: 'kms', isGeneral: true } },
  'to-vault': { job: 'move', route: { from: 'key-source', to: 'vault', isGeneral: true } },
  'classic-to-cloudhsm': { job: 'move', route: { from: 'luna-classic', to: 'cloudhsm' } },
  'classic-to-kms': { job: 'move', route: { from: 'luna-classic', to: 'kms' } },
  'cloudhsm-to-kms': { job: 'move', route: { from: 'cloudhsm', to: 'kms' } },
  'cluster-to-cluster': { job: 'move' },
  'cluster-to-cluster-plaintext': { job: 'move' },
  'copy-objects': { job: 'move' },
  'hsm-to-cloud-package': { job: 'move' },
  'hsm-to-hsm': { job: 'move', route: { from: 'pkcs11', to: 'pkcs11' } },
  'import-plaintext-key': { job: 'move' },
  'vault-to-vault': { job: 'move' },
  'yubihsm-to-cloud-package': { job: 'move' },
  'yubihsm-to-kms': { job: 'move', route: { from: 'yubihsm', to: 'kms' } },
  'yubihsm-to-kms-symmetric': { job: 'move', route: { from: 'yubihsm', to: 'kms' } },
  'commit-data': { job: 'replace' },
  'reencrypt-data': { job: 'replace' },
  'replace-keys': { job: 'replace' },
  'replace-signing-keys': { job: 'replace' },
  'rewrap-data-keys': { job: 'replace' },
  'store-certificates': { job: 'replace' },
  'retire-keys-1-stop-encrypting': { job: 'check or retire' },
  'retire-keys-2-stop-decrypting': { job: 'check or retire' },
  'retire-keys-3-destroy': { job: 'check or retire' },
  'hsm-backup': { job: 'back up' },
  'hsm-backup-objects': { job: 'back up' },
  'hsm-backup-trial': { job: 'back up' },
  'hsm-restore': { job: 'back up' },
  'hsm-restore-objects': { job: 'back up' },
  'yubihsm-backup': { job: 'back up', route: { from: 'yubihsm', to: 'yubihsm', restoredBy: 'yubihsm-restore' } },
  'yubihsm-restore': { job: 'back up' },
  'handover-1-open': { job: 'hand over' },
  'handover-2-pack': { job: 'hand over' },
  'handover-3-unpack': { job: 'hand over' },
  'handover-4-close': { job: 'hand over' },
  'handover-5-accept': { job: 'hand over' },
  'handover-6-ask': { job: 'hand over' },
  'handover-7-answer': { job: 'hand over' },
  'external-cmk': { job: 'administer' },
  'kms-reimport': { job: 'administer' },
  'kms-replicate': { job: 'administer' },
  'kms-rotate': { job: 'administer' },
  'quorum-create-user': { job: 'administer' },
  'share-keys': { job: 'administer' },
  'split-wrap-roles': { job: 'administer' },
} as const satisfies Record<string, { job: Job; route?: Route }>;

export type ShippedName = keyof typeof SHIPPED;

/** A terminal lists only these playbooks, and the series. */
export const USUAL: readonly string[] = [
  'to-hsm',
  'to-kms',
  'to-vault',
  'hsm-to-cloud-package',
  'replace-keys',
  'replace-signing-keys',
  'reencrypt-data',
  'rewrap-data-keys',
  'commit-data',
  'hsm-backup',
  'hsm-restore',
] satisfies readonly ShippedName[];

/** The first playbook of a series stands for all of them. */
export const SERIES: Readonly<Record<string, { readonly name: string; readonly title: string }>> = {
  'retire-keys-1-stop-encrypting': { name: 'retire-keys-…', title: 'Switch off and destroy old keys, in three steps' },
  'handover-1-open': { name: 'handover-…', title: 'Hand keys over to an air-gapped HSM, step by step' },
} satisfies Partial<Record<ShippedName, unknown>>;

export const ROUTES: readonly (Route & { readonly name: string })[] = Object.entries(SHIPPED).flatMap(([name, row]) =>
  'route' in row ? [{ name, ...row.route }] : [],
);
