/**
 * Checks which modules every command loads before it does anything, and the help. `npm run bench` measures the time.
 * If an unnecessary module is loaded, this test fails and shows which imports lead to it.
 */
import { readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createProgram } from '../src/cli/command-line.ts';
import { overviewHelp } from '../src/cli/overview-help.ts';
import type { Shell } from '../src/cli/shell.ts';

const ROOT = join(import.meta.dirname, '..');
/** With verbatimModuleSyntax, Node.js loads every import except `import type`. Dynamic imports have a bracket. */
const STATIC_IMPORT = /^(?:import|export)\s+(?!type\b)(?:[^'";(]*?\sfrom\s+)?'([^']+)'/gm;

type Read = (path: string) => string;

/** Maps each module to the module that first imports it. Packages are listed by name. */
function loadedBy(entry: string, read: Read): ReadonlyMap<string, string | null> {
  const cameFrom = new Map<string, string | null>([[entry, null]]);
  for (const [file] of cameFrom) {
    if (!file.endsWith('.ts')) continue;
    for (const [, specifier = ''] of read(file).matchAll(STATIC_IMPORT)) {
      const named = specifier.startsWith('.') ? join(dirname(file), specifier) : specifier;
      if (!named.startsWith('node:') && !cameFrom.has(named)) cameFrom.set(named, file);
    }
  }
  return cameFrom;
}

/** The chain of imports that leads to a module. */
function way(module: string, cameFrom: ReadonlyMap<string, string | null>): string {
  const chain: string[] = [];
  for (let at: string | null | undefined = module; at; at = cameFrom.get(at)) chain.unshift(relative(ROOT, at) || at);
  return chain.join(' → ');
}

/**
 * The modules of the command line, and the names of its tools. The code of a command is loaded when the command runs.
 */
const ALLOWED = new Set([
  'commander',
  'src/process.ts',
  'src/cli/command-line.ts',
  'src/cli/main-commands.ts',
  'src/cli/overview-help.ts',
  'src/cli/terminal/interrupts.ts',
  'src/cli/terminal/io.ts',
  'src/cli/laboratory-commands.ts',
  'src/operations/project/package-files.ts',
  'src/cli/terminal/printed-commands.ts',
  'src/cli/terminal/screen.ts',
  'src/cli/shell.ts',
  'src/cli/signature-commands.ts',
  // V8 must get its flags before the work begins.
  'src/primitives/v8-settings.ts',
  // Help folds its lines to the terminal's width.
  'get-east-asian-width',
  'src/cli/terminal/display-width.ts',
  'src/cli/terminal/styles.ts',
  // Repeats the options of the operator in suggested commands.
  'src/primitives/encoding/shell-word.ts',
  'src/primitives/encoding/wording.ts',
  'src/primitives/errors/brand.ts',
  'src/primitives/errors/codes.ts',
  'src/primitives/errors/interruption.ts',
  'src/primitives/errors/keyferry-error.ts',
  // Refuses a placeholder as the value of an option.
  'src/playbook/answers/statement.ts',
  'src/primitives/schema/nearest.ts',
  'src/simulators/consoles/editions.ts',
  'src/simulators/consoles/tools.ts',
  'src/simulators/served.ts',
  'src/primitives/storage/program-environment.ts',
]);
const isTooMuch = (module: string): boolean => !ALLOWED.has(module);

describe('the start of every command', () => {
  const cameFrom = loadedBy('src/process.ts', (path) => readFileSync(join(ROOT, path), 'utf8'));

  it('loads the command line, but no module that does the work', () => {
    expect(cameFrom.size).toBeGreaterThan(10);
    const tooMuch = [...cameFrom.keys()].filter(isTooMuch);
    expect(tooMuch.map((module) => way(module, cameFrom))).toEqual([]);
  });
});

describe('keyferry --help', () => {
  it('loads only what folds its lines', () => {
    const cameFrom = loadedBy('src/cli/overview-help.ts', (path) => readFileSync(join(ROOT, path), 'utf8'));
    expect([...cameFrom.keys()].slice(1)).toEqual(['src/cli/terminal/display-width.ts', 'get-east-asian-width']);
  });

  it('has every command and option as it is declared', () => {
    const program = createProgram({ io: {} } as Shell);
    const commands = program.createHelp().visibleCommands(program);
    const lines = overviewHelp(1000).split('\n');
    const described = commands.map((each) => `  ${each.name().padEnd(18)}${each.summary()}`);
    expect(lines.filter((line) => line.startsWith('  ')).sort()).toEqual(described.sort());
    expect(described.filter((line) => line.length > 80)).toEqual([]);
    expect(lines.slice(0, 2)).toEqual([`Usage: keyferry ${program.usage()}`, program.description()]);
    expect(lines).toContain(`Options of every command: ${program.options.map(({ flags }) => flags).join('  ')}`);
  });
});

describe('the search for imports', () => {
  const files: Readonly<Record<string, string>> = {
    'a.ts': [
      "import type { T } from './types.ts';",
      'import {',
      '  b,',
      "} from './b.ts';",
      "const lazy = () => import('./lazy.ts');",
      "import { readFileSync } from 'node:fs';",
    ].join('\n'),
    'b.ts': "export { c } from './c.ts';\nimport 'side-effect';",
    'c.ts': "import { type T } from './kept.ts';",
    'kept.ts': '',
  };

  it('follows static imports, but not type imports or dynamic imports', () => {
    const found = loadedBy('a.ts', (path) => files[path] ?? '');
    expect([...found.keys()]).toEqual(['a.ts', 'b.ts', 'c.ts', 'side-effect', 'kept.ts']);
  });

  it.each([
    ['src/operations/project/registry.ts', true],
    ['src/cli/commands/run.ts', true],
    ['yaml', true],
    ['src/cli/main-commands.ts', false],
    ['commander', false],
  ])('decides whether %s is unnecessary at the start: %s', (module, expected) => {
    expect(isTooMuch(module)).toBe(expected);
  });
});
