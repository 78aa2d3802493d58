/**
 * How to run every playbook of playbooks/ in a PlaybookFixture: what must exist before the run, and its arguments. For
 * tests that disturb these runs.
 */

import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { addressFingerprint } from '../../../src/primitives/keys/address-fingerprint.ts';
import { STORES } from '../../sequences/stores.ts';
import { accountKeys } from '../kms/kms-route-oracle.ts';
import { CertificateAuthority } from '../migration/certificate-authority.ts';
import { backUpObjects, RESTORING_OBJECTS, withLoneObjects } from '../pkcs11/lone-objects.ts';
import { callVault, createVaultKey } from '../vault/simulated-vault.ts';
import {
  backUp,
  backUpHsm,
  dataKeysToRewrap,
  filesToReencrypt,
  forCloudPackages,
  HANDOVER,
  makeToken,
  PACKAGING,
  type PlaybookFixture,
  prepareHandover,
  prepareQuorum,
  prepareQuorumWithLeaver,
  prepareRetirement,
  REENCRYPTING,
  REQUESTING,
  REWRAPPING,
  SIGNING_KEYS,
  twoClusters,
  withAccount,
  withCertificates,
  withKeysToRotate,
  withKeyToShare,
  withPrimaryKeys,
  withSigningKeys,
  withSpareHsm,
  withTokens,
  withVaults,
} from './playbook-fixture.ts';

const IN_DOMAIN_1 = ['-i', 'domains=1'];

export interface PlaybookRun {
  /** Writes the devices file, and creates what the run needs. May return the arguments of the run. */
  readonly prepare: (fixture: PlaybookFixture) => unknown;
  /** Arguments of the run only. */
  readonly args?: readonly string[];
  /** Arguments of the run and of each resume. */
  readonly secrets?: readonly string[];
}

const role = (name: string): string => `arn:aws:iam::123456789012:role/${name}`;
export const COMMITTING = ['-i', 'manifest=files.csv'];
const WRAP_KEY = ['-i', 'wrap_key=env:WRAP_KEY'];

const SPARE = generateKeyPairSync('rsa', { modulusLength: 2048 }).publicKey;

const toAccount = ['--device', 'source=token', '--device', 'target=account'];

/** Further runs of playbooks that have a row in PLAYBOOK_RUNS, with other kinds of devices. */
export const RUNS_ON_KMS: Readonly<Record<string, PlaybookRun>> = {
  'replace-keys.yaml': {
    prepare: (fixture) => {
      withAccount(fixture, 'token', 'yubihsm');
      return fixture.fill('token', 2, 1);
    },
    args: toAccount,
  },
  'replace-signing-keys.yaml': {
    prepare: (fixture) => {
      withAccount(fixture, 'token', 'yubihsm');
      mkdirSync(join(fixture.dir, 'requests'), { mode: 0o700 });
      return makeToken(
        fixture,
        '{ do: token.generate-key, with: { type: ec, curve: P-256, label: payments-ec } }',
        '{ do: token.generate-key, with: { type: ec, curve: P-384, label: payments-other } }',
      );
    },
    args: [...toAccount, ...REQUESTING],
  },
};

const toVault = ['--device', 'source=token'];

function withTokenAndVault(fixture: PlaybookFixture): void {
  const device = (name: string, kind: string): string =>
    `  ${name}: { adapter: ${kind}, driver: simulated, state: state/${name} }\n`;
  fixture.write('devices.yaml', `devices:\n${device('token', 'yubihsm')}${device('target', 'vault')}`);
}

export const RUNS_ON_VAULT: Readonly<Record<string, PlaybookRun>> = {
  'replace-keys.yaml': {
    prepare: (fixture) => {
      withTokenAndVault(fixture);
      return fixture.fill('token', 2, 1);
    },
    args: toVault,
  },
  'replace-signing-keys.yaml': {
    prepare: (fixture) => {
      withTokenAndVault(fixture);
      mkdirSync(join(fixture.dir, 'requests'), { mode: 0o700 });
      return makeToken(fixture, '{ do: token.generate-key, with: { type: ec, curve: P-256, label: payments-ec } }');
    },
    args: [...toVault, ...REQUESTING],
  },
};

export const DELETING_WRAPPING_PAIR = [
  '--device',
  'holder=target',
  '-i',
  'label=transit',
  '-i',
  'id=c0ffee',
  '-i',
  'without_successor=true',
];

export async function withWrappingPair(fixture: PlaybookFixture): Promise<void> {
  fixture.devices = 'devices.pkcs11.yaml';
  const step =
    '{ do: target.generate-rsa-key-pair, with: { purpose: wrapping, label: transit, id: c0ffee, modulus-bits: 2048 } }';
  fixture.write('make.yaml', `keyferry: 1\nplaybook: make\ndevices: { target: pkcs11 }\nprepare: [${step}]\n`);
  await fixture.json('run', 'make.yaml', '--yes');
}

/** Two keys are enough: one can be in progress after the other has arrived. */
export const PLAYBOOK_RUNS: Readonly<Record<string, PlaybookRun>> = {
  'classic-to-cloudhsm.yaml': {
    prepare: (fixture) => {
      fixture.devices = 'devices.simulated.yaml';
      return fixture.fill('classic', 2, 0);
    },
  },
  'cluster-to-cluster.yaml': {
    prepare: (fixture) => {
      twoClusters(fixture);
      return fixture.fill('old', 2, 0);
    },
  },
  'cluster-to-cluster-plaintext.yaml': {
    prepare: (fixture) => {
      twoClusters(fixture);
      return fixture.fill('old', 2, 0);
    },
    args: ['--allow-plaintext'],
  },
  'hsm-to-hsm.yaml': {
    prepare: async (fixture) => {
      fixture.devices = 'devices.pkcs11.yaml';
      fixture.write('make-keys.yaml', SIGNING_KEYS.replace('cluster: cloudhsm', 'cluster: pkcs11'));
      await fixture.json('run', 'make-keys.yaml', '--yes', '--device', 'cluster=source');
    },
  },
  'to-hsm.yaml': {
    prepare: async (fixture) => {
      fixture.devices = 'devices.pkcs11.yaml';
      fixture.write('make-keys.yaml', SIGNING_KEYS.replace('cluster: cloudhsm', 'cluster: pkcs11'));
      await fixture.json('run', 'make-keys.yaml', '--yes', '--device', 'cluster=source');
    },
  },
  'to-kms.yaml': {
    prepare: async (fixture) => {
      withAccount(fixture, 'source', 'pkcs11');
      await fixture.fill('source', 1, 0);
      await fixture.json('simulator', 'fill', 'source', '--count', '1', '--type', 'ec-p256');
    },
    args: ['--device', 'target=account'],
  },
  'to-vault.yaml': {
    prepare: (fixture) => {
      withVaults(fixture, 'pkcs11');
      return fixture.fill('source', 2, 0);
    },
  },
  'vault-settings.yaml': { prepare: withWithdrawnVersions },
  'vault-to-vault.yaml': {
    prepare: async (fixture) => {
      withVaults(fixture, 'vault');
      // The first key has arrived, and has got two versions since. The second one is new, and has two versions.
      await fixture.fill('source', 1, 0);
      await fixture.json('run', 'vault-to-vault.yaml', '--yes');
      await fixture.fill('source', 1, 0);
      const [first = '', second = ''] = (await fixture.keys('source')).map(({ label }) => label);
      for (const label of [first, first, second]) await STORES.vault.change?.(join(fixture.dir, 'state/source'), label);
    },
  },
  'replace-keys.yaml': {
    prepare: (fixture) => {
      fixture.devices = 'devices.pkcs11.yaml';
      return fixture.fill('source', 2, 1);
    },
  },
  'replace-signing-keys.yaml': { prepare: withSigningKeys, args: REQUESTING },
  'store-certificates.yaml': { prepare: withCertificates, args: ['-i', 'files=certificates/*.pem'] },
  'retire-keys-1-stop-encrypting.yaml': { prepare: prepareRetirement },
  'retire-keys-2-stop-decrypting.yaml': { prepare: (fixture) => prepareRetirement(fixture, { stages: 1 }) },
  'retire-keys-3-destroy.yaml': {
    prepare: (fixture) => prepareRetirement(fixture, { stages: 2 }),
    args: ['-i', 'elsewhere=nothing'],
  },
  'hsm-to-cloud-package.yaml': {
    prepare: async (fixture) => {
      fixture.devices = 'devices.pkcs11.yaml';
      await fixture.fill('source', 2, 0);
      forCloudPackages(fixture);
    },
    args: PACKAGING,
  },
  'yubihsm-to-cloud-package.yaml': {
    prepare: async (fixture) => {
      fixture.devices = 'devices.yubihsm.yaml';
      await fixture.fill('token', 2, 0);
      forCloudPackages(fixture);
    },
    args: PACKAGING,
  },
  'classic-to-kms.yaml': {
    prepare: (fixture) => {
      withAccount(fixture, 'classic', 'luna-classic');
      return fixture.fill('classic', 2, 0);
    },
  },
  'cloudhsm-to-kms.yaml': {
    prepare: async (fixture) => {
      withAccount(fixture, 'cluster', 'cloudhsm');
      fixture.write('make-keys.yaml', SIGNING_KEYS);
      await fixture.json('run', 'make-keys.yaml', '--yes');
    },
  },
  'kms-reimport.yaml': {
    prepare: async (fixture) => {
      withAccount(fixture, 'cluster', 'cloudhsm');
      await fixture.fill('cluster', 2, 0);
      await fixture.json('run', 'cloudhsm-to-kms.yaml', '--yes', '-i', 'verify=functional');
      await accountKeys(fixture, 'DeleteImportedKeyMaterial');
    },
    args: ['-i', 'lost=expires'],
  },
  'kms-replicate.yaml': { prepare: withPrimaryKeys },
  'kms-rotate.yaml': { prepare: withKeysToRotate, args: ['-i', 'generation=2027'] },
  'yubihsm-to-kms.yaml': {
    prepare: async (fixture) => {
      withTokens(fixture);
      await makeToken(
        fixture,
        '{ do: token.generate-rsa-key-pair, with: { purpose: signing, label: payments-rsa, modulus-bits: 2048, extractable: true } }',
        '{ do: token.generate-ec-key-pair, with: { label: payments-ec, curve: P-256, extractable: true } }',
      );
    },
  },
  'reencrypt-data.yaml': { prepare: filesToReencrypt, args: REENCRYPTING },
  'rewrap-data-keys.yaml': { prepare: dataKeysToRewrap, args: REWRAPPING },
  'commit-data.yaml': {
    prepare: async (fixture) => {
      await filesToReencrypt(fixture);
      await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
    },
    args: COMMITTING,
  },
  'yubihsm-to-kms-symmetric.yaml': {
    prepare: async (fixture) => {
      withTokens(fixture);
      await makeToken(
        fixture,
        '{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-one, extractable: true } }',
        '{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-two, extractable: true } }',
      );
    },
    args: ['--allow-plaintext'],
  },
  'external-cmk.yaml': {
    prepare: withTokens,
    args: ['-i', `administrators=${role('admin')}`, '-i', `users=${role('ebs')}`, ...IN_DOMAIN_1, '--allow-plaintext'],
  },
  ...Object.fromEntries(
    HANDOVER.map(([playbook]) => [
      playbook,
      { prepare: (fixture) => prepareHandover(fixture, playbook) } satisfies PlaybookRun,
    ]),
  ),
  'hsm-backup.yaml': {
    prepare: async (fixture) => {
      withSpareHsm(fixture);
      fixture.write('backup/to.pem', SPARE.export({ type: 'spki', format: 'pem' }).toString());
      await fixture.fill('source', 2, 0);
    },
    args: ['-i', `fingerprint=${addressFingerprint(SPARE.export({ type: 'spki', format: 'der' }), 'hsm')}`],
  },
  'hsm-backup-trial.yaml': { prepare: backUpHsm, args: ['-i', 'name=spare'] },
  'hsm-restore.yaml': { prepare: backUpHsm, args: ['-i', 'name=spare'] },
  'copy-objects.yaml': { prepare: withLoneObjects, args: ['--allow-plaintext'] },
  'hsm-backup-objects.yaml': {
    prepare: async (fixture) => {
      await withLoneObjects(fixture);
      fixture.write('backup/to.pem', SPARE.export({ type: 'spki', format: 'pem' }).toString());
    },
    args: [
      '-i',
      `fingerprint=${addressFingerprint(SPARE.export({ type: 'spki', format: 'der' }), 'hsm')}`,
      '--allow-plaintext',
    ],
  },
  'hsm-restore-objects.yaml': { prepare: backUpObjects, args: RESTORING_OBJECTS },
  'yubihsm-backup.yaml': {
    prepare: async (fixture) => {
      withTokens(fixture);
      await backUp(fixture, { isRun: false });
    },
    args: ['-i', 'folder=backup'],
    secrets: WRAP_KEY,
  },
  'yubihsm-restore.yaml': {
    prepare: async (fixture) => {
      withTokens(fixture);
      await backUp(fixture);
    },
    args: ['-i', 'files=backup/*.wrapped'],
    secrets: WRAP_KEY,
  },
  'import-plaintext-key.yaml': {
    prepare: (fixture) => {
      fixture.devices = 'devices.simulated.yaml';
      mkdirSync(join(fixture.dir, 'keys'), { mode: 0o700 });
      for (const name of ['one', 'two']) fixture.write(`keys/${name}.key`, randomBytes(32));
    },
    args: ['-i', 'files=keys/*.key', '-i', 'after=shred', '--allow-plaintext'],
  },
  'delete-wrapping-key.yaml': { prepare: withWrappingPair, args: DELETING_WRAPPING_PAIR },
  'share-keys.yaml': { prepare: withKeyToShare, args: ['-i', 'user=crypto_user4'] },
  'split-wrap-roles.yaml': {
    prepare: (fixture) => {
      fixture.devices = 'devices.cluster.yaml';
    },
  },
  'quorum-delete-user.yaml': {
    prepare: prepareQuorumWithLeaver,
    args: ['-i', 'username=leaver', '-i', 'officers=quorum'],
  },
  'quorum-change-password.yaml': {
    prepare: prepareQuorumWithLeaver,
    args: ['-i', 'username=leaver', '-i', 'officers=quorum'],
    secrets: ['-i', 'password=env:NEW_PASSWORD'],
  },
  'quorum-create-user.yaml': {
    prepare: prepareQuorum,
    args: ['-i', 'username=auditor'],
    secrets: ['-i', 'password=env:NEW_PASSWORD'],
  },
};

/** These use the tool of the vendor, which needs several commands for one step. */
export const RUNS_ON_CLUSTER: typeof PLAYBOOK_RUNS = {
  'retire-keys-1-stop-encrypting.yaml': {
    prepare: withKeyToRetire,
    args: ['-i', 'prefix=old', '-i', 'without_successor=true'],
  },
  'import-plaintext-key.yaml': {
    prepare: (fixture) => {
      fixture.devices = 'devices.cluster.yaml';
      fixture.write('one.key', randomBytes(32));
    },
    args: ['-i', 'files=one.key', '-i', 'id=c0ffee', '-i', 'share_with=crypto_user4,crypto_user5', '--allow-plaintext'],
  },
};

/** A cluster of three HSMs as the device `source`, with a key that has six uses. */
export async function withKeyToRetire(fixture: PlaybookFixture): Promise<void> {
  const cluster = 'adapter: cloudhsm, driver: simulated, state: simulated/users-cluster, nodes: 3';
  const users = 'crypto-users: [crypto_user3, crypto_user4]';
  fixture.write(
    'devices.yaml',
    `devices:
  source: { ${cluster}, ${users}, user: crypto_user3 }
  guest: { ${cluster}, ${users}, user: crypto_user4 }
  target: { adapter: pkcs11, driver: simulated, state: simulated/target }
`,
  );
  const uses = 'encrypt: true, wrap: true, sign: true, decrypt: true, unwrap: true, verify: true';
  fixture.write(
    'make.yaml',
    `keyferry: 1
playbook: make
devices: { source: cloudhsm }
prepare:
  - id: old
    do: source.generate-key
    with: { type: aes, bits: 256, label: old, attributes: { ${uses} } }
  - do: source.share-key
    with: { key: "\${{ steps.old.key }}", username: crypto_user4 }
`,
  );
  await fixture.json('run', 'make.yaml', '--yes');
}

/** One successor keeps the id of its key, and the other one gets a free id. */
async function toYubiHsm(fixture: PlaybookFixture, generating: string): Promise<void> {
  const device = (role: string, adapter: string): string =>
    `  ${role}: { adapter: ${adapter}, driver: simulated, state: state/${role} }\n`;
  fixture.write(fixture.devices, `devices:\n${device('source', 'pkcs11')}${device('target', 'yubihsm')}`);
  const steps = ['0100', '010203'].map(
    (id) => `  - { do: source.${generating}, label: payments-${id}, id: "${id}" } }\n`,
  );
  fixture.write(
    'make-keys.yaml',
    `keyferry: 1\nplaybook: make-keys\ndevices: { source: pkcs11 }\nprepare:\n${steps.join('')}`,
  );
  await fixture.json('run', 'make-keys.yaml', '--yes');
  mkdirSync(join(fixture.dir, 'requests'), { mode: 0o700 });
}

const pairsToYubiHsm = (fixture: PlaybookFixture): Promise<void> =>
  toYubiHsm(fixture, 'generate-ec-key-pair, with: { curve: P-256');

export const RUNS_ON_YUBIHSM: typeof PLAYBOOK_RUNS = {
  'replace-keys.yaml': {
    prepare: (fixture) => toYubiHsm(fixture, 'generate-key, with: { type: aes, bits: 256'),
    args: IN_DOMAIN_1,
  },
  'replace-signing-keys.yaml': { prepare: pairsToYubiHsm, args: [...REQUESTING, ...IN_DOMAIN_1] },
  'store-certificates.yaml': {
    prepare: async (fixture) => {
      await pairsToYubiHsm(fixture);
      await fixture.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING, ...IN_DOMAIN_1);
      const authority = new CertificateAuthority(join(fixture.dir, 'authority'));
      fixture.write('answer.pem', authority.issue(join(fixture.dir, 'requests/payments-0100.csr')));
    },
    args: ['-i', 'files=answer.pem'],
  },
};

/** Two keys have moved between Vaults, and their owner has withdrawn their first versions since. */
export async function withWithdrawnVersions(fixture: Parameters<typeof withVaults>[0]): Promise<void> {
  withVaults(fixture, 'vault');
  const [state, names] = [join(fixture.dir, 'state/source'), ['orders', 'payments']];
  for (const name of names) createVaultKey(state, name, 2);
  await fixture.json('run', 'vault-to-vault.yaml', '--yes');
  for (const name of names) callVault(state, `${name}/config`, { min_decryption_version: 2 });
}
