/** Hints are written for the command line. This file adds the options of the library that stand for their flags. */
import { type ErrorRecord, KeyferryError } from '../primitives/errors/keyferry-error.ts';

const OPTIONS: Readonly<Record<string, string>> = {
  '--allow-plaintext': 'allowPlaintext',
  '--concurrency': 'concurrency',
  '--cut-over': 'cutOver',
  '--device': 'roles',
  '--devices': 'devices',
  '--expect-digest': 'expectDigest',
  '--home': 'home',
  '--journal': 'journal',
  '--keys': 'keys',
  '--leave': 'leave',
  '--out': 'out',
  '--retry-pin': 'retryPin',
  '--skip-blocked': 'skipBlocked',
  '--skip-wait': 'skipWait',
  '--wait': 'wait',
  '--wave': 'wave',
  '-i': 'inputs',
};

/** The library has no option for these flags. */
const ABSENT: readonly string[] = ['--force', '--override'];

export function withLibraryHint(error: ErrorRecord): ErrorRecord {
  const flags = new Set(error.hint.match(/(?<=\s)--?[a-z][a-z-]*/g));
  const parts = [...flags].flatMap((flag) => {
    if (ABSENT.includes(flag)) return [`${flag} does not exist`];
    return OPTIONS[flag] === undefined ? [] : [`${flag} is the option ${OPTIONS[flag]}`];
  });
  if (parts.length === 0) return error;
  return { ...error, hint: `${error.hint} (In the library, ${parts.join(', and ')}.)` };
}

/** Returns any other error as it is. */
export function forLibrary(error: unknown): unknown {
  if (!(error instanceof KeyferryError)) return error;
  const record = withLibraryHint(error.toRecord());
  if (record.hint === error.hint) return error;
  return new KeyferryError(error.code, error.message, {
    ...record,
    diagnostics: error.diagnostics,
    cause: error.cause,
  });
}
