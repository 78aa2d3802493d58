/**
 * Says what kind of work a plan does, with the words and the properties of each kind. Code asks this table, and never
 * compares the words.
 */
import type { Fact } from '../../device/action-spec.ts';
import { factLines, serviceKeyLines } from './facts.ts';
import type { PlanHead, PlanItem, PlanStepLine } from './model.ts';

/** A `package` run wraps keys into files. A run is `other` if none of its steps establishes a fact about an item. */
export type WorkKind = NonNullable<PlanStepLine['work']> | 'move' | 'package' | 'other';

export interface Work {
  readonly kind: WorkKind;
  readonly noun: 'key' | 'file' | 'object';
  /** The verb in a question (`ask`), after "will", after "not", and while the run goes on (`now`). */
  readonly verbs: Readonly<Record<'ask' | 'will' | 'not' | 'now', string>>;
  /** A rollback takes back copies of keys, the switched-off usage, results beside files, or replaced files. */
  readonly undoes: 'copies' | 'usage' | 'results' | 'files';
  /** True if the run works on objects where they are, so that `verify` refuses it. */
  readonly isInPlace: boolean;
  /** True if `verify` can compare what the run has created. */
  readonly isComparable: boolean;
}

const verbs = (ask: string, done: string, now: string): Work['verbs'] => ({ ask, will: `be ${done}`, not: done, now });

const ARRIVING = { noun: 'key', undoes: 'copies', isInPlace: false, isComparable: true } as const;
const IN_PLACE = { ...ARRIVING, isInPlace: true, isComparable: false } as const;

const WORKS: Readonly<Record<WorkKind, Omit<Work, 'kind'>>> = {
  move: { ...ARRIVING, verbs: { ask: 'Move', will: 'move', not: 'moved', now: 'Moving keys' } },
  replace: { ...ARRIVING, verbs: verbs('Replace', 'replaced', 'Replacing keys') },
  pack: { ...ARRIVING, verbs: verbs('Pack', 'packed', 'Packing keys') },
  confirm: { ...ARRIVING, verbs: verbs('Confirm', 'confirmed', 'Confirming keys') },
  package: { ...ARRIVING, isComparable: false, verbs: verbs('Pack', 'packed', 'Packing keys') },
  other: { ...ARRIVING, isComparable: false, verbs: verbs('Process', 'processed', 'Processing') },
  retire: { ...IN_PLACE, undoes: 'usage', verbs: verbs('Retire', 'retired', 'Retiring keys') },
  destroy: { ...IN_PLACE, undoes: 'usage', verbs: verbs('Destroy', 'destroyed', 'Destroying keys') },
  try: { ...IN_PLACE, verbs: verbs('Try', 'tried', 'Trying keys') },
  rotate: { ...IN_PLACE, verbs: verbs('Rotate', 'rotated', 'Rotating keys') },
  certify: { ...IN_PLACE, noun: 'file', verbs: verbs('Store', 'stored', 'Storing certificates') },
  reencrypt: {
    ...ARRIVING,
    noun: 'file',
    undoes: 'results',
    verbs: verbs('Re-encrypt', 're-encrypted', 'Re-encrypting files'),
  },
  commit: { ...ARRIVING, noun: 'file', undoes: 'files', verbs: verbs('Replace', 'replaced', 'Replacing files') },
};

const OBJECTS = {
  move: { noun: 'object', verbs: verbs('Copy', 'copied', 'Copying objects') },
  pack: { noun: 'object', verbs: verbs('Pack', 'packed', 'Packing objects') },
} as const;

type Steps = Pick<PlanHead, 'each'> & Partial<Pick<PlanHead, 'workingKeys' | 'summary'>>;

/** Views ask for every item. */
const KNOWN = new WeakMap<Steps['each'], Work>();

export function workOf({ each }: Steps): Work {
  let work = KNOWN.get(each);
  if (work === undefined) {
    const kind = each.find((line) => line.work !== undefined)?.work ?? kindByFacts(each);
    const isObjects = each.some(({ establishes }) => establishes === 'object-copy' || establishes === 'object-packed');
    work = { kind, ...WORKS[kind], ...(isObjects ? OBJECTS[kind === 'pack' ? 'pack' : 'move'] : {}) };
    if (each.some(({ isPartial }) => isPartial)) work = { ...work, verbs: WORKS.other.verbs };
    KNOWN.set(each, work);
  }
  return work;
}

const COPIES: readonly Fact[] = ['copy', 'service-copy', 'object-copy'];

function kindByFacts(each: Steps['each']): WorkKind {
  const has = (fact: Fact): boolean => factLines(each, fact).length > 0;
  if (each.length === 0 || COPIES.some(has)) return 'move';
  return has('package') ? 'package' : 'other';
}

/** Returns the steps after which the verbs of the plan's kind are true of an item. One of them is enough. */
export function namingLines({ each }: Steps): Steps['each'] {
  const { kind } = workOf({ each });
  // A playbook that only reads has no work that could be missing.
  if (kind === 'other') return each.some(({ effect }) => effect !== 'read') ? each : [];
  if (kind === 'package') return factLines(each, 'package');
  // A run that replaces some keys and moves others counts both.
  const copying = kind === 'move' || kind === 'replace' ? COPIES.flatMap((fact) => factLines(each, fact)) : [];
  return each.filter((line) => line.work === kind || copying.includes(line));
}

/**
 * Returns those of `steps` that do the work of an item. The item counts only if one of them has run, or has found its
 * result. A copy or a successor always counts, also in a playbook that retires only some of its keys.
 */
export function workSteps<Step extends { readonly id: string }>(head: Steps, steps: readonly Step[]): readonly Step[] {
  const arrivals = [...COPIES, 'successor' as const].flatMap((fact) => factLines(head.each, fact));
  const ids = new Set([...namingLines(head), ...arrivals].map(({ id }) => id));
  return steps.filter(({ id }) => ids.has(id));
}

export const nounOf = (head: Steps): Work['noun'] => workOf(head).noun;

/** A retirement takes the data objects with the disposition `destroy` together with the keys. */
export const retiredNoun = (total: number, dataObjects = 0): string =>
  dataObjects === 0 ? 'key' : dataObjects === total ? 'data object' : 'object';

/** A key is not retired yet while it still decrypts. */
export const RETIREMENT_STEPS = {
  'decryption-off': verbs('Disable', 'disabled', 'Disabling keys'),
  unused: verbs('Record as unused', 'recorded as unused', 'Recording keys as unused'),
  'encryption-off': {
    ask: 'Stop encrypting and signing with',
    will: 'stop encrypting and signing',
    not: 'limited to decrypting',
    now: 'Disabling encryption',
  },
} as const;

/** Returns undefined unless the plan does step 1 or step 2 of the retirement, in the same way for all its keys. */
export function retirementStep(head: Steps): keyof typeof RETIREMENT_STEPS | undefined {
  if (workOf(head).kind !== 'retire' || head.each.some(({ isPartial }) => isPartial)) return undefined;
  const has = (fact: Fact): boolean => factLines(head.each, fact).length > 0;
  if (head.workingKeys !== undefined) return head.workingKeys.count === head.summary?.move ? 'unused' : undefined;
  if (has('decryption-off')) return 'decryption-off';
  return has('unused') ? 'unused' : 'encryption-off';
}

/** True if the plan imports material into keys that a key service already has, for example to renew them. */
export function fillsExistingKeys({ each }: Steps): boolean {
  const isImporting = factLines(each, 'service-copy').length > 0 && workOf({ each }).kind === 'move';
  return isImporting && serviceKeyLines(each).length === 0;
}

/**
 * True if the plan rotates or renews the material of keys that stay where they are. Only a renewal has the input
 * `lost`. The first import into a key that somebody else has created is a move.
 */
export const maintainsMaterial = (head: Steps & Pick<PlanHead, 'inputs'>): boolean =>
  workOf(head).kind === 'rotate' || (fillsExistingKeys(head) && head.inputs.lost !== undefined);

const IMPORT = verbs('Import the material of', 'imported', 'Importing key material');

/** The verbs for screens and pages. Signed statements and JSON have those of `workOf`, which never change. */
export function verbsOf(head: Steps): Work['verbs'] {
  if (fillsExistingKeys(head)) return IMPORT;
  const step = retirementStep(head);
  return step === undefined ? workOf(head).verbs : RETIREMENT_STEPS[step];
}

/** The word for a finished item in lists that scripts read. Null if `migrated` and `moved` are true. */
export function outcomeWord(head: Steps): string | null {
  const { kind, verbs: words } = workOf(head);
  return kind === 'move' || kind === 'replace' ? null : words.not;
}

/** Like `outcomeWord`, for sentences. */
export const shownOutcome = (head: Steps): string | null =>
  outcomeWord(head) !== null || fillsExistingKeys(head) ? verbsOf(head).not : null;

const DELETION = ['deleted', 'it was no longer there', 'delete everything that the run created'] as const;

/** Like `undoWords`, for a device that deletes a key only after some time. */
export const SCHEDULED_WORDS = [
  'scheduled for deletion',
  'it was scheduled for deletion or gone already',
  DELETION[2],
] as const;

const UNDO_WORDS = {
  copies: DELETION,
  results: DELETION,
  usage: ['its usage is on again', 'its usage was on already', 'enable its usage again'],
  files: ['the old file is back', 'the old file was back already', 'put the old file back'],
} as const;

const WITHDRAWAL = [
  'the statement is withdrawn',
  'the statement was withdrawn already',
  'withdraw the statement',
] as const;

/** Says what a rollback has done with an item: now, earlier, and after "could not". */
export const undoWords = (head: Steps, { unused }: PlanItem): readonly [now: string, earlier: string, not: string] =>
  unused === undefined ? UNDO_WORDS[workOf(head).undoes] : WITHDRAWAL;

/** True if a plan exposes keys to people who have a private key, and not to this computer. */
export const isForPeople = ({ prepare }: Pick<PlanHead, 'prepare'>): boolean =>
  prepare.some((line) => line.isForPeople === true);

export const TO_PEOPLE = 'every key to the people who have the private key';
export const FOR_PEOPLE = 'The people who have the private key can read every key.';

export const EXPOSED = {
  key: 'key bytes',
  file: 'the content of the files',
  object: 'the values of data objects',
} as const;

/** Says which bytes the steps of a plan expose, and to whom. */
export function exposureOf(head: Pick<PlanHead, 'prepare' | 'each'>): string {
  if (isForPeople(head)) return TO_PEOPLE;
  return `${EXPOSED[nounOf(head)]} in plaintext to this computer`;
}

/** People read this at the end of a run that has tried keys. */
export const TRIAL = 'This was a trial. It has left no key on the HSM.';

/** A sentence for the plan and its question, or an empty text. */
export function onlyHereText({ onlyHere = 0 }: Pick<PlanHead, 'onlyHere'>): string {
  const keys = onlyHere === 1 ? '1 key exists' : `${onlyHere.toLocaleString('en-US')} keys exist`;
  return onlyHere === 0 ? '' : `${keys} nowhere else, as far as keyferry can see.`;
}

/**
 * Says what happens to the source keys. `text` is null if the plan cannot know it, because a step deletes something
 * else.
 */
export function sourceFate(head: PlanHead): { readonly isDeleted: boolean; readonly text: string | null } {
  const { prepare, each, afterEach = [], finally: last } = head;
  const deleted = (text: string) => ({ isDeleted: true, text: `${text} ${onlyHereText(head)}`.trim() });
  const { kind } = workOf(head);
  if (kind === 'destroy')
    return deleted(
      'THIS DESTROYS THE KEYS FOR EVER. Nobody can bring them back, and everything that is still encrypted under them is lost.',
    );
  if (kind === 'rotate') return { isDeleted: false, text: 'The keys keep their ids and all their earlier material.' };
  const deletions = [...prepare, ...each, ...afterEach, ...last].filter(({ effect }) => effect === 'destroy');
  const ofSource = deletions.find(({ deletes }) => deletes === 'source');
  if (ofSource !== undefined) return deleted(`Step ${ofSource.id} deletes source keys.`);
  const isOnlyTemporary = deletions.every(({ deletes }) => deletes === 'temporary');
  return { isDeleted: false, text: isOnlyTemporary ? `The source ${nounOf(head)}s stay where they are.` : null };
}

/** For plans without items: says whether no key was chosen, or the playbook only has steps that run once. */
export const nothingToDo = (plan: Steps): string =>
  plan.each.length === 0 ? 'only steps that run once' : `no ${nounOf(plan)}s to ${verbsOf(plan).will}`;

/**
 * Returns the devices that a rollback or a cancellation of the run needs. A run that only disables uses reads its
 * other devices, and they may be lost by now.
 */
export function devicesToUndo(plan: PlanHead): PlanHead['devices'] {
  const { prepare, each, afterEach = [], devices } = plan;
  if (workOf(plan).kind !== 'retire') return devices;
  const changing = [...prepare, ...each, ...afterEach, ...plan.finally, ...(plan.canary ? [plan.canary] : [])].filter(
    ({ effect }) => effect !== 'read',
  );
  const changed = devices.filter(({ name }) => changing.some(({ device }) => device === name));
  return changed.length === 1 ? changed : devices;
}
