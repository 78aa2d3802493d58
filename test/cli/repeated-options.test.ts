/** A printed command has the options that it needs, wherever it stands. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { withOptions } from '../../src/cli/terminal/printed-commands.ts';
import { PlaybookFixture, withSpareHsm, withTokens } from '../support/playbooks/playbook-fixture.ts';

const io = { env: {}, carried: ' --home H' };

test.each([
  'Continue the run with: keyferry resume 20260101-000000-abcdef§. This gives the entries back.',
  'Wait until it has ended (keyferry status RUN --watch§). Then: keyferry resume RUN§',
  'Continue the run with keyferry resume§, or end it with keyferry cancel§.',
  'Then run "keyferry devices --retry-pin§" once.',
  "Run it with: keyferry run friday.plan --override 'Operations, and Treasury'\\''s word'§",
  'Error: enable it again first: keyferry rollback A§ and keyferry rollback B§ [plan-blocked]',
  'To see what a run has done: keyferry status§\nNext line',
  'Next: keyferry plan shows the reason for each. Solve the problems.',
  'Name another folder: keyferry init DIR',
])('%s', (text) => {
  expect(withOptions(text.replaceAll('§', ''), io)).toBe(text.replaceAll('§', io.carried));
});

test('a line of JSON stays JSON', () => {
  const line = JSON.stringify({ hint: 'See: keyferry status RUN', code: 'usage' });
  expect(JSON.parse(withOptions(line, { env: {}, carried: ` --home 'a"b'` }))).toEqual({
    hint: `See: keyferry status RUN --home 'a"b'`,
    code: 'usage',
  });
});

test('the hint of an error names the devices file and the state directory', async () => {
  const fixture = new PlaybookFixture();
  withSpareHsm(fixture);
  const { stderr } = await fixture.keyferry('status', '--home', 'my records');
  expect(stderr).toContain("keyferry run PLAYBOOK -d devices.yaml --home 'my records'\n");
});

test('the command that runs a plan file works, and says where the secrets come from', async () => {
  const fixture = new PlaybookFixture();
  withTokens(fixture);
  mkdirSync(join(fixture.dir, 'backup'));
  const plan = ['plan', 'yubihsm-backup', '-i', 'folder=backup', '--out', 'a.plan', '--force', '--home', 'records'];
  const suggested = async (...more: string[]) =>
    /Run it with: keyferry (.*)/.exec((await fixture.keyferry(...plan, ...more)).stderr)?.[1] ?? '';
  expect(await suggested()).toBe('run a.plan -i wrap_key=prompt -d devices.yaml --home records');
  const command = await suggested('-i', 'wrap_key=env:WRAP_KEY');
  expect(command).toBe('run a.plan -i wrap_key=env:WRAP_KEY -d devices.yaml --home records');
  expect(await fixture.json(...command.split(' '), '--yes')).toMatchObject({ state: 'done' });
});
