/** Situations in which one need is open, each with the kinds of questions that must refuse or warn because of it. */

import { appendFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { CKM, CKO, CKU } from '../../src/adapters/pkcs11/module/constants.ts';
import type { NeedName } from '../../src/gate/needs.ts';
import type { QuestionKind } from '../../src/gate/questions.ts';
import { GENERIC_PERSONALITY } from '../../src/simulators/pkcs11/personality.ts';
import { deleteFromHsm, inHsm } from '../sequences/device-keys.ts';
import { encryptFile, HEADING, LISTED, MANIFEST, OLD_KEY, withListedFiles } from '../support/files/listed-data.ts';
import { withHmacKeys } from '../support/kms/hmac-keys.ts';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated, trusting } from '../support/migration/migration-fixture.ts';
import { generateSecret, onToken } from '../support/pkcs11/application-keys.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { createVaultKey } from '../support/vault/simulated-vault.ts';
import {
  aSigner,
  asApplication,
  prepareYubiHsm,
  SIGNER_ID,
  sign,
  UNUSED,
  WITHOUT_SWITCH_OFF,
} from '../support/yubihsm/working-keys.ts';
import { objectedElsewhere } from './objected-elsewhere.ts';
import type { Subject } from './open-gate.ts';

export interface OpenNeed extends Partial<Pick<Subject, 'arrival' | 'laterLosses' | 'unused'>> {
  readonly need: NeedName;
  readonly name: string;
  readonly prepare: () => Promise<MigrationFixture>;
  /** Happens after the old key has been read for the question. */
  readonly spoil?: (fixture: MigrationFixture) => unknown;
  readonly says: RegExp;
  readonly blocks: readonly QuestionKind[];
  readonly warns?: readonly QuestionKind[];
}

const CLAIMED = ['check', 'retire', 'switch-off', 'destroy'] as const;
const BARE = ['bare-switch-off'] as const;
const PLANNED = ['planned-switch-off', 'planned-destroy'] as const;
const SIGNER = { type: 'ec-p256', isExportable: false };

const stateOf = ({ dir }: MigrationFixture, device: string): string => join(dir, 'simulated', device);

async function oneKey(kind = {}, target = simulated('target', 'pkcs11')): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target + simulated('spare', 'pkcs11'));
  await fixture.fill('archive-', 1, kind);
  return fixture;
}

async function migrated(code: number, unmoved = oneKey(), lines?: string): Promise<MigrationFixture> {
  const fixture = await unmoved;
  if (lines !== undefined) fixture.describe(lines);
  await fixture.migrate(code);
  return fixture;
}

/** Only the security officer can mark a key as trusted, and sees no private object. */
async function trustedBy(fixture: MigrationFixture, CLASS: number): Promise<MigrationFixture> {
  await onToken(fixture, 'source', async ({ module, session }) => {
    module.C_Logout(session);
    module.C_Login(session, CKU.SO, GENERIC_PERSONALITY.tokens[0]?.officerPin ?? '');
    const [key = 0n] = await module.findObjects(session, template({ CLASS }));
    await module.C_SetAttributeValue(session, key, template({ TRUSTED: true }));
  });
  return fixture;
}

const trustedPair = async () => trustedBy(await migrated(0, oneKey({ type: 'ec-p256' })), CKO.PUBLIC_KEY);

async function trustedSecret(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(['source', 'target', 'spare'].map((name) => simulated(name, 'pkcs11')).join(''));
  await generateSecret(fixture, 'wrapper', { attributes: { PRIVATE: false } });
  await fixture.migrate(0);
  return trustedBy(fixture, CKO.SECRET_KEY);
}

async function converted(unmoved = withListedFiles()): Promise<MigrationFixture> {
  const fixture = await unmoved;
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  return fixture;
}

/** One command must move the key and convert its file. */
async function movableKeyWithFile(): Promise<MigrationFixture> {
  const fixture = await oneKey();
  fixture.write(MANIFEST, HEADING + encryptFile(fixture, 'a.bin'));
  fixture.describe(LISTED);
  return fixture;
}

async function listFileOfOtherKey(fixture: MigrationFixture): Promise<void> {
  await fixture.fill('other-', 1);
  appendFileSync(join(fixture.dir, MANIFEST), encryptFile(fixture, 'c.bin', 'other-0001'));
}

async function pairOfBackup(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  mkdirSync(join(fixture.dir, 'backup'), { mode: 0o700 });
  const inputs = ['name=spare', 'folder=backup', 'purpose=backup'].flatMap((input) => ['-i', input]);
  await fixture.json(0, 'run', 'handover-1-open', '--device', 'target=source', ...inputs, '--yes');
  return fixture;
}

async function certifiedSigner(): Promise<MigrationFixture> {
  const fixture = await migrated(4, oneKey(SIGNER));
  fixture.certify();
  await fixture.migrate(4);
  return fixture;
}

async function addNamesake(fixture: MigrationFixture): Promise<void> {
  const { keys } = await fixture.json<{ keys: { id: string }[] }>(0, 'keys', 'target');
  const name = { LABEL: OLD_KEY, ID: Buffer.from(keys[0]?.id ?? '', 'hex') };
  const attributes = template({ ...name, TOKEN: true, VALUE_LEN: 32, ENCRYPT: true, DECRYPT: true });
  await inHsm(stateOf(fixture, 'target'), ({ module, session }) =>
    module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, attributes),
  );
}

async function statedOnYubiHsm(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));
  await prepareYubiHsm(fixture, [aSigner('archive', SIGNER_ID)]);
  fixture.describe(WITHOUT_SWITCH_OFF);
  await fixture.migrate(0);
  await fixture.retire(0, 2);
  return fixture;
}

async function rotatingInVault(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'vault') + simulated('target', 'vault'));
  createVaultKey(stateOf(fixture, 'source'), OLD_KEY, 1, { type: 'hmac', key_size: 32, auto_rotate_period: 3600 });
  await fixture.migrate(4);
  return fixture;
}

export const OPEN_NEEDS: readonly OpenNeed[] = [
  {
    need: 'backups',
    name: 'the pair opens a backup',
    prepare: pairOfBackup,
    says: /nobody can open it without this key pair/,
    blocks: ['check', 'destroy', 'public-key'],
  },
  {
    need: 'tied-keys',
    name: 'only a trusted key may wrap a key that has not moved',
    prepare: trustedPair,
    spoil: (fixture) => generateSecret(fixture, 'tied', { attributes: { WRAP_WITH_TRUSTED: true } }),
    says: /only such a key can export tied/,
    blocks: ['public-key'],
  },
  {
    need: 'tied-keys',
    name: 'that trusted key is a secret key',
    prepare: trustedSecret,
    spoil: (fixture) => generateSecret(fixture, 'tied', { attributes: { WRAP_WITH_TRUSTED: true } }),
    says: /only such a key can export tied/,
    blocks: ['destroy'],
  },
  {
    need: 'records',
    name: 'the ledger has a record of an unknown kind',
    prepare: converted,
    spoil: (fixture) => fixture.write('.keyferry/ledger/hold-0123456789abcdef.jsonl', '{"format":1}\n'),
    says: /a kind of record that this keyferry does not know/,
    blocks: [...CLAIMED, ...BARE, ...PLANNED, 'rollback', 'file-rollback'],
  },
  {
    need: 'escrow',
    name: 'the escrow device is empty',
    prepare: () => migrated(0),
    spoil: (fixture) => fixture.describe('escrow: spare'),
    says: /spare has no exportable copy/,
    blocks: CLAIMED,
  },
  {
    need: 'material',
    name: 'AWS KMS has the only copy',
    prepare: () => migrated(4, oneKey({}, simulated('target', 'kms', `, quotas: ${JSON.stringify(NO_QUOTAS)}`))),
    spoil: (fixture) =>
      fixture.describe('inputs: { elsewhere: "none, says Operations", allow_lost: "sign,verify,wrap,unwrap" }'),
    arrival: 'service-copy',
    says: /may need it again/,
    blocks: [...CLAIMED, ...BARE, ...PLANNED],
  },
  {
    need: 'kms-key',
    name: 'its row names another KMS key than its successor',
    prepare: () => migrated(4, withHmacKeys([{ label: OLD_KEY, bytes: 32, isExportable: false }])),
    spoil(fixture) {
      fixture.write('keys.csv', `label,kms-key\n${OLD_KEY},alias/prepared\n`);
      fixture.describe('keys: keys.csv\ninputs: { elsewhere: "none, says Operations" }');
    },
    arrival: 'successor',
    says: /but its kms-key is alias\/prepared/,
    blocks: CLAIMED,
  },
  {
    need: 'kms-usage',
    name: 'its row asks for another usage than its successor in AWS KMS has',
    prepare: () => migrated(4, withHmacKeys([{ label: OLD_KEY, bytes: 32, isExportable: false }])),
    spoil(fixture) {
      fixture.write('keys.csv', `label,kms-usage\n${OLD_KEY},ENCRYPT_DECRYPT\n`);
      fixture.describe('keys: keys.csv\ninputs: { elsewhere: "none, says Operations" }');
    },
    arrival: 'successor',
    says: /has the usage GENERATE_VERIFY_MAC, but its kms-usage is ENCRYPT_DECRYPT/,
    blocks: CLAIMED,
  },
  {
    need: 'hash',
    name: 'nobody has named the hash of its successor in AWS KMS',
    prepare: () => migrated(4, withHmacKeys([{ label: OLD_KEY, bytes: 64, isExportable: false }])),
    arrival: 'successor',
    says: /computes only HMACs with SHA-512, and nobody has confirmed/,
    blocks: CLAIMED,
  },
  {
    need: 'key',
    name: 'the key has no copy',
    prepare: oneKey,
    says: /no key on target has its material/,
    blocks: CLAIMED,
    warns: BARE,
  },
  {
    need: 'key',
    name: 'a later step destroys the copy',
    prepare: oneKey,
    laterLosses: ['target'],
    says: /also takes keys away from target/,
    blocks: PLANNED,
  },
  {
    need: 'key',
    name: 'the source of a copy is deleted',
    prepare: () => migrated(0),
    spoil: (fixture) => deleteFromHsm(stateOf(fixture, 'source'), OLD_KEY),
    says: /its source key no longer exists/,
    blocks: ['rollback', 'clean-up'],
  },
  {
    need: 'uses',
    name: 'the copy in Vault cannot wrap',
    prepare: () =>
      migrated(4, oneKey({}, simulated('target', 'vault')), 'inputs: { elsewhere: "none, says Operations" }'),
    says: /its copy on target cannot .*wrap/,
    blocks: CLAIMED,
    warns: BARE,
  },
  {
    need: 'uses',
    name: 'the source of a copy no longer encrypts',
    prepare: () => migrated(0),
    spoil: (fixture) => fixture.retire(0, 1),
    says: /its source key can no longer encrypt/,
    blocks: ['rollback', 'clean-up'],
  },
  {
    need: 'certificates',
    name: 'the successor has no certificate',
    prepare: () => migrated(4, oneKey(SIGNER), trusting(OLD_KEY)),
    says: /has no certificate yet/,
    blocks: CLAIMED,
    warns: BARE,
  },
  {
    need: 'files',
    name: 'a listed file is not converted',
    prepare: () => migrated(4, withListedFiles()),
    arrival: 'successor',
    says: /a\.bin still needs it/,
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
  },
  {
    need: 'files',
    name: 'the successor of converted files is lost',
    prepare: converted,
    spoil: (fixture) => deleteFromHsm(stateOf(fixture, 'target'), OLD_KEY),
    says: /encrypted with it; restore that key/,
    blocks: [...CLAIMED, ...BARE],
  },
  {
    need: 'files',
    name: 'a file is under the copy',
    prepare: () => converted(movableKeyWithFile()),
    says: /is encrypted with the copy/,
    blocks: ['rollback'],
  },
  {
    need: 'files',
    name: 'the key of the old file is deleted',
    prepare: converted,
    spoil: (fixture) => deleteFromHsm(stateOf(fixture, 'source'), OLD_KEY),
    says: /nobody could read the old file/,
    blocks: ['file-rollback'],
  },
  {
    need: 'objections',
    name: 'the check of another computer has found a file',
    prepare: objectedElsewhere,
    arrival: 'successor',
    says: /objects \(.*a\.bin/,
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
  },
  {
    need: 'untried-files',
    name: 'the file of another key is not converted',
    prepare: converted,
    spoil: listFileOfOtherKey,
    arrival: 'successor',
    says: /c\.bin may need it/,
    blocks: ['check', 'destroy', 'planned-destroy'],
  },
  {
    need: 'old-versions',
    name: 'nobody accepts a conversion without a digest',
    prepare: converted,
    spoil: (fixture) => fixture.describe(LISTED),
    arrival: 'successor',
    says: /nothing confirms the conversion of .*a\.bin/,
    blocks: ['check', 'destroy', 'planned-destroy'],
  },
  {
    need: 'settings',
    name: 'the copy in Vault does not rotate yet',
    prepare: rotatingInVault,
    says: /gets its automatic rotation with migrate --cut-over/,
    blocks: CLAIMED,
  },
  {
    need: 'applications',
    name: 'AWS KMS does not rule out a use of the copy since its run',
    prepare: () => migrated(4, oneKey({}, simulated('target', 'kms', `, quotas: ${JSON.stringify(NO_QUOTAS)}`))),
    says: /if no application and no data need the copy/,
    blocks: ['rollback'],
  },
  {
    need: 'unlisted-data',
    name: 'nobody speaks for the data of a replaced key',
    prepare: () => migrated(4, oneKey({ isExportable: false })),
    arrival: 'successor',
    says: /elsewhere/,
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
  },
  {
    need: 'trust',
    name: 'nobody speaks for the verifiers of a self-signed key',
    prepare: certifiedSigner,
    arrival: 'successor',
    says: /verifiers may have stored/,
    blocks: ['check', 'retire', 'destroy', 'planned-destroy'],
    warns: ['switch-off', 'bare-switch-off', 'planned-switch-off'],
  },
  {
    need: 'name',
    name: 'another key has the name of the copy',
    prepare: () => migrated(0),
    spoil: addNamesake,
    says: /has the same label and id/,
    blocks: ['check', 'destroy'],
  },
  {
    need: 'applications',
    name: 'the migration forbids a statement',
    prepare: () => migrated(0),
    spoil: async ({ dir }) => appendFileSync(join(dir, 'migration.yaml'), 'without-switch-off: false\n'),
    unused: UNUSED,
    says: /says without-switch-off: false/,
    blocks: ['retire', 'switch-off', 'bare-switch-off', 'planned-switch-off'],
  },
  {
    need: 'applications',
    name: 'the audit log shows a use since the statement',
    prepare: statedOnYubiHsm,
    spoil: (fixture) => asApplication(fixture, (application) => sign(application, SIGNER_ID)),
    says: /the authentication key 0x0009 has used it/,
    blocks: ['check', 'destroy', 'planned-destroy'],
  },
];
