import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { measureBuild } from '../../../../src/operations/migration/evidence/build.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

test('a build has the commit of its release only while its code is that of the release', async () => {
  const root = folderOfTest();
  const write = (name: string, text: string) => writeFileSync(join(root, name), text);
  for (const folder of ['dist', 'playbooks']) mkdirSync(join(root, folder));
  write('package.json', '{"version":"1.2.3"}');
  write('dist/main.js', 'one');
  const unreleased = await measureBuild(root);
  expect(unreleased).toMatchObject({ version: '1.2.3', commit: null, runtime: { version: process.versions.node } });

  write('build.json', JSON.stringify({ commit: 'abc', code: unreleased.code }));
  expect(await measureBuild(root)).toEqual({ ...unreleased, commit: 'abc' });

  write('playbooks/to-hsm.yaml', 'added');
  const changed = await measureBuild(root);
  expect(changed.commit).toBeNull();
  expect(changed.code).not.toBe(unreleased.code);
});
