/** A name without an extension means a shipped playbook. No command ignores an edited copy of it without a word. */

import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { withDefaultPrefix } from '../support/cli/sample-prefix.ts';
import { type SimulatedMigration, simulatedMigration } from '../support/migration/simulated-migration.ts';
import { everyNth } from '../support/runner/sizes.ts';

const NAME = 'classic-to-cloudhsm';
const shipped = (name: string): string => join(REPOSITORY, `playbooks/${name}.yaml`);
const TEXT = readFileSync(shipped(NAME), 'utf8');
const EDITED = withDefaultPrefix(TEXT, 'mine-');
const APPROVED = TEXT.replace('  - id: wrapped\n', '  - id: wrapped\n    approval: { quorum: 2 }\n');
const UNUSED = 'in this folder is not used';

let migration: SimulatedMigration;
const at = (name: string): string => join(migration.dir, name);
const cli = (...args: string[]) => runCli(args, { cwd: migration.dir });
const fileOf = async (...args: string[]) => JSON.parse((await cli(...args, '--json')).stdout).playbookFile;

beforeAll(async () => {
  migration = await simulatedMigration({ count: 1 });
});
afterEach(() => {
  for (const name of [`${NAME}.yaml`, `${NAME}.yml`]) rmSync(at(name), { force: true });
});
afterAll(() => rmSync(migration.dir, { recursive: true }));

test('a plan names its file on the screen, in JSON, on the page and in a plan file', async () => {
  const path = at('playbook.yaml');
  expect((await cli('plan', 'playbook.yaml', '--out', 'own.plan')).stdout).toContain(`\nPlaybook ${path}\n`);
  expect((await cli('plan', 'playbook.yaml', '--format', 'html')).stdout).toContain(path);
  expect(await fileOf('plan', 'show', 'own.plan')).toEqual({ path, isShipped: false, unused: [] });
  expect((await cli('plan', NAME, '--verbose')).stdout).toContain(
    `\nPlaybook ${NAME}.yaml, which comes with keyferry\n`,
  );
});

test('a copy that differs only in its comments is not mentioned', async () => {
  writeFileSync(at(`${NAME}.yaml`), `# approval: later\n${TEXT}`);
  expect(await fileOf('plan', NAME)).toEqual({ path: shipped(NAME), isShipped: true, unused: [] });
});

test('a copy from a release with another title and other descriptions is not mentioned', async () => {
  const earlier = TEXT.replace(/^title: .*/m, 'title: Earlier').replace('description: ', 'description: earlier ');
  expect(earlier).toContain('description: earlier');
  writeFileSync(at(`${NAME}.yaml`), earlier);
  expect(await fileOf('plan', NAME)).toMatchObject({ unused: [] });
});

test.each(
  everyNth(3, [
    ['yaml', EDITED],
    ['yml', EDITED],
    ['yaml', `${TEXT}\nmistake: [`],
  ]),
)('every command names a different copy with the extension %s', async (extension, text) => {
  const copy = `${NAME}.${extension}`;
  writeFileSync(at(copy), text);
  for (const command of [
    ['plan'],
    ['plan', '-i', 'prefix=', '--format', 'html'],
    ['run', '-i', 'prefix=', '--dry-run'],
    ['validate'],
    ['graph'],
  ]) {
    const { code, stdout, stderr } = await cli(...command, NAME);
    expect([command, code, stdout + stderr]).toEqual([command, 0, expect.stringContaining(`${copy} ${UNUSED}`)]);
  }
  expect(await fileOf('plan', NAME)).toMatchObject({ unused: [copy] });
});

test.each(
  everyNth(3, [
    ['yaml', APPROVED],
    ['yml', APPROVED],
    ['yaml', `${APPROVED}\nmistake: [`],
  ]),
)('the name is refused if a copy with the extension %s has more approvals', async (extension, text) => {
  const copy = `${NAME}.${extension}`;
  writeFileSync(at(copy), text);
  for (const command of [['plan'], ['run', '--yes'], ['rehearse', '--trials', '1', 'trials']]) {
    const { code, stderr } = await cli(...command, NAME);
    expect([command, code]).toEqual([command, 2]);
    expect(stderr).toContain(`write ${copy} in place of ${NAME}`);
    expect(stderr).toContain(shipped(NAME));
  }
  expect([await migration.keys('cluster'), existsSync(at('trials'))]).toEqual([[], false]);
  expect((await cli('validate', NAME)).code).toBe(0);
  expect(await fileOf('plan', shipped(NAME))).toMatchObject({ isShipped: true, unused: [] });
});

test.each([
  [3, 'lacks approvals'],
  [1, UNUSED],
])('a copy with a quorum of %i in place of 2: %s', async (quorum, text) => {
  const name = 'retire-keys-3-destroy';
  writeFileSync(at(`${name}.yaml`), readFileSync(shipped(name), 'utf8').replace('quorum: 2', `quorum: ${quorum}`));
  const roles = ['--device', 'source=classic', '--device', 'target=cluster'];
  const { stdout, stderr } = await cli('plan', name, '-i', 'elsewhere=nothing', ...roles);
  rmSync(at(`${name}.yaml`));
  expect(stdout + stderr).toContain(text);
});

test('a rehearsal gets the playbooks of the folder, and no other YAML file', async () => {
  writeFileSync(at(`${NAME}.yml`), APPROVED);
  writeFileSync(at('other-devices.yaml'), readFileSync(at('devices.yaml')));
  const { playbooks } = JSON.parse((await cli('rehearse', 'rehearsal', '--json')).stdout);
  expect(playbooks).toEqual([`${NAME}.yml`, 'playbook.yaml']);
  expect(readdirSync(at('rehearsal'))).not.toContain('other-devices.yaml');
  expect(readFileSync(at(`rehearsal/${NAME}.yml`), 'utf8')).toBe(APPROVED);
  expect((await runCli(['run', NAME, '--yes'], { cwd: at('rehearsal') })).stderr).toContain('lacks approvals');
});
