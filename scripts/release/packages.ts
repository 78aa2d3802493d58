/** Builds the npm packages of a commit in a copy of that commit. */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BUILD_FILE, codeDigest } from '../../src/operations/migration/evidence/build.ts';
import { Refusal, run } from './programs.ts';
import { type Files, type PackedFile, readTarball } from './tarball.ts';

export interface Commit {
  readonly id: string;
  readonly time: Date;
}

export interface BuiltPackage {
  readonly version: string;
  readonly commit: string;
  /** See `codeDigest`. */
  readonly code: string;
  readonly files: Files;
}

const REPOSITORY = join(import.meta.dirname, '../..');
/** npm checks each library against its digest in the lock file. No script of a library runs, so none can download. */
const INSTALL = ['npm', 'ci', '--ignore-scripts', '--prefer-offline', '--include=dev', '--include=optional'];
const QUIETLY = ['--no-audit', '--no-fund', '--no-update-notifier', '--no-engine-strict'];

export const jsonText = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`;

export function currentCommit(): Commit {
  const changes = run(REPOSITORY, ['git', 'status', '--porcelain', '--untracked-files=no']);
  if (changes !== '')
    throw new Refusal(
      `A release is built from a commit. Commit or undo the changes to these files:\n${changes.trimEnd()}`,
    );
  const shown = run(REPOSITORY, ['git', 'show', '--no-patch', '--no-show-signature', '--format=%H %ct', 'HEAD']);
  const [id = '', seconds] = shown.trim().split(' ');
  return { id, time: new Date(Number(seconds) * 1000) };
}

/** Returns the folder of the copy. */
export function copyCommit({ id }: Commit, work: string): string {
  const [file, source] = [join(work, 'source.tar'), join(work, 'source')];
  // The builder's settings for line ends must not change the files.
  run(REPOSITORY, ['git', '-c', 'core.autocrlf=false', '-c', 'core.eol=lf', 'archive', '--output', file, id]);
  mkdirSync(source);
  run(source, ['tar', '-xf', file]);
  return source;
}

async function pack(folder: string): Promise<Map<string, PackedFile>> {
  const file = run(folder, ['npm', 'pack', '--ignore-scripts', '--silent']).trim().split('\n').at(-1) ?? '';
  return await readTarball(readFileSync(join(folder, file)));
}

export async function buildPackage(source: string, commit: Commit): Promise<BuiltPackage> {
  run(source, [...INSTALL, ...QUIETLY]);
  run(source, ['npm', 'run', 'prepare']);
  const { version } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'));
  const record = { version, commit: commit.id, code: codeDigest(source) };
  return { ...record, files: (await pack(source)).set(BUILD_FILE, { content: jsonText(record) }) };
}

/** The fleet is compiled against keyferry, so `buildPackage` must have run. */
export async function buildFleetPackage(source: string): Promise<Files> {
  const folder = join(source, 'integrations/temporal');
  run(folder, [...INSTALL, ...QUIETLY]);
  run(folder, ['npm', 'run', 'build']);
  return (await pack(folder)).set('LICENSE', { content: readFileSync(join(source, 'LICENSE')) });
}
