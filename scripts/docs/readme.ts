/** The README repeats the headline of the page about speed, so that the figure is written in one place. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { GeneratedFile } from './error-docs.ts';
import { withGeneratedParts } from './generated-parts.ts';

const PAGE = 'docs/reference/speed.md';

export function generateReadme(): GeneratedFile {
  const text = readFileSync(join(import.meta.dirname, '../..', PAGE), 'utf8');
  const [, speed] = /^## How fast do keys move\?\n(.+?)\n\n/ms.exec(text) ?? [];
  if (speed === undefined) throw new Error(`${PAGE} has no paragraph below "How fast do keys move?"`);
  return withGeneratedParts('README.md', { speed });
}
