/**
 * Tests `check` between two SoftHSM tokens that were filled without keyferry. CI has these protections in cli/check,
 * cli/check-contents and gate/needs-table.
 */
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeEach, expect, test } from 'vitest';
import { runCli } from '../../support/cli/cli-in-process.ts';
import {
  aPair,
  aSecret,
  type PairKind,
  type SecretKind,
  write,
  writeCertificate,
} from '../../support/modules/object-kinds.ts';
import { CK, CLASS, type Handle, KEY, PlainModule, type Template } from '../../support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { SOURCE_PIN, softHsmMigration, TARGET_PIN } from '../../support/modules/softhsm-migration.ts';
import { everyNth } from '../../support/runner/sizes.ts';
import { CanarySearch, filesBelow, text } from '../../support/secrets/canary-search.ts';

const { dir, env } = softHsmMigration();
const module = PlainModule.load(SOFTHSM_MODULE);
const [OLD, NEW] = [module.open('old-hsm', SOURCE_PIN), module.open('new-hsm', TARGET_PIN)];
appendFileSync(
  join(dir, 'devices.yaml'),
  `  pretend: { adapter: pkcs11, driver: simulated, accepts-real-keys: true, state: pretend }
  limited: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: new-hsm, pin: { env: TARGET_PIN }, capabilities: { fingerprints: [encrypt-ecb] } }
`,
);

beforeEach(() => {
  for (const token of [OLD, NEW]) for (const object of module.objects(token)) module.destroy(token, object);
  rmSync(join(dir, '.keyferry'), { recursive: true, force: true });
});
afterAll(() => rmSync(dir, { recursive: true, force: true }));

const keyferry = (...args: string[]) => runCli(args, { cwd: dir, env });

/** Returns the exit code, and the finding for each label. */
async function check(...args: string[]): Promise<[number | null, Record<string, string>]> {
  const { code, json } = await keyferry('check', 'classic', ...args, '--json');
  const items = json.items as { label: string; finding: string; decision: unknown }[];
  return [code, Object.fromEntries(items.map((item) => [item.label, item.decision ? 'left' : item.finding]))];
}

const anAesKey = (label: string): SecretKind => aSecret(label, KEY.AES, 32);

function onBoth(...objects: readonly (SecretKind | PairKind)[]): void {
  for (const token of [OLD, NEW]) for (const object of objects) write(module, token, object);
}

function writeWithUses(
  token: Handle,
  { label, id, value }: SecretKind,
  uses: readonly number[],
  more: Template = [],
): void {
  const all = [CK.ENCRYPT, CK.DECRYPT, CK.WRAP, CK.UNWRAP, CK.SIGN, CK.VERIFY, CK.DERIVE];
  module.create(token, [
    [CK.CLASS, CLASS.SECRET_KEY],
    [CK.KEY_TYPE, KEY.AES],
    [CK.TOKEN, true],
    [CK.SENSITIVE, true],
    [CK.LABEL, label],
    [CK.ID, id],
    [CK.VALUE, value],
    ...all.map((use) => [use, uses.includes(use)] as const),
    ...more,
  ]);
}

const CKO_DATA = 0;
const CKA_MODIFIABLE = 0x170;

function writeData(token: Handle, label: string, value: Buffer): void {
  module.create(token, [
    [CK.CLASS, CKO_DATA],
    [CK.TOKEN, true],
    [CK.LABEL, label],
    [CK.VALUE, value],
  ]);
}

/** Leaves only the certificate or the public key of a pair on the token. */
const loneWriter =
  (pair: PairKind) =>
  (token: Handle): void => {
    const [certificate] = pair.certificates;
    if (certificate !== undefined) writeCertificate(module, token, certificate, pair);
    else write(module, token, pair);
    const privateKeys = module.objects(token, [
      [CK.CLASS, CLASS.PRIVATE_KEY],
      [CK.ID, pair.id],
    ]);
    for (const key of privateKeys) module.destroy(token, key);
  };

test('names exactly the namesake, the missing certificate and the copy that cannot decrypt', async () => {
  onBoth(anAesKey('aes'), aSecret('des', KEY.DES3, 24), aSecret('mac', KEY.GENERIC_SECRET, 32));
  onBoth(aPair('rsa', 'rsa-2048', { certificates: 1 }), aPair('ec', 'P-256'));
  expect(await check('cluster')).toEqual([0, {}]);
  const [namesake, weak, web] = [anAesKey('namesake'), anAesKey('weak'), aPair('web', 'P-256', { certificates: 1 })];
  for (const object of [namesake, web]) write(module, OLD, object);
  writeWithUses(OLD, weak, [CK.ENCRYPT, CK.DECRYPT]);
  write(module, NEW, { ...namesake, value: randomBytes(32) });
  write(module, NEW, { ...web, certificates: [] });
  writeWithUses(NEW, weak, [CK.ENCRYPT]);
  expect(await check('cluster')).toEqual([5, { namesake: 'other-key', web: 'lost-certificate', weak: 'lost-use' }]);
  const { stdout } = await keyferry('check', 'classic', 'cluster');
  expect(stdout).toContain('classic cannot go yet: it is still needed for 3 of 8 objects.');
  expect(stdout).toMatch(/^ +needed +1 object +weak .*cannot decrypt/m);
  expect(stdout).not.toContain('simulated');
});

/** Each function creates new content, and returns a function that writes it to a token. */
const OBJECTS: Readonly<Record<string, (label: string) => (token: Handle) => void>> = {
  'data objects': (label) => {
    const value = randomBytes(24);
    return (token) => writeData(token, label, value);
  },
  'lone certificates': (label) => loneWriter(aPair(label, 'P-256', { certificates: 1 })),
  'lone public keys': (label) => loneWriter(aPair(label, 'P-256')),
};

test.each(everyNth(2, Object.entries(OBJECTS)))(
  'compares %s by their content, and lets a decision leave them behind',
  async (_kind, anObject) => {
    const same = anObject('same');
    for (const put of [same, anObject('missing'), anObject('other')]) put(OLD);
    for (const put of [same, anObject('other')]) put(NEW);
    expect(await check('cluster', '--items')).toEqual([5, { same: 'same', missing: 'only-here', other: 'only-here' }]);
    writeFileSync(
      join(dir, 'leave.csv'),
      'label,by,reason\nmissing,Payments team,unused\nother,Payments team,renewed\n',
    );
    const left = [0, { same: 'same', missing: 'left', other: 'left' }];
    expect(await check('cluster', '--items', '--leave', 'leave.csv')).toEqual(left);
    expect(await check('cluster', '--items')).toEqual(left);
  },
);

test('finds a copy under another name', async () => {
  for (const object of [anAesKey('aes'), aPair('ec', 'P-256', { certificates: 1 })]) {
    write(module, OLD, object);
    write(module, NEW, { ...object, label: `new-${object.label}`, id: randomBytes(8) });
  }
  expect(await check('cluster', '--items')).toEqual([0, { aes: 'same', ec: 'same' }]);
});

test('does not let a copy on a simulated device stand for a real key', async () => {
  write(module, OLD, anAesKey('aes'));
  const roles = ['--device', 'source=classic', '--device', 'target=pretend'];
  expect(await keyferry('run', 'hsm-to-hsm', '--yes', ...roles)).toMatchObject({ code: 0 });
  expect(await check('pretend')).toEqual([5, { aes: 'simulated' }]);
  expect((await keyferry('check', 'classic', 'pretend')).stdout).toContain('pretend is simulated');
});

test('compares keys that only derive by their digest, and does not call them the same without one', async () => {
  const [same, other] = [anAesKey('same'), anAesKey('other')];
  for (const key of [same, other]) writeWithUses(OLD, key, [CK.DERIVE]);
  for (const key of [same, { ...other, value: randomBytes(32) }]) writeWithUses(NEW, key, [CK.DERIVE]);
  expect(await check('limited')).toMatchObject([5, { same: 'not-comparable' }]);
  expect(await check('cluster', '--items')).toEqual([5, { same: 'same', other: 'other-key' }]);
});

test('agrees with verify about a copy that has lost a restriction', async () => {
  const [key, uses] = [anAesKey('guarded'), [CK.ENCRYPT, CK.DECRYPT]];
  writeWithUses(OLD, key, uses, [
    [CK.EXTRACTABLE, true],
    [CKA_MODIFIABLE, false],
  ]);
  const roles = ['--device', 'source=classic', '--device', 'target=cluster'];
  expect(await keyferry('run', 'hsm-to-hsm', '--yes', ...roles)).toMatchObject({ code: 0 });
  expect(await keyferry('verify')).toMatchObject({ code: 0 });
  for (const copy of module.objects(NEW)) module.destroy(NEW, copy);
  writeWithUses(NEW, key, uses);
  expect(await check('cluster')).toEqual([5, { guarded: 'lost-restriction' }]);
  expect(await keyferry('verify')).toMatchObject({
    code: 5,
    stdout: expect.stringContaining('restriction modifiable'),
  });
});

test('shows and stores no PIN, no key and no content of a data object', async () => {
  const keys = [anAesKey('aes'), aSecret('mac', KEY.GENERIC_SECRET, 32)];
  const content = Buffer.from('password=correct-horse-battery');
  onBoth(...keys);
  for (const token of [OLD, NEW]) writeData(token, 'settings', content);
  const places = [];
  for (const args of [['check', 'classic', 'cluster'], ['overview']])
    for (const form of [[], ['--json']]) {
      const { code, stdout, stderr } = await keyferry(...args, '--items', ...form);
      expect([code, stdout]).toEqual([0, expect.stringContaining('settings')]);
      places.push(text(args.join(' '), stdout + stderr));
    }
  places.push(...filesBelow(join(dir, '.keyferry')));
  const digest = createHash('sha256').update(content).digest();
  const secrets = [
    content,
    digest,
    Buffer.from(SOURCE_PIN),
    Buffer.from(TARGET_PIN),
    ...keys.map(({ value }) => value),
  ];
  expect(new CanarySearch(secrets.map((bytes, at) => ({ name: `secret ${at}`, bytes }))).in(places)).toEqual([]);
});

test('objects that keyferry cannot copy are counted, and can be left behind', async () => {
  const [CERTIFICATE_TYPE, SUBJECT, PRIME, BASE, DOMAIN_PARAMETERS, DH] = [0x80, 0x101, 0x130, 0x132, 6, 2];
  module.create(OLD, [
    [CK.CLASS, CLASS.CERTIFICATE],
    [CERTIFICATE_TYPE, 0],
    [CK.TOKEN, true],
    [CK.LABEL, 'garbled'],
    [SUBJECT, 'nobody'],
    [CK.VALUE, randomBytes(40)],
  ]);
  module.create(OLD, [
    [CK.CLASS, DOMAIN_PARAMETERS],
    [CK.KEY_TYPE, DH],
    [CK.TOKEN, true],
    [PRIME, randomBytes(128)],
    [BASE, Buffer.of(2)],
  ]);
  expect(await check('cluster')).toEqual([5, { garbled: 'only-here', 'class 0x6': 'unreadable' }]);
  writeFileSync(
    join(dir, 'leave.csv'),
    'label,by,reason\ngarbled,Security office,never used\nclass 0x6,Security office,never used\n',
  );
  expect((await check('cluster', '--leave', 'leave.csv'))[0]).toBe(0);
});
