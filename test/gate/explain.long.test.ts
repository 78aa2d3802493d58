/** `check --explain` shows each need of one object, and changes nothing about the result of the check. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { NEED_NAMES, NEEDS } from '../../src/gate/needs.ts';
import { openSession } from '../../src/index.ts';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { storeInHsm } from '../sequences/device-keys.ts';
import { OLD_KEY, screenOf, withListedFiles } from '../support/files/listed-data.ts';
import { MigrationFixture, preparedOnce, simulated } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const migrated = preparedOnce(async () => {
  const fixture = await withListedFiles();
  await fixture.fill('payments-', 1);
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  return fixture;
});

/** Maps each need that concerns the only explained object to its proof or its finding. */
function answersIn({ explained = [] }: CheckDocument): Record<string, string> {
  expect(explained).toHaveLength(1);
  const concerned = explained.flatMap(({ needs }) => needs).filter((need) => need.state !== 'not-concerned');
  return Object.fromEntries(concerned.map((each) => [each.need, each.state === 'met' ? each.proof : each.finding]));
}

const explain = (fixture: MigrationFixture, code: number, name: string): Promise<CheckDocument> =>
  fixture.json(code, 'check', '--explain', name);

test('names the proofs of a replaced key, by its label or id, and the library returns the same', async () => {
  const fixture = await migrated();
  const document = await explain(fixture, 0, OLD_KEY);
  expect(answersIn(document)).toEqual({
    records: 'seen',
    key: 'recorded-successor',
    uses: 'seen',
    files: 'seen',
    'unlisted-data': 'statement',
    name: 'seen',
    'old-versions': 'consent',
  });
  const [object] = document.explained ?? [];
  expect(object?.needs.map(({ need }) => need)).toEqual(
    NEED_NAMES.filter((name) => NEEDS[name].blocks.includes('check')),
  );
  const session = await openSession({
    devices: join(fixture.dir, 'devices.yaml'),
    home: join(fixture.dir, '.keyferry'),
  });
  expect((await session.check('source', ['target'], { explain: `0x${object?.id}` })).explained).toEqual([object]);
  expect(await screenOf(fixture, 'check', '--explain', OLD_KEY)).toContain(
    `listed files and DEKs met "${OLD_KEY}" on target reads its 2 listed files`,
  );
  expect(await fixture.json(0, 'check')).not.toHaveProperty('explained');
});

soakTest('says when a comparison rests on a record, because the key is disabled', async () => {
  const fixture = await migrated();
  expect(answersIn(await explain(fixture, 0, 'payments-0001')).key).toBe('seen');
  for (const step of [1, 2]) await fixture.retire(0, step);
  expect(answersIn(await explain(fixture, 0, 'payments-0001')).key).toBe('recorded-comparison');
});

soakTest('shows all open needs at once, and then the consent and the statement that meet them', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'vault'));
  await fixture.fill('payments-', 1);
  await fixture.migrate(4);
  const document = await explain(fixture, 5, 'payments-0001');
  expect(answersIn(document)).toMatchObject({ key: 'seen', uses: 'lost-use', 'unlisted-data': 'other-format' });
  expect(document.items).toEqual((await fixture.json<CheckDocument>(5, 'check')).items);
  fixture.describe(`inputs: { elsewhere: "none, says Operations", allow_lost: "${document.lostUses?.allowLost}" }`);
  expect(answersIn(await explain(fixture, 0, 'payments-0001'))).toMatchObject({
    uses: 'consent',
    'unlisted-data': 'statement',
  });
});

soakTest('explains a data object and its decision, while the exit code speaks for the whole device', async () => {
  const fixture = await migrated();
  await storeInHsm(join(fixture.dir, 'simulated/source'), 'licence', Buffer.from('some content'));
  expect(answersIn(await explain(fixture, 5, 'licence'))).toEqual({ content: 'only-here' });
  expect((await explain(fixture, 5, OLD_KEY)).explained).toMatchObject([{ mayGo: true }]);
  fixture.write('leave.csv', 'label,by,reason\nlicence,Security office,it has expired\n');
  expect(await screenOf(fixture, 'check', '--leave', 'leave.csv', '--explain', 'licence')).toMatch(
    /^exit 0: .*licence \(data\) is left behind by Security office: it has expired/,
  );
});

test('refuses a name that no object has', async () => {
  expect(await screenOf(await migrated(), 'check', '--explain', 'payments-001')).toMatch(
    /^exit 2: .*nothing was checked.*did you mean payments-0001/,
  );
});
