/** Every generated document, for scripts/generate.ts and for the test that compares them with what is checked in. */

import { loadAdapters } from '../../src/operations/project/registry.ts';
import { generateActionDocs } from './action-docs.ts';
import { generateCatalogue } from './catalogue.ts';
import { generateCommandLineDocs } from './command-line-docs.ts';
import { deviceTable } from './device-table.ts';
import { generateDevicesFileDocs } from './devices-file-docs.ts';
import { type GeneratedFile, generateErrorDocs } from './error-docs.ts';
import { generateFindingDocs } from './finding-docs.ts';
import { generateGlossary } from './glossary-docs.ts';
import { inputTable } from './input-docs.ts';
import { generateLimitDocs } from './limit-docs.ts';
import { generateLossDocs } from './loss-docs.ts';
import { generateManPages } from './man-pages.ts';
import { generateMigrationDocs, generatePlaybookDocs } from './playbook-docs.ts';
import { generateReadme } from './readme.ts';
import { generateRouteDocs } from './routes.ts';
import { generateStateDocs } from './state-docs.ts';

const ADAPTERS = await loadAdapters();
const CATALOGUE = await generateCatalogue();
const DEVICES = await deviceTable(ADAPTERS);
const INPUTS = await inputTable();

export function generateDocuments(): readonly GeneratedFile[] {
  return [
    generateCommandLineDocs(),
    generateErrorDocs(),
    generatePlaybookDocs(),
    generateMigrationDocs(INPUTS),
    generateFindingDocs(),
    generateGlossary(),
    generateLimitDocs(),
    generateLossDocs(),
    generateReadme(),
    generateRouteDocs(DEVICES),
    generateStateDocs(),
    CATALOGUE,
    ...generateManPages(),
    ...generateDevicesFileDocs(ADAPTERS),
    ...generateActionDocs(ADAPTERS),
  ];
}
