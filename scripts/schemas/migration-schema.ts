/** schema/migration.schema.json: the fields of migration.yaml. */
import { MIGRATION } from '../../src/playbook/migration-file.ts';
import type { GeneratedFile } from '../docs/error-docs.ts';
import { objectSchema } from './shape-schema.ts';

export function generateMigrationSchema(): GeneratedFile {
  const schema = {
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    title: 'keyferry migration',
    ...objectSchema(MIGRATION),
  };
  return { path: 'schema/migration.schema.json', text: `${JSON.stringify(schema, null, 2)}\n` };
}
