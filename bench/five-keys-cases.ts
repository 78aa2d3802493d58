/** `migrate` and `check` of five keys on SoftHSM, against an earlier release. This is the time that every job needs. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { againstBaseline, type BaselineOptions } from './against-baseline.ts';
import type { CaseResult } from './case.ts';
import { Job } from './metered-job.ts';
import { makeSoftHsmTokens } from './softhsm-tokens.ts';

const KEYS = 5;
const GOALS = { migrate: 0.6, check: 0.5 };

export async function fiveKeysCases(module: string, options: BaselineOptions): Promise<CaseResult[]> {
  const template = mkdtempSync(join(options.dir, 'five-keys-'));
  makeSoftHsmTokens(template, KEYS);
  return await againstBaseline({ name: 'five-keys', goals: GOALS }, options, async (main) => {
    const job = new Job(options.dir, { module, tokens: join(template, 'tokens'), main }, 0);
    const migrate = await job.measure({ line: 'migrate --yes' });
    const check = await job.measure({ line: 'check' });
    job.remove();
    return { migrate, check };
  });
}
