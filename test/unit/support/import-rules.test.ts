import { describe, expect, test } from 'vitest';
import { checkBorder } from '../../support/repository/core-border.ts';
import {
  checkCommentWidths,
  checkHabits,
  checkHeaders,
  checkLayers,
  checkPackageHomes,
  checkProcessUse,
  checkVendorNames,
  type Finding,
  findCycles,
  layerOf,
  unusedExceptions,
} from '../../support/repository/import-rules.ts';

/** Files as `path: text`; an imported file that only has to exist may be empty. */
const files = (entries: Record<string, string>): Map<string, string> => new Map(Object.entries(entries));
const places = (findings: readonly Finding[]): string[] => findings.map((finding) => `${finding.file}:${finding.line}`);

describe('layers', () => {
  test.each([
    ['src/main.ts', 'main'],
    ['src/device/adapter.ts', 'adapter-port'],
    ['src/operations/project/registry.ts', 'adapter-registry'],
    ['src/adapters/pkcs11/host/host-main.ts', 'pkcs11'],
    ['src/adapters/cloudhsm/adapter.ts', 'adapter'],
    ['src/device/kit/find-keys.ts', 'kit'],
    ['src/primitives/storage/lock.ts', 'storage'],
    ['src/simulators/state-file.ts', 'simulators'],
    ['src/records/plans/model.ts', 'plans'],
    ['src/plan/planner.ts', 'plan'],
    ['src/records/journal/sqlite/journal-writer.ts', 'journal'],
    ['src/elsewhere/thing.ts', null],
    ['src/loose.ts', null],
    ['src/adapters/loose.ts', null],
  ])('%s is %s', (path, layer) => {
    expect(layerOf(path)).toBe(layer);
  });

  test('imports of lower layers are allowed, also across several layers', () => {
    const tree = files({
      'src/main.ts': "import { run } from './cli/run.ts';",
      'src/cli/run.ts':
        "import { a } from '../workflows/run.ts';\nimport { ADAPTERS } from '../operations/project/registry.ts';\nimport '../primitives/errors/codes.ts';",
      'src/workflows/run.ts':
        "import type { Journal } from '../records/journal/journal.ts';\nimport type { Device } from '../device/adapter.ts';",
      'src/operations/project/registry.ts':
        "import { one } from '../../adapters/one/adapter.ts';\nimport { two } from '../../adapters/luna-classic/adapter.ts';",
      'src/adapters/one/adapter.ts':
        "import { done } from '../../device/kit/action.ts';\nimport { own } from './own.ts';",
      'src/adapters/one/own.ts': "import { withLock } from '../../primitives/storage/lock.ts';",
      'src/adapters/luna-classic/adapter.ts': "import { open } from '../pkcs11/open.ts';",
      'src/adapters/pkcs11/open.ts':
        "export * from '../../device/adapter.ts';\nimport '../../device/kit/action.ts';\nimport '../../primitives/storage/refused-pins.ts';",
      'src/device/kit/action.ts': "import type { Device } from '../adapter.ts';",
      'src/primitives/storage/lock.ts': '',
      'src/primitives/storage/refused-pins.ts': "import '../errors/codes.ts';",
      'src/device/adapter.ts': '',
      'src/records/journal/journal.ts': '',
      'src/primitives/errors/codes.ts': '',
    });
    expect(checkLayers(tree)).toEqual([]);
  });

  test.each([
    [
      'a lower layer into a higher one',
      'src/plan/planner.ts',
      '../cli/run.ts',
      'src/cli/run.ts',
      'plan may not import cli',
    ],
    [
      'a step into the run',
      'src/workflows/step/undo.ts',
      '../run/run-context.ts',
      'src/workflows/run/run-context.ts',
      'a lower part of the engine',
    ],
    [
      'the engine into a store',
      'src/workflows/run.ts',
      '../records/journal/sqlite/sqlite-journal.ts',
      'src/records/journal/sqlite/sqlite-journal.ts',
      'workflows may not import journal',
    ],
    [
      'the engine into an adapter',
      'src/workflows/run.ts',
      '../adapters/one/adapter.ts',
      'src/adapters/one/adapter.ts',
      'workflows may not import adapter',
    ],
    [
      'the engine into the registry',
      'src/workflows/run.ts',
      '../operations/project/registry.ts',
      'src/operations/project/registry.ts',
      'workflows may not import adapter-registry',
    ],
    [
      'a command into PKCS#11',
      'src/cli/run.ts',
      '../adapters/pkcs11/device.ts',
      'src/adapters/pkcs11/device.ts',
      'cli may not import pkcs11',
    ],
    [
      'an adapter into another',
      'src/adapters/one/adapter.ts',
      '../two/adapter.ts',
      'src/adapters/two/adapter.ts',
      'no adapter imports another',
    ],
    [
      'an adapter of other devices into PKCS#11',
      'src/adapters/one/actions/wrap.ts',
      '../../pkcs11/actions/wrap-key.ts',
      'src/adapters/pkcs11/actions/wrap-key.ts',
      'what every device shares is in src/device/kit/',
    ],
    [
      'the shared core into an adapter',
      'src/adapters/pkcs11/device.ts',
      '../one/profile.ts',
      'src/adapters/one/profile.ts',
      'pkcs11 may not import adapter',
    ],
    [
      'an action of any device into PKCS#11',
      'src/device/kit/find-keys.ts',
      '../../adapters/pkcs11/token.ts',
      'src/adapters/pkcs11/token.ts',
      'kit may not import pkcs11',
    ],
    [
      'an adapter into its simulator',
      'src/adapters/one/adapter.ts',
      '../../simulators/one/driver.ts',
      'src/simulators/one/driver.ts',
      'no simulator',
    ],
    [
      'the registry into the inside of a simulator',
      'src/operations/project/registry.ts',
      '../../simulators/one/faults.ts',
      'src/simulators/one/faults.ts',
      'by its driver.ts',
    ],
    [
      'a simulator into the engine',
      'src/simulators/one/driver.ts',
      '../../workflows/engine.ts',
      'src/workflows/engine.ts',
      'simulators may not import workflows',
    ],
    [
      'storage into an adapter',
      'src/primitives/storage/refused-pins.ts',
      '../../adapters/one/profile.ts',
      'src/adapters/one/profile.ts',
      'storage may not import adapter',
    ],
    [
      'an adapter into the YAML reader',
      'src/adapters/one/adapter.ts',
      '../../playbook/yaml.ts',
      'src/playbook/yaml.ts',
      'adapter may not import playbook',
    ],
    [
      'the port into a layer',
      'src/device/adapter.ts',
      '../playbook/model.ts',
      'src/playbook/model.ts',
      'adapter-port may not import playbook',
    ],
    [
      'the registry into an inside',
      'src/operations/project/registry.ts',
      '../../adapters/one/actions/wrap.ts',
      'src/adapters/one/actions/wrap.ts',
      'by its adapter.ts',
    ],
    [
      'errors into anything',
      'src/primitives/errors/codes.ts',
      '../keys/secret.ts',
      'src/primitives/keys/secret.ts',
      'errors may not import keys',
    ],
  ])('an import from %s is reported with the reason', (_name, importer, specifier, imported, expected) => {
    const findings = checkLayers(files({ [importer]: `\nimport { x } from '${specifier}';`, [imported]: '' }));
    expect(places(findings)).toEqual([`${importer}:2`]);
    expect(findings[0]?.message).toContain(expected);
  });

  test.each([
    'import type { X } from "../cli/run.ts";',
    "export { x } from '../cli/run.ts';",
    "const x = await import('../cli/run.ts');",
    "import '../cli/run.ts';",
    "import {\n  a,\n  b,\n} from '../cli/run.ts';",
    "new Worker(new URL('../cli/run.ts', import.meta.url));",
  ])('every form of import is checked: %s', (statement) => {
    expect(checkLayers(files({ 'src/plan/planner.ts': statement, 'src/cli/run.ts': '' }))).toHaveLength(1);
  });

  test.each([
    "// import { x } from '../cli/run.ts';",
    "/* import '../cli/run.ts' */",
    'const text = "import x from \'../cli/run.ts\'";',
    'const text = `from ${"x"} import("../cli/run.ts")`;',
  ])('text that only looks like an import is ignored: %s', (statement) => {
    expect(checkLayers(files({ 'src/plan/planner.ts': statement, 'src/cli/run.ts': '' }))).toEqual([]);
  });

  test('data that ships beside the code is no import', () => {
    const text = "const manifest = new URL('../../package.json', import.meta.url);";
    expect(checkLayers(files({ 'src/plan/planner.ts': text }))).toEqual([]);
  });

  test('quotes in regular expressions do not hide what follows', () => {
    const text = "const quote = /['\"`]/.test(x) ? a / b : /[/']/;\nimport { x } from '../cli/run.ts';";
    expect(places(checkLayers(files({ 'src/plan/planner.ts': text, 'src/cli/run.ts': '' })))).toEqual([
      'src/plan/planner.ts:2',
    ]);
  });

  test('missing files and files outside every layer are reported', () => {
    const findings = checkLayers(
      files({ 'src/plan/planner.ts': "import { x } from './gone.ts';", 'src/misc/thing.ts': '' }),
    );
    expect(places(findings)).toEqual(['src/plan/planner.ts:1', 'src/misc/thing.ts:1']);
  });

  test('an exception covers only its own pair of files, and unused exceptions are reported', () => {
    const tree = files({
      'src/plan/a.ts': "import '../cli/run.ts';",
      'src/plan/b.ts': "import '../cli/run.ts';",
      'src/cli/run.ts': '',
    });
    const exceptions = { 'src/plan/a.ts -> src/cli/run.ts': 'reason', 'src/plan/c.ts -> src/cli/run.ts': 'reason' };
    expect(places(checkLayers(tree, exceptions))).toEqual(['src/plan/b.ts:1']);
    expect(unusedExceptions(exceptions, checkLayers(tree))).toEqual(['src/plan/c.ts -> src/cli/run.ts']);
  });
});

describe('cycles', () => {
  test('a cycle over three files is found once', () => {
    const tree = files({
      'src/plan/a.ts': "import { b } from './b.ts';",
      'src/plan/b.ts': "const c = await import('./c.ts');",
      'src/plan/c.ts': "import { a } from './a.ts';",
      'src/plan/d.ts': "import { a } from './a.ts';",
    });
    expect(findCycles(tree)).toEqual([['src/plan/a.ts', 'src/plan/b.ts', 'src/plan/c.ts', 'src/plan/a.ts']]);
  });

  test('types count between folders, and between neighbours too', () => {
    const back = "import type { A } from '../plan/a.ts';";
    expect(
      findCycles(files({ 'src/plan/a.ts': "import { b } from '../source/b.ts';", 'src/source/b.ts': back })),
    ).toHaveLength(1);
    expect(findCycles(files({ 'src/plan/a.ts': "import { b } from './b.ts';", 'src/plan/b.ts': back }))).toHaveLength(
      1,
    );
  });

  test('two paths to one file are not a cycle', () => {
    expect(
      findCycles(
        files({
          'src/plan/a.ts': "import './b.ts';\nimport './c.ts';",
          'src/plan/b.ts': "import './c.ts';",
          'src/plan/c.ts': '',
        }),
      ),
    ).toEqual([]);
  });

  test('a file that imports itself is a cycle', () => {
    expect(findCycles(files({ 'src/plan/a.ts': "import { a } from './a.ts';" }))).toHaveLength(1);
  });
});

describe('packages', () => {
  test.each([
    ['src/plan/planner.ts', 'xstate'],
    ['src/cli/run.ts', 'xstate/graph'],
    ['src/workflows/run.ts', 'commander'],
    ['src/adapters/pkcs11/device.ts', 'koffi'],
    ['src/records/journal/run-store.ts', 'node:sqlite'],
    ['src/plan/parse.ts', 'yaml'],
  ])('%s may not import %s', (path, name) => {
    expect(places(checkPackageHomes(files({ [path]: `import { x } from '${name}';` })))).toEqual([`${path}:1`]);
  });

  test('their homes may', () => {
    expect(
      checkPackageHomes(
        files({
          'src/workflows/run.machine.ts': "import { setup } from 'xstate';",
          'src/playbook/yaml.ts': "import { parseDocument } from 'yaml';",
        }),
      ),
    ).toEqual([]);
  });
});

describe('headers', () => {
  const named = (comment: string) =>
    files({ 'src/plan/a.ts': `/** One. */\nconst a = 1;\n\n${comment}const b = 2;\n` });

  test('a second one is reported', () => {
    expect(places(checkHeaders(named('// Two.\n// And more.\n\n')))).toEqual(['src/plan/a.ts:4']);
  });

  test('a comment on the next line of code is none', () => {
    expect(checkHeaders(named('// Two.\n'))).toEqual([]);
  });
});

describe('the width of comments', () => {
  const wide = `many ${'words '.repeat(25)}`;

  test.each([`// ${wide}`, `  /** ${wide}*/`, `/**\n * ${wide}\n */`])('%s is reported', (text) => {
    expect(checkCommentWidths(files({ 'src/plan/a.ts': text }))).toHaveLength(1);
  });

  test.each([`// https://example.com/${'a'.repeat(120)}`, `const text = '${wide}';`, `// ${wide.slice(0, 100)}`])(
    '%s is allowed',
    (text) => {
      expect(checkCommentWidths(files({ 'src/plan/a.ts': text }))).toEqual([]);
    },
  );
});

describe('the process', () => {
  test.each([
    'process.exit(1);',
    'const home = process.env.HOME;',
    'const [, , ...args] = process.argv;',
    'process?.env;',
    'const text = `${process.env.HOME}`;',
  ])('%s is reported', (text) => {
    expect(places(checkProcessUse(files({ 'src/cli/run.ts': text })))).toEqual(['src/cli/run.ts:1']);
  });

  test.each([
    '// process.exit is for main',
    "const hint = 'process.env.HOME';",
    'process.exitCode;',
    'process.stdout.write(text);',
    'subprocess.argv0;',
  ])('%s is allowed', (text) => {
    expect(checkProcessUse(files({ 'src/cli/run.ts': text }))).toEqual([]);
  });

  test('an exception covers only its own file', () => {
    const tree = files({ 'src/main.ts': 'process.exit(0);', 'src/cli/run.ts': 'process.exit(0);' });
    expect(places(checkProcessUse(tree, { 'src/main.ts': 'the root' }))).toEqual(['src/cli/run.ts:1']);
  });
});

describe('vendors', () => {
  test('a name in code or in a string is found, in any case', () => {
    const tree = files({
      'src/plan/a.ts': "const x = 'CloudHSM';",
      'src/workflows/b.ts': 'const isLunaDevice = true;',
      'src/cli/c.ts': '\n\nconst kmsLimit = 1;',
    });
    expect(places(checkVendorNames(tree))).toEqual(['src/plan/a.ts:1', 'src/workflows/b.ts:1', 'src/cli/c.ts:3']);
  });

  test('comments may explain, and adapters are theirs', () => {
    expect(
      checkVendorNames(
        files({
          'src/plan/a.ts': '// KMS is eventually consistent',
          'src/adapters/kms/adapter.ts': "const name = 'kms';",
        }),
      ),
    ).toEqual([]);
  });
});

describe('habits', () => {
  test.each(['export default function run() {}', 'const run = 1;\nexport { run as default };'])(
    'default export: %s',
    (text) => {
      expect(checkHabits(files({ 'src/cli/run.ts': text })).map((finding) => finding.rule)).toEqual(['default-export']);
    },
  );

  test.each(['src/cli/utils.ts', 'src/plan/helpers/sort.ts', 'src/common.ts'])('%s is named after nothing', (path) => {
    expect(checkHabits(files({ [path]: '' })).map((finding) => finding.rule)).toEqual(['file-name']);
  });

  test('a word inside a name is fine', () => {
    expect(checkHabits(files({ 'src/cli/common-name.ts': 'export const defaultName = 1;' }))).toEqual([]);
  });
});

describe('the border of the core', () => {
  const [CORE, JOB] = ['src/plan/make-plan.ts', 'src/adapters/files/adapter.ts'];
  const check = (text: string, gateways = {}) => places(checkBorder(files({ [CORE]: text }), [CORE], gateways));

  test('only a gateway loads a job, and only with import()', () => {
    const lazily = "await import('../adapters/files/adapter.ts');";
    expect(check(lazily)).toEqual([`${CORE}:1`]);
    expect(check(lazily, { [CORE]: 'a reason' })).toEqual([]);
    expect(check("import { files } from '../adapters/files/adapter.ts';", { [CORE]: 'a reason' })).toHaveLength(1);
    expect(check("import type { Files } from '../adapters/files/adapter.ts';")).toEqual([]);
  });

  test('the list of the core cannot take in a job', () => {
    expect(places(checkBorder(files({ [JOB]: '' }), [JOB], {}))).toEqual([`${JOB}:1`]);
  });
});
