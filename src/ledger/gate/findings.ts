/** Lists all answers to the question whether an object is still usable without its old device. */
import type { Decision } from '../entry.ts';

interface Properties {
  /** For the lines of `keyferry check`. NEW stands for the new devices, and OLD for the old one. */
  readonly words: string;
  readonly mayGo?: true;
  /** True if the finding shows that a recorded copy or successor is missing, different or unusable. */
  readonly refutes?: true;
  /** True if the successor was seen. */
  readonly hasSuccessor?: true;
  /** True if a recorded decision lets a run destroy the key, because nothing shows that its material would be lost. */
  readonly isDecidable?: true;
}

const TABLE = {
  same: { words: 'the same on NEW', mayGo: true },
  expiring: { words: 'the same on NEW, but it EXPIRES there; renew it in time from its other copy', mayGo: true },
  replaced: { words: 'replaced, and no listed file needs the old key', mayGo: true, hasSuccessor: true },
  confirmed: { words: 'confirmed by a recent receipt', mayGo: true },
  accepted: { words: 'cannot be compared; the run accepted that with verify: weak', mayGo: true },
  'other-key': { words: 'ANOTHER KEY with this name on NEW', refutes: true },
  'shared-name': { words: 'on NEW, but ANOTHER KEY there has the same label and id' },
  'lost-use': { words: 'the copy on NEW cannot do all that the old key can', refutes: true, isDecidable: true },
  'lost-restriction': { words: 'the copy on NEW lacks a restriction', isDecidable: true },
  'lost-certificate': { words: 'same key on NEW, certificate missing' },
  'not-comparable': { words: 'cannot be compared with the key on NEW', isDecidable: true },
  simulated: { words: 'only on a simulated device' },
  'lost-successor': { words: 'replaced, but the successor is lost', refutes: true },
  'rotated-successor': { words: 'replaced, but a later version of the successor must be adopted' },
  uncertified: { words: 'replaced, certificate missing', hasSuccessor: true },
  'open-data': { words: 'replaced, but data may still need the old key', hasSuccessor: true },
  'open-trust': { words: 'replaced, but verifiers may still need the old key', hasSuccessor: true },
  'unread-data': { words: 'the same key is on NEW, but cannot read listed files there' },
  'other-format': { words: 'the same key is on NEW, but data in the old format may still need the old key' },
  unconfirmed: { words: 'packed, without a recent receipt' },
  'service-need': { words: 'a key service may need the material again' },
  'no-escrow': { words: 'on NEW, but without an exportable copy on the escrow device' },
  'opens-backup': { words: 'opens a backup' },
  'unknown-needs': { words: 'may be needed: the migration cannot be read' },
  'only-here': { words: 'only on OLD', refutes: true },
  hidden: { words: 'hidden from this login' },
  unreadable: { words: 'could not be read' },
} as const satisfies Readonly<Record<string, Properties>>;

export type Finding = keyof typeof TABLE;
export const FINDINGS: Readonly<Record<Finding, Properties>> = TABLE;

/** True if the old device is no longer needed for this object. */
export const isCleared = ({
  finding,
  decision,
}: {
  readonly finding: Finding;
  readonly decision?: Decision;
}): boolean => FINDINGS[finding].mayGo === true || decision !== undefined;
