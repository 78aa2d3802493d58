/** The programs that users have written for release 97c406a7 run unchanged. They import keyferry by its name. */
import { execFile } from 'node:child_process';
import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { done, openSample, type StoredSample } from '../support/repository/stored-sample.ts';

async function installed(name: string): Promise<StoredSample> {
  const sample = await openSample(`97c406a7/${name}`, { NOTEBOOK_PASSWORD: 'open sesame' });
  await mkdir(join(sample.dir, 'node_modules'), { mode: 0o700 });
  await symlink(REPOSITORY, join(sample.dir, 'node_modules/keyferry'));
  return sample;
}

const outputOf = async ({ dir }: StoredSample, program: string): Promise<string> =>
  (await promisify(execFile)(process.execPath, [program], { cwd: dir })).stdout;

test('an external adapter runs its saved plan and its own action, and is a target and a source', async () => {
  const sample = await installed('adapter');
  expect(await sample.json('run', 'stored.plan', '--yes')).toMatchObject({ state: 'done', summary: { migrated: 1 } });
  expect(await sample.json('check', 'source', 'target')).toMatchObject({ canGo: true, counts: { same: 3 } });
  expect(await sample.json('run', 'count.yaml', '--yes')).toMatchObject({ state: 'done' });
  const roles = ['--device', 'source=target', '--device', 'target=spare'];
  expect(await sample.json('run', 'to-hsm', ...roles, '--yes')).toMatchObject(done(3));
});

test('an external adapter passes the conformance cases', async () => {
  expect(await outputOf(await installed('adapter'), 'conformance.mjs')).toMatch(/^[1-9]\d* cases have passed/);
});

test('a program that uses the library finishes', async () => {
  expect(await outputOf(await installed('library'), 'program.mjs')).toBe('The program has finished.\n');
});
