import { join } from 'node:path';
import { expect, test } from 'vitest';
import { STORES } from '../sequences/stores.ts';
import { MigrationFixture, simulated, waits, work } from '../support/migration-fixture.ts';

test('migrate waits until every version of a listed transit key has a row', async () => {
  const fixture = new MigrationFixture(simulated('source', 'vault') + simulated('target', 'pkcs11'));
  await fixture.fill('orders-', 2);
  for (const label of ['orders-00001', 'orders-00002'])
    await STORES.vault.change?.(join(fixture.dir, 'simulated/source'), label);
  fixture.describe('keys: keys.csv\ninputs: { wrapping_bits: 2048 }');
  const rows = 'label,new-label,wave\norders-00001,orders,first\n';

  fixture.write('keys.csv', rows);
  const first = await fixture.migrate(4, '--wave', 'first');
  expect([work(first), waits(first)]).toEqual([{ move: 1 }, ['decision']]);
  expect(first.waitingFor[0]?.text).toContain('1 later version that only source has (orders-00001:v2)');

  fixture.write('keys.csv', `${rows}orders-00001:v2,orders-2,first\n`);
  await fixture.migrate(0, '--wave', 'first');
  expect(await fixture.labels('target')).toEqual(['orders', 'orders-2']);
});
