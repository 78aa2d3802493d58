#!/usr/bin/env node
/**
 * The entry point of keyferry. It loads everything else while it runs. So if a part cannot be loaded, for example
 * because the package is being upgraded, the operator gets one sentence and the exit code for local state. This
 * file uses no newer syntax than Node.js 12 knows, so that such a version can say that it is too old.
 */
import { writeSync } from 'node:fs';

const USAGE = 2;
const UNLOADABLE = 8;

/** Node.js 21 and the first versions of Node.js 22 lack a function that 20.19 has. */
function isNodeTooOld(): boolean {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
  return major < 20 || (major === 20 && minor < 19) || process.getBuiltinModule === undefined;
}

/** Answers `keyferry --help` without the command line. If that fails, the command line reports why. */
async function hasPrintedHelp(): Promise<boolean> {
  if (process.argv.length !== 3 || process.argv[2] !== '--help') return false;
  try {
    const { overviewHelp } = await import('./cli/overview-help.ts');
    const help = Buffer.from(overviewHelp(process.stdout.columns || undefined));
    return writeSync(process.stdout.fd, help) === help.length;
  } catch {
    return false;
  }
}

function fail(exitCode: number, { code, message, hint }: Record<'code' | 'message' | 'hint', string>): never {
  const text = process.argv.includes('--json')
    ? JSON.stringify({ error: { code, message, device: null, outcome: 'not-applied', hint } })
    : `Error: ${message} [${code}]\n  Next: ${hint}`;
  try {
    writeSync(process.stderr.fd, `${text}\n`);
  } catch {
    // Nobody reads the message. The exit code still tells what happened.
  }
  process.exit(exitCode);
}

async function start(): Promise<void> {
  if (isNodeTooOld())
    fail(USAGE, {
      code: 'platform-unsupported',
      message: `keyferry needs Node.js 20.19, or 22.3 or later, but this is Node.js ${process.versions.node}. Nothing was changed.`,
      hint: "Install a newer Node.js from https://nodejs.org, or use keyferry's archive, which brings its own.",
    });
  if (await hasPrintedHelp()) return;
  const { importJoined } = await import('./primitives/storage/joined.ts');
  await importJoined(new URL('./process.ts', import.meta.url));
}

start().catch((error: unknown) => {
  const reason = error instanceof Error ? error.message : String(error);
  fail(UNLOADABLE, {
    code: 'package-unloadable',
    message: `keyferry could not start, and nothing was changed. A part of it cannot be loaded: ${reason}`,
    hint: 'Wait until the installation has finished, or raise the limit of open files (ulimit -n). Then try again.',
  });
});
