/** Counts what the verdicts of the gate rest on: things that keyferry has tried, and things that people have stated. */
import { quantity } from '../primitives/encoding/quantities.ts';
import { compareNames } from '../primitives/encoding/wording.ts';
import type { Justification } from '../records/ledger/entry.ts';
import type { Grounds, RenamedKeys, TakenUses } from '../records/ledger/records.ts';
import type { Met } from './answers.ts';
import type { Answers } from './verdict.ts';
import type { ProofKind } from './what-stays.ts';

const OF_PEOPLE: readonly ProofKind[] = ['statement', 'consent', 'decision'];

const KEY_COUNTS: Readonly<Partial<Record<ProofKind, 'comparedKeys' | 'uncomparedKeys' | 'successors'>>> = {
  seen: 'comparedKeys',
  'recorded-comparison': 'comparedKeys',
  'import-comparison': 'comparedKeys',
  receipt: 'comparedKeys',
  'check-value': 'uncomparedKeys',
  'weak-verification': 'uncomparedKeys',
  decision: 'uncomparedKeys',
  'recorded-successor': 'successors',
};

/** The result of each key names its missing uses too. */
const NAMED_KEYS = 5;

export class GroundsCounter {
  readonly #keys = { comparedKeys: 0, uncomparedKeys: 0, successors: 0 };
  /** One file can be listed for several versions of a key. */
  readonly #files = new Map<string, boolean>();
  readonly #statements = new Set<string>();
  readonly #taken = new Map<string, TakenUses>();
  #renamed: RenamedKeys = { keys: 0, names: [] };

  /** Adds the answers about a key that the gate has cleared. */
  add(answers: Answers, isDiscarded = false): void {
    const count = answers.key?.state === 'met' && !isDiscarded ? KEY_COUNTS[answers.key.proof.kind] : undefined;
    if (count !== undefined) this.#keys[count] += 1;
    for (const answer of Object.values(answers)) {
      if (answer.state !== 'met') continue;
      if (answer.taken !== undefined) this.#addTaken(answer.taken);
      if (answer.renamed !== undefined) this.#addRenamed(answer.renamed);
      const { kind, text, files = [] } = answer.proof;
      if (OF_PEOPLE.includes(kind)) this.#statements.add(text);
      for (const [path, isConfirmed] of files) this.#files.set(path, isConfirmed);
    }
  }

  #addTaken({ key, uses }: NonNullable<Met['taken']>): void {
    const { keys = 0, names = [] } = this.#taken.get(uses.join()) ?? {};
    this.#taken.set(uses.join(), { uses, keys: keys + 1, names: [...names, key].slice(0, NAMED_KEYS) });
  }

  #addRenamed(name: NonNullable<Met['renamed']>): void {
    const { keys, names } = this.#renamed;
    // The answers arrive in any order, and the signed text must not depend on it.
    const first = [...names, name].sort((one, other) => compareNames(one.key, other.key)).slice(0, NAMED_KEYS);
    this.#renamed = { keys: keys + 1, names: first };
  }

  addDecision({ by, reason }: Justification): void {
    this.#statements.add(`${by}: ${reason}`);
  }

  get grounds(): Grounds {
    const confirmedFiles = [...this.#files.values()].filter(Boolean).length;
    const unconfirmedFiles = this.#files.size - confirmedFiles;
    const taken = this.#taken.size === 0 ? {} : { takenUses: [...this.#taken.values()] };
    const renamed = this.#renamed.keys === 0 ? {} : { renamedKeys: this.#renamed };
    return { ...this.#keys, confirmedFiles, unconfirmedFiles, statements: this.#statements.size, ...taken, ...renamed };
  }
}

export const hasGrounds = (grounds: Grounds): boolean => Object.values(grounds).some((value) => value !== 0);

export const NO_APPLICATION_TRIED = 'keyferry has tried no application.';
export const WHAT_A_STATEMENT_IS = 'A statement is what a person has written down. keyferry cannot check it.';

/** Returns the sentences that stand below "can go". Records of releases before 0.4.1 have no grounds. */
export function groundsInWords(grounds: Grounds | undefined): readonly string[] {
  if (grounds === undefined) return [];
  const counted = (number: number, noun: string, end = ''): readonly string[] =>
    number === 0 ? [] : [quantity(number, noun) + end];
  const parts = [
    ...counted(grounds.comparedKeys, 'compared key'),
    ...counted(grounds.uncomparedKeys, 'key', ' without a strong comparison'),
    ...counted(grounds.successors, 'successor'),
    ...counted(grounds.confirmedFiles, 'file', ' confirmed by a digest or tag'),
    ...counted(grounds.unconfirmedFiles, 'file', ' that nothing confirms'),
    ...counted(grounds.statements, 'statement'),
  ];
  const list = parts.length > 1 ? `${parts.slice(0, -1).join(', ')} and ${parts.at(-1)}` : parts.join();
  return [
    `${list && `This rests on ${list}. `}${NO_APPLICATION_TRIED}`,
    ...(grounds.takenUses ?? []).map(takenSentence),
    ...(grounds.renamedKeys === undefined ? [] : [renamedSentence(grounds.renamedKeys)]),
  ];
}

function takenSentence({ uses, keys, names }: TakenUses): string {
  const named = `${quantity(keys, 'key')} (${names.join(', ')}${keys > names.length ? ', …' : ''})`;
  return `On the new device, ${named} cannot ${uses.join(' or ')}, because a playbook has disabled that.`;
}

function renamedSentence({ keys, names }: RenamedKeys): string {
  const list = names.map(({ key, label }) => `${key} is "${label}"`).join(', ');
  const count = `${quantity(keys, 'key')} ${keys === 1 ? 'has' : 'have'}`;
  return `On the new device, ${count} another label: ${list}${keys > names.length ? ', …' : ''}.`;
}
