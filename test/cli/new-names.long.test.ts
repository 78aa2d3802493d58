/** A successor keeps the name that it has got, and every later run finds it under that name. */
import { expect, test } from 'vitest';
import { filesReadBy, LISTED, MANIFEST, OLD_KEY, withListedFiles } from '../support/files/listed-data.ts';
import { type MigrationFixture, preparedOnce, work } from '../support/migration/migration-fixture.ts';
import { atDay, materialsOn } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const NEW_KEY = 'archive-2027';
const rename = (fixture: MigrationFixture, name: string): void =>
  fixture.write('keys.csv', `label,new-label\n${OLD_KEY},${name}\n`);

const renamed = preparedOnce(async () => {
  const fixture = await withListedFiles();
  rename(fixture, NEW_KEY);
  fixture.describe(`keys: keys.csv\n${LISTED}`);
  await fixture.migrate(4);
  return fixture;
});

const filesUnderKey = (fixture: MigrationFixture, label: string): string[] =>
  filesReadBy(fixture, materialsOn(fixture, 'target').get(label), `${MANIFEST}.new`);

/** Puts a key with the old name on the target, which no run has generated. */
const addStranger = (fixture: MigrationFixture) =>
  fixture.json(0, 'simulator', 'fill', 'target', '--count', '1', '--prefix', 'archive-', '--nonextractable-share', '1');

test.each(
  everyNth(2, [
    ['another new name', 'archive-2028'],
    ['no new name', ''],
  ]),
)('the list gives a key %s after its successor exists', async (_, name) => {
  const fixture = await renamed();
  rename(fixture, name);
  expect(work(await fixture.migrate(0, '--allow-plaintext', '--cut-over'))).toEqual({ data: 2, 'cut-over': 2 });
  expect([await fixture.labels('target'), filesUnderKey(fixture, NEW_KEY)]).toEqual([[NEW_KEY], ['a.bin', 'b.bin']]);
  for (const step of [1, 2]) expect((await fixture.retire(0, step)).runs).toMatchObject([{ summary: { migrated: 1 } }]);
});

test('the list renames a key whose successor has the old name', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(4);
  rename(fixture, NEW_KEY);
  fixture.describe(`keys: keys.csv\n${LISTED}`);
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  expect([await fixture.labels('target'), filesUnderKey(fixture, OLD_KEY)]).toEqual([[OLD_KEY], ['a.bin', 'b.bin']]);
  expect((await fixture.retire(0, 1)).runs).toMatchObject([{ summary: { migrated: 1 } }]);
});

test('migrate re-encrypts nothing under a stranger that has the old name', async () => {
  const fixture = await renamed();
  await addStranger(fixture);
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  expect(filesUnderKey(fixture, NEW_KEY)).toEqual(['a.bin', 'b.bin']);
});

soakTest('plain runs find a renamed successor, from the re-encryption to the destruction', async () => {
  const fixture = await renamed();
  await addStranger(fixture);
  const run = async (code: number, ...args: readonly string[]) =>
    (await fixture.json(code, 'run', ...args, '--yes')).summary;
  const retiring = ['-i', 'prefix=archive-', '-i', 'elsewhere=no other data, says Security office'];
  expect(await run(0, 'replace-keys', '-i', 'prefix=archive-')).toMatchObject({ skipped: 1 });
  expect(await run(0, 'reencrypt-data', '-i', `manifest=${MANIFEST}`, '--allow-plaintext')).toMatchObject({
    migrated: 2,
  });
  expect(await run(0, 'commit-data', '-i', `manifest=${MANIFEST}`)).toMatchObject({ migrated: 2 });
  for (const step of ['1-stop-encrypting', '2-stop-decrypting'])
    expect(await run(0, `retire-keys-${step}`, ...retiring)).toMatchObject({ migrated: 1 });
  await atDay(31, async () => {
    const { items } = await fixture.json<{ items: { reason: string }[] }>(
      3,
      'plan',
      'retire-keys-3-destroy',
      ...retiring,
    );
    const [word] = /unconfirmed:\w+/.exec(items[0]?.reason ?? '') ?? [];
    await run(4, 'retire-keys-3-destroy', ...retiring, '-i', `allow_lost=${word}`);
    await fixture.sign();
    await fixture.json(0, 'resume');
  });
  expect([await fixture.labels('source'), await fixture.labels('target')]).toEqual([[], [OLD_KEY, NEW_KEY]]);
  expect(filesUnderKey(fixture, NEW_KEY)).toEqual(['a.bin', 'b.bin']);
});
