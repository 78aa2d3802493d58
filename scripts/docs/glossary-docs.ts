/** docs/reference/glossary.md from the words that `keyferry help` explains. */
import { posix } from 'node:path';
import { GLOSSARY, type GlossaryEntry } from '../../src/operations/status/glossary.ts';
import type { GeneratedFile } from './error-docs.ts';

const row = ({ words, meaning, page }: GlossaryEntry): string =>
  `| [${words.join(', ')}](${posix.relative('reference', page)}) | ${meaning} |`;

export const generateGlossary = (): GeneratedFile => ({
  path: 'docs/reference/glossary.md',
  text: `# Glossary

<!-- Generated from src/operations/status/glossary.ts by: npm run generate -->

This page explains the words that keyferry's screens and this manual use. In a terminal, \`keyferry help WORD\` does the same. That command also explains the
columns of a list of keys, and the fields that you write into \`migration.yaml\`.

| word | meaning |
|---|---|
${GLOSSARY.map(row).join('\n')}
`,
});
