/** The jobs of the search about names. Each has two keys, so that a sequence takes a few seconds. */
import { type KeyName, MIGRATE_ALL, type Theme } from '../themes.ts';

export interface Job extends Theme {
  /** True if a list of keys puts the first key into the wave `pilot`, and all others into the wave `rest`. */
  readonly hasWaves: boolean;
  /** True if the statements about other data are in the list of keys. At first, only the first key has one. */
  readonly hasRowStatements?: true;
}

const SWITCH_OFF = ['retire 1', 'retire 2'];
const TOKENS = { from: 'pkcs11', to: 'pkcs11', edits: [] } as const;
const both = (...keys: readonly KeyName[]) => ({ keys, victims: keys });

export const JOBS = {
  copies: {
    ...both('aes', 'ec'),
    hasWaves: true,
    migration: TOKENS,
    recipe: ['migrate --wave pilot', 'migrate --wave rest', ...SWITCH_OFF],
  },
  successors: {
    ...both('fixed-aes', 'bare-ec'),
    dataKey: 'fixed-aes',
    hasWaves: false,
    migration: TOKENS,
    recipe: ['migrate', 'migrate --allow-plaintext', MIGRATE_ALL, ...SWITCH_OFF],
  },
  mixed: {
    ...both('fixed-aes', 'aes'),
    dataKey: 'fixed-aes',
    hasWaves: true,
    migration: TOKENS,
    recipe: ['migrate --wave pilot --allow-plaintext', MIGRATE_ALL, ...SWITCH_OFF],
  },
  statements: {
    ...both('fixed-aes', 'aes'),
    hasWaves: false,
    hasRowStatements: true,
    migration: TOKENS,
    recipe: [MIGRATE_ALL, ...SWITCH_OFF],
  },
  kms: {
    ...both('aes', 'ec'),
    hasWaves: false,
    migration: { from: 'yubihsm', to: 'kms', edits: [], hasAuditLog: true },
    recipe: [MIGRATE_ALL, 'retire 2'],
  },
} as const satisfies Readonly<Record<string, Job>>;

export type JobName = keyof typeof JOBS;

/** How the operator answers a screen that offers several ways to free a name. */
export const HABITS = ['rename', 'new-label', 'consent'] as const;
export type Habit = (typeof HABITS)[number];

export interface NameSequence {
  readonly job: JobName;
  readonly habit: Habit;
  /** The number of steps of the recipe that are already done when the sequence begins. */
  readonly start: number;
  /** Commands, and steps of accidents.ts and events.ts. Afterwards, the operator follows the screens to the end. */
  readonly steps: readonly string[];
  /** True if two computers share a database, and take turns. */
  readonly hasTwoComputers?: boolean;
}
