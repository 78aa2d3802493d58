/**
 * Kills runs on SoftHSM with kill -9, and then replaces the state directory by an older copy, or deletes the log of the
 * journal. The run that continues must find on the tokens what its journal does not contain any more.
 */
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { seededRandom } from '../../src/simulators/planned-faults.ts';
import { startCli, untilStopped } from '../support/cli/built-cli.ts';
import { statusOfEnded, withoutEmptyObjects } from '../support/cli/killed-runs.ts';
import { type SoftHsmMigration, softHsmMigration } from '../support/modules/softhsm-migration.ts';
import type { SeenKey } from '../support/modules/token-oracle.ts';
import { sized } from '../support/runner/sizes.ts';

const KILLS = sized(3, 15);
const KEYS_PER_RUN = 15;

/** The newest run that has a journal. */
const newestRun = (dir: string): string => readdirSync(join(dir, '.keyferry/runs')).sort().at(-1) ?? '';

/** What happens to the state directory after each kill, in turn. */
const LOSSES = ['older copy', 'no log', 'cut log'] as const;

function lose(what: (typeof LOSSES)[number], dir: string, moment: () => number): void {
  const log = join(dir, '.keyferry/runs', newestRun(dir), 'journal.db-wal');
  if (what === 'older copy') {
    rmSync(join(dir, '.keyferry'), { recursive: true });
    cpSync(join(dir, 'backup'), join(dir, '.keyferry'), { recursive: true });
  } else if (what === 'no log') rmSync(log, { force: true });
  else if (existsSync(log)) truncateSync(log, Math.floor(statSync(log).size * moment()));
}

const name = (key: SeenKey): string => `${key.class}/${key.type}/${key.label}/${key.id}/${key.usage}/${key.check}`;

let migration: SoftHsmMigration | undefined;
afterEach(() => {
  if (migration !== undefined) rmSync(migration.dir, { recursive: true, force: true });
});

it('a run moves every key once and leaves no key of its own on either token, despite many kills', async () => {
  migration = softHsmMigration();
  const { dir, env, source } = migration;
  const text = readFileSync(join(dir, 'playbook.yaml'), 'utf8');
  writeFileSync(join(dir, 'weak.yaml'), `${text}\nverify: weak\n`);
  const moment = seededRandom(815);
  let kills = 0;
  for (let round = 1; kills < KILLS; round += 1) {
    for (let n = 0; n < KEYS_PER_RUN; n += 1) {
      source.make({ type: 'aes', label: `batch${round}-${n}`, id: Buffer.from([round, n]) });
    }
    const playbook = round % 2 === 0 ? 'playbook.yaml' : 'weak.yaml';
    let args = ['run', playbook, '--yes', '--json', '--concurrency', '1', '-i', `prefix=batch${round}-`];
    for (;;) {
      const copyAt = 1 + Math.floor(moment() * 40);
      const killAt = copyAt + 1 + Math.floor(moment() * 40);
      const running = startCli(args, {
        cwd: dir,
        env,
        signals:
          kills === KILLS
            ? []
            : [
                { signal: 'SIGSTOP', nth: copyAt },
                { signal: 'SIGKILL', nth: killAt, afterMs: moment() * 5 },
              ],
      });
      // A run with little left to do ends before it is stopped or killed.
      const isStopped = await untilStopped(running).then(
        () => true,
        () => false,
      );
      if (isStopped) {
        rmSync(join(dir, 'backup'), { recursive: true, force: true });
        cpSync(join(dir, '.keyferry'), join(dir, 'backup'), { recursive: true });
        running.child.kill('SIGCONT');
      }
      const done = await running.result;
      // The process was killed after it had written its last entry.
      if (/run-finished/.test(done.stderr)) break;
      if (done.signal === null) {
        expect(withoutEmptyObjects(statusOfEnded(done))).toMatchObject({
          state: 'done',
          summary: { total: KEYS_PER_RUN, failed: 0, pending: 0, needsAttention: 0 },
          leftovers: [],
        });
        break;
      }
      lose(LOSSES[kills % LOSSES.length] ?? 'no log', dir, moment);
      kills += 1;
      args = ['resume', '--json', '--concurrency', '1'];
    }
  }
  const seen = migration.reopen();
  expect(seen.target.seeFinished().map(name).sort()).toEqual(seen.source.seeFinished().map(name).sort());
  expect(seen.source.seeFinished().every(({ label }) => label.startsWith('batch'))).toBe(true);
});
