/** Lists all answers to the question whether an object is still usable without its old device. */

/** No column has a default, so the compiler asks for each of them in a new row. */
interface Properties<Task> {
  /** For the lines of `keyferry check`. NEW stands for the new devices, and OLD for the old one. */
  readonly words: string;
  readonly mayGo: boolean;
  /** True if the finding shows that a recorded copy or successor is missing, different or unusable. */
  readonly refutes: boolean;
  /** True if the successor was seen. */
  readonly hasSuccessor: boolean;
  /** True if a recorded decision lets a run destroy the key, because nothing shows that its material would be lost. */
  readonly isDecidable: boolean;
  /**
   * A run of `retire` skips a key if people can have caused the finding by editing a list. Other findings show that
   * something has happened to a device, so the key fails.
   */
  readonly inRetire: 'go-on' | 'skip' | 'fail';
  /** The general way on that `check` prints. `none`: the reason of each object has the way on, or none is needed. */
  readonly advice: 'move-or-leave' | 'keep-material' | 'none';
  /** The kind of task in standing/tasks.ts that settles the finding. */
  readonly task: Task;
}

const CLEARED = {
  mayGo: true,
  refutes: false,
  isDecidable: false,
  inRetire: 'go-on',
  advice: 'none',
  task: 'compare',
} as const;

const TABLE = {
  same: { ...CLEARED, words: 'the same on NEW', hasSuccessor: false },
  expiring: {
    ...CLEARED,
    words: 'the same on NEW, but it EXPIRES there; renew it in time from its other copy',
    hasSuccessor: false,
  },
  replaced: { ...CLEARED, words: 'replaced, and no listed file needs the old key', hasSuccessor: true },
  confirmed: { ...CLEARED, words: 'confirmed by a recent receipt', hasSuccessor: false },
  accepted: { ...CLEARED, words: 'cannot be compared; the run accepted that with verify: weak', hasSuccessor: false },
  'other-key': {
    words: 'ANOTHER KEY with this name on NEW',
    mayGo: false,
    refutes: true,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'shared-name': {
    words: 'on NEW, but ANOTHER KEY there has the same label and id',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'lost-use': {
    words: 'the copy on NEW cannot do all that the old key can',
    mayGo: false,
    refutes: true,
    hasSuccessor: false,
    isDecidable: true,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'uses',
  },
  'lost-restriction': {
    words: 'the copy on NEW lacks a restriction',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: true,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'lost-certificate': {
    words: 'same key on NEW, certificate missing',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'not-comparable': {
    words: 'cannot be compared with the key on NEW',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: true,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  simulated: {
    words: 'only on a simulated device',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'simulated',
  },
  'lost-successor': {
    words: 'replaced, but the successor is lost',
    mayGo: false,
    refutes: true,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'rotated-successor': {
    words: 'replaced, but a later version of the successor must be adopted',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  unadopted: {
    words: 'replaced, but the list names another successor',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'none',
    task: 'rollover',
  },
  uncertified: {
    words: 'replaced, certificate missing',
    mayGo: false,
    refutes: false,
    hasSuccessor: true,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'certificates',
  },
  'open-data': {
    words: 'replaced, but data may still need the old key',
    mayGo: false,
    refutes: false,
    hasSuccessor: true,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'move-or-leave',
    task: 'data',
  },
  'open-trust': {
    words: 'replaced, but verifiers may still need the old key',
    mayGo: false,
    refutes: false,
    hasSuccessor: true,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'none',
    task: 'trust',
  },
  'unread-data': {
    words: 'the same key is on NEW, but cannot read listed files there',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'untried-data': {
    words: 'may be the key of a listed file that is not converted yet',
    mayGo: false,
    refutes: false,
    hasSuccessor: true,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'none',
    task: 'decision',
  },
  'other-format': {
    words: 'the same key is on NEW, but data in the old format may still need the old key',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'none',
    task: 'format',
  },
  unconfirmed: {
    words: 'packed, without a recent receipt',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'service-need': {
    words: 'a key service may need the material again',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'keep-material',
    task: 'escrow-device',
  },
  'no-escrow': {
    words: 'on NEW, but without an exportable copy on the escrow device',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'none',
    task: 'escrow',
  },
  'opens-backup': {
    words: 'opens a backup',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'in-use': {
    words: 'on NEW, but an application may still use it on OLD',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'none',
    task: 'in-use',
  },
  'unknown-needs': {
    words: 'may be needed: the migration or a record cannot be read',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'skip',
    advice: 'none',
    task: 'decision',
  },
  'only-here': {
    words: 'only on OLD',
    mayGo: false,
    refutes: true,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'move',
  },
  hidden: {
    words: 'hidden from this login',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'none',
    task: 'decision',
  },
  unreadable: {
    words: 'could not be read',
    mayGo: false,
    refutes: false,
    hasSuccessor: false,
    isDecidable: false,
    inRetire: 'fail',
    advice: 'move-or-leave',
    task: 'decision',
  },
} as const satisfies Readonly<Record<string, Properties<string>>>;

export type Finding = keyof typeof TABLE;
export const FINDINGS: Readonly<Record<Finding, Properties<(typeof TABLE)[Finding]['task']>>> = TABLE;

/** True if the old device is no longer needed for this object. */
export const isCleared = ({ finding, decision }: { readonly finding: Finding; readonly decision?: object }): boolean =>
  FINDINGS[finding].mayGo || decision !== undefined;
