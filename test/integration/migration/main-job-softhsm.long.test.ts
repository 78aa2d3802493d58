/** Leaves a SoftHSM token wave by wave, with new names, listed files and an object that stays behind. */
import { createCipheriv, createDecipheriv, createPublicKey, randomBytes, verify } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { MigrationFixture, trusting, waits, work } from '../../support/migration/migration-fixture.ts';
import { aPair, aSecret, see, write } from '../../support/modules/object-kinds.ts';
import { CK, CLASS, type Handle, KEY, MECHANISM, PlainModule } from '../../support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { SOURCE_PIN, softHsmMigration, TARGET_PIN } from '../../support/modules/softhsm-migration.ts';
import { atDay } from '../../support/playbooks/playbook-fixture.ts';

const CKO_DATA = 0;
const KEYS = `label,new-label,wave
orders,orders-2027,first
www,www-2027,first
archive,archive-2027,second
signer,signer-2027,second
`;
const LISTS = `keys: keys.csv
data: files.csv
${trusting('signer')}
inputs: { wrapping_bits: 2048, subject: "CN={label}", elsewhere: "no other data, says Security office" }`;
const FILES = ['a.bin', 'b.bin', 'c.bin'];

const token = (name: string, label: string): string =>
  `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${label}, pin: { env: ${name.toUpperCase()}_PIN } }\n`;

test('the main job ends without --override, and the new token reads every file', async () => {
  const { dir, env } = softHsmMigration();
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const fixture = new MigrationFixture(token('source', 'old-hsm') + token('target', 'new-hsm'), env);
  const module = PlainModule.load(SOFTHSM_MODULE);
  const [old, next] = [module.open('old-hsm', SOURCE_PIN), module.open('new-hsm', TARGET_PIN)];
  const labelsOn = (session: Handle): string[] =>
    module
      .objects(session)
      .map((object) => module.read(session, object, CK.LABEL).toString())
      .sort();
  const onTarget = (label: string, keyClass: number): Handle =>
    module.objects(next, [
      [CK.LABEL, label],
      [CK.CLASS, keyClass],
    ])[0] ?? 0;

  const [orders, www, archive] = [aSecret('orders', KEY.AES, 32), aPair('www', 'P-256'), randomBytes(32)];
  for (const kind of [orders, www]) write(module, old, kind);
  const on = (...flags: number[]) => flags.map((flag) => [flag, true] as const);
  const named = (label: string, id: number) => [[CK.LABEL, label] as const, [CK.ID, Buffer.from([id])] as const];
  const fixed = [...on(CK.TOKEN, CK.PRIVATE, CK.SENSITIVE), [CK.EXTRACTABLE, false] as const];
  module.create(old, [
    [CK.CLASS, CLASS.SECRET_KEY],
    [CK.KEY_TYPE, KEY.AES],
    [CK.VALUE, archive],
    ...[...named('archive', 1), ...fixed, ...on(CK.ENCRYPT, CK.DECRYPT)],
  ]);
  module.generatePair(
    old,
    MECHANISM.RSA_PKCS_KEY_PAIR_GEN,
    [...named('signer', 2), ...on(CK.TOKEN, CK.VERIFY), [CK.MODULUS_BITS, 2048]],
    [...named('signer', 2), ...fixed, ...on(CK.SIGN)],
  );
  module.create(old, [[CK.CLASS, CKO_DATA], [CK.LABEL, 'settings'], [CK.VALUE, 'colour=blue'], ...on(CK.TOKEN)]);
  const rows = FILES.map((path) => {
    const iv = randomBytes(16);
    const cipher = createCipheriv('aes-256-cbc', archive, iv);
    fixture.write(path, Buffer.concat([cipher.update(`This is the content of ${path}.`), cipher.final()]));
    return `${path},archive,aes-cbc,0x${iv.toString('hex')}\n`;
  });
  fixture.write('files.csv', `path,key,algorithm,iv\n${rows.join('')}`);
  fixture.write('keys.csv', KEYS);
  fixture.describe(LISTS);
  fixture.acceptResults();

  expect(work(await fixture.migrate(0, '--wave', 'first'))).toEqual({ move: 2 });
  expect(labelsOn(next)).toEqual(['orders-2027', 'www-2027', 'www-2027']);
  expect(work(await fixture.migrate(4, '--wave', 'second'))).toEqual({ replace: 1, 'replace-pairs': 1 });
  expect(await fixture.retire(4, 1)).toMatchObject({
    runs: [{ state: 'done' }],
    waitingFor: [{ text: expect.stringContaining('still needed for 1 key (archive)') }],
  });
  expect(work(await fixture.migrate(0, '--allow-plaintext', '--cut-over'))).toEqual({ data: 3, 'cut-over': 3 });
  const open = await fixture.keyferry('check');
  expect([open.code, open.stdout]).toEqual([5, expect.stringContaining('settings')]);
  fixture.write('leave.csv', 'label,by,reason\nsettings,Security office,only the old client reads it\n');
  fixture.describe(`${LISTS}\nleave: leave.csv`);

  for (const step of [1, 2]) await fixture.retire(0, step);
  await atDay(31, async () => {
    expect(waits(await fixture.retire(4, 3))).toEqual(['signatures']);
    await fixture.sign();
    expect((await fixture.retire(0, 3)).runs).toMatchObject([{ state: 'done', summary: { migrated: 4 } }]);
    const last = await fixture.keyferry('check');
    expect([last.code, last.stdout]).toEqual([0, expect.stringContaining('source can go')]);
  });
  const secrets = [CLASS.SECRET_KEY, CLASS.PRIVATE_KEY].flatMap((kind) => module.objects(old, [[CK.CLASS, kind]]));
  expect([secrets, labelsOn(old).includes('settings')]).toEqual([[], true]);
  expect(labelsOn(next)).toEqual(['archive-2027', 'orders-2027', 'signer-2027', 'signer-2027', 'www-2027', 'www-2027']);

  const [heading, ...current] = readFileSync(join(fixture.dir, 'files.csv.new'), 'utf8').trimEnd().split('\n');
  expect([heading, current.length]).toEqual(['path,key,algorithm,iv', rows.length]);
  for (const [path = '', key = '', , iv = ''] of current.map((row) => row.split(','))) {
    const file = readFileSync(join(fixture.dir, path));
    const padded = Buffer.alloc(file.length);
    module.cbc('C_Decrypt', next, onTarget(key, CLASS.SECRET_KEY), Buffer.from(iv, 'hex'), file, padded);
    const content = padded.subarray(0, -(padded.at(-1) ?? 0)).toString();
    expect([key, content]).toEqual(['archive-2027', `This is the content of ${path}.`]);
  }
  const block = randomBytes(16);
  const encrypted = module.encrypt(next, MECHANISM.AES_ECB, onTarget('orders-2027', CLASS.SECRET_KEY), block);
  expect(createDecipheriv('aes-256-ecb', orders.value, null).setAutoPadding(false).update(encrypted)).toEqual(block);
  expect(see(module, next, [www], 'www')).toContainEqual(expect.objectContaining({ value: 'Verified OK' }));
  const part = (type: number) =>
    module.read(next, onTarget('signer-2027', CLASS.PUBLIC_KEY), type).toString('base64url');
  const signer = createPublicKey({
    format: 'jwk',
    key: { kty: 'RSA', n: part(CK.MODULUS), e: part(CK.PUBLIC_EXPONENT) },
  });
  const signature = module.sign(next, MECHANISM.SHA256_RSA_PKCS, onTarget('signer-2027', CLASS.PRIVATE_KEY), block);
  expect(verify('sha256', block, signer, signature)).toBe(true);
});
