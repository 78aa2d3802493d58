/** Identifies the running build of keyferry. A version cannot do that, because many builds share one version. */
import { createHash } from 'node:crypto';
import { createReadStream, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** `npm run release` writes this file into the package. The evidence has a file of the same name. */
export const BUILD_FILE = 'build.json';

export interface Build {
  readonly version: string;
  /** The commit of the release. Null if the code is not that of a release, or has been changed since. */
  readonly commit: string | null;
  /** See `codeDigest`. */
  readonly code: string;
  /** For example `linux-x64`. */
  readonly platform: string;
  /** The version of Node.js, and the SHA-256 of its program file. */
  readonly runtime: { readonly version: string; readonly sha256: string };
}

export async function fileDigest(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const block of createReadStream(path)) hash.update(block);
  return hash.digest('hex');
}

const sha256 = (data: string | Uint8Array): string => createHash('sha256').update(data).digest('hex');

/**
 * Returns the SHA-256 of the list that `sha256sum` prints for the program files and playbooks of a package.
 * scripts/release/README.md has the same calculation as a shell command.
 */
export function codeDigest(root: string): string {
  const names = ['dist', 'playbooks'].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => `${folder}/${name}`),
  );
  const code = names.filter((name) => /\.(js|yaml)$/.test(name)).sort();
  return sha256(code.map((name) => `${sha256(readFileSync(join(root, name)))}  ${name}\n`).join(''));
}

/** Measures the files of the package in `root`. Only the commit comes from the record of the release. */
function measureCode(root: string): Pick<Build, 'version' | 'commit' | 'code'> {
  const read = (name: string): Partial<Build> => JSON.parse(readFileSync(join(root, name), 'utf8'));
  const released = existsSync(join(root, BUILD_FILE)) ? read(BUILD_FILE) : {};
  const code = codeDigest(root);
  return {
    version: read('package.json').version ?? 'unknown',
    commit: released.code === code ? (released.commit ?? null) : null,
    code,
  };
}

export async function measureBuild(root: string): Promise<Build> {
  return {
    ...measureCode(root),
    platform: `${process.platform}-${process.arch}`,
    runtime: { version: process.versions.node, sha256: await fileDigest(process.execPath) },
  };
}

const packageRoot = (): string => fileURLToPath(new URL('../../../../', import.meta.url));

/** Leaves out the digest of Node.js, which takes most of the time. */
export const runningCode = (): Pick<Build, 'version' | 'commit' | 'code'> => running ?? measureCode(packageRoot());

let running: Build | undefined;

export async function runningBuild(): Promise<Build> {
  running ??= await measureBuild(packageRoot());
  return running;
}
