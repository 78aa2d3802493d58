/** The plan of `migrate` accounts for every non-exportable key. */
import { expect, test } from 'vitest';
import { MigrationFixture, work } from '../support/migration/migration-fixture.ts';

async function withKey(attributes: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  const step = `{ id: old, do: source.generate-key, with: { type: aes, bits: 256, label: fixed, attributes: { ${attributes} } } }`;
  fixture.write('make.yaml', `keyferry: 1\nplaybook: make\ndevices: { source: pkcs11 }\nprepare:\n  - ${step}\n`);
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', 'setup');
  return fixture;
}

test('a key whose successor needs an input is blocked with the reason, and replaced with the input', async () => {
  const fixture = await withKey('destroyable: false');
  const { stages, withoutStage } = await fixture.migrate(3, '--dry-run');
  expect(withoutStage).toBeUndefined();
  expect(stages).toMatchObject([
    { stage: 'replace', blocked: [{ examples: ['fixed'], reason: expect.stringContaining('allow_lost=destroyable') }] },
  ]);
  expect(work(await fixture.migrate(4, '-i', 'allow_lost=destroyable'))).toEqual({ replace: 1 });
  expect(await fixture.labels('target')).toEqual(['fixed']);
  expect((await fixture.migrate(0, '--dry-run')).withoutStage).toBeUndefined();
});

test('a key that no stage can serve has a line in the plan, unless it is left behind', async () => {
  const fixture = await withKey('encrypt: false, decrypt: false, derive: true');
  const { stdout, code } = await fixture.keyferry('migrate', '--dry-run');
  expect([code, stdout]).toEqual([0, expect.stringMatching(/no route +1 key +fixed +not extractable; keys/)]);
  expect((await fixture.migrate(0, '--dry-run')).withoutStage).toMatchObject([{ count: 1, examples: ['fixed'] }]);
  fixture.write('leave.csv', 'label,by,reason\nfixed,Security office,nothing derives from it\n');
  fixture.describe('leave: leave.csv');
  expect((await fixture.migrate(0, '--dry-run')).withoutStage).toBeUndefined();
});
