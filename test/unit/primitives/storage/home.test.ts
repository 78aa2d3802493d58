import { chmod, chown, mkdir, readdir, stat, symlink, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openHome, ownIdentity } from '../../../../src/primitives/storage/home.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const mode = async (path: string) => (await stat(path)).mode & 0o7777;

/** Below a folder that only we can write, whatever the mode of the system's folder for temporary files. */
async function aHome() {
  const path = join(folderOfTest(), 'home');
  return { path, home: await openHome(path) };
}

describe('the state directory', () => {
  it('is created as private, with its parents, regardless of the umask', async () => {
    const umask = process.umask(0o777);
    const top = folderOfTest();
    await chmod(top, 0o700);
    process.umask(0o077);
    const path = join(top, 'a', 'b', 'home');
    try {
      const home = await openHome(path);
      expect(home.path).toBe(path);
      process.umask(0o777);
      const dir = await home.createRun('20261122-101530-1f2ab3');
      expect([await mode(path), await mode(join(path, 'runs')), await mode(dir)]).toEqual([0o700, 0o700, 0o700]);
    } finally {
      process.umask(umask);
    }
  });

  it('is reused, also through a link', async () => {
    const { path, home } = await aHome();
    await home.createRun('one');
    const link = join(folderOfTest(), 'link');
    await symlink(path, link);
    const again = await openHome(link);
    expect(again.path).toBe(path);
    expect(await readdir(join(path, 'runs'))).toEqual(['one']);
  });

  it.each([
    ['others', 0o702],
    ['the group', 0o720],
    ['everybody, sticky or not', 0o1777],
  ])('is refused if %s can write to it', async (_, bits) => {
    const { path } = await aHome();
    await chmod(path, bits);
    await expect(openHome(path)).rejects.toMatchObject({
      code: 'state-unsafe',
      exitCode: 8,
      message: expect.stringContaining(path),
    });
    await chmod(path, 0o755);
    await expect(openHome(path)).resolves.toBeDefined();
    await chmod(join(path, 'runs'), bits);
    await expect(openHome(path)).rejects.toMatchObject({ code: 'state-unsafe' });
  });

  it('is refused if others can rename it in a parent folder', async () => {
    const { path } = await aHome();
    const above = join(path, '..');
    await chmod(above, 0o777);
    await expect(openHome(path)).rejects.toMatchObject({
      code: 'state-unsafe',
      message: expect.stringContaining('0777'),
    });
    await chmod(above, 0o1777);
    await expect(openHome(path)).resolves.toBeDefined();
    await chmod(above, 0o770);
    await expect(openHome(path)).resolves.toBeDefined();
    const own = ownIdentity();
    if (own === undefined) throw new Error('no users on this platform');
    await expect(openHome(path, { identity: { uid: own.uid, gid: own.gid + 1 } })).rejects.toMatchObject({
      code: 'state-unsafe',
    });
  });

  it('is refused if it belongs to another user', async () => {
    const { path } = await aHome();
    const own = ownIdentity();
    if (own === undefined) throw new Error('no users on this platform');
    await expect(openHome(path, { identity: { ...own, uid: own.uid + 1 } })).rejects.toMatchObject({
      code: 'state-unsafe',
      message: /another user/,
    });
    if (own.uid !== 0) return;
    await chown(path, 12_345, 0);
    await expect(openHome(path)).rejects.toMatchObject({ code: 'state-unsafe' });
  });

  it.each([
    ['NFS', 0x6969],
    ['SMB', 0x517b],
    ['CIFS', 0xff534d42],
    ['CIFS with its sign', 0xff534d42 | 0],
    ['SMB2', 0xfe534d42],
    ['9P', 0x01021997],
    ['FUSE', 0x65735546],
    ['Ceph', 0x00c36400],
  ])('is refused on %s', async (_, type) => {
    const { path } = await aHome();
    await expect(openHome(path, { statfs: async () => ({ type }) })).rejects.toMatchObject({
      code: 'state-network',
      exitCode: 8,
    });
  });

  it.each([
    ['ext4', 0xef53],
    ['tmpfs', 0x01021994],
    ['overlayfs', 0x794c7630],
    ['xfs', 0x58465342],
    ['btrfs', 0x9123683e],
    ['an unknown one', 0x1234],
  ])('is accepted on %s', async (_, type) => {
    const { path } = await aHome();
    await expect(openHome(path, { statfs: async () => ({ type }) })).resolves.toBeDefined();
  });

  it('is refused if its path is a file', async () => {
    const path = join(folderOfTest(), 'file');
    await writeFile(path, '');
    await expect(openHome(path)).rejects.toMatchObject({ code: 'state-unwritable' });
    await expect(openHome(join(path, 'below'))).rejects.toMatchObject({ code: 'state-unwritable' });
  });
});

describe('runs', () => {
  it('are listed oldest first, when they have a journal', async () => {
    const { path, home } = await aHome();
    expect(await home.listRuns()).toEqual([]);
    for (const run of ['20261122-101530-000002', '20261121-101530-000001', '20261123-101530-000003']) {
      await writeFile(join(await home.createRun(run), 'journal.db'), '');
    }
    await home.createRun('20270101-000000-000000');
    await mkdir(join(path, 'runs', 'Not A Run'));
    await writeFile(join(path, 'runs', 'file'), '');
    expect(await home.listRuns()).toEqual([
      '20261121-101530-000001',
      '20261122-101530-000002',
      '20261123-101530-000003',
    ]);
    expect(await home.runDir('20261121-101530-000001')).toBe(join(path, 'runs', '20261121-101530-000001'));
  });

  it('are deleted, together with those that were killed before they had a journal', async () => {
    const { path, home } = await aHome();
    const [old, kept, killed, starting] = ['000001', '000002', '000003', '000004'].map(
      (end) => `20261121-101530-${end}`,
    );
    for (const run of [old, kept]) await writeFile(join(await home.createRun(`${run}`), 'journal.db'), '');
    await utimes(await home.createRun(`${killed}`), 0, 0);
    await home.createRun(`${starting}`);
    await mkdir(join(path, 'runs', 'notes'));
    await utimes(join(path, 'runs', 'notes'), 0, 0);
    await home.deleteRuns([`${old}`]);
    expect((await readdir(join(path, 'runs'))).sort()).toEqual([kept, starting, 'notes']);
  });

  it('that do not exist cause an error with the most similar name', async () => {
    const { home } = await aHome();
    await writeFile(join(await home.createRun('20261122-101530-1f2ab3'), 'journal.db'), '');
    await expect(home.runDir('20261122-101530-1f2ab4')).rejects.toMatchObject({
      code: 'run-unknown',
      exitCode: 2,
      hint: expect.stringContaining('Did you mean 20261122-101530-1f2ab3'),
    });
    await expect(home.runDir('something-else')).rejects.toMatchObject({
      code: 'run-unknown',
      hint: expect.not.stringContaining('Did you mean'),
    });
  });

  it.each(['..', '.', '', '../..', 'a/b', '/etc', 'a\0b', '-a', 'A'])('cannot be named %j', async (run) => {
    const { home } = await aHome();
    await expect(home.runDir(run)).rejects.toMatchObject({ code: 'run-unknown' });
    await expect(home.createRun(run)).rejects.toThrow(/not a name/);
  });

  it('cannot be created twice', async () => {
    const { home } = await aHome();
    await home.createRun('one');
    await expect(home.createRun('one')).rejects.toThrow();
  });
});
