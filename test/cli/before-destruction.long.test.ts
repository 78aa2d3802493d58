/** What the screens and reports say on the way to a destruction. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKK, CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { onToken } from '../support/pkcs11/application-keys.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';

const DESTROY = 'disposition: destroy, decided-by: Security office, decision-reason: a duplicate, elsewhere: none';

test('a duplicate with destroy does not count as moved, and no report says that it moves', async () => {
  const fixture = new MigrationFixture();
  const key = { CLASS: CKO.SECRET_KEY, KEY_TYPE: CKK.AES, TOKEN: true, EXTRACTABLE: true, VALUE: Buffer.alloc(32, 7) };
  await onToken(fixture, 'source', async ({ module, session }) => {
    for (const LABEL of ['orders', 'twin'])
      await module.C_CreateObject(session, template({ ...key, LABEL, ID: LABEL }));
  });
  await fixture.keyferry('survey', '--out', 'keys.csv');
  fixture.describe(`keys: keys.csv\ndecisions:\n  - { keys: [twin], ${DESTROY} }`);
  await fixture.keyferry('survey', '--out', 'again.csv');
  expect(readFileSync(join(fixture.dir, 'again.csv'), 'utf8')).toMatch(/^twin,.*its disposition is destroy/m);

  await fixture.keyferry('migrate', '--yes');
  await fixture.keyferry('retire', '--step', '1', '--yes');
  const { stdout: csv } = await fixture.keyferry('report', '--all', '--format', 'csv');
  const rows = csv.split('\n').filter((row) => row.includes(',twin,'));
  expect(rows).toEqual([expect.not.stringContaining('moves it')]);
  expect((await fixture.keyferry('report', '--all', '--format', 'html')).stdout).toContain(
    '1 of 2 keys is on the target',
  );
});

test('step 3 of a second wave writes its own texts while the first wave waits for signatures', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('web-', 2);
  fixture.write('keys.csv', 'label,wave,elsewhere\nweb-0001,1,none\nweb-0002,2,none\n');
  fixture.describe('keys: keys.csv');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const next = [];
  for (const wave of ['1', '2'])
    next.push(
      /Next: keyferry retire --step 3 --wave \S+/.exec(
        await screenOf(fixture, 'retire', '--step', '3', '--wave', wave, '--skip-wait', '--yes'),
      )?.[0],
    );
  expect(next).toEqual([expect.any(String), expect.any(String)]);
  expect(next[0]).not.toBe(next[1]);
  expect(readdirSync(join(fixture.dir, 'to-sign'))).toHaveLength(2);
});
