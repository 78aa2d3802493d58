/**
 * Parses the flags of a command as its flag table defines them. Flags may be in any order, and `-h` asks for help.
 */
import { suggestion } from '../../primitives/schema/nearest.ts';
import { Misuse, numberOf } from './command-line.ts';

interface ValueOf {
  readonly switch: true;
  readonly text: string;
  readonly number: number;
  readonly numbers: readonly number[];
}

export interface Flag<Kind extends keyof ValueOf = keyof ValueOf, IsRequired extends boolean = boolean> {
  readonly kind: Kind;
  readonly isRequired: IsRequired;
  /** The name of the value in the usage line. */
  readonly value?: string;
}

export type FlagTable = Readonly<Record<string, Flag>>;

/** The values of the flags in a table. Undefined: the flag is absent. */
export type Flags<Table extends FlagTable> = {
  readonly [Name in keyof Table]: Table[Name] extends Flag<infer Kind, infer IsRequired>
    ? ValueOf[Kind] | (IsRequired extends true ? never : undefined)
    : never;
};

const required =
  <Kind extends keyof ValueOf>(kind: Kind) =>
  (value: string): Flag<Kind, true> => ({ kind, value, isRequired: true });
const optional =
  <Kind extends keyof ValueOf>(kind: Kind) =>
  (value: string): Flag<Kind, false> => ({ kind, value, isRequired: false });

export const flag = {
  switch: { kind: 'switch', isRequired: false } as Flag<'switch', false>,
  text: { required: required('text'), optional: optional('text') },
  number: { required: required('number'), optional: optional('number') },
  numbers: { optional: optional('numbers') },
} as const;

function valueFrom(text: string, name: string, { kind }: Flag): string | number | readonly number[] {
  if (kind === 'number') return numberOf(text, name);
  return kind === 'numbers' ? text.split(',').map((part) => numberOf(part.trim(), name)) : text;
}

/** Throws Misuse if the words do not fit the table. Returns null if `-h` asks for help. */
export function parseFlags<Table extends FlagTable>(table: Table, words: readonly string[]): Flags<Table> | null {
  if (words.includes('-h')) return null;
  const values = new Map<string, unknown>();
  for (let at = 0; at < words.length; at += 1) {
    const word = words[at] ?? '';
    if (!word.startsWith('-')) throw new Misuse(`"${word}" is not a flag. Write each value after its flag.`);
    const name = word.slice(1);
    const spec = Object.hasOwn(table, name) ? table[name] : undefined;
    if (spec === undefined) {
      const hint = suggestion(
        word,
        Object.keys(table).map((each) => `-${each}`),
      );
      throw new Misuse(`This command has no flag ${word}${hint === undefined ? '' : `: ${hint}`}.`);
    }
    if (values.has(name)) throw new Misuse(`${word} appears twice.`);
    if (spec.kind === 'switch') {
      values.set(name, true);
      continue;
    }
    at += 1;
    const value = words[at];
    if (value === undefined) throw new Misuse(`${word} needs a value.`);
    values.set(name, valueFrom(value, word, spec));
  }
  const missing = Object.keys(table).filter((name) => table[name]?.isRequired === true && !values.has(name));
  if (missing.length > 0) throw new Misuse(`Missing: ${missing.map((name) => `-${name}`).join(', ')}.`);
  return Object.fromEntries(values) as Flags<Table>;
}

/** Returns a usage line such as `-k <handle> [-sess]`. `separator` stands between a flag and its value. */
export function flagUsage(table: FlagTable, separator = ' '): string {
  return Object.entries(table)
    .map(([name, { value, isRequired }]) => {
      const text = value === undefined ? `-${name}` : `-${name}${separator}<${value}>`;
      return isRequired ? text : `[${text}]`;
    })
    .join(' ');
}

/** The declaration of a command that takes flags. `Session` is the state of its tool. */
export interface FlagCommand<Session, Table extends FlagTable> {
  readonly name: string;
  readonly summary: string;
  readonly flags: Table;
  run(session: Session, flags: Flags<Table>): Promise<void> | void;
}
