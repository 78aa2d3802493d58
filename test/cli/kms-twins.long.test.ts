/** A second device with the same key never leads to a second KMS key, and an alias moves only where AWS KMS lets it. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type ServedTarget, servedTarget } from '../support/kms/served-target.ts';
import { aCipher, YubiHsmToKms } from '../support/kms/yubihsm-to-kms.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { aSigner } from '../support/yubihsm/working-keys.ts';

const keyIds = async (kms: ServedTarget): Promise<string[]> =>
  (await kms.ask<{ Keys: { KeyId: string }[] }>('ListKeys')).Keys.map(({ KeyId }) => KeyId);

/** The devices `source` and `twin` have the same keys. On `twin`, each label PREFIX-0001 is PREFIX + `ending`. */
class Twins extends MigrationFixture {
  constructor(kms: ServedTarget) {
    super(simulated('source', 'pkcs11') + simulated('twin', 'pkcs11') + simulated('spare', 'pkcs11') + kms.entry);
    this.describe('inputs: { usage: SIGN_VERIFY }');
    this.write('twin.yaml', 'keyferry: 1\nmigration: twin\nfrom: twin\nto: target\ninputs: { usage: SIGN_VERIFY }\n');
  }

  async create(types: Readonly<Record<string, string>>, ending = '-0001'): Promise<this> {
    for (const [name, type] of Object.entries(types)) await this.fill(`${name}-`, 1, { type });
    this.write(
      'copy.csv',
      ['label,new-label', ...Object.keys(types).map((name) => `${name}-0001,${name}${ending}`)].join('\n'),
    );
    const inputs = ['-i', 'wrapping_bits=2048', '-i', 'extractable=true'];
    await this.json(0, 'run', 'to-hsm', '--yes', '--device', 'target=twin', '--keys', 'copy.csv', ...inputs);
    this.forget();
    return this;
  }

  forget(): void {
    rmSync(join(this.dir, '.keyferry'), { recursive: true });
  }

  async screen(...args: readonly string[]): Promise<string> {
    const { stdout, stderr } = await this.keyferry(...args);
    return `${stdout}${stderr}`.replaceAll(/\s+/g, ' ');
  }

  migrateTwin(...args: readonly string[]): Promise<string> {
    return this.screen('migrate', '--yes', '-m', 'twin.yaml', ...args);
  }

  /** Counts the keys whose material a run has proved in AWS KMS. Only an escrow device is missing for them. */
  async provenKeys(file: string): Promise<number> {
    const { items } = await this.json<{ items: { reason: string }[] }>(5, 'check', '--items', '-m', file);
    return items.filter(({ reason }) => reason.includes('got its material in')).length;
  }
}

const TYPES = { disk: 'aes-256', seal: 'ec-p256' };

async function untag(kms: ServedTarget): Promise<void> {
  for (const KeyId of await keyIds(kms)) await kms.ask('UntagResource', { KeyId, TagKeys: ['keyferry:origin'] });
}

test.each(
  everyNth(2, [
    ['its tag', '-0001'],
    ['its tag', '-b'],
    ['the records', '-b'],
  ]),
)('a twin finds the KMS key by %s, with labels that end with %s', async (way, ending) => {
  const kms = await servedTarget();
  const fixture = await new Twins(kms).create(TYPES, ending);
  await fixture.migrate(4);
  const ids = await keyIds(kms);
  if (way === 'its tag') fixture.forget();
  else await untag(kms);
  for (const _ of [1, 2]) await fixture.migrateTwin('-i', 'replace_alias=true');
  expect(await keyIds(kms)).toEqual(ids);
  for (const name of Object.keys(TYPES))
    expect((await kms.describe(`${name}${ending}`)).KeyId).toBe((await kms.describe(`${name}-0001`)).KeyId);
  expect(await fixture.provenKeys('twin.yaml')).toBe(2);
  if (way === 'the records') expect(await fixture.provenKeys('migration.yaml')).toBe(2);
});

// CI has this protection in "a twin finds the KMS key by …, with labels that end with …".
soakTest('without tag and records, the screen leads to the first KMS key', async () => {
  const kms = await servedTarget();
  const fixture = await new Twins(kms).create(TYPES);
  await fixture.migrate(4);
  await untag(kms);
  fixture.forget();
  const screen = await fixture.migrateTwin();
  expect(screen).not.toContain('replace_alias');
  const rows = Object.keys(TYPES).map(async (name) => [`${name}-0001`, (await kms.describe(`${name}-0001`)).KeyId]);
  const cells = await Promise.all(rows);
  for (const [, id] of cells) expect(screen).toContain(`name ${id} in the column kms-key`);
  fixture.write('keys.csv', ['label,kms-key', ...cells].join('\n'));
  fixture.write('twin.yaml', 'keyferry: 1\nmigration: twin\nfrom: twin\nto: target\nkeys: keys.csv\n');
  await fixture.migrateTwin('-i', 'compare_material=true');
  expect([await fixture.provenKeys('twin.yaml'), (await keyIds(kms)).length]).toEqual([2, 2]);
});

// CI has this protection in "a twin finds the KMS key by …, with labels that end with …".
soakTest('a twin finds a prepared key, which keeps its aliases', async () => {
  const kms = await servedTarget();
  const fixture = await new Twins(kms).create({ disk: 'aes-256' });
  const id = await kms.prepare('alias/app/disk');
  const aliases = await kms.ask('ListAliases');
  fixture.write('keys.csv', `label,kms-key\ndisk-0001,${id}\n`);
  fixture.describe('keys: keys.csv');
  await fixture.migrate(4);
  await fixture.migrateTwin();
  expect([await fixture.provenKeys('twin.yaml'), await keyIds(kms)]).toEqual([1, [id]]);
  expect(await kms.ask('ListAliases')).toEqual(aliases);
});

test.each(['-0001', '-b'])('a plan that was saved before the first device moved doubles no key: %s', async (ending) => {
  const kms = await servedTarget();
  const fixture = await new Twins(kms).create({ disk: 'aes-256' }, ending);
  await fixture.json(0, 'plan', 'to-kms', '--device', 'source=twin', '--out', 'twin.plan');
  await fixture.json(0, 'migrate', '-m', 'twin.yaml', '--out', 'migration.plan');
  await fixture.migrate(4);
  await fixture.keyferry('run', 'twin.plan', '--yes');
  await fixture.keyferry('migrate', 'migration.plan', '--yes', '-m', 'twin.yaml');
  await fixture.migrateTwin();
  expect([await fixture.provenKeys('twin.yaml'), (await keyIds(kms)).length]).toEqual([1, 1]);
});

test('twins share their successor', async () => {
  const kms = await servedTarget();
  const fixture = await new Twins(kms).create({ disk: 'aes-256' });
  const replace = (device: string): Promise<unknown> =>
    fixture.json(
      0,
      'run',
      'replace-keys',
      '--yes',
      '--device',
      `source=${device}`,
      '-i',
      'prefix=disk',
      '-i',
      'also_extractable=true',
    );
  await replace('source');
  for (const _ of [1, 2]) await replace('twin');
  expect(await keyIds(kms)).toHaveLength(1);
  const { items } = await fixture.json<{ items: { reason: string }[] }>(5, 'check', '--items', '-m', 'twin.yaml');
  expect(items).toEqual([expect.objectContaining({ reason: expect.stringMatching(/^its successor on target/) })]);
});

test('the plan blocks an alias that cannot move to a key of another type or usage', async () => {
  const kms = await servedTarget();
  const rsa = { Origin: 'AWS_KMS', KeySpec: 'RSA_2048', KeyUsage: 'ENCRYPT_DECRYPT' };
  for (const label of ['disk', 'seal', 'fixed']) await kms.prepare(`alias/keyferry/${label}`, rsa);
  const fixture = await new YubiHsmToKms(kms).generate(
    aCipher('disk', 1),
    aSigner('seal', 2),
    aSigner('fixed', 3, false),
  );
  const screen = await fixture.screen('-i', 'replace_alias=true', '-i', 'subject=CN={label}');
  const from = 'points to an asymmetric key for ENCRYPT_DECRYPT, and cannot move to';
  expect(screen).toContain(`alias/keyferry/disk ${from} a symmetric key`);
  for (const label of ['seal', 'fixed']) expect(screen).toContain(`${label} ${from} an asymmetric key for SIGN_VERIFY`);
  expect(await keyIds(kms)).toHaveLength(3);
  fixture.list('label,new-label\ndisk,disk-b');
  await fixture.screen();
  expect(await kms.describe('disk-b')).toMatchObject({ KeyState: 'Enabled' });
});

soakTest('both devices can go in the end', async () => {
  const kms = await servedTarget();
  const fixture = await new Twins(kms).create(TYPES);
  const inputs = { wrapping_bits: 2048, elsewhere: 'nothing, says Operations', allow_lost: 'sign,verify,wrap,unwrap' };
  const lines = `to: target\nescrow: spare\ninputs: ${JSON.stringify(inputs)}`;
  for (const device of ['source', 'twin']) {
    fixture.write(`${device}.yaml`, `keyferry: 1\nmigration: ${device}\nfrom: ${device}\n${lines}\n`);
    await fixture.migrate(0, '-m', `${device}.yaml`);
  }
  for (const step of [1, 2])
    for (const file of ['twin.yaml', 'source.yaml']) {
      await fixture.retire(0, step, '-m', file);
      expect(await fixture.json(0, 'check', '-m', file)).toMatchObject({ canGo: true });
    }
  expect(await keyIds(kms)).toHaveLength(2);
});

test('no tag has the fingerprint of a secret that may be a password', async () => {
  const kms = await servedTarget();
  const fixture = await new Twins(kms).create({ disk: 'aes-256', mac: 'hmac-256' });
  await fixture.migrate(4);
  const hasOrigin = async (name: string): Promise<boolean> =>
    JSON.stringify(await kms.ask('ListResourceTags', { KeyId: (await kms.describe(name)).KeyId })).includes(':origin');
  expect([await hasOrigin('disk-0001'), await hasOrigin('mac-0001')]).toEqual([true, false]);
});
