/** The exceptions of the guard for trusted files. The tests of the devices file have its ordinary refusals. */
import { chmodSync, cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isInstallers, requireTrustworthy } from '../../../../src/primitives/storage/trusted-file.ts';
import { REPOSITORY } from '../../../support/cli/built-cli.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

test.each([
  { code: 0o664, file: 0o664, folder: 'playbooks', isAccepted: true },
  { code: 0o666, file: 0o664, folder: 'playbooks', isAccepted: true },
  { code: 0o644, file: 0o664, folder: 'playbooks', isAccepted: false },
  { code: 0o664, file: 0o666, folder: 'playbooks', isAccepted: false },
  { code: 0o664, file: 0o664, folder: 'job', isAccepted: false },
])('a shipped devices file is as trustworthy as the code beside it: %o', async ({ code, file, folder, isAccepted }) => {
  const root = folderOfTest();
  const [guard, path] = [join(root, 'dist/primitives/storage/guard.mjs'), join(root, folder, 'devices.yaml')];
  for (const each of ['dist/primitives/storage', folder]) mkdirSync(join(root, each), { recursive: true });
  cpSync(join(REPOSITORY, 'dist/primitives/storage/trusted-file.js'), guard);
  for (const each of ['dist/primitives/encoding', 'dist/primitives/errors', 'dist/primitives/storage/read-file.js'])
    symlinkSync(join(REPOSITORY, each), join(root, each));
  writeFileSync(path, '');
  chmodSync(guard, code);
  chmodSync(path, file);

  const installed = await import(guard);
  const check = () => installed.requireTrustworthy(path, { isSecret: false });
  if (isAccepted) expect(check).not.toThrow();
  else expect(check).toThrow('can be written by others');
});

test('a credential of systemd gets a way that needs no chmod', () => {
  const folder = join(folderOfTest(), 'credentials');
  const path = join(folder, 'pin');
  mkdirSync(folder);
  writeFileSync(path, '1234', { mode: 0o640 });
  const withHint = (text: string) => expect.objectContaining({ hint: expect.stringContaining(text) });
  const read = () => requireTrustworthy(path, { isSecret: true });
  expect(read).toThrow(withHint(`chmod 600 ${path}`));
  chmodSync(path, 0o440);
  expect(read).toThrow(withHint(`{ command: [cat, "${path}"] }`));
  // The arguments of that command pass the same guard.
  expect(() => requireTrustworthy(path, { isSecret: false })).not.toThrow();
});

test('the group 50 may install programs only where it is staff', () => {
  const groups = join(folderOfTest(), 'group');
  expect(isInstallers(50, 'linux', groups)).toBe(false);
  writeFileSync(groups, 'root:x:0:\nftp:x:50:\nstaff:x:500:\n');
  expect(isInstallers(50, 'linux', groups)).toBe(false);
  writeFileSync(groups, 'root:x:0:\nstaff:x:50:admin1\n');
  expect(isInstallers(50, 'linux', groups)).toBe(true);
});
