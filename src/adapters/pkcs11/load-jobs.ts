/** Loads the jobs of PKCS#11 devices. No other file of the core imports the folder jobs. */
import type { Adapter } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';

type Jobs = typeof import('./jobs/jobs.ts');

/** The engine must know that these actions change nothing, even if only the device host has loaded them. */
export const READING_JOB_ACTIONS: readonly string[] = [
  'find-key',
  'get-attributes',
  'open-data-object',
  'require-successor',
  'wrap-copies',
  'try-key',
  'compare-sealed',
  'check-rewrap',
  'rewrap-key',
  'expect-refusal',
  'export-key',
];

let jobs: Promise<Jobs> | undefined;

/** Only the first call reads the package, so the jobs stay available if the package is replaced afterwards. */
export function loadJobs(): Promise<Jobs> {
  jobs ??= import('./jobs/jobs.ts').catch(notLoaded);
  return jobs;
}

/** Returns the actions that complete the adapter of a PKCS#11 device. */
export async function loadAllActions(): Promise<Pick<Adapter, 'actions'>> {
  return { actions: (await loadJobs()).PKCS11_ACTION_SPECS };
}

function notLoaded(cause: unknown): never {
  const reason = cause instanceof Error ? cause.message : String(cause);
  throw new KeyferryError(
    'adapter-not-loaded',
    `A part of keyferry for PKCS#11 devices could not be loaded: ${reason}`,
    {
      hint: 'Install keyferry again, and repeat the command.',
      outcome: 'not-applied',
      cause,
    },
  );
}
