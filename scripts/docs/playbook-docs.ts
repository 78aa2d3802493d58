/**
 * The generated parts of docs/reference/playbook-language.md: the fields of a playbook, and the names that expressions
 * can use.
 */

import { CONTRACTS } from '../../src/device/kit/contracts.ts';
import { FUNCTIONS, LOOPS, METHODS } from '../../src/playbook/cel-rules.ts';
import { MIGRATION } from '../../src/playbook/migration-file.ts';
import { CANARY, PLAYBOOK, STEP, STEP_OR_GROUP } from '../../src/playbook/shape.ts';
import { COUNT_TYPES, ITEM_FIELDS, KEY_FIELDS, ROW_FIELDS } from '../../src/playbook/symbols.ts';
import type { Shape } from '../../src/primitives/schema/shape.ts';
import type { GeneratedFile } from './error-docs.ts';
import { withGeneratedParts } from './generated-parts.ts';
import { type Sections, shapeTable } from './shape-table.ts';

export function generatePlaybookDocs(): GeneratedFile {
  const sections: Sections = new Map<Shape, string>([
    [STEP_OR_GROUP, '[step](#steps) or [group](../automate/playbooks.md#steps-that-share-a-condition)'],
    [CANARY, '[canary](#the-canary)'],
  ]);
  return withGeneratedParts('docs/reference/playbook-language.md', {
    playbook: shapeTable(PLAYBOOK, sections, 'field'),
    step: shapeTable(STEP, new Map(), 'field'),
    canary: shapeTable(CANARY, new Map(), 'field'),
    names: names(),
    functions: functions(),
    contracts: contracts(),
  });
}

export const generateMigrationDocs = (inputs: string): GeneratedFile =>
  withGeneratedParts('docs/reference/migration-file.md', {
    migration: shapeTable(MIGRATION, new Map(), 'field'),
    inputs,
  });

const list = (all: readonly string[]): string => all.map((name) => `\`${name}\``).join(', ');
const typed = (fields: Readonly<Record<string, string>>): string =>
  Object.entries(fields)
    .map(([name, type]) => `\`${name}\` (${type})`)
    .join(', ');

const contracts = (): string =>
  [
    '| contract | device | actions |',
    '|---|---|---|',
    ...Object.values(CONTRACTS).map(
      ({ name, summary, actions }) => `| \`${name}\` | ${summary} | ${list(Object.keys(actions))} |`,
    ),
  ].join('\n');

function names(): string {
  const flags = Object.keys(KEY_FIELDS).filter((name) => KEY_FIELDS[name] === 'bool');
  const columns = list(Object.keys(ROW_FIELDS).filter((name) => !(name in ITEM_FIELDS)));
  const facts = Object.fromEntries(Object.entries(KEY_FIELDS).filter(([, type]) => type !== 'bool'));
  return `| name | where you can use it | value |
|---|---|---|
| \`inputs.NAME\` | Everywhere | The value of an input |
| \`steps.ID.OUTPUT\` | In the later steps of the same block. All later blocks can also use the outputs of \`prepare\`, and \`after-each\` can use the outputs of \`each\` | An output of the step with this id |
| \`key\` | In \`where\`, \`each\` and \`after-each\` | The current key, which you can pass to an action |
| \`key.FIELD\` | In \`where\`, \`each\` and \`after-each\` | ${typed(facts)}. These fields are true or false: ${list(flags)} |
| \`item.FIELD\` | In \`each\`, if the playbook works on files | ${typed(ITEM_FIELDS)} |
| \`item.COLUMN\` | In \`each\`, if a manifest lists the files | ${columns} (text) |
| The counts of the run | In \`stop-when\` | ${typed(COUNT_TYPES)} |`;
}

function functions(): string {
  const listed = (all: readonly string[]): string => all.map((name) => `\`${name}\``).join(', ');
  return [
    '| kind | example | names |',
    '|---|---|---|',
    `| Functions | \`size(key.label)\` | ${listed(FUNCTIONS)} |`,
    `| Methods of texts, lists and bytes | \`key.label.substring(4)\` | ${listed(METHODS)} |`,
    `| Loops over a list | \`["a-", "b-"].exists(p, key.label.startsWith(p))\` | ${listed(LOOPS)} |`,
  ].join('\n');
}
