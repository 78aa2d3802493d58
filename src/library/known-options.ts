/** Refuses the options of a call that would otherwise be ignored, although the program relies on them. */
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { suggestion } from '../primitives/schema/nearest.ts';
import type { Session } from './session.ts';

const CALL = ['signal', 'onProgress', 'retryPin'] as const;
const INPUTS = [...CALL, 'inputs', 'concurrency'] as const;
const PLAYBOOK = [...INPUTS, 'roles'] as const;
const MIGRATION = [...INPUTS, 'wave', 'dryRun', 'confirm'] as const;

export type Method = 'openSession' | Exclude<keyof Session, 'status' | 'approve'>;

const OPTIONS: Readonly<Record<Method, readonly string[]>> = {
  openSession: ['devices', 'home', 'journal', 'env', 'askSecret', 'onNotice'],
  migrate: [...MIGRATION, 'allowPlaintext', 'cutOver', 'out', 'plan', 'expectDigest'],
  retire: [...MIGRATION, 'skipBlocked', 'skipWait'],
  plan: [...PLAYBOOK, 'keys', 'sheet', 'wave', 'out'],
  run: [...PLAYBOOK, 'keys', 'sheet', 'wave', 'wait', 'allowPlaintext', 'skipBlocked', 'expectDigest', 'confirm'],
  resume: [...PLAYBOOK, 'wait'],
  retry: [...PLAYBOOK, 'wait'],
  cancel: PLAYBOOK,
  rollback: [...PLAYBOOK, 'confirm'],
  verify: CALL,
  check: [...CALL, 'leave', 'inputs', 'explain', 'withoutComputer', 'owner', 'wave'],
  report: ['owner', 'wave'],
  survey: CALL,
  approvalRequest: ['days'],
  evidence: ['out', 'key', 'run', 'signal'],
  runs: ['unfinished'],
};

const KNOWN: ReadonlySet<string> = new Set(Object.values(OPTIONS).flat());

/** These options prevent or narrow a change. */
const RESTRAINING: readonly string[] = [
  'dryRun',
  'keys',
  'sheet',
  'wave',
  'owner',
  'leave',
  'expectDigest',
  'confirm',
  'signal',
  'plan',
];

/** These methods change no device, so no option can hold them back. */
const READING: readonly Method[] = [
  'plan',
  'verify',
  'check',
  'survey',
  'approvalRequest',
  'evidence',
  'runs',
  'report',
];

/** Throws `usage`. An option without a value, and `dryRun: false`, ask for nothing. */
export function requireKnownOptions(method: Method, options: object): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || OPTIONS[method].includes(name)) continue;
    if (!KNOWN.has(name))
      throw new KeyferryError('usage', `${method} has no option ${name}; nothing was done.`, {
        hint: suggestion(name, OPTIONS[method]) ?? `Its options are: ${OPTIONS[method].join(', ')}.`,
      });
    if (RESTRAINING.includes(name) && !READING.includes(method) && !(name === 'dryRun' && !value))
      throw new KeyferryError('usage', `${method} cannot obey the option ${name}; nothing was done.`, {
        hint: `Leave it out, or use a method that has it: ${methodsWith(name).join(', ')}.`,
      });
  }
}

const methodsWith = (option: string): readonly string[] =>
  Object.entries(OPTIONS).flatMap(([method, names]) => (names.includes(option) ? method : []));
