/**
 * `npm run test:soak` runs the shards that have not passed on this commit yet, and says whether the commit can be
 * released. `--shard NAME` runs one shard. Other arguments go to Vitest, and such a run counts for no shard.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SHARD_NAMES, SHARD_SCRIPTS } from './soak-shards.ts';

const USAGE = 2;

const git = (...args: readonly string[]): string => execFileSync('git', args, { encoding: 'utf8' }).trim();
const print = (line: string): boolean => process.stdout.write(`${line}\n`);

/** Returns null if the files differ from their commit. */
const cleanCommit = (): string | null => (git('status', '--porcelain') === '' ? git('rev-parse', 'HEAD') : null);

function runVitest(args: readonly string[]): boolean {
  const command = ['run', '--config', 'test/config/soak.config.ts', ...args];
  return spawnSync('vitest', command, { stdio: 'inherit' }).status === 0;
}

function runShard(name: string): boolean {
  const script = SHARD_SCRIPTS[name];
  if (script === undefined) return runVitest(['--project', name]);
  return spawnSync('bash', [script], { stdio: 'inherit' }).status === 0;
}

function refuse(message: string): number {
  process.stderr.write(`${message}\n`);
  return USAGE;
}

function runShards(only: string | undefined): number {
  const commit = cleanCommit();
  if (commit === null) return refuse('A shard counts for a commit. Commit your changes, or name the files to run.');
  if (Object.keys(process.env).some((name) => /^KEYFERRY_(SEARCH|LAWS)_/.test(name)))
    return refuse('A shard has fixed seeds. Unset KEYFERRY_SEARCH_… and KEYFERRY_LAWS_…, or name the files to run.');

  // Each shard that has passed has a file here, with its minutes.
  const results = git('rev-parse', '--git-path', `soak/${commit}`);
  mkdirSync(results, { recursive: true });
  const isOpen = (name: string): boolean => !existsSync(join(results, name));
  const chosen = only === undefined ? SHARD_NAMES.filter(isOpen) : [only];
  for (const name of chosen) {
    print(`==> Shard ${name}`);
    rmSync(join(results, name), { force: true });
    const start = performance.now();
    const hasPassed = runShard(name);
    if (cleanCommit() !== commit) return refuse(`Files have changed during the shard ${name}, so it does not count.`);
    if (hasPassed) writeFileSync(join(results, name), ((performance.now() - start) / 60_000).toFixed(1));
  }

  for (const name of SHARD_NAMES) {
    if (isOpen(name)) print(`${name}: ${chosen.includes(name) ? 'FAILED' : 'open'}`);
    else print(`${name}: passed in ${readFileSync(join(results, name), 'utf8')} minutes`);
  }
  print(SHARD_NAMES.some(isOpen) ? `Do not release ${commit} yet.` : `All shards have passed on ${commit}.`);
  return chosen.some(isOpen) ? 1 : 0;
}

function main(args: readonly string[]): number {
  const [option, name = ''] = args;
  if (option === undefined) return runShards(undefined);
  if (option !== '--shard') return runVitest(args) ? 0 : 1;
  return args.length === 2 && SHARD_NAMES.includes(name)
    ? runShards(name)
    : refuse(`Name one shard: ${SHARD_NAMES.join(', ')}.`);
}

process.exitCode = main(process.argv.slice(2));
