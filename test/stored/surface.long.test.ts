/** Scripts, playbooks and programs of earlier releases still work: entries may be added, but never removed. */

import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import {
  actionArguments,
  commandOptions,
  type Entries,
  errorCodes,
  exportedTypes,
  exportedValues,
  migrationFields,
  outputFields,
  playbookInputs,
} from '../support/repository/surface.ts';
import { soakTest } from '../support/runner/sizes.ts';

type Section =
  'commands' | 'errorCodes' | 'playbooks' | 'actions' | 'json' | 'csv' | 'required' | 'library' | 'types' | 'files';
const surfaceOf = (release: string): Record<Section, Entries> =>
  JSON.parse(readFileSync(new URL(`samples/${release}/surface.json`, import.meta.url), 'utf8'));

/** Lists the names and entries of `all` that `some` lacks. */
function missing(all: Entries, some: Entries = {}): readonly string[] {
  return Object.entries(all).flatMap(([name, entries]) => {
    const present = some[name];
    if (present === undefined) return [name];
    return entries.filter((entry) => !present.includes(entry)).map((entry) => `${name}: ${entry}`);
  });
}

/** The default `payments-` selected keys that nobody had chosen. Such a playbook requires a list or a prefix. */
function withoutDefaultPrefix(surface: Record<Section, Entries>): Record<Section, Entries> {
  const [playbooks, required] = [{ ...surface.playbooks }, { ...surface.required }];
  for (const [name, entries] of Object.entries(playbooks)) {
    playbooks[name] = entries.filter((entry) => entry !== 'input prefix default "payments-"');
    if (playbooks[name].length < entries.length)
      required[`playbook ${name}`] = [...(required[`playbook ${name}`] ?? []), 'prefix'];
  }
  return { ...surface, playbooks, required };
}

/** These inputs still take every value that they took, and the changelog says what their defaults have become. */
const REDEFINED =
  /^(?!import-plaintext-key|replace-)[\w-]+: input (extractable(: boolean| default false)|signature default "pss")$/;

describe.each(['5f26468d', '97c406a7', '853354b1', '20f977f8', '0f64ddba', '71f943f2', '70d9568e'])(
  'the surface of release %s',
  (release) => {
    const released = withoutDefaultPrefix(surfaceOf(release));

    test.each([
      ['commands', commandOptions],
      ['errorCodes', errorCodes],
      ['playbooks', () => playbookInputs().entries],
      ['actions', () => actionArguments().entries],
    ] as const)('has all of its %s', (section, current) => {
      expect(missing(released[section], current()).filter((entry) => !REDEFINED.test(entry))).toEqual([]);
    });

    soakTest('has all JSON fields, and all CSV columns in their places', async () => {
      const { json, csv } = await outputFields({ json: Object.keys(released.json), csv: Object.keys(released.csv) });
      expect([...missing(released.json, json), ...missing(released.csv, csv)]).toEqual([]);
    });

    test('requires no further input or argument', () => {
      const required = Object.entries({
        ...playbookInputs().required,
        ...actionArguments().required,
        ...migrationFields().required,
      });
      const ofReleased = Object.fromEntries(required.filter(([name]) => name in released.required));
      expect(Object.keys(ofReleased).sort()).toEqual(Object.keys(released.required).sort());
      expect(missing(ofReleased, released.required)).toEqual([]);
    });
  },
);

test.each(['853354b1', '20f977f8', '0f64ddba', '71f943f2', '70d9568e'])(
  'migration.yaml has all fields of release %s',
  (release) => {
    expect(missing(surfaceOf(release).files, migrationFields().entries)).toEqual([]);
  },
);

test.each(['97c406a7', '853354b1', '20f977f8', '0f64ddba', '71f943f2', '70d9568e'])(
  'the package has all values and types that release %s exports',
  async (release) => {
    const { library, types } = surfaceOf(release);
    expect([...missing(library, await exportedValues()), ...missing(types, exportedTypes())]).toEqual([]);
  },
);

test('a surface is compared so that a removed name or entry is found, and a new one is accepted', () => {
  const now = { keys: ['--where', '--new'], check: [] };
  expect(missing({ keys: ['--where', '--no-kcv'], plan: [] }, now)).toEqual(['keys: --no-kcv', 'plan']);
});
