/** Rehearses a shipped playbook with kills and faults, in a folder of its own. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CliResult, lastJson } from '../cli/built-cli.ts';
import { PlaybookFixture } from './playbook-fixture.ts';
import { PLAYBOOK_RUNS } from './playbook-runs.ts';

interface PlaybookTrials {
  readonly code: CliResult['code'];
  readonly kills: number;
  /** The undisturbed run counts as a trial too. */
  readonly trials: number;
  readonly problems: readonly string[];
}

/** Only inside of a test. */
export async function rehearsePlaybook(playbook: string, trials: number, seed = 1): Promise<PlaybookTrials> {
  const run = PLAYBOOK_RUNS[playbook];
  if (run === undefined) throw new Error(`${playbook} has no row in PLAYBOOK_RUNS`);
  const fixture = new PlaybookFixture();
  const prepared = await run.prepare(fixture);
  const args = Array.isArray(prepared) ? prepared : (run.args ?? []);
  if (fixture.devices !== 'devices.yaml')
    copyFileSync(join(fixture.dir, fixture.devices), join(fixture.dir, 'devices.yaml'));
  const options = [
    '--trials',
    String(trials),
    '--seed',
    String(seed),
    '--faults',
    '--json',
    ...args,
    ...(run.secrets ?? []),
  ];
  const done = await fixture.keyferry('rehearse', '.', playbook, ...options);
  const results = (lastJson(done).trials ?? []) as readonly { kills: number; problems: readonly string[] }[];
  return {
    code: done.code,
    kills: results.reduce((sum, { kills }) => sum + kills, 0),
    trials: results.length,
    // An error has no trials.
    problems: results.length === 0 ? [done.stderr] : results.flatMap(({ problems }) => problems),
  };
}
