/**
 * Kills runs and breaks the connection to the HSM while keys arrive on SoftHSM. Every key must arrive once, and the
 * journal must tell the truth.
 *
 * CI has this kind of test in kill.long.test.ts and faults.long.test.ts.
 */
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CKA, CKK, CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { CANARY_ITEM } from '../../src/records/journal/entry.ts';
import { openJournal } from '../../src/records/journal/sqlite/sqlite-journal.ts';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { runKilling } from '../support/cli/killed-runs.ts';
import { disconnectingModule } from '../support/modules/canary-module.ts';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { type SoftHsmMigration, softHsmMigration } from '../support/modules/softhsm-migration.ts';
import { isEmpty, type SeenKey } from '../support/modules/token-oracle.ts';
import { sized } from '../support/runner/sizes.ts';

const KEYS = sized(40, 450);
const KILLS = sized(3, 60);
const LOSSES = sized(5, 20);
/** At full size, keyferry starts more than sixty times, which takes minutes, and much longer on a loaded machine. */
const LIMIT_MS = 3_600_000;

/**
 * The file of such an object. It is a list of attributes, each with its number, the kind of its value, and the value.
 */
function emptyObject(attributes: readonly (readonly [type: number, value: number | boolean | ''])[]): Buffer {
  const ulong = (value: number): Buffer => {
    const bytes = Buffer.alloc(8);
    bytes.writeBigUInt64BE(BigInt(value));
    return bytes;
  };
  const records = attributes.map(([type, value]) => {
    if (typeof value === 'boolean') return Buffer.concat([ulong(type), ulong(1), Buffer.from([value ? 1 : 0])]);
    return Buffer.concat([ulong(type), ulong(value === '' ? 3 : 2), ulong(value === '' ? 0 : value)]);
  });
  return Buffer.concat([ulong(1), ...records]);
}

const EMPTY_KEY = emptyObject([
  [CKA.CLASS, CKO.SECRET_KEY],
  [CKA.TOKEN, false],
  [CKA.PRIVATE, true],
  [CKA.LABEL, ''],
  [CKA.KEY_TYPE, CKK.AES],
  [CKA.ID, ''],
  [CKA.ENCRYPT, true],
  [CKA.DECRYPT, true],
]);

describe('a run that is killed while its HSM loses connections', () => {
  let fixture: SoftHsmMigration;
  let losses: string;
  beforeAll(() => {
    fixture = softHsmMigration();
    const { dir } = fixture;
    losses = join(dir, 'losses');
    // Every fifth key loses the connection for all others too, so a few keys would use up their attempts.
    const playbook = readFileSync(join(REPOSITORY, 'playbooks/hsm-to-hsm.yaml'), 'utf8');
    const patient = playbook.replace(
      /^ {2}- id: secret$/m,
      (line) => `${line}\n    retry: { attempts: 30, backoff: fixed }`,
    );
    expect(patient).not.toBe(playbook);
    writeFileSync(join(dir, 'playbook.yaml'), patient);
    const device = (module: string, token: string, pin: string) =>
      `{ adapter: pkcs11, driver: pkcs11, module: ${module}, token: ${token}, pin: { env: ${pin} } }`;
    const target = disconnectingModule(dir, 5, losses);
    writeFileSync(
      join(dir, 'devices.yaml'),
      `devices:\n  source: ${device(SOFTHSM_MODULE, 'old-hsm', 'SOURCE_PIN')}\n  target: ${device(target, 'new-hsm', 'TARGET_PIN')}\n`,
      { mode: 0o600 },
    );
  });
  afterAll(() => rmSync(fixture.dir, { recursive: true, force: true }));

  it.each([
    ['with default attributes', EMPTY_KEY],
    ['without any attribute', emptyObject([])],
  ])('reports an object %s that a call has left, with exit code 1', async (_what, file) => {
    const { dir, env, source } = fixture;
    const tokens = join(dir, 'softhsm/tokens');
    const token = readdirSync(tokens).find((name) =>
      readFileSync(join(tokens, name, 'token.object')).includes('new-hsm'),
    );
    const path = join(tokens, token ?? '', '00000000-0000-0000-0000-000000000001');
    source.make({ type: 'aes', label: 'first', id: Buffer.from([2, file.length & 255]) });
    writeFileSync(`${path}.lock`, '');
    writeFileSync(`${path}.object`, file);
    try {
      const run = ['run', 'playbook.yaml', '--yes', '-i', 'prefix=first'];
      // This checks the exit code too.
      const status = await runKilling({ cwd: dir, env, run, kills: 1, seed: 3, concurrency: 1 });
      expect(status.leftovers).toMatchObject([{ device: 'target', object: 'unfinished objects without label and id' }]);
    } finally {
      for (const end of ['lock', 'object']) rmSync(`${path}.${end}`);
    }
  });

  it(
    'moves every key once, and says what happened to each call',
    async () => {
      const { dir, env, source, reopen } = fixture;
      for (let n = 0; n < KEYS; n += 1)
        source.make({ type: 'aes', label: `key-${n}`, id: Buffer.from([1, n >> 8, n & 255]) });
      const seen = (keys: readonly SeenKey[]) => keys.filter(({ label }) => label.startsWith('key-'));
      const before = seen(source.see());
      const status = await runKilling({
        cwd: dir,
        env,
        run: ['run', 'playbook.yaml', '--yes', '-i', 'prefix=key-'],
        kills: KILLS,
        seed: 19,
        concurrency: 4,
      });
      expect(status).toMatchObject({
        state: 'done',
        summary: { total: KEYS, migrated: KEYS, failed: 0, pending: 0, needsAttention: 0 },
      });
      expect(statSync(losses).size).toBeGreaterThanOrEqual(LOSSES);

      // The oracle uses each key, and also sees objects that are incomplete.
      const name = ({ type, label, id, usage, check }: SeenKey): string => [type, label, id, usage, check].join('/');
      const after = reopen();
      const target = after.target.see().filter(({ label }) => label !== 'first');
      const arrived = target.filter((object) => !isEmpty(object)).map(name);
      // If a key is there twice, the run must at least have said so.
      expect(arrived.sort(), `keyferry said: ${JSON.stringify(status.leftovers)}`).toEqual(before.map(name).sort());
      expect(seen(after.source.see()).map(name).sort()).toEqual(before.map(name).sort());
      const leftovers = target.some(isEmpty) ? [{ object: 'unfinished objects without label and id' }] : [];
      expect(status.leftovers).toMatchObject(leftovers);

      const run = String(status.run);
      const journal = await openJournal({ dir: join(dir, '.keyferry/runs', run), run, readOnly: true });
      await journal.verifyChain();
      // Of all calls that unwrapped a key, exactly one was applied. All others had no effect.
      const applied = new Map<number | null, number>();
      for (const { entry } of journal.entries({ kinds: ['outcome'], scopes: ['each'] })) {
        if (entry.kind !== 'outcome' || entry.result !== 'applied' || !entry.outputs?.key) continue;
        if (entry.call.item === CANARY_ITEM) continue;
        applied.set(entry.call.item, (applied.get(entry.call.item) ?? 0) + 1);
      }
      expect([...applied.values()]).toEqual(Array.from({ length: KEYS }, () => 1));
      expect([...journal.openIntents()]).toEqual([]);
      await journal.close();
    },
    LIMIT_MS,
  );
});
