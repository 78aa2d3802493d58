/** The commands that people repeat and wait for, on the token that five teams share, against an earlier release. */
import { cpSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { againstBaseline, type BaselineOptions } from './against-baseline.ts';
import type { CaseResult } from './case.ts';
import { FILES_OF_TEAMS, makeTokenOfTeams } from './five-teams-token.ts';
import { Job } from './metered-job.ts';

const GOALS = { survey: 0.333, plan: 0.333, check: 0.333, 'pilot-plan': 0.25 };
const STILL_NEEDED = 5;

export async function fiveTeamsCases(module: string, options: BaselineOptions): Promise<CaseResult[]> {
  const template = mkdtempSync(join(options.dir, 'five-teams-'));
  const files = mkdtempSync(join(template, 'files-'));
  makeTokenOfTeams(template, files);
  const setup = { module, tokens: join(template, 'tokens'), more: { devices: {}, migration: FILES_OF_TEAMS } };
  return await againstBaseline({ name: 'five-teams', goals: GOALS }, options, async (main) => {
    const job = new Job(options.dir, { ...setup, main }, 0);
    cpSync(files, job.dir, { recursive: true });
    // The check comes last, because only it records something.
    const samples = {
      survey: await job.measure({ line: 'survey source --to target' }),
      plan: await job.measure({ line: 'migrate --dry-run' }),
      'pilot-plan': await job.measure({ line: 'migrate --dry-run --wave pilot' }),
      check: await job.measure({ line: 'check', exitCode: STILL_NEEDED }),
    };
    job.remove();
    return samples;
  });
}
