import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SamePaths } from '../../../../src/primitives/storage/same-path.ts';

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'File-names-'));
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const isSame = (one: string, other: string): boolean => {
  const names = new SamePaths();
  return names.textOf(one) === names.textOf(other);
};

it('tells files apart that differ in upper and lower case, if the file system does', () => {
  expect(isSame(join(folder, 'Payments'), join(folder, 'payments'))).toBe(false);
  expect(isSame(join(folder, 'payments'), `${folder}/./payments`)).toBe(true);
});

it('takes such files for one where nothing shows what the file system does', () => {
  expect(isSame('/Payments', '/payments')).toBe(true);
  expect(isSame('/Payments', '/other')).toBe(false);
});
