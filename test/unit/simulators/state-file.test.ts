import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { ERROR_CODES } from '../../../src/primitives/errors/codes.ts';
import { openSqlite } from '../../../src/primitives/storage/sqlite.ts';
import { openCluster } from '../../../src/simulators/cluster/open-cluster.ts';
import { KeyStore } from '../../../src/simulators/kms/key-store.ts';
import {
  prepareStateDir,
  StateFile,
  type StateFileOptions,
  withStateErrors,
} from '../../../src/simulators/state-file.ts';
import { openSimulatedYubiHsm } from '../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { aModule } from '../../support/pkcs11/cryptoki-module.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const node = { id: 1, address: '10.0.0.1' };
const DEVICES: Readonly<Record<string, (stateDir: string) => Promise<{ close(): unknown }>>> = {
  'PKCS#11 token': async (stateDir) => aModule({ stateDir }).module,
  cluster: (stateDir) => openCluster({ stateDir, nodes: [node], users: [], hsmType: 'hsm1.medium' }),
  YubiHSM: (stateDir) => openSimulatedYubiHsm({ stateDir, firmware: '2.2' }),
  'AWS KMS': async (stateDir) => new KeyStore(stateDir, { account: '111122223333', region: 'eu-central-1' }),
};

function setVersion(path: string, version: number): void {
  const database = openSqlite({ path });
  database.exec(`PRAGMA user_version = ${version}`);
  database.close();
}

describe.each(Object.keys(DEVICES))('the state of a simulated device: %s', (kind) => {
  const open = async (stateDir: string) => DEVICES[kind]?.(stateDir);

  /** Opens and closes a new device, then replaces its files. */
  async function spoiled(spoil: (path: string) => Promise<void>): Promise<string> {
    const stateDir = join(folderOfTest(), 'state');
    await (await open(stateDir))?.close();
    const files = (await readdir(stateDir)).filter((name) => name.endsWith('.db'));
    expect(files).not.toEqual([]);
    for (const name of files) {
      await rm(join(stateDir, name));
      await spoil(join(stateDir, name));
    }
    return stateDir;
  }

  test('is refused with advice if it cannot be opened', async () => {
    // Root may open any file, but nobody can open a folder as one.
    const stateDir = await spoiled(async (path) => void (await mkdir(path)));
    await expect(open(stateDir)).rejects.toMatchObject({ code: 'state-unwritable', exitCode: 8 });
  });

  test('is refused if it is damaged', async () => {
    const stateDir = await spoiled((path) => writeFile(path, 'something else altogether\n'.repeat(50)));
    await expect(open(stateDir)).rejects.toMatchObject({ code: 'simulator-state', exitCode: 8 });
  });

  test('is refused, and stays as it is, if a newer version wrote it', async () => {
    const stateDir = join(folderOfTest(), 'state');
    await (await open(stateDir))?.close();
    for (const name of (await readdir(stateDir)).filter((file) => file.endsWith('.db'))) {
      const path = join(stateDir, name);
      setVersion(path, 99);
      await expect(open(stateDir)).rejects.toMatchObject({
        code: 'simulator-state',
        exitCode: 8,
        message: expect.stringContaining(`${path} has format 99`),
        hint: expect.stringContaining('Use the version of keyferry that wrote the file'),
      });
      // The first format had no number.
      setVersion(path, 0);
    }
    await (await open(stateDir))?.close();
  });
});

test('neither the README of a state folder nor an error advises to delete the folder with the keys', async () => {
  const stateDir = folderOfTest();
  prepareStateDir(stateDir);
  const readme = await readFile(join(stateDir, 'README'), 'utf8');
  expect(readme).toContain('name a new folder');
  const hints = Object.values(ERROR_CODES).map(({ hint }) => hint);
  expect([readme, ...hints].join('\n')).not.toMatch(/\b(delete|remove|empty) (the|this) (\w+ )?folder/i);
});

describe('a state file', () => {
  type Opened = { readonly file: StateFile; readonly seen: string[] };

  function open(stateDir: string, options: Partial<StateFileOptions> = {}): Opened {
    const seen: string[] = [];
    const apply = (value: unknown, id: string): void => void seen.push(`${id}=${value}`);
    return { file: new StateFile({ stateDir, name: 'device', apply, ...options }), seen };
  }

  const put = ({ file }: Opened, id: string, value: string): void => file.change((write) => write(id, value));

  test('gives each process every record once, and a new process only the last value of each record', async () => {
    const stateDir = folderOfTest();
    const [one, other] = [open(stateDir), open(stateDir)];
    put(one, 'a', '1');
    put(other, 'b', '1');
    put(one, 'a', '2');
    for (const { file } of [one, other, one]) file.refresh();
    expect([one.seen, other.seen]).toEqual([
      ['a=1', 'b=1', 'a=2'],
      ['a=1', 'b=1', 'a=2'],
    ]);
    expect(open(stateDir).seen).toEqual(['b=1', 'a=2']);
  });

  test('takes all records of a change or none', async () => {
    const stateDir = folderOfTest();
    const opened = open(stateDir);
    const failing = () =>
      opened.file.change((write) => {
        write('a', '1');
        throw new Error('too late');
      });
    expect(failing).toThrow('too late');
    expect([opened.seen, open(stateDir).seen]).toEqual([[], []]);
    put(opened, 'a', '2');
    expect(opened.seen).toEqual(['a=2']);
  });

  test('is not locked between two calls', async () => {
    const stateDir = folderOfTest();
    const opened = open(stateDir);
    for (const id of ['a', 'b', 'c']) put(opened, id, 'x'.repeat(5_000));
    open(stateDir).file.refresh();
    const database = openSqlite({ path: join(stateDir, 'device.db') });
    // Only a checkpoint that no reader and no writer hinders can empty the write-ahead log.
    expect(database.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get()).toMatchObject({ busy: 0, log: 0 });
    database.close();
  });

  test('can be used by one process only', async () => {
    const stateDir = folderOfTest();
    const { file } = open(stateDir, { isExclusive: true });
    expect(() => open(stateDir, { isExclusive: true })).toThrow(expect.objectContaining({ code: 'device-busy' }));
    file.close();
    open(stateDir, { isExclusive: true }).file.close();
  });

  test.each([
    ['SQLite finds no room', { code: 'ERR_SQLITE_ERROR', errcode: 13 }, 'disk-full'],
    ['the file system has no room', { code: 'ENOSPC' }, 'disk-full'],
    ['the file system is read-only', { code: 'EROFS' }, 'state-unwritable'],
  ])('gives advice if %s', (_case, native, code) => {
    const fail = (): never => {
      throw Object.assign(new Error('the reason'), native);
    };
    expect(() => withStateErrors('/state/device.db', fail)).toThrow(expect.objectContaining({ code, exitCode: 8 }));
  });
});
