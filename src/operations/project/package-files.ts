/**
 * Finds files of the package: its version and its playbooks. The relative paths are the same from src/ and from dist/.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { nearest } from '../../primitives/schema/nearest.ts';

export function packageVersion(): string {
  const manifest: unknown = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'));
  const version =
    typeof manifest === 'object' && manifest !== null && 'version' in manifest ? manifest.version : undefined;
  return typeof version === 'string' ? version : 'unknown';
}

/** Codes of Node.js for a missing module, and for a process or a system that has too many open files. */
const LOAD_ERRORS: readonly unknown[] = ['ERR_MODULE_NOT_FOUND', 'MODULE_NOT_FOUND', 'EMFILE', 'ENFILE'];

/** The folder of the program, and the file with its version. */
const PACKAGE_PATHS = ['../../', '../../../package.json'].map((path) => fileURLToPath(new URL(path, import.meta.url)));

/**
 * Returns an error for the operator if a part of keyferry could not be loaded, else null. While the package is
 * upgraded, files can be missing, incomplete or from two versions. Node.js reports the last two as syntax errors.
 */
export function loadFailure(error: unknown): KeyferryError | null {
  if (!(error instanceof Error) || error instanceof KeyferryError) return null;
  const isBadModule = error instanceof SyntaxError && /^file:|compileSourceTextModule/.test(error.stack ?? '');
  const isMissingFile = 'path' in error && PACKAGE_PATHS.some((path) => String(error.path).startsWith(path));
  if (!isBadModule && !isMissingFile && !('code' in error && LOAD_ERRORS.includes(error.code))) return null;
  return unloadable(error);
}

function unloadable(error: Error): KeyferryError {
  const message = `A part of keyferry could not be loaded, so the command stopped: ${error.message}`;
  return new KeyferryError('package-unloadable', message, { cause: error });
}

/** Returns the absolute path of a file in the package. */
export const packagedFile = (path: string): string => fileURLToPath(new URL('../../../', import.meta.url)) + path;

/** The URL of a file in the package's playbooks folder. */
export const packagedPlaybook = (name: string): URL => new URL(`../../../playbooks/${name}`, import.meta.url);

/** The names of the playbooks in the package. */
export function packagedPlaybooks(): readonly string[] {
  try {
    return readdirSync(packagedPlaybook('')).flatMap((file) => /^([a-z0-9-]+)\.yaml$/.exec(file)?.[1] ?? []);
  } catch (error) {
    throw unloadable(error as Error);
  }
}

/**
 * Returns the path of the playbook that a command line names. A name without an extension, such as `replace-keys`, is a
 * playbook of the package, unless there is a file with this name. Everything else is a path. With the extension, a
 * playbook of the package never replaces a missing file, because the file may be an edited copy in another folder.
 */
export function namedPlaybook(name: string): string {
  const [, stem, extension] = /^([a-z0-9-]+)(\.yaml)?$/.exec(name) ?? [];
  // A folder with this name, such as the one that a playbook has written, is no playbook.
  if (stem === undefined || statSync(name, { throwIfNoEntry: false })?.isDirectory() === false) return name;
  const packaged = fileURLToPath(packagedPlaybook(`${stem}.yaml`));
  if (!existsSync(packaged)) {
    if (extension !== undefined || existsSync(name)) return name;
    const similar = nearest(stem, packagedPlaybooks());
    throw new KeyferryError('file-unreadable', `No file and no playbook has the name ${name}.`, {
      ...(similar === undefined ? {} : { hint: `Did you mean ${similar}?` }),
    });
  }
  if (extension === undefined) return packaged;
  throw new KeyferryError('file-unreadable', `There is no ${name} in this folder.`, {
    hint: `To use the playbook that comes with keyferry, leave out the extension: ${stem}`,
  });
}

/** The URL of the folder with the JSON Schemas, for editors. */
export const packagedSchemas: string = new URL('../../../schema/', import.meta.url).href;
