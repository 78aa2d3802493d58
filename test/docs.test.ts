/** Tests the documentation: generated parts are up to date, everything that it mentions exists, and its links work. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, normalize } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { declaredProgram } from '../scripts/docs/declared-commands.ts';
import { generateDocuments } from '../scripts/docs/documents.ts';
import { generateErrorDocs } from '../scripts/docs/error-docs.ts';
import { EXIT_CODES } from '../scripts/docs/exit-codes.ts';
import { generateManPages } from '../scripts/docs/man-pages.ts';
import { NEEDS } from '../src/gate/needs.ts';
import { GLOSSARY } from '../src/operations/status/glossary.ts';
import { loadDevicesFile } from '../src/playbook/devices-file.ts';
import { ERROR_CODES } from '../src/primitives/errors/codes.ts';
import { modulesNamed } from '../src/primitives/storage/pkcs11-modules.ts';
import { FINDING_HELP } from '../src/records/ledger/finding-help.ts';
import { commandsOf, PAGES } from './manual/page.ts';
import { FIXTURES, RUN_ELSEWHERE } from './manual/pages.ts';
import { ADAPTERS } from './support/engine/adapters.ts';
import { missingPart } from './support/repository/documented-commands.ts';
import {
  readAnchors,
  readFences,
  readFileLinks,
  readHeadingLinks,
  readShellCommands,
  readTable,
} from './support/repository/markdown.ts';
import { temporaryFolder } from './support/runner/temporary-folder.ts';

const INDEX = 'docs/README.md';
const ROOT = join(import.meta.dirname, '..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

describe('docs/reference/errors.md', () => {
  const { path } = generateErrorDocs();

  test.each(Object.entries(ERROR_CODES))('lists %s once, with its meaning and what to do', (code, spec) => {
    const rows = read(path)
      .split('\n')
      .filter((line) => line.startsWith(`| \`${code}\` |`));
    expect(rows).toHaveLength(1);
    expect(rows[0]).toContain(spec.meaning.slice(0, 20));
    expect(spec.hint.length).toBeGreaterThan(10);
  });
});

describe('the reference of playbooks, devices files and actions', () => {
  const headingsOf = (paths: readonly string[]): string[] =>
    paths.flatMap((path) => [...read(path).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) => heading));

  test.each(generateDocuments())('$path matches the code (npm run generate)', ({ path, text }) => {
    expect(read(path)).toBe(text);
  });

  test.each(Object.values(ADAPTERS))('lists every driver and action of $name once', (adapter) => {
    const drivers = Object.keys(adapter.drivers).map((driver) => `${adapter.name} with driver ${driver}`);
    const settings = headingsOf(['docs/reference/settings.md', 'docs/devices/simulators.md']);
    expect(drivers.filter((heading) => settings.filter((other) => other === heading).length !== 1)).toEqual([]);

    const row =
      read('docs/reference/actions/README.md')
        .split('\n')
        .find((line) => line.startsWith(`| ${adapter.name} |`)) ?? '';
    const [, base] = /all actions of \[([\w-]+)\]/.exec(row) ?? [];
    const inherited = new Set(Object.values(base === undefined ? {} : (ADAPTERS[base]?.actions ?? {})));
    const listed = [...row.matchAll(/\[([\w-]+)\]\(([\w-]+\.md)#/g)];
    const own = Object.entries(adapter.actions).filter(([, spec]) => !inherited.has(spec));
    expect(listed.map(([, name]) => name)).toEqual(own.map(([name]) => name));
    for (const [, name, page] of listed)
      expect(headingsOf([`docs/reference/actions/${page}`]).filter((heading) => heading === name)).toHaveLength(1);
  });
});

describe('src/AUDIT.md', () => {
  test('has the table of needs, and the manual says what meets each need', () => {
    const rowsOf = (page: string): readonly string[][] =>
      (/^\| need \|.*\n.*\n((?:\|.*\n)+)/m.exec(read(page))?.[1] ?? '')
        .trimEnd()
        .split('\n')
        .map((row) =>
          row
            .replaceAll('`', '')
            .split('|')
            .slice(1, -1)
            .map((cell) => cell.trim()),
        );
    expect(rowsOf('src/AUDIT.md').map(([name, , blocks, warns]) => [name, blocks, warns])).toEqual(
      Object.entries(NEEDS).map(([name, { blocks, warns }]) => [name, blocks.join(', '), warns.join(', ')]),
    );
    expect(rowsOf('docs/reference/gate.md').map(([title]) => title)).toEqual(
      Object.values(NEEDS).map(({ title }) => title),
    );
  });

  test('has the rows of the table of evidence, each with its evidence in the same order', () => {
    const namesIn = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, name]) => name);
    const inCode = [...read('src/device/proof/prove.ts').matchAll(/^ {2}(\w+): \[([^\]]+)\]/gm)].map(
      ([, purpose, row = '']) => [purpose, ...namesIn(row, /by\.(\w+)/g)],
    );
    const table = /^\| purpose \|.*\n(?:\|.*\n)+/m.exec(read('src/AUDIT.md'))?.[0] ?? '';
    const onPage = [...table.matchAll(/^\| `(\w+)` \|.*\|(.*)\|$/gm)].map(([, purpose, row = '']) => [
      purpose,
      ...namesIn(row, /`(\w+)`/g),
    ]);
    expect(inCode).not.toEqual([]);
    expect(onPage).toEqual(inCode);
  });
});

describe('docs/help/troubleshooting.md', () => {
  test('quotes in its headings only words that keyferry prints, unless it names another program', () => {
    const messages = ['src', 'playbooks']
      .flatMap((folder) => readdirSync(join(ROOT, folder), { recursive: true }).map((name) => `${folder}/${name}`))
      .filter((path) => /\.(ts|yaml)$/.test(path) && !path.startsWith('src/simulators/'))
      .map((path) => read(path).replaceAll(/^\s*(?:\/?\*|\/\/|#).*$/gm, ''))
      .join('\n');
    const symptoms = (read('docs/help/troubleshooting.md').match(/^### .*/gm) ?? [])
      .filter((heading) => !/\(from [\w ]+\)$/.test(heading))
      .flatMap((heading) => heading.match(/`[^`]+`/g) ?? []);
    // Three dots stand for a part of the message that varies.
    const patternOf = (symptom: string): RegExp =>
      new RegExp(
        symptom
          .slice(1, -1)
          .replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&')
          .replaceAll('…', '.+'),
      );
    expect(symptoms).not.toEqual([]);
    expect(symptoms.filter((symptom) => !patternOf(symptom).test(messages))).toEqual([]);
  });
});

describe('the glossary', () => {
  test('has its terms in alphabetical order', () => {
    const terms = GLOSSARY.map(({ words: [term = ''] }) => term.toLowerCase().replaceAll('-', ''));
    expect(terms).not.toEqual([]);
    expect(terms).toEqual(terms.toSorted());
  });
});

describe('src/KEY-TYPES.md', () => {
  test('names only files that exist as the places of a key type', () => {
    const rows = [...read('src/KEY-TYPES.md').matchAll(/^\|[^|]+\| `((?:src|playbooks)[\w/-]*)` \|(.*)\|$/gm)];
    const paths = rows.flatMap(([, folder = '', files = '']) =>
      [...files.matchAll(/`([\w/-]+\.(?:ts|yaml))`/g)].map(([, file = '']) => join(folder, file)),
    );
    expect(paths).not.toEqual([]);
    expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  });
});

describe('the man pages', () => {
  test('are in the package, and none is left of a command that no longer exists', () => {
    const generated = generateManPages().map(({ path }) => basename(path));
    expect(readdirSync(join(ROOT, 'man/man1')).sort()).toEqual(generated.sort());
    expect(JSON.parse(read('package.json')).files).toContain('man');
  });

  test('have the usage, the options and the examples of a command', () => {
    const page = read('man/man1/keyferry-migrate.1').replaceAll('\\-', '-');
    for (const text of [
      'migrate\\fR [options] [PLAN]',
      '\\fB--dry-run\\fR\nonly show',
      '\nkeyferry migrate friday.plan\n',
    ])
      expect(page).toContain(text);
  });
});

describe('exit codes', () => {
  test('include the exit code of every error', () => {
    const unknown = Object.entries(ERROR_CODES).filter(([, spec]) => !EXIT_CODES.has(spec.exitCode));
    expect(unknown).toEqual([]);
  });
});

describe('the documentation', () => {
  const program = declaredProgram();
  const manifest = JSON.parse(read('package.json'));
  const known = { program, npmScripts: Object.keys(manifest.scripts) };

  test('has the two commands that CI takes from the README, once each', () => {
    const lines = read('README.md').split('\n');
    for (const line of ['npm ci && npm run demo', 'npm ci && npm test'])
      expect(lines.filter((other) => other === line)).toHaveLength(1);
  });

  test.each(PAGES)('mentions only existing commands in %s', (path) => {
    const missing = readShellCommands(read(path))
      .map((line) => missingPart(line, known))
      .filter((part) => part !== null);
    expect(missing).toEqual([]);
  });

  test('has a test that runs the commands of each page', () => {
    const withCommands = PAGES.filter((page) => commandsOf(page).length > 0);
    expect(withCommands.sort()).toEqual(Object.keys({ ...FIXTURES, ...RUN_ELSEWHERE }).sort());
    expect(Object.values(RUN_ELSEWHERE).filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  });

  test('lists every page in the index, or among the pages for maintainers', () => {
    const linksOf = (page: string): string[] => readFileLinks(read(page)).map((link) => join(dirname(page), link));
    const listed = [INDEX, 'README.md', ...linksOf(INDEX), ...linksOf('CONTRIBUTING.md')];
    const pages = PAGES.filter((page) => !/(decisions|actions|releases)\/(?!README)/.test(page));
    expect(pages.filter((page) => !listed.includes(page))).toEqual([]);
  });

  test('has one release in the changelog, and lists the page of each earlier one, with the newest first', () => {
    const pages = readdirSync(join(ROOT, 'docs/releases')).filter((name) => name !== 'README.md');
    const listed = readTable(read('docs/releases/README.md'), 'Earlier releases').flatMap(([cell = '']) =>
      readFileLinks(cell),
    );
    expect(listed).toEqual(pages.toSorted((one, other) => other.localeCompare(one, 'en', { numeric: true })));
    expect(read('CHANGELOG.md').match(/^## /gm)).toHaveLength(1);
  });

  test('has the folders of the manual as the parts of its index', () => {
    const misplaced = read(INDEX)
      .split(/^## /m)
      .flatMap((part) =>
        readFileLinks(part).filter(
          (link) => /^\w+\//.test(link) && !part.toLowerCase().startsWith(`${link.split('/')[0]}\n`),
        ),
      );
    expect(misplaced).toEqual([]);
  });

  test.each(['pkcs11', 'luna', 'cloudhsm', 'yubihsm', 'kms', 'vault', 'key-files'])(
    'has the common order on the page about %s',
    (name) => {
      const common = ['Connect', 'Permissions', 'Key types', 'Limits', 'Checklist for a pilot'].map(
        (title) => `## ${title}`,
      );
      expect(
        read(`docs/devices/${name}.md`)
          .split('\n')
          .filter((line) => common.includes(line)),
      ).toEqual(common);
    },
  );

  test('names the version of the package in the changelog and in each package file', () => {
    // While the next release is prepared, the package has the version of the newest page in docs/releases.
    const released =
      /^## ([\d.]+)$/m.exec(read('CHANGELOG.md')) ?? /^\| \[([\d.]+)\]/m.exec(read('docs/releases/README.md'));
    expect(released?.[1]).toBe(manifest.version);
    const named = PAGES.flatMap((page) => [...read(page).matchAll(/-([\d.]+)\.tgz/g)].map(([, version]) => version));
    const fleet = JSON.parse(read('integrations/temporal/package.json'));
    expect(new Set([...named, fleet.version, fleet.peerDependencies.keyferry])).toEqual(new Set([manifest.version]));
  });
});

describe('example devices files', () => {
  const shown = PAGES.flatMap((path) =>
    readFences(read(path))
      .filter((fence) => fence.language === 'yaml' && fence.text.startsWith('devices:'))
      .map((fence) => ({ place: `${path}:${fence.line}`, text: fence.text })),
  );

  /** An example names this module. No test here loads it, so an empty file serves on a computer without SoftHSM. */
  function requireSoftHsmByName(home: string): void {
    vi.stubEnv('HOME', home);
    if (modulesNamed('softhsm2').length > 0) return;
    const [folder, library] = [join(home, '.config/pkcs11/modules'), join(home, 'libsofthsm2.so')];
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    writeFileSync(library, '', { mode: 0o600 });
    writeFileSync(join(folder, 'softhsm2.module'), `module: ${library}\n`, { mode: 0o600 });
  }

  test.each(shown)('are valid: $place', ({ text }) => {
    const folder = temporaryFolder();
    try {
      requireSoftHsmByName(folder);
      const path = join(folder, 'devices.yaml');
      writeFileSync(path, text, { mode: 0o600 });
      expect([
        ['classic', 'cluster'],
        ['source', 'target'],
        ['source', 'target', 'parcel'],
        ['source', 'parcel'],
        ['old', 'new'],
        ['owner', 'wrapper', 'unwrapper'],
        ['cluster', 'second'],
      ]).toContainEqual(Object.keys(loadDevicesFile({ path, adapters: ADAPTERS }).devices));
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});

describe('the text of the documentation', () => {
  test.each(PAGES)('has only links that lead to files: %s', (path) => {
    const broken = readFileLinks(read(path)).filter(
      (target) => !existsSync(normalize(join(ROOT, dirname(path), target))),
    );
    expect(broken).toEqual([]);
  });

  test.each(PAGES)('has only links that lead to headings: %s', (path) => {
    const broken = readHeadingLinks(read(path)).filter(({ file, heading }) => {
      const target = file === '' ? path : normalize(join(dirname(path), file));
      return !readAnchors(read(target)).has(heading);
    });
    expect(broken).toEqual([]);
  });

  test.each(PAGES)('has no table that an empty line cuts in two: %s', (path) => {
    expect(read(path).match(/\n\n\|.*\n(?!\|[-:| ]+\|\n)/g)).toBeNull();
  });

  test.each(PAGES)('names only source files that exist: %s', (path) => {
    const named = [...read(path).matchAll(/`((?:src|test|scripts)\/[\w./-]+)`/g)].map(([, name = '']) => name);
    expect(named.filter((name) => !existsSync(join(ROOT, name)))).toEqual([]);
  });

  test('has every page and heading that the code, the help, the playbooks and the examples name', () => {
    const named = ['src', 'playbooks', 'examples', 'integrations/temporal/src']
      .flatMap((folder) => readdirSync(join(ROOT, folder), { recursive: true }).map((name) => `${folder}/${name}`))
      .filter((path) => /\.(ts|js|yaml|md)$/.test(path) && !path.includes('/node_modules/'))
      .flatMap((path) =>
        [...read(path).matchAll(/(?<![\w-]\/|[\w-])(docs\/[\w/-]+\.md|SECURITY\.md)(?:#([\w-]+))?/g)].map(
          ([, page = '', heading]) => ({ path, page, heading }),
        ),
      );
    const broken = named.filter(
      ({ page, heading }) =>
        !existsSync(join(ROOT, page)) || (heading !== undefined && !readAnchors(read(page)).has(heading)),
    );
    expect(named).not.toEqual([]);
    expect(broken).toEqual([]);
  });

  test.each(Object.entries(FINDING_HELP))('has the heading to which the help of %s leads', (_, { page }) => {
    const [path = '', heading] = page.split('#');
    expect([undefined, ...readAnchors(read(path))]).toContain(heading);
  });

  test.each(PAGES)('closes every code block: %s', (path) => {
    expect(() => readFences(read(path))).not.toThrow();
  });

  test('lists every decision in the list of decisions', () => {
    const listed = readFileLinks(read('decisions/README.md'));
    const present = readdirSync(join(ROOT, 'decisions')).filter((name) => /^\d{4}-/.test(name));
    expect(listed.sort()).toEqual(present.sort());
  });

  test.each(PAGES)('has no anchor that only redirects, and no commit id: %s', (path) => {
    expect(read(path)).not.toMatch(/<a id=|\bcommit [0-9a-f]{7}/);
  });

  test('finds a description at the top of every helper of the tests', () => {
    const helpers = readdirSync(join(ROOT, 'test/support'), { recursive: true, encoding: 'utf8' }).filter((name) =>
      name.includes('.'),
    );
    expect(helpers.filter((name) => !/^(#!.*\n)?(\/\*|\/\/|"""|#)/.test(read(`test/support/${name}`)))).toEqual([]);
  });
});
