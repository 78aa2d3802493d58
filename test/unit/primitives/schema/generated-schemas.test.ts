import { readdirSync, readFileSync } from 'node:fs';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { describe, expect, test } from 'vitest';
import { parse as parseYaml } from 'yaml';
import { generateSchemas } from '../../../../scripts/schemas/schemas.ts';

const read = (path: string): string => readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8');
const schemas = new Map(generateSchemas().map(({ path, text }) => [path, text]));
const shipped = readdirSync(new URL('../../../../playbooks', import.meta.url)).filter((name) => name.endsWith('.yaml'));

/** Returns a function that lists what does not fit. Ajv refuses a schema that is not valid JSON Schema 2020-12. */
function checker(name: string): (document: unknown) => readonly unknown[] {
  const ajv = new Ajv2020({ strictTypes: false, code: { optimize: false } });
  const validate = ajv.compile(JSON.parse(schemas.get(`schema/${name}.schema.json`) ?? 'null'));
  return (document) => (validate(document) ? [] : (validate.errors ?? [null]));
}

test.each([...schemas])('%s is what npm run generate writes', (path, text) => {
  expect(read(path)).toBe(text);
});

describe('the schema of playbooks', () => {
  const problemsOf = checker('playbook');
  const main: Record<string, unknown> = parseYaml(read('playbooks/classic-to-cloudhsm.yaml'));
  const withStep = (step: unknown): unknown => ({ ...main, prepare: [step] });

  test.each(shipped.filter((name) => !name.startsWith('devices.')))('accepts %s', (name) => {
    expect(problemsOf(parseYaml(read(`playbooks/${name}`)))).toEqual([]);
  });
  test('accepts the actions and arguments of an external adapter', () => {
    const prepare = [{ do: 'own.polish-key' }, { do: 'own.delete-key', with: { force: true } }];
    expect(problemsOf({ keyferry: 1, playbook: 'own', devices: { own: 'acme' }, prepare })).toEqual([]);
  });
  test.each([
    ['an unknown field', { ...main, prepares: [] }],
    ['an adapter that is no text', { ...main, devices: { classic: 7 } }],
    ['an unknown argument', withStep({ do: 'classic.delete-key', with: { ky: '${{ key }}' } })],
    ['a literal for a key', withStep({ do: 'classic.delete-key', with: { key: 'payments-1' } })],
    ['a missing argument', withStep({ do: 'classic.delete-key', with: {} })],
    [
      'another value than the enum has',
      withStep({ do: 'classic.generate-key', with: { type: 'ase', bits: 256, label: 'x' } }),
    ],
    [
      'an unknown argument of a built-in',
      withStep({ do: 'verify.same-key', with: { source: '${{ key }}', target: '${{ key }}', how: 'x' } }),
    ],
    ['an unknown action', withStep({ do: 'cluster.unwarp-key' })],
    ['an unknown action in a group', withStep({ when: 'true', steps: [{ do: 'file.wirte' }] })],
    ['an action without device', withStep({ do: 'delete-key' })],
    ['an id in a canary', { ...main, canary: { id: 'c', do: 'classic.generate-key' } }],
  ])('refuses %s', (_what, document) => {
    expect(problemsOf(document)).not.toEqual([]);
  });
});

describe('the schema of devices files', () => {
  const problemsOf = checker('devices');
  const withPin = (pin: unknown): unknown => ({
    devices: { a: { adapter: 'luna-classic', driver: 'pkcs11', module: '/p.so', token: 't', pin } },
  });

  test.each(shipped.filter((name) => name.startsWith('devices.')))('accepts %s', (name) => {
    expect(problemsOf(parseYaml(read(`playbooks/${name}`)))).toEqual([]);
  });
  test('accepts PKCS#11 with a secret', () => {
    expect(problemsOf(withPin({ env: 'PIN' }))).toEqual([]);
    expect(problemsOf(withPin({ command: ['pass', 'show', 'x'] }))).toEqual([]);
  });
  test.each([
    ['a PIN in the clear', withPin('1234')],
    ['a secret with two sources', withPin({ env: 'A', file: 'b' })],
    ['a secret without a source', withPin({})],
    ['an unknown driver', { devices: { a: { adapter: 'cloudhsm', driver: 'telepathy' } } }],
    ['an unknown setting', { devices: { a: { adapter: 'cloudhsm', driver: 'simulated', stat: 'x' } } }],
    ['no devices', {}],
  ])('refuses %s', (_what, document) => {
    expect(problemsOf(document)).not.toEqual([]);
  });
});

test('the schema of migrations accepts their fields, and no others', () => {
  const problemsOf = checker('migration');
  const migration = { keyferry: 1, migration: 'move', from: 'old', to: 'new', inputs: { extractable: true } };
  expect(problemsOf(migration)).toEqual([]);
  expect(problemsOf({ ...migration, escrew: 'spare' })).not.toEqual([]);
});
