/** The joined files hold the same program as the single modules. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { importJoined } from '../../../../../src/primitives/storage/joined/load-joined.ts';
import { endTrace, startTrace } from '../../../../../src/primitives/storage/trace.ts';

const DIST = new URL('../../../../../dist/', import.meta.url);
/** These modules are programs, which begin their work when they are loaded. */
const PROGRAM = /^process\.js$|(?:main|-worker|kill-at-change)\.js$/;

const shapeOf = (exports: object): string[] =>
  Object.entries(exports)
    .map(([name, value]) => `${name}: ${typeof value}`)
    .sort();

test('each joined module has the exports of its single file', async () => {
  const index: Record<string, { modules: string[] }> = JSON.parse(
    readFileSync(new URL('joined/index.json', DIST), 'utf8'),
  );
  const names = Object.values(index).flatMap(({ modules }) => modules.filter((name) => /^[^@].*\.js$/.test(name)));
  expect(names.length).toBeGreaterThan(1_000);
  for (const name of names.filter((each) => !PROGRAM.test(each))) {
    const url = new URL(name, DIST);
    expect(shapeOf(await importJoined(url)), name).toEqual(shapeOf(await import(url.href)));
  }
});

test('an adapter that loads the single modules writes to the trace of the command', async () => {
  const joined = await importJoined<{ trace(fields: object): void }>(new URL('primitives/storage/trace.js', DIST));
  const lines: string[] = [];
  startTrace((line) => lines.push(line));
  joined.trace({ device: 'vault' });
  endTrace();
  expect(lines).toEqual([expect.stringContaining('"device":"vault"')]);
});
