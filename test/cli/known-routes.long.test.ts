/** `check` plans the route of an object only if no earlier plan has found one, because a plan tries both devices. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { generateSecret, onToken } from '../support/pkcs11/application-keys.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { soakTest } from '../support/runner/sizes.ts';

const INPUTS = 'inputs: { wrapping_bits: 2048 }';

/** Only the trial of a plan generates a key pair. */
async function check(fixture: MigrationFixture): Promise<{ hasPlanned: boolean; blocked: string[] }> {
  const trace = join(fixture.dir, 'trace.jsonl');
  rmSync(trace, { force: true });
  type Check = { items: { label: string; blocked?: string }[] };
  const { items } = await fixture.json<Check>(5, 'check', '--items', '--trace', trace);
  return {
    hasPlanned: readFileSync(trace, 'utf8').includes('C_GenerateKeyPair'),
    blocked: items.flatMap(({ label, blocked }) => (blocked === undefined ? [] : label)),
  };
}

async function withKeys(...labels: readonly string[]): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  for (const label of labels) await generateSecret(fixture, label);
  fixture.describe(INPUTS);
  return fixture;
}

const changeKey = (fixture: MigrationFixture, device: string, LABEL: string, to: Parameters<typeof template>[0]) =>
  onToken(fixture, device, async ({ module, session }) => {
    const [handle = 0n] = module.findObjects(session, template({ LABEL }));
    await module.C_SetAttributeValue(session, handle, template(to));
  });

soakTest('a check between two waves makes no plan', async () => {
  const fixture = await withKeys('orders', 'mail');
  fixture.write('keys.csv', 'label,wave\norders,pilot\nmail,rest\n');
  fixture.describe(`keys: keys.csv\n${INPUTS}`);
  await fixture.migrate(0, '--wave', 'pilot');
  expect(await check(fixture)).toEqual({ hasPlanned: false, blocked: [] });
});

soakTest('a route is planned once, and again after a change of the migration or of the key', async () => {
  const fixture = await withKeys('orders', 'mail');
  const hasPlanned = async (): Promise<boolean> => (await check(fixture)).hasPlanned;
  expect([await hasPlanned(), await hasPlanned(), await hasPlanned()]).toEqual([true, false, false]);
  fixture.describe('inputs: { wrapping_bits: 2048, elsewhere: "nothing, says Ada" }');
  expect([await hasPlanned(), await hasPlanned()]).toEqual([true, false]);
  await changeKey(fixture, 'source', 'mail', { EXTRACTABLE: false });
  expect(await hasPlanned()).toBe(true);
});

test('a block is planned again, so that the check sees its end', async () => {
  const fixture = await withKeys('orders', 'mail');
  fixture.write('keys.csv', 'label,new-label\norders,shop\nmail,\n');
  fixture.describe(`keys: keys.csv\n${INPUTS}`);
  await generateSecret(fixture, 'shop', { device: 'target' });
  expect(await check(fixture)).toEqual({ hasPlanned: true, blocked: ['orders'] });
  await changeKey(fixture, 'target', 'shop', { LABEL: 'aside' });
  expect(await check(fixture)).toEqual({ hasPlanned: true, blocked: [] });
});
