/** The manual as a static site, from the pages that collect-pages.mjs has copied. */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { type DefaultTheme, defineConfig } from 'vitepress';

const ROOT = join(import.meta.dirname, '../..');
const INDEX = 'docs/README.md';

/** keyferry's screens have 100 columns. */
const WIDE_PAGES =
  'html:root { --vp-layout-max-width: 1640px } .VPDoc .content-container { max-width: 60rem !important }';

/** Each heading of the index is a group, and each entry of its lists is a page. */
function sidebar(): DefaultTheme.SidebarItem[] {
  const [, ...parts] = readFileSync(join(ROOT, INDEX), 'utf8').split(/^## /m);
  return parts.map((part, position) => ({
    text: part.slice(0, part.indexOf('\n')),
    collapsed: position > 3,
    items: [...part.matchAll(/^- \[([^\]]+)\]\(([^)]+)\)/gm)].map(([, text, path = '']) => ({
      text,
      link: posix.join('/docs', path),
    })),
  }));
}

/** GitHub's rule, by which the pages and keyferry's screens link to headings. */
const slugify = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}_ -]/gu, '')
    .replaceAll(' ', '-');

export default defineConfig({
  title: 'keyferry',
  description: 'Migrates cryptographic keys between HSMs and key services',
  srcDir: 'pages',
  rewrites: { 'README.md': 'index.md' },
  outDir: 'dist',
  head: [
    ['link', { rel: 'icon', href: 'data:,' }],
    ['style', {}, WIDE_PAGES],
  ],
  markdown: {
    anchor: { slugify },
    // Braces in the prose are no attributes.
    attrs: { disable: true },
    config(markdown) {
      // Vue would evaluate the expressions of playbooks, which also have double braces.
      const { code_inline: inlineCode } = markdown.renderer.rules;
      markdown.renderer.rules.code_inline = (...all) => inlineCode?.(...all).replace('<code', '<code v-pre') ?? '';
    },
  },
  themeConfig: {
    nav: [{ text: 'All pages', link: `/${INDEX}` }],
    sidebar: sidebar(),
    outline: [2, 3],
    search: { provider: 'local', options: { detailedView: true, miniSearch: { searchOptions: { fuzzy: false } } } },
  },
  // The index of the search is larger than Vite expects of a script, and is loaded only on demand.
  vite: { build: { chunkSizeWarningLimit: 2000 } },
});
