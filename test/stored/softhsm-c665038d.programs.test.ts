import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'vitest';
import { openSample } from '../support/repository/stored-sample.ts';

test('a run of release c665038d between two SoftHSM tokens can be verified and rolled back', async () => {
  const env = { SOURCE_PIN: 'src-pin-48151623', TARGET_PIN: 'dst-pin-42108151', SOFTHSM2_CONF: 'softhsm2.conf' };
  const softhsm = await openSample('c665038d/softhsm', env);
  // SoftHSM needs an absolute path in this file, so the sample does not have it.
  const tokens = join(softhsm.dir, 'tokens');
  await writeFile(join(softhsm.dir, 'softhsm2.conf'), `directories.tokendir = ${tokens}\nobjectstore.backend = file\n`);
  const [run = ''] = await readdir(join(softhsm.dir, '.keyferry/runs'));

  await softhsm.expect(/"migrated":2\b/, 'status', '--json');
  await softhsm.expect(/^2 keys/m, 'verify');
  await softhsm.expect(/2 rolled back/, 'rollback', run, '--yes');
  await softhsm.expect(/"rolledBack":2\b/, 'status', '--json');
});
