/** The runs with which every-action.long.test.ts calls each action that changes a device or a file. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { STORES } from '../sequences/stores.ts';
import { CertificateAuthority } from '../support/migration/certificate-authority.ts';
import { ref, set, type WrittenStep } from '../support/playbooks/own-move.ts';
import {
  makeToken,
  type PlaybookFixture,
  REQUESTING,
  withKeysToRotate,
  withKeyToShare,
  withTokens,
  withVaults,
} from '../support/playbooks/playbook-fixture.ts';
import {
  PLAYBOOK_RUNS,
  type PlaybookRun,
  RUNS_ON_CLUSTER,
  RUNS_ON_KMS,
  RUNS_ON_VAULT,
  RUNS_ON_YUBIHSM,
  withKeyToRetire,
} from '../support/playbooks/playbook-runs.ts';

export interface ActionRow extends PlaybookRun {
  readonly playbook: string;
  /** The run or its rollback must call these actions, each as `ADAPTER.ACTION`. */
  readonly actions: readonly string[];
}

type Prepare = (fixture: PlaybookFixture) => unknown;

/** `of('kms', 'create-key point-alias')` names two actions. */
const of = (adapter: string, names: string): readonly string[] => names.split(' ').map((name) => `${adapter}.${name}`);

function shipped(name: string, actions: readonly string[], runs = PLAYBOOK_RUNS): ActionRow {
  const run = runs[`${name}.yaml`];
  if (run === undefined) throw new Error(`no run of ${name}`);
  return { ...run, playbook: `${name}.yaml`, actions };
}

const writePlaybook = (fixture: PlaybookFixture, name: string, fields: object): void =>
  fixture.write(name, stringify({ keyferry: 1, playbook: 'own', ...fields }));

function own(actions: readonly string[], prepare: Prepare, fields: object, args: readonly string[] = []): ActionRow {
  const prepareAll = async (fixture: PlaybookFixture): Promise<void> => {
    await prepare(fixture);
    writePlaybook(fixture, 'own.yaml', fields);
  };
  return { playbook: 'own.yaml', actions, prepare: prepareAll, args };
}

const step = (id: string, action: string, args: object = {}, more: object = {}): WrittenStep => ({
  id,
  do: action,
  with: args,
  ...more,
});

const onKey = (action: string, args: object = {}): WrittenStep => ({ do: action, with: { key: ref('key'), ...args } });

/** A playbook with these steps for each key of one device. */
const forKeys = (role: string, adapter: string, each: readonly WrittenStep[], where = 'key.class == "secret"') => ({
  devices: { [role]: adapter },
  inputs: { without_successor: { type: 'boolean', default: true } },
  keys: { from: role, where },
  each,
});

const once = (role: string, adapter: string, prepare: readonly WrittenStep[]) => ({
  devices: { [role]: adapter },
  prepare,
});

const withTwoTokens: Prepare = (fixture) => {
  fixture.devices = 'devices.pkcs11.yaml';
  return fixture.fill('source', 2, 0);
};

async function withCertifiedPair(fixture: PlaybookFixture): Promise<void> {
  fixture.devices = 'devices.pkcs11.yaml';
  const pair = step('pair', 'source.generate-ec-key-pair', { curve: 'P-256', label: 'payments-ec', extractable: true });
  const request = { key: ref('steps.pair.private_key'), path: 'ec.csr', subject: 'CN=ec' };
  writePlaybook(
    fixture,
    'make.yaml',
    once('source', 'pkcs11', [pair, step('csr', 'source.request-certificate', request)]),
  );
  await fixture.json('run', 'make.yaml', '--yes');
  fixture.write('ec.pem', new CertificateAuthority(join(fixture.dir, 'authority')).issue(join(fixture.dir, 'ec.csr')));
  await fixture.json('run', 'store-certificates.yaml', '--yes', '--device', 'target=source', '-i', 'files=ec.pem');
}

const withKmsKeys: Prepare = async (fixture) => {
  await PLAYBOOK_RUNS['classic-to-kms.yaml']?.prepare(fixture);
  await fixture.json('run', 'classic-to-kms.yaml', '--yes');
};

const IS_IMPORTED = 'key.label.startsWith("payments-")';

async function withYubiHsmKey(fixture: PlaybookFixture): Promise<void> {
  withTokens(fixture);
  await makeToken(
    fixture,
    '{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-1, extractable: true } }',
  );
}

function withKeyFile(fixture: PlaybookFixture): void {
  STORES.keystore.generate?.(join(fixture.dir, 'old'), 'payments-ec', { id: '01', type: 'ec', isExportable: true });
  fixture.write('devices.yaml', stringify({ devices: { old: STORES.keystore.settings('old') } }));
}

function withOfficer(fixture: PlaybookFixture): void {
  fixture.devices = 'devices.cluster.yaml';
  mkdirSync(join(fixture.dir, 'quorum'), { mode: 0o700 });
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  fixture.write('quorum/officer1.key', privateKey.export({ format: 'pem', type: 'pkcs8' }));
  fixture.write('quorum/officer1.pem', publicKey.export({ format: 'pem', type: 'spki' }));
}

const generating = (role: string): readonly WrittenStep[] => [
  step('secret', `${role}.generate-key`, { type: 'aes', bits: 256, label: 'new-aes' }),
  step('rsa', `${role}.generate-rsa-key-pair`, { purpose: 'signing', label: 'new-rsa' }),
  step('ec', `${role}.generate-ec-key-pair`, { curve: 'P-256', label: 'new-ec' }),
];

/** Only a migration can accept keys that are not disabled. */
const withConsent =
  (prepare: Prepare, from: string, to: string): Prepare =>
  async (fixture) => {
    await prepare(fixture);
    fixture.write(
      'migration.yaml',
      stringify({ keyferry: 1, migration: 'old-to-new', from, to, 'without-switch-off': true }),
    );
  };

const deleting = (role: string, keys: readonly string[]): readonly WrittenStep[] =>
  keys.map((key) => ({ do: `${role}.delete-key`, with: { key: ref(`steps.${key}`) } }));

const STATEMENT = { statement: 'no application uses it, says the owner' };

/** Each attribute with a value that a filled key does not have. */
const ATTRIBUTES = { decrypt: false, derive: true, extractable: false, 'wrap-with-trusted': true, id: 'c0ffee' };

const PKCS11: readonly ActionRow[] = [
  shipped('hsm-to-hsm', [
    ...of('pkcs11', 'generate-key generate-rsa-key-pair generate-ec-key-pair import-public-key'),
    ...of('pkcs11', 'unwrap-key import-public-half delete-key'),
  ]),
  { ...shipped('hsm-to-hsm', of('pkcs11', 'import-certificates delete-certificates')), prepare: withCertifiedPair },
  shipped('replace-keys', of('pkcs11', 'generate-successor')),
  shipped('replace-signing-keys', of('pkcs11', 'generate-successor-pair request-certificate write-public-key')),
  shipped('store-certificates', of('pkcs11', 'store-certificate')),
  shipped('retire-keys-1-stop-encrypting', of('pkcs11', 'stop-encrypting restore-usage')),
  shipped('retire-keys-2-stop-decrypting', of('pkcs11', 'stop-decrypting')),
  shipped('retire-keys-3-destroy', of('pkcs11', 'delete-key')),
  shipped('cluster-to-cluster-plaintext', of('pkcs11', 'import-key')),
  shipped('copy-objects', of('pkcs11', 'import-object delete-object')),
  shipped('hsm-restore', of('pkcs11', 'mark-backup-pair')),
  own(
    of('pkcs11', 'record-unused withdraw-unused'),
    withConsent(withTwoTokens, 'source', 'target'),
    forKeys('source', 'pkcs11', [onKey('source.record-unused', STATEMENT)]),
  ),
  ...Object.entries({ ...ATTRIBUTES, label: 'renamed' }).map(([name, value]) =>
    own(
      of('pkcs11', 'set-attribute'),
      withTwoTokens,
      forKeys('source', 'pkcs11', [set(name, value)], 'key.label == "payments-0001"'),
    ),
  ),
];

const CLOUDHSM: readonly ActionRow[] = [
  shipped('share-keys', of('cloudhsm', 'share-key')),
  shipped('retire-keys-1-stop-encrypting', of('cloudhsm', 'stop-encrypting restore-usage'), RUNS_ON_CLUSTER),
  shipped('quorum-create-user', of('cloudhsm', 'get-quorum-token approve-quorum-token create-user')),
  shipped('quorum-change-password', of('cloudhsm', 'change-password')),
  shipped('quorum-delete-user', of('cloudhsm', 'delete-user')),
  own(
    of('cloudhsm', 'stop-decrypting'),
    async (fixture) => {
      await withKeyToRetire(fixture);
      writePlaybook(fixture, 'first.yaml', forKeys('source', 'cloudhsm', [onKey('source.stop-encrypting')]));
      await fixture.json('run', 'first.yaml', '--yes');
    },
    forKeys('source', 'cloudhsm', [onKey('source.stop-decrypting')]),
  ),
  ...[set('decrypt', false), set('label', 'renamed'), set('destroyable', false)].map((change) =>
    own(of('cloudhsm', 'set-attribute'), withKeyToRetire, forKeys('source', 'cloudhsm', [change])),
  ),
  own(
    of('cloudhsm', 'unshare-key'),
    withKeyToRetire,
    forKeys('source', 'cloudhsm', [onKey('source.unshare-key', { username: 'crypto_user4' })]),
  ),
  own(
    of('cloudhsm', 'sync-repair'),
    withKeyToShare,
    once('cluster', 'cloudhsm', [step('repair', 'cluster.sync-repair')]),
  ),
  own(
    of('cloudhsm', 'register-quorum-key'),
    withOfficer,
    once('cluster', 'cloudhsm', [
      step('token', 'cluster.get-quorum-token', { service: 'registration', file: 'quorum/officer1.registration' }),
      step('approved', 'cluster.approve-quorum-token', {
        service: 'registration',
        token: ref('steps.token.token'),
        officers: { officer1: 'quorum/officer1.pem' },
      }),
      step('key', 'cluster.register-quorum-key', {
        'public-key': 'quorum/officer1.pem',
        token: ref('steps.approved.approval'),
      }),
    ]),
  ),
  own(
    of('cloudhsm', 'set-quorum-value'),
    (fixture) => PLAYBOOK_RUNS['quorum-create-user.yaml']?.prepare(fixture),
    once('cluster', 'cloudhsm', [step('value', 'cluster.set-quorum-value', { service: 'quorum', value: 2 })]),
  ),
];

const KMS: readonly ActionRow[] = [
  shipped('classic-to-kms', [
    ...of('kms', 'create-key import-key-material refuse-other-material confirm-material'),
    ...of('kms', 'point-alias restore-alias schedule-deletion'),
  ]),
  shipped('kms-reimport', of('kms', 'import-key-material')),
  shipped('kms-replicate', of('kms', 'replicate-key')),
  shipped('kms-rotate', [
    ...of('kms', 'import-new-material import-into-replicas rotate-key'),
    'pkcs11.generate-material',
  ]),
  shipped('external-cmk', [
    ...of('kms', 'import-clear-material confirm-clear-material check-envelope-use'),
    ...of('yubihsm', 'put-symmetric-key read-log'),
  ]),
  shipped('replace-keys', of('kms', 'generate-successor'), RUNS_ON_KMS),
  shipped(
    'replace-signing-keys',
    of('kms', 'generate-successor-pair request-certificate write-public-key'),
    RUNS_ON_KMS,
  ),
  // A rollback keeps a successor with its aliases, so the heir is no result of an item.
  own(of('kms', 'inherit-settings restore-aliases'), withKmsKeys, {
    ...forKeys(
      'account',
      'kms',
      [step('settings', 'account.inherit-settings', { key: ref('steps.heir.key'), like: ref('key'), replace: true })],
      IS_IMPORTED,
    ),
    prepare: [step('heir', 'account.create-key', { spec: 'SYMMETRIC_DEFAULT' })],
  }),
  ...['disable-key', 'enable-key', 'delete-imported-material'].map((action) =>
    own(of('kms', action), withKmsKeys, forKeys('account', 'kms', [onKey(`account.${action}`)], IS_IMPORTED)),
  ),
  own(
    of('kms', 'create-alias'),
    withKmsKeys,
    forKeys(
      'account',
      'kms',
      [onKey('account.create-alias', { alias: `alias/more/${ref('key.label')}` })],
      IS_IMPORTED,
    ),
  ),
  own(
    of('kms', 'delete-alias'),
    withKmsKeys,
    once('account', 'kms', [step('gone', 'account.delete-alias', { alias: 'alias/keyferry/payments-0001' })]),
  ),
  own(of('kms', 'delete-new-material'), withKeysToRotate, {
    ...forKeys('account', 'kms', [], 'key.label == "payments-single-0001"'),
    devices: { account: 'kms', cluster: 'cloudhsm' },
    each: [
      step('next', 'cluster.generate-material', { like: ref('key'), label: 'next' }),
      step('asked', 'account.get-import-parameters', {
        key: ref('key'),
        like: ref('key'),
        mechanism: 'rsa-oaep-sha256',
        'wrapping-key-spec': 'RSA_2048',
      }),
      step('wrapper', 'cluster.import-public-key', {
        'public-key': ref('steps.asked.public_key'),
        label: 'import',
        purpose: 'wrapping',
      }),
      step('wrapped', 'cluster.wrap-key', {
        key: ref('steps.next.key'),
        'wrapping-key': ref('steps.wrapper.key'),
        mechanism: 'rsa-oaep-sha256',
      }),
      onKey('account.import-new-material', {
        like: ref('steps.next.key'),
        'wrapped-key': ref('steps.wrapped.data'),
        parameters: ref('steps.asked.parameters'),
      }),
    ],
    'after-each': [step('cleaned', 'cluster.delete-key', { key: ref('steps.wrapper.key') })],
  }),
];

const toSpare = (arriving: readonly WrittenStep[]) => ({
  ...forKeys('token', 'yubihsm', arriving, IS_IMPORTED),
  devices: { token: 'yubihsm', spare: 'yubihsm' },
  prepare: [
    step('pair', 'spare.generate-rsa-key-pair', { purpose: 'wrapping', label: 'transit', 'modulus-bits': 2048 }),
    step('public', 'spare.export-public-key', { key: ref('steps.pair.public_key') }),
    step('wrapper', 'token.import-public-key', {
      'public-key': ref('steps.public.pem'),
      label: 'transit',
      purpose: 'wrapping',
    }),
  ],
  finally: [
    step('one', 'token.delete-key', { key: ref('steps.wrapper.key') }),
    step('other', 'spare.delete-key', { key: ref('steps.pair.private_key') }),
  ],
});

const ARRIVING = {
  'wrapped-key': ref('steps.wrapped.data'),
  'unwrapping-key': ref('steps.pair.private_key'),
  like: ref('key'),
};
const WRAPPING = { key: ref('key'), 'wrapping-key': ref('steps.wrapper.key'), mechanism: 'rsa-aes-kwp-sha256' };
const PLAINTEXT = { exposes: 'plaintext' };

const YUBIHSM: readonly ActionRow[] = [
  shipped('yubihsm-to-kms', of('yubihsm', 'attest put-public-wrap-key delete-key')),
  shipped('yubihsm-restore', of('yubihsm', 'put-wrap-key import-wrapped')),
  shipped('replace-keys', of('yubihsm', 'generate-successor'), RUNS_ON_YUBIHSM),
  shipped(
    'replace-signing-keys',
    of('yubihsm', 'generate-successor-pair request-certificate write-public-key'),
    RUNS_ON_YUBIHSM,
  ),
  shipped('store-certificates', of('yubihsm', 'store-certificate'), RUNS_ON_YUBIHSM),
  own(
    of('yubihsm', 'generate-key generate-rsa-key-pair generate-ec-key-pair'),
    withTokens,
    once('token', 'yubihsm', generating('token')),
  ),
  own(
    of('yubihsm', 'import-public-key unwrap-key'),
    withYubiHsmKey,
    toSpare([step('wrapped', 'token.wrap-key', WRAPPING), step('copy', 'spare.unwrap-key', ARRIVING)]),
  ),
  own(
    of('yubihsm', 'import-rsa-wrapped'),
    withYubiHsmKey,
    toSpare([
      step('wrapped', 'token.export-rsa-wrapped', { ...WRAPPING, as: 'object' }),
      step('copy', 'spare.import-rsa-wrapped', ARRIVING),
    ]),
  ),
  own(
    of('yubihsm', 'import-key put-opaque delete-object'),
    withTokens,
    {
      ...once('token', 'yubihsm', [
        step('random', 'token.get-random', { bytes: 32 }, PLAINTEXT),
        step(
          'key',
          'token.import-key',
          { material: ref('steps.random.material'), type: 'aes', label: 'imported', domains: '1' },
          PLAINTEXT,
        ),
        step('pair', 'token.generate-ec-key-pair', { curve: 'P-256', label: 'pair' }),
        step('public', 'token.export-public-key', { key: ref('steps.pair.public_key') }),
        step('opaque', 'token.put-opaque', { data: ref('steps.public.pem'), label: 'opaque' }),
      ]),
      finally: [step('gone', 'token.delete-object', { object: ref('steps.opaque.object') })],
    },
    ['--allow-plaintext'],
  ),
  own(
    of('yubihsm', 'acknowledge-log'),
    withYubiHsmKey,
    once('token', 'yubihsm', [
      step('log', 'token.read-log'),
      step('free', 'token.acknowledge-log', { number: ref('steps.log.last_number') }),
    ]),
  ),
  own(
    of('yubihsm', 'record-unused withdraw-unused'),
    withConsent(withYubiHsmKey, 'token', 'spare'),
    forKeys('token', 'yubihsm', [onKey('token.record-unused', STATEMENT)], IS_IMPORTED),
  ),
  own(
    of('yubihsm', 'import-certificates'),
    async (fixture) => {
      await RUNS_ON_YUBIHSM['store-certificates.yaml']?.prepare(fixture);
      await fixture.json('run', 'store-certificates.yaml', '--yes', '-i', 'files=answer.pem');
      const device = (state: string) => ({ adapter: 'yubihsm', driver: 'simulated', state: `state/${state}` });
      fixture.write(fixture.devices, stringify({ devices: { token: device('target'), spare: device('spare') } }));
    },
    {
      ...forKeys(
        'token',
        'yubihsm',
        [
          step('chain', 'token.export-certificates', { key: ref('key') }),
          step('stored', 'spare.import-certificates', { certificates: ref('steps.chain.data'), like: ref('key') }),
        ],
        'key.label == "payments-0100" && key.class == "private"',
      ),
      devices: { token: 'yubihsm', spare: 'yubihsm' },
    },
  ),
];

const VAULT: readonly ActionRow[] = [
  shipped('to-vault', of('vault', 'unwrap-key delete-key')),
  shipped('vault-to-vault', of('vault', 'import-public-key import-versions add-versions delete-versions')),
  shipped('vault-settings', of('vault', 'copy-settings')),
  shipped('replace-keys', of('vault', 'generate-successor'), RUNS_ON_VAULT),
  shipped(
    'replace-signing-keys',
    of('vault', 'generate-successor-pair request-certificate write-public-key'),
    RUNS_ON_VAULT,
  ),
  own(
    of('vault', 'generate-key generate-rsa-key-pair generate-ec-key-pair'),
    (fixture) => withVaults(fixture, 'pkcs11'),
    {
      ...once('target', 'vault', generating('target')),
      finally: deleting('target', [
        'secret.key',
        'rsa.private_key',
        'rsa.public_key',
        'ec.private_key',
        'ec.public_key',
      ]),
    },
  ),
  {
    ...shipped('store-certificates', of('vault', 'store-certificate')),
    args: ['-i', 'files=answer.pem'],
    async prepare(fixture) {
      await RUNS_ON_VAULT['replace-signing-keys.yaml']?.prepare(fixture);
      await fixture.json('run', 'replace-signing-keys.yaml', '--yes', '--device', 'source=token', ...REQUESTING);
      const authority = new CertificateAuthority(join(fixture.dir, 'authority'));
      fixture.write('answer.pem', authority.issue(join(fixture.dir, 'requests/payments-ec.csr')));
    },
  },
  {
    ...shipped('to-vault', of('vault', 'set-certificates')),
    async prepare(fixture) {
      await withCertifiedPair(fixture);
      const source = { adapter: 'pkcs11', driver: 'simulated', state: 'simulated/source' };
      const target = { adapter: 'vault', driver: 'simulated', state: 'state/target' };
      fixture.write(fixture.devices, stringify({ devices: { source, target } }));
    },
  },
];

const FOLDERS_AND_FILES: readonly ActionRow[] = [
  shipped('handover-1-open', of('file', 'write')),
  shipped('handover-2-pack', of('parcel', 'put-key remove-key write-list')),
  shipped('handover-3-unpack', of('parcel', 'confirm-key withdraw-receipt')),
  shipped('handover-6-ask', of('parcel', 'ask')),
  shipped('handover-7-answer', of('parcel', 'confirm-key')),
  shipped('hsm-backup-objects', of('parcel', 'put-object remove-object write-readme')),
  shipped('hsm-to-cloud-package', of('file', 'write-package')),
  shipped('reencrypt-data', of('file', 'reencrypt discard')),
  shipped('rewrap-data-keys', of('file', 'write-data-key rewrap-in-clear')),
  shipped('commit-data', of('file', 'commit restore write-manifest')),
  shipped('import-plaintext-key', of('file', 'shred')),
  {
    ...shipped('import-plaintext-key', of('file', 'mark')),
    args: ['-i', 'files=keys/*.key', '-i', 'after=mark', '--allow-plaintext'],
  },
  own(
    of('file', 'write-plaintext'),
    withYubiHsmKey,
    forKeys(
      'token',
      'yubihsm',
      [
        { id: 'clear', ...onKey('token.export-key'), ...PLAINTEXT },
        step('file', 'file.write-plaintext', { path: 'clear.key', data: ref('steps.clear.material') }, PLAINTEXT),
      ],
      IS_IMPORTED,
    ),
    ['--allow-plaintext'],
  ),
  // A key file holds such keys only in memory, for a canary.
  own(
    of('keystore', 'generate-key generate-rsa-key-pair generate-ec-key-pair import-public-key delete-key'),
    withKeyFile,
    {
      ...once('old', 'keystore', [
        ...generating('old'),
        step('public', 'old.export-public-key', { key: ref('steps.rsa.public_key') }),
        step('wrapper', 'old.import-public-key', {
          'public-key': ref('steps.public.pem'),
          label: 'w',
          purpose: 'wrapping',
        }),
      ]),
      finally: deleting('old', ['secret.key', 'wrapper.key', 'rsa.private_key', 'ec.private_key']),
    },
  ),
];

export const ACTION_ROWS: readonly ActionRow[] = [
  ...PKCS11,
  ...CLOUDHSM,
  ...KMS,
  ...YUBIHSM,
  ...VAULT,
  ...FOLDERS_AND_FILES,
];
