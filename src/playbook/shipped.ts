/** The table of the playbooks that come with keyferry. Code asks this table, and never reads meaning into a name. */

import { type DeviceSettings, isKind } from '../device/adapter.ts';

/** A survey tries the playbook between devices of these kinds. */
interface ShippedRoute {
  readonly from: string;
  readonly to: string;
  /** True if `migrate` also gives the playbook those keys for which the survey has found none. */
  readonly isGeneral?: true;
  /** True if the playbook moves a key with all its versions. No other route then counts between such devices. */
  readonly keepsVersions?: true;
  /** Set if the playbook only writes the keys to files: the playbook that reads these files. */
  readonly restoredBy?: string;
  /** The class of keys that only this playbook moves between such devices, and that it exposes in plaintext. */
  readonly exposes?: 'secret';
}

type Job = 'move' | 'replace' | 'check or retire' | 'back up' | 'hand over' | 'administer';

interface Shipped {
  readonly job: Job;
  readonly route?: ShippedRoute;
  /** True if skipping an item is a part of the job, because that gives the answer "no" about it. */
  readonly answersSkips?: true;
  /** Set if the playbook has not met its purpose while it skips one of these keys of its selection. */
  readonly needs?: 'all-keys' | 'exportable-keys';
}

/** A survey tries the routes in this order. `keyferry playbooks` keeps the order too. */
export const SHIPPED = {
  'to-hsm': { job: 'move', route: { from: 'key-source', to: 'key-target', isGeneral: true } },
  'to-kms': { job: 'move', route: { from: 'key-source', to: 'kms', isGeneral: true } },
  'to-vault': { job: 'move', route: { from: 'key-source', to: 'vault', isGeneral: true } },
  'vault-to-vault': { job: 'move', route: { from: 'vault', to: 'vault', isGeneral: true, keepsVersions: true } },
  'vault-settings': { job: 'move' },
  'classic-to-cloudhsm': { job: 'move', route: { from: 'luna-classic', to: 'cloudhsm' } },
  'classic-to-kms': { job: 'move', route: { from: 'luna-classic', to: 'kms' } },
  'cloudhsm-to-kms': { job: 'move', route: { from: 'cloudhsm', to: 'kms' } },
  'cluster-to-cluster': { job: 'move' },
  'cluster-to-cluster-plaintext': { job: 'move' },
  'copy-objects': { job: 'move' },
  'hsm-to-cloud-package': { job: 'move' },
  'hsm-to-hsm': { job: 'move', route: { from: 'pkcs11', to: 'pkcs11' } },
  'import-plaintext-key': { job: 'move' },
  'yubihsm-to-cloud-package': { job: 'move' },
  'yubihsm-to-kms': { job: 'move', route: { from: 'yubihsm', to: 'kms' } },
  'yubihsm-to-kms-symmetric': { job: 'move', route: { from: 'yubihsm', to: 'kms', exposes: 'secret' } },
  'commit-data': { job: 'replace' },
  'reencrypt-data': { job: 'replace' },
  'replace-keys': { job: 'replace' },
  'replace-signing-keys': { job: 'replace' },
  'rewrap-data-keys': { job: 'replace' },
  'store-certificates': { job: 'replace' },
  'retire-keys-1-stop-encrypting': { job: 'check or retire', needs: 'all-keys' },
  'retire-keys-2-stop-decrypting': { job: 'check or retire', needs: 'all-keys' },
  'retire-keys-3-destroy': { job: 'check or retire', needs: 'all-keys' },
  'hsm-backup': { job: 'back up' },
  'hsm-backup-objects': { job: 'back up' },
  'hsm-backup-trial': { job: 'back up' },
  'hsm-restore': { job: 'back up' },
  'hsm-restore-objects': { job: 'back up' },
  'yubihsm-backup': { job: 'back up', route: { from: 'yubihsm', to: 'yubihsm', restoredBy: 'yubihsm-restore' } },
  'yubihsm-restore': { job: 'back up' },
  'handover-1-open': { job: 'hand over' },
  'handover-2-pack': { job: 'hand over', needs: 'exportable-keys' },
  'handover-3-unpack': { job: 'hand over' },
  'handover-4-close': { job: 'hand over' },
  'handover-5-accept': { job: 'hand over', needs: 'exportable-keys' },
  'handover-6-ask': { job: 'hand over' },
  'handover-7-answer': { job: 'hand over', answersSkips: true },
  'delete-wrapping-key': { job: 'administer' },
  'external-cmk': { job: 'administer' },
  'kms-reimport': { job: 'administer' },
  'kms-replicate': { job: 'administer' },
  'kms-rotate': { job: 'administer' },
  'quorum-change-password': { job: 'administer' },
  'quorum-create-user': { job: 'administer' },
  'quorum-delete-user': { job: 'administer' },
  'share-keys': { job: 'administer' },
  'split-wrap-roles': { job: 'administer' },
} as const satisfies Record<string, Shipped>;

export type ShippedName = keyof typeof SHIPPED;

export const shippedRow = (name: string): Shipped | undefined =>
  Object.hasOwn(SHIPPED, name) ? SHIPPED[name as ShippedName] : undefined;

/** Most people come for one of these two moves. */
export const MAIN_MOVES = ['to-hsm', 'to-kms'] as const satisfies readonly ShippedName[];

/** These playbooks show one pair of products. The main moves cover the same devices. */
export const EXAMPLES: readonly string[] = [
  'classic-to-cloudhsm',
  'classic-to-kms',
  'cloudhsm-to-kms',
  'hsm-to-hsm',
  'yubihsm-to-kms',
] satisfies readonly ShippedName[];

/** A terminal lists only these playbooks, and the series. */
export const USUAL: readonly string[] = [
  ...MAIN_MOVES,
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
  'retire-keys-1-stop-encrypting': { name: 'retire-keys-…', title: 'Disable and destroy old keys, in three steps' },
  'handover-1-open': { name: 'handover-…', title: 'Hand keys over to an air-gapped HSM, step by step' },
} satisfies Partial<Record<ShippedName, unknown>>;

export const ROUTES: readonly (ShippedRoute & { readonly name: string })[] = Object.entries(SHIPPED).flatMap(
  ([name, row]) => ('route' in row ? [{ name, ...row.route }] : []),
);

/** Returns the routes between two devices, in the order in which a survey tries them. */
export function routesBetween(source: DeviceSettings, target: DeviceSettings): typeof ROUTES {
  const all = ROUTES.filter(({ from, to }) => isKind(source, from) && isKind(target, to));
  return all.some(({ keepsVersions }) => keepsVersions) ? all.filter(({ keepsVersions }) => keepsVersions) : all;
}

/**
 * The `stepsDigest` of each playbook that earlier versions of `init` have copied. Such a copy has no wish of the
 * operator in it, so it must not hold back the playbook of today. The list is complete: never add or remove a digest.
 */
export const STARTER_COPIES: Readonly<Record<string, readonly string[]>> = {
  'classic-to-cloudhsm': [
    '371de3671374524589739c0684b79595',
    '66b4795635d958ae1b20892caa40215e',
    'c9a4601d55b70ac21f99fc6081233be0',
    '8555414eaff44e65427447aceb2e1c5e',
  ],
  'classic-to-kms': [
    '059b1120d1cc993623a7846509369452',
    'd0ac4c3f127309f929a2045ec1ac367f',
    'a6291307741216b28a2eb9ad7c66ce89',
    '9fe98cbb7662a1f0ad0d2272f7737f7a',
    'bac718633d6905aa575ad20311c554a1',
    'e82e64b1f06fa63560476f1ce982a796',
  ],
  'cloudhsm-to-kms': [
    'd8165927226f8720f61d9bb8e1f23eb4',
    '7b6d358b93d0edd10a05b988a086df10',
    '67bb1e3859e28be36e1a478538e12be8',
    'c2f7748fb356ba00bae31a190ab07e68',
    '6b21df3575d554c58ce2e8a82c52098e',
    'bd143eda12c00ab01179c8f8a9ba99b2',
    '751ddba952389dadb394232fb000f57c',
    '22d307ec78745c8dfa282b7ff131e9fe',
  ],
  'hsm-to-hsm': [
    '201f5d79ae3f1c49194e44e1fe71dc93',
    'ba8b49d30c123e7416d5029f042f1097',
    '9817535f315f0b7e435512d14a2deddd',
  ],
  'to-hsm': [
    '21d53c37f60d2c963292f6f1792b3feb',
    '56a8ea78df24b84c3a2f5cddffba24fe',
    'd91f10b08ffc537bf81ed72ff918dbe9',
  ],
  'yubihsm-to-kms': [
    '3634c402de7f7c7f19453258a3314644',
    'd78b408d5414de72a906be510148093b',
    '447dd42c66bcfd5ab9fc433d06d533c1',
    '827b849c28b55d05b1b495464fc92cff',
    '9b67be48d54c9bd06f1eb3ee3229bd16',
    '2683a0bf2cce8169928ec5ffc4a4e245',
  ],
};
