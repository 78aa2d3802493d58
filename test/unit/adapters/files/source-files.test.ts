import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { files as adapter } from '../../../../src/adapters/files/adapter.ts';
import { sourceFiles } from '../../../../src/adapters/files/source-files.ts';
import { itemFiles } from '../../../../src/plan/selection/sources.ts';
import { literal, PLACE } from '../../../support/playbooks/plan-playbook.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

function aFullFolder(): string {
  const folder = folderOfTest();
  for (const name of ['b1.bin', 'b2.bin', 'b10.bin', 'a+(1).bin', '.b3.bin', 'c.txt', 'ü1.bin'])
    writeFileSync(join(folder, name), name);
  mkdirSync(join(folder, 'd.bin'));
  symlinkSync(join(folder, 'b1.bin'), join(folder, 'link.bin'));
  return folder;
}

describe('a manifest that names one file several times', () => {
  const listed = (rows: number) => {
    const folder = folderOfTest();
    writeFileSync(join(folder, 'a.bin'), 'a');
    writeFileSync(join(folder, 'files.csv'), `path,key\n${'a.bin,k\n'.repeat(rows)}`);
    const template = { kind: 'literal', value: join(folder, 'files.csv') } as const;
    return itemFiles(
      {
        kind: 'files',
        adapter,
        files: template,
        isManifest: true,
        place: { file: 'playbook.yaml', line: 1, column: 1 },
      },
      { inputs: {}, steps: {} },
    );
  };

  test('has a problem in each of these rows, which names the first others', async () => {
    const { files } = await listed(6);
    expect(files[5]?.problem).toBe(
      'files.csv:7: the same file is listed at files.csv:2, files.csv:3, files.csv:4 and 2 more',
    );
    expect(files.every(({ problem }) => problem !== undefined)).toBe(true);
  });

  test('is refused as a whole if a column was filled with the file', async () => {
    await expect(listed(5_000)).rejects.toMatchObject({
      code: 'manifest-invalid',
      message: expect.stringMatching(
        /^More than 100 rows .* a\.bin\. The first are files\.csv:2, files\.csv:3, files\.csv:4\.$/,
      ),
    });
  });
});

describe('sourceFiles', () => {
  test.each<[string, string[]]>([
    ['b?.bin', ['b1.bin', 'b2.bin']],
    ['b*.bin', ['b1.bin', 'b10.bin', 'b2.bin']],
    ['?1.bin', ['b1.bin', 'ü1.bin']],
    ['*.txt', ['c.txt']],
    ['a+(1).bin', ['a+(1).bin']],
    ['c.txt', ['c.txt']],
    ['link*', ['link.bin']],
    ['.b*', ['.b3.bin']],
    ['d.bin', []],
    ['none*', []],
    ['', []],
  ])('finds the files that match "%s"', async (pattern, expected) => {
    const files = await sourceFiles(`${aFullFolder()}/${pattern}`);
    expect(files.map((file) => file.name)).toEqual(expected);
  });

  test('returns absolute paths and sizes', async () => {
    const folder = aFullFolder();
    expect(await sourceFiles(join(folder, 'c*'))).toEqual([{ path: join(folder, 'c.txt'), name: 'c.txt', size: 5 }]);
  });

  test('finds names whose accents are separate characters, and the other way round', async () => {
    const folder = folderOfTest();
    mkdirSync(join(folder, 'cle\u0301s'));
    for (const name of ['e\u0301te\u0301.key', 'h\u00e9.key']) writeFileSync(join(folder, 'cle\u0301s', name), 'x');
    const names = async (pattern: string) => (await sourceFiles(join(folder, pattern))).map(({ name }) => name);
    expect(await names('cl\u00e9s/\u00e9t\u00e9.*')).toEqual(['e\u0301te\u0301.key']);
    expect(await names('cle\u0301s/he\u0301.*')).toEqual(['h\u00e9.key']);
  });

  test('are searched in the home folder if the pattern begins with ~', async () => {
    vi.stubEnv('HOME', aFullFolder());
    onTestFinished(() => void vi.unstubAllEnvs());
    const over = { kind: 'files' as const, adapter, files: literal('~/b?.bin'), isManifest: false, place: PLACE };
    const { files } = await itemFiles(over, { inputs: {}, steps: {} });
    expect(files.map(({ name }) => name)).toEqual(['b1.bin', 'b2.bin']);
  });

  test('refuses a wildcard in the folder', async () => {
    await expect(sourceFiles(`${folderOfTest()}/*/x`)).rejects.toMatchObject({ code: 'argument-invalid' });
  });

  test('names the folder if it does not exist', async () => {
    const folder = join(folderOfTest(), 'no');
    await expect(sourceFiles(join(folder, '*'))).rejects.toMatchObject({
      code: 'file-unreadable',
      message: expect.stringContaining(basename(folder)),
    });
  });

  test('refuses a link to a missing file', async () => {
    const folder = folderOfTest();
    symlinkSync(join(folder, 'no'), join(folder, 'x'));
    await expect(sourceFiles(join(folder, '*'))).rejects.toMatchObject({ code: 'file-unreadable' });
  });
});
