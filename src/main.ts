#!/usr/bin/env node
/**
 * The entry point of keyferry. It loads everything else while it runs. So if a part cannot be loaded, for example
 * because the package is being upgraded, the operator gets one sentence and the exit code for local state.
 */
import { writeSync } from 'node:fs';

const UNLOADABLE = 8;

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

try {
  if (!(await hasPrintedHelp())) {
    const { importJoined } = await import('./primitives/storage/joined/load-joined.ts');
    await importJoined(new URL('./process.ts', import.meta.url));
  }
} catch (error) {
  const code = 'package-unloadable';
  const reason = error instanceof Error ? error.message : String(error);
  const message = `keyferry could not start, and nothing was changed. A part of it cannot be loaded: ${reason}`;
  const hint =
    'Wait until the installation has finished, or raise the limit of open files (ulimit -n). Then try again.';
  const text = process.argv.includes('--json')
    ? JSON.stringify({ error: { code, message, device: null, outcome: 'not-applied', hint } })
    : `Error: ${message} [${code}]\n  Next: ${hint}`;
  try {
    writeSync(process.stderr.fd, `${text}\n`);
  } catch {
    // Nobody reads the message. The exit code still tells what happened.
  }
  process.exit(UNLOADABLE);
}
