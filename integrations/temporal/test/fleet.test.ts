/** A fleet at three sites on a real Temporal server, with killed workers, a killed server, and a site that is down. */
import { expect, onTestFinished, test } from 'vitest';
import { sized } from '../../../test/support/runner/sizes.ts';
import { DAY_MS, FleetFixture } from './support/fleet-fixture.ts';
import { searchServer } from './support/history-search.ts';
import type { MigrationFixture } from './support/migration-fixture.ts';
import { simulatedPair, softHsmPair } from './support/token-pairs.ts';

const SITES = ['north', 'south', 'west'];
const MIGRATIONS = sized(3, 20);
const KEYS = sized(6, 100);
/** The positions of the migrations on SoftHSM. The others are simulated. Only on SoftHSM does the test know the wrapped keys. */
const ON_SOFTHSM = sized([1], [0, 1, 2]);
/** In CI, page.test.ts retires one migration. */
const RETIRING = sized(0, 20);

test('every key arrives once, a site that is down delays only itself, and the server learns no secret', async () => {
  const fleet = await FleetFixture.create();
  onTestFinished(() => fleet.close());
  const all = Array.from({ length: MIGRATIONS }, (_, at) =>
    fleet.add(SITES[at % 3] ?? '', `hsm-${at}`, KEYS, ON_SOFTHSM.includes(at) ? softHsmPair : simulatedPair),
  );
  const at = (site: string) => all.filter((each) => each.site.name === site);
  const [north, south, west] = [at('north'), at('south'), at('west')];
  const retiring = all.slice(0, RETIRING);
  const migrated = (each: MigrationFixture) => fleet.reach(each, retiring.includes(each) ? 'ready for step 1' : 'done');
  fleet.write(fleet.describe(retiring, sized(3, 10)));

  // Every migration of the north kills its worker, in turn with and without the processes of the tasks.
  for (const [index, each] of north.entries()) each.planAccident(index % 2 === 0 ? 'kill-all' : 'kill-worker');
  const [held = all[0] as MigrationFixture] = south;
  held.planAccident('hold');
  let northWorker = fleet.startWorker('north --parallel 2');
  fleet.startWorker('south --parallel 2');
  const starts = await Promise.all([fleet.run('start'), fleet.run('start')]);
  expect(starts.map(({ stdout }) => Number(stdout.split(' ')[1])).reduce((sum, count) => sum + count)).toBe(MIGRATIONS);

  let kills = 0;
  do {
    expect(await northWorker.ended).toBe('SIGKILL');
    kills += 1;
    if (kills === 1) {
      const [victim] = north.filter((each) => each.hasHadAccident());
      const copies = victim?.arrived().filter((key) => victim.expected().includes(key));
      expect(copies?.length).toBeGreaterThan(0);
      expect(copies?.length).toBeLessThan(KEYS);
    }
    northWorker = fleet.startWorker('north --parallel 2');
  } while (!north.every((each) => each.hasHadAccident()));

  await fleet.until(held.hasHadAccident);
  await fleet.server.kill();
  await fleet.server.start();
  held.release();
  for (const each of [...north, ...south]) await migrated(each);

  const { migrations } = JSON.parse((await fleet.run('status --json')).stdout);
  for (const each of west) {
    expect(migrations).toContainEqual(expect.objectContaining({ name: each.name, state: 'queued', hasWorker: false }));
    expect(each.arrived()).toEqual([]);
    // These signals come too early, and must not count later.
    for (const step of [1, 2, 3]) await fleet.handle(each).signal('approve', step);
  }
  fleet.startWorker('west --parallel 2');
  for (const each of west) await migrated(each);

  for (const each of all) expect(each.oldUses()).toEqual(['encrypt,decrypt']);
  const take = async (step: number, reached: string, uses: string): Promise<string[]> => {
    for (const each of retiring) {
      each.setClock(step < 3 ? -31 * DAY_MS : 0);
      expect(await fleet.run(`approve ${each.name} --step ${step}`)).toMatchObject({ code: 0 });
      for (const wrong of [step, step + 1]) await fleet.handle(each).signal('approve', wrong);
    }
    const lines: string[] = [];
    for (const each of retiring) lines.push(await fleet.reach(each, reached));
    for (const each of retiring) expect(each.oldUses()).toEqual([uses]);
    return lines;
  };
  await take(1, 'ready for step 2', 'decrypt');
  await take(2, 'ready for step 3', '');
  const waits = await take(3, 'waiting for signatures', '');
  for (const [index, each] of retiring.entries()) {
    await each.sign(/run ([\w-]+)/.exec(waits[index] ?? '')?.[1] ?? '');
    expect(await fleet.run(`continue ${each.name}`)).toMatchObject({ code: 0 });
  }
  for (const each of all) {
    await fleet.reach(each, 'done');
    expect(each.arrived()).toEqual(each.expected());
    expect(each.tokens.objectsOn('source')).toHaveLength(retiring.includes(each) ? 0 : KEYS);
  }

  const { findings, canaries, lengths, places } = await searchServer(fleet);
  const wrapped = canaries.filter(({ name }) => name.startsWith('wrapped'));
  expect(findings).toEqual([]);
  expect(lengths).toHaveLength(MIGRATIONS);
  expect(wrapped.length).toBeGreaterThanOrEqual(ON_SOFTHSM.length * KEYS);

  // The search must find a PIN, a key and a wrapped key that do get there.
  const planted = ['PIN', 'key', 'wrapped'].flatMap((kind) => canaries.find(({ name }) => name.startsWith(kind)) ?? []);
  const forms = ['utf8', 'hex', 'base64'] as const;
  await fleet
    .handle(held)
    .signal('planted', ...planted.map(({ bytes }, index) => Buffer.from(bytes).toString(forms[index])));
  const found = (await searchServer(fleet)).findings;
  for (const where of ['history', 'temporal.db'])
    expect(found.filter((each) => each.where.startsWith(where)).map(({ canary }) => canary)).toEqual(
      expect.arrayContaining(planted.map(({ name }) => name)),
    );
  expect(planted).toHaveLength(3);

  const bytes = places.reduce((sum, place) => sum + place.bytes.length, 0);
  const figures = { migrations: MIGRATIONS, keys: MIGRATIONS * KEYS, kills, wrapped: wrapped.length, bytes };
  process.stdout.write(`${JSON.stringify({ ...figures, longestHistory: Math.max(...lengths) })}\n`);
});
