/** Holds the table of the shipped playbooks against the files in playbooks/. */
import { expect, test } from 'vitest';
import { readPlaybook } from '../../../src/operations/project/named-playbook.ts';
import { packagedPlaybooks } from '../../../src/operations/project/package-files.ts';
import { readStarter } from '../../../src/operations/project/starter.ts';
import { ROUTES, SHIPPED } from '../../../src/playbook/shipped.ts';
import { isRetiring, STAGES } from '../../../src/playbook/stages.ts';

test('the table has one row for each file', () => {
  expect(Object.keys(SHIPPED).sort()).toEqual(packagedPlaybooks().toSorted());
});

test.each(ROUTES)('$name has the name and the devices of its route', async ({ name, from, to, restoredBy }) => {
  const { over, devices, name: ownName } = await readPlaybook(name);
  const source = over?.kind === 'keys' ? over.from : '';
  const { [source]: sourceKind, ...others } = devices;
  const targets = restoredBy === undefined ? others : (await readPlaybook(restoredBy)).devices;
  expect([ownName, sourceKind, ...Object.values(targets)]).toEqual([name, from, to]);
});

test('the general routes come first, and the routes through files last, because a survey ends there', () => {
  const ranks = ROUTES.map(({ isGeneral, restoredBy }) => (isGeneral ? 0 : restoredBy === undefined ? 1 : 2));
  expect(ranks).toEqual(ranks.toSorted());
});

test('the usual playbook for a move, and every pair of devices that init offers, has a route', async () => {
  expect(ROUTES.map(({ name }) => name)).toContain(STAGES.move.playbook);
  const routes = ROUTES.map(({ from, to }) => [from, to]);
  for (const { from, to } of (await readStarter()).routes) expect(routes).toContainEqual([from, to]);
});

test('the three steps of a retirement, and unknown stages, count as retiring', () => {
  expect(Object.keys(STAGES).filter(isRetiring)).toEqual(['retire-1', 'retire-2', 'retire-3']);
  expect(isRetiring('from-a-later-release')).toBe(true);
});
