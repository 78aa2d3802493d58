/**
 * How much of the quota for import tokens a whole `migrate` uses. The simulated AWS KMS enforces the quota in real
 * time, and keyferry does not know which of the two quotas the account has.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type CaseOptions, type CaseResult, caseResult, round } from './case.ts';
import { inPackage } from './compile.ts';

/** The calls of GetParametersForImport per second. */
const QUOTAS = { 'kms-quota': 1, 'kms-older-quota': 0.25 };
/** The import of an AES key takes one token, and its proof takes two more. */
const TOKENS_PER_KEY = 3;

interface QuotaOptions extends Pick<CaseOptions, 'dir' | 'progress'> {
  /** Each migration gets as many keys as its quota allows in this time. */
  readonly seconds: number;
}

/** Both migrations run at the same time, because they mostly wait. */
export async function kmsQuotaCases(options: QuotaOptions): Promise<CaseResult[]> {
  options.progress(`kms-quota: two migrations of ${options.seconds} s`);
  return await Promise.all(Object.entries(QUOTAS).map(([name, quota]) => quotaCase(name, quota, options)));
}

/** Rejects unless every key has arrived. */
async function quotaCase(name: string, quota: number, { dir, seconds }: QuotaOptions): Promise<CaseResult> {
  const keys = Math.round((seconds * quota) / TOKENS_PER_KEY);
  const cwd = mkdtempSync(join(dir, `${name}-`));
  const write = (file: string, content: object): void => writeFileSync(join(cwd, file), JSON.stringify(content));
  const keyferry = (line: string) =>
    promisify(execFile)(process.execPath, [inPackage('dist/main.js'), ...line.split(' ')], { cwd });
  const hsm = (state: string): object => ({ adapter: 'pkcs11', driver: 'simulated', state });
  const account = { adapter: 'kms', driver: 'simulated', state: 'account', 'wrapping-keys': 2 };
  const limits = { rates: 'enforce', 'service-quotas': { GetParametersForImport: quota } };
  write('devices.yaml', {
    devices: { source: hsm('source'), spare: hsm('spare'), account: { ...account, ...limits } },
  });
  const route = { from: 'source', to: 'account', escrow: 'spare' };
  write('migration.yaml', {
    keyferry: 1,
    migration: 'bench',
    ...route,
    inputs: { allow_lost: 'sign,verify,wrap,unwrap' },
  });
  await keyferry(`simulator fill source --count ${keys} --prefix payments-`);

  const start = performance.now();
  await keyferry('migrate --yes');
  const elapsed = (performance.now() - start) / 1000;
  // The first token is there at once.
  const shortest = (keys * TOKENS_PER_KEY - 1) / quota;
  return caseResult({
    name,
    keysPerSecond: round(keys / elapsed, 3),
    ratio: shortest / elapsed,
    goal: 0.9,
    better: 'higher',
    unit: 'share',
    detail: { keys, quota, seconds: round(elapsed, 1), shortestSeconds: shortest },
  });
}
