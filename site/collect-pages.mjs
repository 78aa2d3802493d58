/**
 * Copies the pages of the repository into this package, where the generator finds its libraries. They keep their
 * paths, so their links need no change.
 */
import { cpSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '..');
const PAGES = join(import.meta.dirname, 'pages');

const SINGLE_PAGES = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  'test/README.md',
  'test/stored/README.md',
];
const FOLDERS = ['docs', 'api', 'bench', 'decisions', 'playbooks', 'scripts', 'src', 'test/modules'];
/** Pages link to these files, which the site offers as they are. */
const DOWNLOADS = ['playbooks', 'examples', 'schema'];

const isForPages = (path) => statSync(path).isDirectory() || /\.(md|png|svg)$/.test(path);

rmSync(PAGES, { recursive: true, force: true });
for (const path of [...SINGLE_PAGES, ...FOLDERS])
  cpSync(join(ROOT, path), join(PAGES, path), { recursive: true, filter: isForPages });
for (const path of DOWNLOADS)
  cpSync(join(ROOT, path), join(PAGES, 'public', path), { recursive: true, filter: (each) => !each.endsWith('.md') });
