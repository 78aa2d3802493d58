/** Lists all answers to the question whether an object is still usable without its old device. */

/** Each row begins with CLEARED, FAULT or PENDING. The compiler asks for the task of each object that must stay. */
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

const KEPT = { mayGo: false, refutes: false, hasSuccessor: false, isDecidable: false } as const;
/** Something is missing or wrong on a device. */
const FAULT = { ...KEPT, inRetire: 'fail', advice: 'move-or-leave' } as const;
/** The key waits for people, or for work that their lists ask for. */
const PENDING = { ...KEPT, inRetire: 'skip', advice: 'none' } as const;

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
  discarded: { ...CLEARED, words: 'gets no copy, because a decision says to destroy it', hasSuccessor: false },
  'checked-login': { ...CLEARED, words: 'covered by a check under another login', hasSuccessor: false },
  'other-key': { ...FAULT, words: 'ANOTHER KEY with this name on NEW', refutes: true, task: 'decision' },
  'shared-name': { ...FAULT, words: 'on NEW, but ANOTHER KEY there has the same label and id', task: 'decision' },
  'taken-name': { ...FAULT, words: 'on NEW, but its name finds ANOTHER KEY there', advice: 'none', task: 'decision' },
  'other-name': { ...FAULT, words: 'on NEW, but without its PKCS#11 name', advice: 'none', task: 'decision' },
  'lost-alias': {
    ...PENDING,
    words: 'replaced, but an alias does not find the successor',
    hasSuccessor: true,
    task: 'aliases',
  },
  'lost-name': {
    ...PENDING,
    words: 'on NEW, but only under the name of another key',
    refutes: true,
    task: 'move',
  },
  'lost-use': {
    ...FAULT,
    words: 'the copy on NEW cannot do all that the old key can',
    refutes: true,
    isDecidable: true,
    task: 'uses',
  },
  'no-use': { ...FAULT, words: 'the copy on NEW has no key usage', isDecidable: true, task: 'decision' },
  'lost-public-key': {
    ...FAULT,
    words: 'on NEW, but its public key is missing or lacks a key usage',
    isDecidable: true,
    advice: 'none',
    task: 'decision',
  },
  'lost-restriction': { ...FAULT, words: 'the copy on NEW lacks a restriction', isDecidable: true, task: 'decision' },
  'unset-limit': {
    ...PENDING,
    words: 'on NEW, but without the limit on this version',
    task: 'limits',
  },
  'unstarted-rotation': { ...PENDING, words: 'on NEW, where it rotates only after the cut-over', task: 'rotation' },
  'lost-certificate': { ...FAULT, words: 'same key on NEW, certificate missing', task: 'decision' },
  'not-comparable': { ...FAULT, words: 'cannot be compared with the key on NEW', isDecidable: true, task: 'decision' },
  simulated: { ...FAULT, words: 'only on a simulated device', task: 'simulated' },
  'lost-successor': { ...FAULT, words: 'replaced, but the successor is lost', refutes: true, task: 'decision' },
  'rotated-successor': {
    ...FAULT,
    words: 'replaced, but a later version of the successor must be adopted',
    task: 'decision',
  },
  unadopted: { ...PENDING, words: 'replaced, but the list names another successor', task: 'rollover' },
  uncertified: { ...FAULT, words: 'replaced, certificate missing', hasSuccessor: true, task: 'certificates' },
  'open-data': {
    ...PENDING,
    words: 'replaced, but data may still need the old key',
    hasSuccessor: true,
    advice: 'move-or-leave',
    task: 'data',
  },
  'open-trust': {
    ...PENDING,
    words: 'replaced, but verifiers may still need the old key',
    hasSuccessor: true,
    task: 'trust',
  },
  'unread-data': {
    ...PENDING,
    words: 'the same key is on NEW, but cannot read listed files there',
    advice: 'move-or-leave',
    task: 'decision',
  },
  'untried-data': {
    ...PENDING,
    words: 'may be the key of a listed file that is not converted yet',
    hasSuccessor: true,
    task: 'decision',
  },
  'old-version': {
    ...PENDING,
    words: 'may be needed for the old version of a converted file',
    hasSuccessor: true,
    task: 'old-versions',
  },
  'other-format': {
    ...PENDING,
    words: 'the same key is on NEW, but data that it cannot decrypt may still need the old key',
    task: 'format',
  },
  'guessed-hash': {
    ...PENDING,
    words: 'on NEW, but nobody has confirmed its HMAC hash',
    hasSuccessor: true,
    task: 'guessed-hash',
  },
  'other-hash': { ...PENDING, words: 'on NEW, but with ANOTHER HMAC HASH', hasSuccessor: true, task: 'other-hash' },
  'not-prepared-key': {
    ...PENDING,
    words: 'on NEW, but in ANOTHER KMS KEY',
    hasSuccessor: true,
    task: 'not-prepared-key',
  },
  'other-usage': { ...PENDING, words: 'on NEW, but with ANOTHER USAGE', hasSuccessor: true, task: 'other-usage' },
  unconfirmed: { ...FAULT, words: 'packed, without a recent receipt', task: 'decision' },
  denied: { ...FAULT, words: 'packed, but the other site CANNOT CONFIRM its copy', task: 'decision' },
  'service-need': {
    ...FAULT,
    words: 'a key service may need the material again',
    advice: 'keep-material',
    task: 'escrow-device',
  },
  'no-escrow': { ...PENDING, words: 'on NEW, but without an exportable copy on the escrow device', task: 'escrow' },
  'opens-backup': { ...FAULT, words: 'opens a backup', task: 'decision' },
  unreleased: { ...PENDING, words: 'is to be destroyed, but something may still need it', task: 'decision' },
  'stranded-data': { ...PENDING, words: 'is left behind, but a listed file needs it', task: 'decision' },
  'other-disposition': { ...PENDING, words: 'on NEW, but not as its disposition says', task: 'decision' },
  'in-use': { ...PENDING, words: 'on NEW, but an application may still use it on OLD', task: 'in-use' },
  'unknown-needs': { ...PENDING, words: 'may be needed: the migration or a record cannot be read', task: 'decision' },
  objected: { ...PENDING, words: 'still needed, says the check of another computer', task: 'decision' },
  'only-here': { ...FAULT, words: 'only on OLD', refutes: true, task: 'move' },
  hidden: { ...FAULT, words: 'hidden from this login', advice: 'none', task: 'decision' },
  unreadable: { ...FAULT, words: 'could not be read', task: 'decision' },
} as const satisfies Readonly<Record<string, Properties<string>>>;

export type Finding = keyof typeof TABLE;
export const FINDINGS: Readonly<Record<Finding, Properties<(typeof TABLE)[Finding]['task']>>> = TABLE;

/** True if `retire` takes a key with this finding through step 2. */
export const holdsUpOnlyDestruction = (finding: Finding): boolean =>
  finding === 'in-use' || finding === 'untried-data' || finding === 'old-version';

/** True if the old device is no longer needed for this object. */
export const isCleared = ({ finding, decision }: { readonly finding: Finding; readonly decision?: object }): boolean =>
  FINDINGS[finding].mayGo || decision !== undefined;
