/** Somebody renames a copy or successor, and another key takes the name that applications were given. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { yubiHsm } from '../sequences/names/yubihsm.ts';
import { MigrationFixture, preparedOnce, simulated, trusting } from '../support/migration/migration-fixture.ts';
import { generateSecret, onToken } from '../support/pkcs11/application-keys.ts';
import { makeRsa } from '../support/pkcs11/cryptoki-module.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { everyNth } from '../support/runner/sizes.ts';

type Attributes = Parameters<typeof template>[0];

const LINES = `keys: keys.csv
inputs: { elsewhere: "nothing, says Ada", without_csr: true, wrapping_bits: 2048 }
${trusting('seal')}`;
const ROWS = 'label,new-label,new-id\norders,,\nmail,post,\nfixed,,\ninbox,,\nseal,,\n';

const change = (fixture: MigrationFixture, from: Attributes, to: Attributes): Promise<void> =>
  onToken(fixture, 'target', async ({ module, session }) => {
    const [handle = 0n] = module.findObjects(session, template(from));
    await module.C_SetAttributeValue(session, handle, template(to));
  });

const generatePair = (fixture: MigrationFixture, device: string, label: string, more: Attributes = {}) =>
  onToken(fixture, device, (token) => {
    const common = { TOKEN: true, ID: label };
    const secret = { LABEL: label, SENSITIVE: true, EXTRACTABLE: true, SIGN: true, DECRYPT: false, UNWRAP: false };
    return makeRsa(token, { ...common, LABEL: `${label}-public`, VERIFY: true }, { ...common, ...secret, ...more });
  });

const stranger = (fixture: MigrationFixture, LABEL: string, ID: string): Promise<void> =>
  generateSecret(fixture, LABEL, { device: 'target', attributes: { ID } });

async function findings(fixture: MigrationFixture): Promise<string[]> {
  type Check = { items: { label: string; finding: string; mayGo: boolean }[] };
  const { items } = JSON.parse((await fixture.keyferry('check', '--json')).stdout) as Check;
  return items.filter(({ mayGo }) => !mayGo).map(({ label, finding }) => `${label} ${finding}`);
}

const moved = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  for (const label of ['orders', 'mail']) await generateSecret(fixture, label);
  await generateSecret(fixture, 'fixed', { attributes: { EXTRACTABLE: false } });
  await generatePair(fixture, 'source', 'inbox');
  await generatePair(fixture, 'source', 'seal', { EXTRACTABLE: false });
  fixture.write('keys.csv', ROWS);
  fixture.describe(LINES);
  await fixture.migrate(0);
  return fixture;
});

describe.each(
  everyNth(2, [
    ['a copy', 'orders', 'orders'],
    ['a copy with a chosen label', 'mail', 'post'],
    ['a successor', 'fixed', 'fixed'],
  ]),
)('the label of %s', (_, key, label) => {
  test.each(['at once', 'after a check'])('goes to another key %s', async (when) => {
    const fixture = await moved();
    await change(fixture, { LABEL: label }, { LABEL: 'aside' });
    if (when === 'after a check') expect(await findings(fixture)).toEqual([]);
    await stranger(fixture, label, 'other');
    expect(await findings(fixture)).toEqual([`${key} taken-name`]);
    expect(await findings(fixture)).toEqual([`${key} taken-name`]);

    await change(fixture, { ID: 'other' }, { LABEL: 'stranger' });
    await change(fixture, { LABEL: 'aside' }, { LABEL: label });
    expect(await findings(fixture)).toEqual([]);
  });
});

test('the old label of a copy with a chosen label may find another key', async () => {
  const fixture = await moved();
  await stranger(fixture, 'mail', 'other');
  expect(await findings(fixture)).toEqual([]);
});

test('the old key stays without its state directory too, until the list names the present label', async () => {
  const fixture = await moved();
  await change(fixture, { LABEL: 'orders' }, { LABEL: 'aside' });
  await stranger(fixture, 'orders', 'other');
  rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
  expect(await findings(fixture)).toContain('orders taken-name');
  fixture.write('keys.csv', ROWS.replace('orders,,', 'orders,aside,'));
  expect(await findings(fixture)).not.toContain('orders taken-name');
});

test('an id that finds another key keeps the old key, also with the consent for labels', async () => {
  const fixture = await moved();
  await change(fixture, { LABEL: 'orders' }, { ID: 'moved' });
  await stranger(fixture, 'stranger', 'orders');
  fixture.describe(LINES.replace('{ elsewhere', '{ allow_lost: name, elsewhere'));
  expect(await findings(fixture)).toEqual(['orders taken-name']);
  fixture.write('keys.csv', ROWS.replace('orders,,', `orders,,${Buffer.from('moved').toString('hex')}`));
  expect(await findings(fixture)).toEqual([]);
});

test('the label of a public key goes to another one', async () => {
  const fixture = await moved();
  await change(fixture, { LABEL: 'inbox-public' }, { LABEL: 'aside' });
  expect(await findings(fixture)).toEqual([]);
  await generatePair(fixture, 'target', 'other');
  await change(fixture, { LABEL: 'other-public' }, { LABEL: 'inbox-public' });
  expect(await findings(fixture)).toContain('inbox taken-name');
});

test('a signed step 3 keeps a key whose label has gone to another key meanwhile', async () => {
  const fixture = await moved();
  for (const step of [1, 2]) await fixture.retire(0, step);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await change(fixture, { LABEL: 'orders' }, { LABEL: 'aside' });
  await stranger(fixture, 'orders', 'other');
  await fixture.keyferry('retire', '--yes', '--step', '3', '--skip-wait');
  expect(await fixture.labels('source')).toContain('orders');
});

test.each(['label', 'id'] as const)('on a YubiHSM, another key takes the %s of a copy', async (part) => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'yubihsm'));
  await fixture.fill('payments-', 2, { type: 'ec-p256' });
  await fixture.migrate(0);
  const target = join(fixture.dir, 'simulated/target');
  const [first, second] = yubiHsm.keys(target);
  if (first === undefined || second === undefined) throw new Error('The keys have not arrived.');
  const free = { label: 'payments-aside', id: '7001' };
  yubiHsm.rename(target, first, { ...first, [part]: free[part] });
  expect(await findings(fixture)).toEqual([]);
  yubiHsm.duplicate(target, second, { label: 'stranger', id: '7002', [part]: first[part] });
  expect(await findings(fixture)).toEqual([`${first.label} taken-name`]);
});
