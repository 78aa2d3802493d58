/**
 * Asks every need about every kind of copy, in situations that give each of its answers. needs.long.test.ts has one
 * whole migration for each need.
 */

import { expect, test, vi } from 'vitest';
import { cloudhsm } from '../../src/adapters/cloudhsm/adapter.ts';
import { kms } from '../../src/adapters/kms/adapter.ts';
import { vault } from '../../src/adapters/vault/adapter.ts';
import { yubihsm } from '../../src/adapters/yubihsm/adapter.ts';
import type { Adapter } from '../../src/device/adapter.ts';
import { recordedConventions } from '../../src/device/migration-abilities.ts';
import type { Answer } from '../../src/gate/answers.ts';
import { NEED_NAMES, type NeedName } from '../../src/gate/needs.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { labelHex } from '../../src/primitives/keys/key-record.ts';
import type { Finding } from '../../src/records/ledger/findings.ts';
import { decided } from '../support/decisions.ts';
import { answerOf, type Device, type Key, type KeyKind, KINDS, type Kind, type World, worldWith } from './key-world.ts';

/** `-`: not concerned. `run`: left to the run. `note`: met, with a note. `says`: met by a statement or a consent. */
type Cell = 'met' | '-' | 'run' | 'note' | 'says' | Finding;
type Cells = readonly [device: Cell, receipt: Cell, of06: Cell, of05: Cell, successor: Cell, plan: Cell];
type Change = (world: World) => unknown;
type Row = readonly [situation: string, key: KeyKind, changes: readonly Change[], ...Cells];

const NEWER_FILE = new KeyferryError('journal-newer', 'a file is new');

function cellOf(answer: Answer): Cell {
  if (answer.state !== 'met') return answer.state === 'open' ? answer.finding : '-';
  if (answer.warnings !== undefined) return 'note';
  const { kind } = answer.proof;
  if (kind === 'left-to-run') return 'run';
  return kind === 'statement' || kind === 'consent' ? 'says' : 'met';
}

const become = (device: Device, { name, conventions }: Pick<Adapter, 'name' | 'conventions'>) =>
  Object.assign(device, { adapter: name, conventions });
const to =
  (adapter: Pick<Adapter, 'name' | 'conventions'>): Change =>
  ({ target }) =>
    become(target, adapter);
const copy =
  (fields: Partial<Key>, at = 0): Change =>
  ({ target }) =>
    Object.assign(target.keys[at] ?? {}, fields);
const source =
  (fields: Partial<Key>): Change =>
  ({ old }) =>
    Object.assign(old.keys[0] ?? {}, fields);
const asking =
  (question: World['question']): Change =>
  (world) =>
    Object.assign(world.question, question);
const allowing = (...allowedLosses: string[]): Change => asking({ allowedLosses });
const migration =
  (choices: World['choices']): Change =>
  (world) =>
    Object.assign(world, { choices });
const further =
  (side: 'old' | 'target', fields: Partial<Key>): Change =>
  (world) =>
    world[side].keys.push({ ...(world[side].keys[0] as Key), ...fields });
const certificates =
  (old: string[], target: string[]): Change =>
  (world) => {
    [world.old.certificates, world.target.certificates] = [old, target];
  };
const lacking =
  (side: 'old' | 'target', padding: string): Change =>
  (world) => {
    world[side].paddings = world[side].paddings.filter((each) => each !== padding);
  };
const inLedger =
  (fields: object): Change =>
  ({ ledger }) => {
    for (const [name, value] of Object.entries(fields)) Object.defineProperty(ledger, name, { value });
  };

const NO_COPY: Change = ({ target }) => target.keys.splice(0);
const NO_PUBLIC_KEY: Change = ({ target }) => target.keys.pop();
const STATED = asking({ statement: 'no data needs it, says Operations' });
const CLUSTERS: Change = (world) => {
  for (const device of [world.old, world.target]) become(device, cloudhsm);
  source({ sharing: { owners: ['admin'], users: ['shop'] } })(world);
};
const IMPORTED: Change = ({ ledger }) =>
  vi.spyOn(ledger, 'serviceOf').mockReturnValue({ name: 'cloud', at: 0, by: { run: 'import' } } as never);
const OPENS_BACKUP: Change = ({ ledger }) => vi.spyOn(ledger.folders, 'opensBackup').mockReturnValue(true);
const OBJECTED = inLedger({ others: { against: () => [{ finding: 'open-data', reason: 'a file needs it' }] } });
const TRUSTED: Change = (world) => {
  asking({ trust: 'they have the new key, says Operations' })(world);
  inLedger({ project: { ...world.ledger.project, writeAnswers: async () => undefined } })(world);
};
const RESTRICTED = source({ restrictions: { 'end-date': '20301231' } });
const VAULTS: Change = (world) => {
  for (const device of [world.old, world.target]) become(device, vault as Adapter);
};
const ROTATING = { restrictions: { 'auto-rotation': '3600' } };
const WITHDRAWN = { restrictions: { 'min-decryption-version': 'true' } };
const ALIASES = { aliases: ['alias/orders', 'alias/shop'] };
const FOREIGN = { material: 'foreign' };
const TWIN: readonly Change[] = [further('old', { label: 'shop', id: '02' }), copy({ label: 'shop', id: '02' })];
const UNLABELLED: Change = (world) => {
  further('old', { ...FOREIGN, id: '02', class: 'public' })(world);
  for (const key of world.old.keys) if (key.class === 'public') key.label = '';
};
const KEY_ID = '1234abcd-12ab-34cd-56ef-1234567890ab';
const prepared = (cell: string): Change => migration({ preparedCellOf: () => cell });
const SIGNING = migration({ decisions: decided({ 'kms-usage': 'SIGN_VERIFY' }) });

// biome-ignore format: each situation is one line of a table
const TABLE: Readonly<Record<NeedName, readonly Row[]>> = {
  // The columns: open device, receipt, receipt of 0.6, receipt of 0.5, successor, plan.
  key: [
    ['it has arrived', 'aes', [], 'met', 'met', 'met', 'met', 'met', 'run'],
    ['it has not arrived', 'aes', [NO_COPY], 'only-here', 'only-here', 'only-here', 'only-here', 'only-here', 'run'],
    ['another key has its name', 'aes', [copy(FOREIGN)], 'other-key', 'only-here', 'only-here', 'only-here', 'other-key', 'run'],
    ['the new key is disabled', 'aes', [copy({ unusableState: 'Disabled' })], 'lost-use', 'lost-use', 'lost-use', 'met', 'lost-successor', 'run'],
  ],
  uses: [
    ['nothing is lost', 'aes', [], 'met', 'met', 'met', '-', 'met', 'run'],
    ['nothing has arrived', 'aes', [NO_COPY], '-', '-', '-', '-', '-', 'run'],
    ['a use is lost', 'aes', [copy({ uses: ['encrypt', 'decrypt'] })], 'lost-use', 'lost-use', 'lost-use', '-', 'lost-use', 'run'],
    ['a use is given up', 'aes', [copy({ uses: ['encrypt', 'decrypt'] }), allowing('wrap')], 'says', 'says', 'says', '-', 'says', 'run'],
    ['a restriction is lost', 'aes', [RESTRICTED], 'lost-restriction', 'lost-restriction', 'lost-restriction', '-', 'lost-restriction', 'run'],
    ['a restriction is given up', 'aes', [RESTRICTED, allowing('end-date')], 'says', 'says', 'says', '-', 'says', 'run'],
    ['a user is lost', 'aes', [CLUSTERS], 'lost-use', 'lost-use', 'lost-use', '-', 'lost-use', 'run'],
    ['the user has the new key', 'aes', [CLUSTERS, copy({ sharing: { owners: ['shop'], users: [] } })], 'met', 'met', 'met', '-', 'met', 'run'],
    ['the new device has no users', 'aes', [CLUSTERS, to({ name: 'pkcs11' })], 'met', 'met', 'met', '-', 'met', 'run'],
    ['neither key has a use', 'aes', [source({ uses: [] }), copy({ uses: [] })], 'no-use', 'no-use', 'no-use', '-', '-', 'run'],
    ['the public key has arrived', 'signer', [], 'met', 'met', 'lost-public-key', '-', 'met', 'run'],
    ['the public key is missing', 'signer', [NO_PUBLIC_KEY], 'lost-public-key', 'lost-public-key', 'lost-public-key', '-', 'lost-public-key', 'run'],
    ['the public key cannot verify', 'signer', [copy({ uses: [] }, 1)], 'lost-public-key', 'lost-public-key', 'lost-public-key', '-', 'lost-public-key', 'run'],
    ['the public key is given up', 'signer', [NO_PUBLIC_KEY, allowing('verify')], 'says', 'says', 'lost-public-key', '-', 'says', 'run'],
    ['the new device has no public objects', 'signer', [NO_PUBLIC_KEY, to(yubihsm)], 'met', 'met', 'met', '-', 'met', 'run'],
  ],
  settings: [
    ['the key has none', 'aes', [VAULTS], '-', '-', '-', '-', '-', '-'],
    ['the copy is in no Vault', 'aes', [source(ROTATING)], '-', '-', '-', '-', '-', '-'],
    ['the copy does not rotate yet', 'aes', [VAULTS, source(ROTATING)], 'unstarted-rotation', 'unstarted-rotation', 'unstarted-rotation', '-', '-', 'run'],
    ['the copy rotates', 'aes', [VAULTS, source(ROTATING), copy(ROTATING)], 'met', 'met', 'met', '-', '-', 'run'],
    ['the copy accepts a withdrawn version', 'aes', [VAULTS, source(WITHDRAWN)], 'unset-limit', 'unset-limit', 'unset-limit', '-', '-', 'run'],
    ['the limit is given up', 'aes', [VAULTS, source(WITHDRAWN), allowing('min-decryption-version')], 'says', 'says', 'says', '-', '-', 'run'],
  ],
  certificates: [
    ['a secret has none', 'aes', [], '-', '-', '-', '-', '-', '-'],
    ['the pair has none', 'signer', [], '-', '-', '-', '-', '-', 'run'],
    ['the same one has arrived', 'signer', [certificates(['a'], ['a'])], 'met', 'met', 'met', '-', 'uncertified', 'run'],
    ['one is missing', 'signer', [certificates(['a', 'b'], ['a'])], 'lost-certificate', 'lost-certificate', 'lost-certificate', '-', 'uncertified', 'run'],
  ],
  hash: [
    ['the key is no HMAC key', 'aes', [to(kms)], '-', '-', '-', '-', '-', '-'],
    ['the new key computes any hash', 'hmac', [], '-', '-', '-', '-', '-', '-'],
    ['nobody has named it', 'hmac', [to(kms), copy({ hmacHash: 'sha512' })], 'guessed-hash', 'guessed-hash', 'guessed-hash', '-', 'guessed-hash', 'run'],
    ['it is the named one', 'hmac', [to(kms), copy({ hmacHash: 'sha512' }), asking({ hmacHash: 'sha512' })], 'says', 'says', 'guessed-hash', '-', 'says', 'run'],
    ['it is another one', 'hmac', [to(kms), copy({ hmacHash: 'sha512' }), asking({ hmacHash: 'sha256' })], 'other-hash', 'other-hash', 'guessed-hash', '-', 'other-hash', 'run'],
    ['the device does not show it', 'hmac', [to(kms), asking({ hmacHash: 'sha256' })], 'other-hash', 'other-hash', 'guessed-hash', '-', 'other-hash', 'run'],
  ],
  'kms-key': [
    ['no row names one', 'aes', [to(kms)], '-', '-', '-', '-', '-', '-'],
    ['the new device has no such keys', 'aes', [prepared('01')], '-', '-', '-', '-', '-', '-'],
    ['it is the one in the row', 'aes', [to(kms), prepared(KEY_ID), copy({ id: KEY_ID })], 'met', '-', '-', '-', 'met', 'run'],
    ['it is another one', 'aes', [to(kms), prepared(KEY_ID)], 'not-prepared-key', '-', '-', '-', 'not-prepared-key', 'run'],
  ],
  'kms-usage': [
    ['no row names one', 'signer', [to(kms)], '-', '-', '-', '-', '-', '-'],
    ['the new key can have several', 'signer', [SIGNING], '-', '-', '-', '-', '-', '-'],
    ['it is the one in the row', 'signer', [to(kms), SIGNING], 'met', 'met', 'other-usage', '-', 'met', 'run'],
    ['it is another one', 'rsa', [to(kms), SIGNING], 'other-usage', 'other-usage', 'other-usage', '-', 'other-usage', 'run'],
  ],
  'unlisted-data': [
    ['the key cannot decrypt', 'signer', [], '-', '-', '-', '-', '-', '-'],
    ['the new device reads any format', 'aes', [], 'met', 'met', 'met', '-', 'open-data', 'run'],
    ['it has a format of its own', 'aes', [to(vault as Adapter)], 'other-format', 'other-format', 'other-format', '-', 'open-data', 'other-format'],
    ['somebody speaks for that data', 'aes', [to(vault as Adapter), STATED], 'says', 'says', 'says', '-', 'says', 'says'],
    ['it has all paddings', 'rsa', [], 'met', 'met', 'met', '-', 'open-data', 'met'],
    ['it lacks a padding', 'rsa', [lacking('target', 'rsa-pkcs1')], 'other-format', 'other-format', 'other-format', '-', 'open-data', 'other-format'],
    ['both devices lack it', 'rsa', [lacking('target', 'rsa-pkcs1'), lacking('old', 'rsa-pkcs1')], 'met', 'met', 'met', '-', 'open-data', 'met'],
  ],
  trust: [
    ['the key does not sign', 'rsa', [], '-', '-', '-', '-', '-', '-'],
    ['verifiers may have its public key', 'signer', [], '-', '-', '-', '-', 'open-trust', '-'],
    ['somebody speaks for them', 'signer', [TRUSTED], '-', '-', '-', '-', 'says', '-'],
  ],
  name: [
    ['an alias is its label', 'aes', [source({ aliases: ['alias/orders'] })], 'met', 'met', 'taken-name', '-', 'met', 'run'],
    ['a second alias finds nothing', 'aes', [source(ALIASES)], 'lost-alias', 'lost-alias', 'taken-name', '-', 'lost-alias', 'run'],
    ['a second alias is given up', 'aes', [source(ALIASES), allowing('name')], 'says', 'says', 'taken-name', '-', 'says', 'run'],
    ['its aliases are unknown', 'aes', [source({ hasUnreadAliases: true })], 'lost-alias', 'lost-alias', 'taken-name', '-', 'lost-alias', 'run'],
    ['it finds only the new key', 'aes', [], 'met', 'met', 'taken-name', '-', 'met', 'run'],
    ['the new key was renamed', 'aes', [copy({ label: 'shop' })], 'met', 'met', 'taken-name', '-', 'met', 'run'],
    ['a foreign key has its label and id', 'aes', [further('target', FOREIGN), allowing('name')], 'shared-name', 'shared-name', 'shared-name', '-', 'shared-name', 'run'],
    ['a foreign key has its label', 'aes', [further('target', { ...FOREIGN, id: '02' })], 'taken-name', 'taken-name', 'taken-name', '-', 'taken-name', 'run'],
    ['so it is on a YubiHSM', 'aes', [to(yubihsm), further('target', { ...FOREIGN, id: '02' })], 'taken-name', 'taken-name', 'taken-name', '-', 'taken-name', 'run'],
    ['a foreign key has its former label', 'aes', [copy({ label: 'shop' }), further('target', { ...FOREIGN, id: '02' })], 'taken-name', 'taken-name', 'taken-name', '-', 'taken-name', 'run'],
    ['its applications search by id', 'aes', [further('target', { ...FOREIGN, id: '02' }), allowing('name')], 'says', 'says', 'taken-name', '-', 'says', 'run'],
    ['a foreign public key has the label of its public key', 'signer', [further('target', { ...FOREIGN, id: '02', class: 'public' })], 'taken-name', 'taken-name', 'taken-name', '-', 'taken-name', 'run'],
    ['two old public keys had no label', 'signer', [UNLABELLED, further('target', { ...FOREIGN, id: '02', class: 'public' })], 'met', 'taken-name', 'taken-name', '-', 'met', 'run'],
    ['a foreign key has its id', 'aes', [further('target', { ...FOREIGN, label: 'shop' })], 'met', 'met', 'taken-name', '-', 'met', 'run'],
    ['a key of another class has its label', 'aes', [further('target', { ...FOREIGN, id: '02', class: 'private' })], 'met', 'met', 'taken-name', '-', 'met', 'run'],
    ['two old keys have shared the label', 'aes', [further('old', { ...FOREIGN, id: '02' }), further('target', { ...FOREIGN, id: '02' })], 'met', 'met', 'taken-name', '-', 'met', 'run'],
    ['the copy has the name of another old key', 'aes', TWIN, 'lost-name', 'lost-name', 'taken-name', '-', 'met', 'run'],
    ['the id of the second name finds nothing', 'aes', [...TWIN, allowing('name')], 'lost-name', 'lost-name', 'taken-name', '-', 'met', 'run'],
    ['that other key has other material', 'aes', [further('old', { ...FOREIGN, label: 'shop', id: '02' }), copy({ label: 'shop', id: '02' })], 'met', 'met', 'taken-name', '-', 'met', 'run'],
  ],
  backups: [
    ['the pair opens none', 'signer', [], '-', '-', '-', '-', '-', '-'],
    ['the copy opens it too', 'rsa', [OPENS_BACKUP], 'met', 'met', 'met', 'opens-backup', 'opens-backup', 'opens-backup'],
    ['the copy cannot unwrap', 'rsa', [OPENS_BACKUP, copy({ uses: ['decrypt'] }), allowing('unwrap')], 'opens-backup', 'opens-backup', 'opens-backup', 'opens-backup', 'opens-backup', 'opens-backup'],
  ],
  'tied-keys': [['it is not trusted', 'aes', [], '-', '-', '-', '-', '-', '-']],
  material: [
    ['no service has imported it', 'aes', [], '-', '-', '-', '-', '-', 'run'],
    ['the copy is exportable', 'aes', [IMPORTED], 'met', 'service-need', 'service-need', 'service-need', 'service-need', 'run'],
    ['the copy is not exportable', 'aes', [IMPORTED, copy({ exportable: false })], 'service-need', 'service-need', 'service-need', 'service-need', 'service-need', 'run'],
  ],
  escrow: [
    ['no migration names an escrow device', 'aes', [], '-', '-', '-', '-', '-', '-'],
    ['the escrow device is not open', 'aes', [migration({ escrow: 'spare' })], 'no-escrow', 'no-escrow', 'no-escrow', 'no-escrow', '-', 'no-escrow'],
  ],
  records: [
    ['all can be read', 'aes', [], 'met', 'met', 'met', 'met', 'met', 'met'],
    ['one is of an unknown kind', 'aes', [inLedger({ unknownRecords: [NEWER_FILE] })], 'unknown-needs', 'unknown-needs', 'unknown-needs', 'unknown-needs', 'unknown-needs', 'unknown-needs'],
  ],
  applications: [
    ['nobody has stated anything', 'aes', [], '-', '-', '-', '-', '-', '-'],
    ['a migration forbids the statement', 'aes', [asking({ unused: 'nobody uses it, says Operations' }), migration({ isWithoutSwitchOff: false })], 'in-use', 'in-use', 'in-use', 'in-use', 'in-use', 'in-use'],
    ['only a playbook has the statement', 'aes', [asking({ unused: 'nobody uses it, says Operations' })], 'says', 'says', 'says', 'says', 'says', 'says'],
    ['a migration allows it', 'aes', [asking({ unused: 'nobody uses it, says Operations' }), migration({ isWithoutSwitchOff: true })], 'says', 'says', 'says', 'says', 'says', 'says'],
  ],
  objections: [
    ['no computer objects', 'aes', [], '-', '-', '-', '-', '-', '-'],
    ['another computer objects', 'aes', [OBJECTED], 'objected', 'objected', 'objected', 'objected', 'objected', 'objected'],
  ],
  // These three needs read real files. needs.long.test.ts and receipts.long.test.ts open them.
  files: [['no list names a file', 'aes', [], '-', '-', '-', '-', '-', '-']],
  'untried-files': [['no list names a file', 'aes', [], '-', '-', '-', '-', '-', '-']],
  'old-versions': [['no list names a file', 'aes', [], '-', '-', '-', '-', '-', '-']],
};

const rows = NEED_NAMES.flatMap((need) => TABLE[need].map((row) => [need, ...row] as const));

test.each(rows)('the need %s, if %s', async (need, _situation, key, changes, ...cells) => {
  const answers: Record<string, Cell> = {};
  for (const kind of KINDS) {
    const world = worldWith(key);
    for (const change of changes) change(world);
    answers[kind] = cellOf(await answerOf(need, world, kind));
  }
  expect(answers).toEqual(Object.fromEntries(KINDS.map((kind, at) => [kind, cells[at]])));
});

const ASKING: readonly (readonly [NeedName, KeyKind, Kind, Change?])[] = [
  ['uses', 'aes', 'device'],
  ['certificates', 'signer', 'device'],
  ['certificates', 'signer', 'successor'],
  ['hash', 'hmac', 'device'],
  ['kms-usage', 'signer', 'device', SIGNING],
  ['kms-key', 'aes', 'device', prepared(KEY_ID)],
  ['unlisted-data', 'aes', 'device'],
  ['name', 'aes', 'device'],
  ['backups', 'rsa', 'device', OPENS_BACKUP],
];

test.each(ASKING.map(([need, key, kind, change]) => ({ need, key, kind, change })))(
  'the need $need keeps the key if no fact about its $kind is known',
  async ({ need, key, kind, change }) => {
    for (const excuse of [undefined, 'left-to-run', 'unexamined'] as const) {
      const world: World = { ...worldWith(key), unknown: { state: 'unknown', excuse, wayOn: 'ask the device' } };
      change?.(world);
      expect(await answerOf(need, world, kind), excuse).toHaveProperty('state', 'open');
    }
  },
);

test('a receipt of release 0.5 allows no destruction, and says how to renew it', async () => {
  const world = { ...worldWith('aes'), question: { loss: 'key' as const } };
  expect(await answerOf('key', world, 'receipt of 0.5')).toMatchObject({
    finding: 'unconfirmed',
    reason: expect.stringContaining('upgrade keyferry at the other site'),
  });
});

test('a receipt of release 0.6 keeps the key, and the reason names the missing fact and the way on', async () => {
  expect(await answerOf('uses', worldWith('signer'), 'receipt of 0.6')).toMatchObject({
    state: 'open',
    reason: expect.stringMatching(/public key.*upgrade keyferry at the other site, then run handover-6-ask/),
  });
});

test('the verdict shows a label that no list has chosen', async () => {
  const renamed = (choices?: World['choices']) => {
    const world = { ...worldWith('aes'), choices };
    copy({ label: 'shop' })(world);
    return answerOf('key', world, 'device');
  };
  expect(await renamed()).toHaveProperty('renamed', { key: 'orders', label: 'shop' });
  expect(await renamed({ newNameOf: () => ({ label: 'shop' }) })).toHaveProperty('renamed', undefined);
});

test('a copy that lacks the name in the meta object of its key keeps that key', async () => {
  const answer = (name: Partial<Key>, choices?: World['choices']) => {
    const world = { ...worldWith('aes'), choices };
    source({ pkcs11Name: { label: labelHex('shop'), id: '0a0b0c' } })(world);
    copy(name)(world);
    return answerOf('name', world, 'device');
  };
  const open = { state: 'open', reason: expect.stringContaining('as "shop" with id 0a0b0c, but the new key on new') };
  expect(await answer({})).toMatchObject(open);
  expect(await answer({ label: 'shop' })).toMatchObject(open);
  expect(await answer({ label: 'shop', id: '0a0b0c' })).toHaveProperty('state', 'met');
  const newNameOf = () => ({ label: 'store' });
  expect(await answer({ label: 'store', id: '0a0b0c' }, { newNameOf })).toHaveProperty('state', 'met');
});

test.each([cloudhsm, kms, vault as Adapter, yubihsm])('records know what the adapter $name declares', (adapter) => {
  const { rsaPaddings, refusesPkcs1InFipsMode, allowsEqualLabels, hasMetaObjects, hasLaterSettings, ...declared } =
    adapter.conventions ?? {};
  const { isToken, ...recorded } = recordedConventions({ adapter: adapter.name });
  expect(recorded).toEqual(declared);
});
