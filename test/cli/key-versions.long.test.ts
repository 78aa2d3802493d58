/** A transit key is one thing with all its versions: in lists, in survey, in migrate and in check. */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { TransitEngine } from '../../src/simulators/vault/transit-engine.ts';
import { STORES } from '../sequences/stores.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { MigrationFixture, simulated, waits, work } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

class Fixture extends MigrationFixture {
  constructor(target: string, lines = '') {
    super(simulated('source', 'vault') + simulated('target', target));
    this.describe(`${lines}\ninputs: { allow_lost: hmac${target === 'vault' ? '' : ', wrapping_bits: 2048'} }`);
  }

  vault<Result>(device: string, use: (engine: TransitEngine) => Result): Result {
    const engine = new TransitEngine(join(this.dir, 'simulated', device));
    try {
      engine.respond({ method: 'GET', path: 'sys/health' });
      return use(engine);
    } finally {
      engine.close();
    }
  }

  create(name: string, versions: number, options = {}): void {
    this.vault('source', (engine) => engine.create(name, { exportable: true, ...options }));
    for (let version = 1; version < versions; version += 1) this.rotate('source', name);
  }

  rotate(device: string, name: string): void {
    this.vault(device, (engine) => engine.respond({ method: 'POST', path: `transit/keys/${name}/rotate` }));
  }

  materials(device: string, name: string): readonly string[] | undefined {
    return this.vault(device, (engine) => engine.key(name)?.versions);
  }
}

describe('into an HSM', () => {
  test('a row names all versions of its key, also later ones, and a new label renames all of them', async () => {
    const fixture = new Fixture('pkcs11', 'keys: keys.csv');
    fixture.create('orders', 3);
    fixture.create('other', 2);
    fixture.write('keys.csv', 'label,new-label,wave\norders,shop,first\norders:v2,second,last\nother,,last\n');
    const first = await fixture.migrate(4, '--wave', 'first');
    expect([work(first), first.unlisted]).toEqual([{ move: 2 }, undefined]);
    expect(await fixture.labels('target')).toEqual(['shop', 'shop:v3']);

    fixture.rotate('source', 'orders');
    expect(work(await fixture.migrate(0))).toEqual({ move: 4 });
    expect(await fixture.labels('target')).toEqual(['other', 'other:v2', 'second', 'shop', 'shop:v3', 'shop:v4']);
  });

  test.each(
    everyNth(2, [
      ['orders:v1', 'orders', 'orders:v2, orders:v3'],
      ['orders:v3', 'orders:v3', 'orders, orders:v2'],
    ]),
  )('the row %s moves one version, and migrate and check name the others', async (row, arrived, others) => {
    const fixture = new Fixture('pkcs11', 'keys: keys.csv');
    fixture.create('orders', 3);
    fixture.write('keys.csv', `label\n${row}\n`);
    const result = await fixture.migrate(4);
    expect([await fixture.labels('target'), waits(result)]).toEqual([[arrived], ['decision']]);
    expect(result.waitingFor[0]?.text).toContain(`2 versions that only "source" has (${others})`);
    const check = await fixture.keyferry('check');
    expect(check.code).toBe(5);
    expect(check.stdout).toMatch(new RegExp(`needed +2 objects +${others} `));
  });

  test('a saved plan moves its versions of a key that was rotated since, and names the new one', async () => {
    const fixture = new Fixture('pkcs11');
    fixture.create('orders', 1);
    await fixture.json(0, 'migrate', '--out', 'move.plan');
    fixture.rotate('source', 'orders');
    expect((await fixture.migrate(4, 'move.plan')).appeared).toMatchObject([{ examples: ['orders:v2'] }]);
    expect(await fixture.labels('target')).toEqual(['orders']);
  });

  test('two versions cannot get one label', async () => {
    const fixture = new Fixture('pkcs11', 'keys: keys.csv');
    fixture.create('orders', 2);
    fixture.create('other', 1);
    fixture.write('keys.csv', 'label,new-label\norders,shop\nother,shop:v2\n');
    expect((await fixture.keyferry('migrate', '--yes')).stderr).toContain('gets the new label "shop:v2" too');
    expect(await fixture.labels('target')).toEqual([]);
  });

  test('a decision about a key covers its later versions only if it says so, and never a new one', async () => {
    const fixture = new Fixture('pkcs11', 'leave: leave.csv');
    fixture.create('orders', 3, { exportable: false });
    const leaving = async (label: string): Promise<number | null> => {
      fixture.write('leave.csv', `label,by,reason\n${label},Security office,the shop is closed\n`);
      return (await fixture.keyferry('check')).code;
    };
    expect([await leaving('orders'), await leaving('orders:v*')]).toEqual([5, 0]);
    fixture.rotate('source', 'orders');
    expect(await leaving('orders:v*')).toBe(5);
  });
});

describe('into another Vault', () => {
  soakTest('survey names one route for all versions, and to-vault holds all of them back', async () => {
    const fixture = new Fixture('vault');
    fixture.create('orders', 3);
    const { keys } = await fixture.json<{ keys: { by: string }[] }>(0, 'survey', 'source', '--to', 'target');
    expect(keys.map(({ by }) => by)).toEqual(Array(3).fill('vault-to-vault'));
    expect((await fixture.json(3, 'plan', 'to-vault')).summary).toMatchObject({ move: 0, block: 3 });
    expect((await fixture.json(0, 'plan', 'vault-to-vault')).warnings).not.toContainEqual(
      expect.stringContaining('leaves out'),
    );
  });

  test('a later version follows its key under its new name, and the plan says that this is final', async () => {
    const fixture = new Fixture('vault', 'keys: keys.csv');
    fixture.create('orders', 2);
    fixture.create('signer', 2, { type: 'ecdsa-p256' });
    fixture.write('keys.csv', 'label,new-label\norders,shop\nsigner,\n');
    const first = await fixture.migrate(0);
    expect([work(first), first.withoutStage, first.check?.canGo]).toEqual([{ move: 2 }, undefined, true]);

    for (const name of ['orders', 'orders', 'signer']) fixture.rotate('source', name);
    expect((await fixture.keyferry('check')).code).toBe(5);
    expect((await fixture.keyferry('migrate', '--dry-run')).stdout.replace(/\s+/g, ' ')).toContain(
      'cannot be undone, because Vault deletes no single version',
    );
    expect((await fixture.migrate(0)).check?.canGo).toBe(true);
    expect(fixture.materials('target', 'shop')).toEqual(fixture.materials('source', 'orders'));
    expect(fixture.materials('target', 'signer')).toEqual(fixture.materials('source', 'signer'));
    expect(work(await fixture.migrate(0))).toEqual({});
  });

  test('a key that both sides have rotated is blocked, and arrives under the name that the list then gives it', async () => {
    const fixture = new Fixture('vault', 'keys: keys.csv');
    fixture.create('orders', 2);
    fixture.write('keys.csv', 'label\norders\n');
    await fixture.migrate(0);
    fixture.rotate('target', 'orders');
    await fixture.migrate(0);
    for (const _version of [3, 4]) fixture.rotate('source', 'orders');
    const before = fixture.materials('target', 'orders');
    const [blocked] = (await fixture.migrate(3)).stages[0]?.blocked ?? [];
    expect(blocked?.reason).toMatch(/both Vaults have rotated it, so its version 3 .* new-label/);

    fixture.write('keys.csv', 'label,new-label\norders,orders-old\n');
    expect((await fixture.migrate(0)).check?.canGo).toBe(true);
    expect(fixture.materials('target', 'orders-old')).toEqual(fixture.materials('source', 'orders'));
    expect(fixture.materials('target', 'orders')).toEqual(before);
  });

  test('a saved plan counts a key once, and does not add versions that it has not named', async () => {
    const fixture = new Fixture('vault');
    fixture.create('orders', 3);
    await fixture.json(0, 'migrate', '--out', 'move.plan');
    expect((await fixture.keyferry('plan', 'show', 'move.plan')).stdout).not.toContain('orders:v2');
    await fixture.migrate(0, 'move.plan');
    await fixture.json(0, 'migrate', '--out', 'again.plan');
    fixture.rotate('source', 'orders');
    expect((await fixture.migrate(4, 'again.plan')).waitingFor[0]?.text).toMatch(/orders:v4.*make a new plan/);
    expect(fixture.materials('target', 'orders')).toHaveLength(3);
  });

  test.each([
    ['has no copy', false],
    ['has a copy of its first version', true],
  ])('a saved plan refuses a key that %s and was rotated since, and a new plan moves it', async (_name, hasCopy) => {
    const fixture = new Fixture('vault');
    fixture.create('orders', 1);
    if (hasCopy) await fixture.migrate(0);
    const before = fixture.materials('target', 'orders');
    fixture.rotate('source', 'orders');
    fixture.create('other', 1);
    await fixture.json(0, 'migrate', '--out', 'move.plan');
    fixture.rotate('source', 'orders');
    const refused = await fixture.migrate(3, 'move.plan');
    expect(refused.stages[0]?.blocked[0]?.reason).toContain('its latest version was 2 and is 3');
    expect(fixture.materials('target', 'orders')).toEqual(before);
    expect(fixture.materials('target', 'other')).toHaveLength(1);

    await fixture.json(0, 'migrate', '--out', 'again.plan');
    await fixture.migrate(0, 'again.plan');
    expect(fixture.materials('target', 'orders')).toEqual(fixture.materials('source', 'orders'));
  });

  test('the saved plan of the playbook refuses a key that was rotated since', async () => {
    const fixture = new Fixture('vault');
    fixture.create('orders', 1);
    await fixture.json(0, 'plan', 'vault-to-vault', '--out', 'move.plan');
    fixture.rotate('source', 'orders');
    const { stdout } = await fixture.keyferry('run', 'move.plan', '--yes', '--items');
    expect(stdout).toContain('its latest version was 1 and is 2');
    expect(fixture.materials('target', 'orders')).toBeUndefined();
  });

  test('a version that a resumed run takes along is not called untouched', async () => {
    const fixture = new Fixture('vault');
    fixture.create('orders', 1);
    await fixture.json(0, 'migrate', '--out', 'move.plan');
    const signals = [{ signal: 'SIGKILL', kind: 'intent', action: 'import-versions', nth: 2, isStored: true }] as const;
    const killed = await startCli(['migrate', 'move.plan', '--yes'], { cwd: fixture.dir, signals }).result;
    expect(killed.signal).toBe('SIGKILL');
    fixture.rotate('source', 'orders');
    expect((await fixture.migrate(0, 'move.plan')).appeared).toEqual([]);
    expect(fixture.materials('target', 'orders')).toHaveLength(2);
  });
});

describe('an AES key that is deleted and created again', () => {
  function recreate(fixture: Fixture): void {
    fixture.vault('source', (engine) => engine.update('orders', () => null));
    fixture.create('orders', 2);
  }

  async function planned(target: string, lines: string, ...command: string[]): Promise<Fixture> {
    const fixture = new Fixture(target, lines);
    fixture.create('orders', 2);
    fixture.create('other', 1);
    fixture.write('keys.csv', 'label\norders:v2\nother\n');
    await fixture.json(0, ...command, '--out', 'move.plan');
    recreate(fixture);
    return fixture;
  }

  test.each([
    ['pkcs11', ''],
    ['pkcs11', 'keys: keys.csv'],
    ['vault', ''],
  ])('is refused in every version by the saved plan of a migration to %s with "%s"', async (target, lines) => {
    const fixture = await planned(target, lines, 'migrate');
    const refused = await fixture.migrate(3, 'move.plan');
    expect(refused.stages[0]?.blocked[0]?.reason).toContain('another key now has');
    expect((await fixture.labels('target')).filter((label) => label.startsWith('o'))).toEqual(['other']);

    await fixture.json(0, 'migrate', '--out', 'again.plan');
    await fixture.keyferry('migrate', 'again.plan', '--yes');
    expect(await fixture.labels('target')).toContain('orders:v2');
  });

  test.each(['pkcs11', 'vault'])('is refused by a resumed run to %s', async (target) => {
    const fixture = new Fixture(target);
    fixture.create('orders', 2);
    const signals = [{ signal: 'SIGKILL', kind: 'outcome', nth: 1 }] as const;
    const killed = await startCli(['migrate', '--yes'], { cwd: fixture.dir, signals }).result;
    expect(killed.signal).toBe('SIGKILL');
    recreate(fixture);
    const { code, stdout, stderr } = await fixture.keyferry('resume');
    expect([code, stdout + stderr]).toEqual([1, expect.stringContaining('another key now has')]);
    expect((await fixture.labels('target')).filter((label) => label.startsWith('orders'))).toEqual([]);
  });

  test.each(everyNth(2, ['pkcs11', 'vault']))('keeps its only copy on %s in a rollback', async (target) => {
    const fixture = new Fixture(target);
    fixture.create('orders', 2);
    const { runs } = await fixture.migrate(0);
    recreate(fixture);
    const { stdout, stderr } = await fixture.keyferry('rollback', runs[0]?.run ?? '', '--yes');
    expect(stdout + stderr).toContain('has different key material');
    expect(await fixture.labels('target')).toEqual(expect.arrayContaining(['orders', 'orders:v2']));
  });

  test('is refused by the saved plan of a playbook', async () => {
    const fixture = await planned('vault', '', 'plan', 'vault-to-vault');
    const { stdout } = await fixture.keyferry('run', 'move.plan', '--yes', '--items');
    expect(stdout).toContain('another key now has');
    expect(fixture.materials('target', 'orders')).toBeUndefined();
  });
});

describe('verify between two Vaults', () => {
  test('compares the later versions too', async () => {
    const fixture = new Fixture('vault');
    fixture.create('orders', 2);
    await fixture.migrate(0);
    expect((await fixture.keyferry('verify')).stdout).toContain('all match');
    fixture.rotate('source', 'orders');
    expect(await fixture.keyferry('verify')).toMatchObject({
      code: 5,
      stdout: expect.stringContaining('later version'),
    });
    await fixture.migrate(0);
    await fixture.json(0, 'verify', '--all');
    fixture.rotate('target', 'orders');
    await fixture.json(0, 'verify', '--all');
    fixture.rotate('source', 'orders');
    await fixture.json(5, 'verify', '--all');
  });

  test('does not say that all versions match when the source no longer encrypts with the first one', async () => {
    const fixture = new Fixture('vault');
    fixture.create('orders', 1);
    await fixture.migrate(0);
    for (const device of ['source', 'target']) fixture.rotate(device, 'orders');
    const config = { method: 'POST', path: 'transit/keys/orders/config', body: { min_encryption_version: 2 } } as const;
    fixture.vault('source', (engine) => engine.respond(config));
    expect(JSON.parse((await fixture.keyferry('verify', '--json')).stdout).summary.same).toBe(0);
  });

  test('does not say that all versions match when the source is deleted', async () => {
    const fixture = new Fixture('vault');
    fixture.create('orders', 2, { type: 'ecdsa-p256' });
    await fixture.migrate(0);
    STORES.vault.delete?.(join(fixture.dir, 'simulated/source'), 'orders');
    expect(await fixture.json(0, 'verify')).toMatchObject({ summary: { same: 0, notCompared: 1 } });
  });
});
