/**
 * Checks the architecture: the direction of imports, which files may use which packages, the width of comments,
 * and which files may use the process or name a vendor.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { files as adapter } from '../src/adapters/files/adapter.ts';
import { BUILT_IN_ROLES, builtInSpecs } from '../src/device/built-in/built-ins.ts';
import { STATE_KINDS, stateRecord } from '../src/primitives/storage/state-records.ts';
import { checkBorder, GATEWAYS, RETIREMENT_HEADING, strangersInRetirement } from './support/repository/core-border.ts';
import {
  type ArchitectureExceptions,
  checkCommentWidths,
  checkHabits,
  checkHeaders,
  checkLayers,
  checkPackageHomes,
  checkProcessUse,
  checkVendorNames,
  FOLDERS,
  findCycles,
  formatFindings,
  unusedExceptions,
} from './support/repository/import-rules.ts';

const ROOT = join(import.meta.dirname, '..');

/** Each exception with its reason. The test fails if an exception is no longer needed. */
const EXCEPTIONS: ArchitectureExceptions = {
  imports: {},
  processUse: {
    'src/main.ts': 'the entry point, which ends the process if the composition root cannot be loaded',
    'src/process.ts': 'the composition root',
    'src/library/library-caller.ts': 'the composition root of the library, which only reads the environment',
    'src/primitives/storage/program-environment.ts': 'the one place that says what other programs inherit',
    'src/adapters/pkcs11/host/serve-parent.ts':
      'the composition root of a device host: a process of its own, tied to the one that forked it',
    'src/records/journal/postgres/connect.ts':
      'the PostgreSQL client reads its settings from the environment, like psql',
    'src/records/journal/postgres/tls-mode.ts': 'the PostgreSQL client reads its TLS settings there too',
    'src/records/journal/postgres/password.ts':
      'the PostgreSQL client reads its password from the environment, like psql',
  },
  vendorNames: { 'src/operations/project/registry.ts': 'the list of all adapters' },
};

function sources(folder: string): Map<string, string> {
  const files = new Map<string, string>();
  for (const entry of readdirSync(join(ROOT, folder), { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() || !entry.name.endsWith('.ts')) continue;
    const path = join(entry.parentPath, entry.name);
    files.set(path.slice(ROOT.length + 1).replaceAll('\\', '/'), readFileSync(path, 'utf8'));
  }
  return files;
}

const files = sources('src');
const [core = [], retirement = []] = readFileSync(join(ROOT, 'test/core-modules.txt'), 'utf8')
  .split(RETIREMENT_HEADING)
  .map((part) => part.trim().split('\n'));

describe('the architecture', () => {
  test('the search finds the source files', () => {
    expect([...files.keys()]).toEqual(
      expect.arrayContaining(['src/process.ts', 'src/device/adapter.ts', 'src/records/journal/journal.ts']),
    );
  });

  test('the picture in docs/architecture.md has the folders of src, in the order of their imports', () => {
    const folders = readdirSync(join(ROOT, 'src'), { withFileTypes: true }).filter((entry) => entry.isDirectory());
    expect(folders.map(({ name }) => name).sort()).toEqual(FOLDERS.toSorted());
    const page = readFileSync(join(ROOT, 'docs/architecture.md'), 'utf8');
    expect(page.match(/(?<=^[├└]── )[a-z]+/gm)).toEqual(FOLDERS);
  });

  test('imports go one way', () => {
    expect(formatFindings(checkLayers(files, EXCEPTIONS.imports))).toBe('');
  });

  test('a retirement loads neither a writer of runbooks nor the laboratory', () => {
    expect(retirement).toContain('src/operations/migration/retire.ts');
    expect(strangersInRetirement(retirement)).toEqual([]);
  });

  test('the core loads jobs and the laboratory only through its gateways', () => {
    expect(formatFindings(checkBorder(files, core, GATEWAYS))).toBe('');
    expect(unusedExceptions(GATEWAYS, checkBorder(files, core, {}))).toEqual([]);
  });

  test('one file reads the causes that are stored in sentences', () => {
    const others = [...files].filter(([path]) => path !== 'src/records/plans/causes.ts');
    const hasCause = /already-there[:|]|['`^|]blocked\)?: /;
    expect(others.filter(([, text]) => hasCause.test(text)).map(([path]) => path)).toEqual([]);
  });

  test.each([
    ['creates tasks', /\b(newTask|taskAbout)\(/, 'src/operations/status/'],
    [
      'takes the name of a stage out of a plan',
      /migration\?\.(split|startsWith|endsWith)/,
      'src/records/plans/model.ts',
    ],
  ])('one place %s', (_job, pattern, place) => {
    const others = [...files].filter(([path, text]) => !path.startsWith(place) && pattern.test(text));
    expect(others.map(([path]) => path)).toEqual([]);
  });

  test('one table names the paths in the state directory', () => {
    const home = String.raw`(?:[\w#.]*[hH]ome(?:\.path)?|\w+\([\w#.]*[hH]ome\)|\(await openHome\([\w.]+\)\)\.path)`;
    const joined = String.raw`(?<![.\w])(?:join\(\s*${home},|resolve\(\s*${home},\s*['\x60])|\$\{${home}\}/`;
    // A variable with another name can hold the state directory, so the names of the records are searched too.
    const names = STATE_KINDS.map(
      (kind) =>
        stateRecord(kind)
          .path.replace(/^runs\/\*\//, '')
          .split(/[/*]/)[0],
    );
    const named = String.raw`(?<![.\w])join\([^;\n]*['\x60](?:runs|${names.join('|')})['$/]`;
    // These modules join a name that they have read from a folder of the table, or mean the user's home folder.
    const allowed = /join\(folderOf\(home\), name\)|join\(home, '\.(?:vault|bao|vault-token)'\)/g;
    const pattern = new RegExp(`${joined}|${named}`);
    const builders = [...files].filter(([, text]) => pattern.test(text.replaceAll(allowed, '')));
    expect(builders.map(([path]) => path)).toEqual(['src/primitives/storage/state-records.ts']);
  });

  test.each([
    ['names a vendor', /kms|aws|vault|cloudhsm|luna|yubi|pkcs.?11|isKind|description\.adapter/i],
    ['asks whether a copy is a receipt', /receipt|examined|\.witness|\.basis/i],
    ['reads a copy past its description', /recordOfCopy|substitute\.(?:on|record|key|locator)\b|copy\.holder\.device/],
  ])('no need of the gate %s', (_fault, pattern) => {
    const needs = [...files].filter(([path]) => path.startsWith('src/gate/needs/'));
    expect(needs.length).toBeGreaterThan(10);
    expect(needs.flatMap(([path, text]) => pattern.exec(text)?.map((hit) => `${path}: ${hit}`) ?? [])).toEqual([]);
  });

  test('only the ledger and the gate read the facts of a key', () => {
    const finders = 'find|findOrNamesake|keys|allKeys|namesakesOf|origins?Of|predecessorOf|privateKeyOf|oldestOf';
    const pattern = new RegExp(
      String.raw`\b(?:KeyEntry|ledgerEntry)\b|[lL]edger\??\s*\.(?:(?:${finders}|doubtAbout|serviceOf)\(|keyObjects\.(?!expect|advanceTo))`,
    );
    const others = [...files].filter(([path]) => !/^src\/(?:records\/(?:ledger|identity)|gate)\//.test(path));
    expect(others.flatMap(([path, text]) => pattern.exec(text)?.map((hit) => `${path}: ${hit}`) ?? [])).toEqual([]);
  });

  test('the engine reads no decision of a migration, but asks its planner', () => {
    const pattern = /records\/decisions\/|playbook\/answers\/|current-migration\.ts|\.choices\b|\.migrations\b/;
    const engine = [...files].filter(([path]) => path.startsWith('src/workflows/'));
    expect(engine.length).toBeGreaterThan(10);
    expect(engine.filter(([, text]) => pattern.test(text)).map(([path]) => path)).toEqual([]);
  });

  test('an assessment asks no device, so it cannot release a key', () => {
    const assessments = [...files].filter(([path]) => path.startsWith('src/gate/assessment/'));
    expect(assessments.length).toBeGreaterThan(5);
    expect(assessments.filter(([, text]) => /\bawait\b|\.judge\b|\bmet\(/.test(text)).map(([path]) => path)).toEqual(
      [],
    );
  });

  test('no import cycles', () => {
    expect(findCycles(files).map((cycle) => cycle.join(' -> '))).toEqual([]);
  });

  test('packages are imported only where they are allowed', () => {
    expect(formatFindings(checkPackageHomes(files))).toBe('');
  });

  test('a file has one header', () => {
    expect(formatFindings(checkHeaders(files))).toBe('');
  });

  test('comments are as wide as the code', () => {
    const everything = ['src', 'test', 'bench', 'scripts'].flatMap((folder) => [...sources(folder)]);
    expect(formatFindings(checkCommentWidths(new Map(everything)))).toBe('');
  });

  test('each source file begins with a comment', () => {
    const without = [...sources('src')].filter(([, text]) => !/^(#!.*\n)?\/[*/]/.test(text));
    expect(without.map(([path]) => path)).toEqual([]);
  });

  test('only the built-in roles know the names of their actions', () => {
    const names = BUILT_IN_ROLES.flatMap((role) =>
      Object.keys(builtInSpecs(role, adapter)).map((action) => ({ whole: `${role}.${action}`, action })),
    );
    // `file.read(` is a call of a file handle, and short names such as `write` are also ordinary words.
    const patterns = names.flatMap(({ whole, action }) => [
      new RegExp(`\\b${whole.replace('.', '\\.')}(?![\\w(-])`),
      ...(action.includes('-') ? [new RegExp(`['"\`]${action}['"\`]`)] : []),
    ]);
    // Plans of earlier releases record no facts, and a leftover is stored with the name of its step.
    const readers = /^src\/(?:adapters\/files\/|device\/built-in\/|records\/(?:upgrade\/plans|plans\/facts)\.ts)/;
    const others = [...files].filter(([path]) => !readers.test(path));
    expect(
      others.flatMap(([path, text]) =>
        patterns.flatMap((name) => name.exec(text)?.map((hit) => `${path}: ${hit}`) ?? []),
      ),
    ).toEqual([]);
    const isRoleTested = /(?:target|role) === '(?:file|verify)'/;
    expect(others.filter(([, text]) => isRoleTested.test(text)).map(([path]) => path)).toEqual([]);
  });

  test('only main uses the process', () => {
    expect(formatFindings(checkProcessUse(files, EXCEPTIONS.processUse))).toBe('');
  });

  test('nothing in workflows, plan and cli names a vendor', () => {
    expect(formatFindings(checkVendorNames(files, EXCEPTIONS.vendorNames))).toBe('');
  });

  test('no file has a default export or a meaningless name', () => {
    expect(formatFindings(checkHabits(files))).toBe('');
  });

  test('every exception is needed', () => {
    expect(unusedExceptions(EXCEPTIONS.imports, checkLayers(files))).toEqual([]);
    expect(unusedExceptions(EXCEPTIONS.processUse, checkProcessUse(files))).toEqual([]);
    expect(unusedExceptions(EXCEPTIONS.vendorNames, checkVendorNames(files))).toEqual([]);
  });
});
