/**
 * Ctrl-C ends a command with 130 at every moment, and never blames a device that keyferry itself has closed. In CI,
 * migration.long.test.ts and migrate.long.test.ts interrupt a run at fixed moments.
 */
import { expect, test } from 'vitest';
import { type CliOptions, startCli } from '../support/cli/built-cli.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';

function signalBefore(method: string, after?: string): Pick<CliOptions, 'env'> {
  const preload = new URL('../support/cli/signal-at-moment.mjs', import.meta.url);
  preload.search = new URLSearchParams({ method, ...(after && { after }) }).toString();
  return { env: { NODE_OPTIONS: `--import ${preload.href}` } };
}

const MOMENTS: readonly (readonly [string, Pick<CliOptions, 'env' | 'signals'>, arrived: number])[] = [
  ['during the survey', signalBefore('shareReadings'), 0],
  ['when the devices are claimed after the answer', signalBefore('lend', '[y/N]'), 0],
  ['just before the run begins', signalBefore('beginRun'), 0],
  ['when the run begins', { signals: [{ signal: 'SIGINT', nth: 1 }] }, 0],
  ['at the very end of the last run', { signals: [{ signal: 'SIGINT', kind: 'owner', nth: 2 }] }, 2],
  ['during the check at the end', signalBefore('shareReadings', '2 migrated'), 2],
];

test('migrate ends with 130 wherever Ctrl-C meets it, and the next migrate finishes its run', async () => {
  const start = new MigrationFixture();
  await start.fill('key-', 2);
  start.describe('inputs: { wrapping_bits: 2048 }');
  for (const [moment, options, arrived] of MOMENTS) {
    const fixture = MigrationFixture.copyOf(start.dir);
    const answers = [['[y/N]', 'y']] as const;
    const { code, stdout } = await startCli(['migrate'], { cwd: fixture.dir, hasTerminal: true, answers, ...options })
      .result;
    expect([moment, code], stdout).toEqual([moment, 130]);
    expect(stdout, moment).toMatch(/interrupted/i);
    expect(stdout, moment).not.toMatch(/\[device-|device works|failed|can go|cannot go/);
    expect(await fixture.labels('target'), moment).toHaveLength(arrived);
    if (options.signals !== undefined) expect(await fixture.migrate(0)).toMatchObject({ check: { canGo: true } });
  }
});
