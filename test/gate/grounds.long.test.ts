/** A verdict says what it rests on, and counts only for the migration and the keys that it was about. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture, preparedOnce } from '../support/migration/migration-fixture.ts';
import { generateSecret } from '../support/pkcs11/application-keys.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const ELSEWHERE = 'elsewhere: "nothing, says Operations"';

const adopted = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await generateSecret(fixture, 'old', { attributes: { EXTRACTABLE: false, SIGN: true, COPYABLE: false } });
  await generateSecret(fixture, 'new', { device: 'target', attributes: { EXTRACTABLE: false } });
  fixture.write('keys.csv', 'label,adopt-successor\nold,new\n');
  fixture.describe(`keys: keys.csv\ninputs: { ${ELSEWHERE} }`);
  expect((await fixture.keyferry('migrate', '--yes')).stdout).toContain(
    'its adopted successor differs in sign, copyable',
  );
  return fixture;
});

const allow = (fixture: MigrationFixture, losses: string): void =>
  fixture.describe(`keys: keys.csv\ninputs: { ${ELSEWHERE}, allow_lost: "${losses}" }`);

test('an adopted successor needs consent for each use and restriction that it lacks', async () => {
  const fixture = await adopted();
  expect(await fixture.json(5, 'check')).toMatchObject({ lostUses: { allowLost: 'sign' } });
  allow(fixture, 'sign');
  expect((await fixture.keyferry('check')).stdout).toContain('add copyable to the input allow_lost');
  allow(fixture, 'sign,copyable');
  await fixture.migrate(0);
});

test('a row under leave accepts a weak successor, but is no statement about data', async () => {
  const fixture = await adopted();
  const key = ['$', '{{ key }}'].join('');
  const each = [
    { do: 'target.require-successor', with: { like: key } },
    { do: 'source.delete-key', with: { key } },
  ];
  const devices = { source: 'pkcs11', target: 'pkcs11' };
  fixture.write(
    'tidy.yaml',
    JSON.stringify({ keyferry: 1, playbook: 'tidy', devices, keys: { from: 'source' }, each }),
  );
  fixture.write('leave.csv', 'label,by,reason\nold,Operations,the tapes need it\n');
  fixture.describe('leave: leave.csv');
  await fixture.json(0, 'check');
  const { code, stdout } = await fixture.keyferry('run', './tidy.yaml', '--yes');
  expect([code, stdout]).toEqual([3, expect.stringContaining('elsewhere')]);
});

test.each(['migration.yaml', 'keys.csv'])(
  'an edit of %s outdates the verdict, and a moved project does not',
  async (name) => {
    const original = await adopted();
    allow(original, 'sign,copyable');
    await original.json(0, 'check');
    const fixture = MigrationFixture.copyOf(original.dir);
    const evidence = async (folder: string): Promise<string> => {
      await fixture.keyferry('evidence', '--all', '--key', 'admin1.key', '--out', folder);
      return readFileSync(join(fixture.dir, folder, 'report.html'), 'utf8');
    };
    expect(await evidence('first')).toContain('source can go in this rehearsal');
    fixture.write(name, readFileSync(join(fixture.dir, name), 'utf8').replace(/sign,|new/, ''));
    expect(await evidence('second')).toMatch(/No current check shows.*one of its lists has changed/s);
  },
);

test.each(everyNth(2, ['data', 'deks']))('the overview reports a broken manifest under %s', async (field) => {
  const fixture = await adopted();
  fixture.write('files.csv', 'path,key,algorithm\na,old,aes-kw,one,too,many\n');
  fixture.describe(`${field}: files.csv`);
  expect((await fixture.keyferry('overview')).stdout).toContain('Keep every old key: the manifest has a mistake');
});

soakTest('the screens, the signed text and the evidence count the same grounds', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('moved', 2);
  await fixture.fill('replaced', 1, { isExportable: false });
  expect((await fixture.migrate(4)).check).not.toHaveProperty('grounds');
  fixture.describe(`inputs: { ${ELSEWHERE} }`);
  const line = 'This rests on 2 compared keys, 1 successor and 1 statement. keyferry has tried no application.';
  for (const command of [['migrate', '--yes'], ['check']])
    expect((await fixture.keyferry(...command)).stdout).toContain(`needs it.\n${line}\n`);
  expect(await fixture.json(0, 'check')).toMatchObject({ grounds: { comparedKeys: 2, successors: 1, statements: 1 } });
  const page = async (folder: string): Promise<string> => {
    await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', folder);
    return readFileSync(join(fixture.dir, folder, 'report.html'), 'utf8');
  };
  expect(await page('before')).toContain(line);

  for (const step of [1, 2]) await fixture.retire(0, step);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.json(0, 'approval-request', '--out', 'texts');
  const [name = ''] = readdirSync(join(fixture.dir, 'texts'));
  expect(readFileSync(join(fixture.dir, 'texts', name), 'utf8')).toContain(line);
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  await fixture.migrate(0);
  const after = await page('after');
  expect(after).toContain(`${line.replace('This', 'has destroyed 3 keys. That destruction')}</li>`);
  expect(after.match(/has tried no application/g)).toHaveLength(1);
});
