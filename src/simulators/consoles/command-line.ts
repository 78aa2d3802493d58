/** Finds the command of a line and splits the line into words, as all simulated tools do it. */
import { nearest } from '../../primitives/schema/nearest.ts';

/** The line is not a valid command: an unknown name, a wrong number of words, or an invalid value. Nothing was done. */
export class Misuse extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'Misuse';
  }
}

export interface ConsoleCommand<Session> {
  readonly name: string;
  /** The words after the name, as in a usage line. */
  readonly usage: string;
  readonly summary: string;
  /** Throws Misuse for invalid words. Refusals of the HSMs are printed, not thrown. */
  run(session: Session, words: readonly string[]): Promise<void> | void;
}

export const usageOf = (command: Pick<ConsoleCommand<never>, 'name' | 'usage'>): string =>
  command.usage === '' ? command.name : `${command.name} ${command.usage}`;

export interface Lookup {
  /** True if the beginning of a name is enough when only one command begins with it. */
  readonly takesPrefixes: boolean;
  /** Commands of the vendor's tool that this console does not have, each with the reason. */
  readonly leftOut: Readonly<Record<string, string>>;
}

export function findCommand<Named extends { readonly name: string }>(
  commands: readonly Named[],
  word: string,
  { takesPrefixes, leftOut }: Lookup,
): Named {
  const exact = commands.find(({ name }) => name === word);
  if (exact !== undefined) return exact;
  const missing = Object.hasOwn(leftOut, word) ? leftOut[word] : undefined;
  if (missing !== undefined) throw new Misuse(`This console does not have ${word}: ${missing}.`);
  const names = commands.map(({ name }) => name);
  const candidates = takesPrefixes ? commands.filter(({ name }) => name.startsWith(word)) : [];
  if (candidates.length === 1 && candidates[0] !== undefined) return candidates[0];
  if (candidates.length > 1)
    throw new Misuse(`"${word}" can mean ${candidates.map(({ name }) => name).join(' or ')}. Type more of the name.`);
  const closeName = nearest(word, names);
  throw new Misuse(
    `There is no command "${word}".${closeName === undefined ? ' Type help for the list.' : ` Did you mean ${closeName}?`}`,
  );
}

/** Splits a line into words. Quotes keep a word together. The tools have no other escapes. */
export function wordsOf(line: string): string[] {
  const words: string[] = [];
  let word: string | null = null;
  let quote: string | null = null;
  for (const character of line) {
    if (quote !== null) {
      if (character === quote) quote = null;
      else word = (word ?? '') + character;
    } else if (character === '"' || character === "'") {
      quote = character;
      word ??= '';
    } else if (/\s/.test(character)) {
      if (word !== null) words.push(word);
      word = null;
    } else word = (word ?? '') + character;
  }
  if (quote !== null) throw new Misuse(`The closing quote (${quote}) is missing.`);
  if (word !== null) words.push(word);
  return words;
}

/**
 * Replaces the words at these positions by asterisks. Positions count from 0 and may be larger than the number of
 * words.
 */
export function strikeOut(line: string, places: (words: readonly string[]) => readonly number[]): string {
  let words: string[];
  try {
    words = wordsOf(line);
  } catch {
    // A quotation is not closed, so the password cannot be located. Everything after the command is hidden.
    return line.replace(/^(\s*\S+).*$/, '$1 ********');
  }
  const hidden = places(words).filter((place) => place < words.length);
  if (hidden.length === 0) return line;
  return words.map((word, place) => (hidden.includes(place) ? '********' : word)).join(' ');
}

/** Reads a handle, an id or another non-negative whole number. */
export function numberOf(text: string, what: string): number {
  if (!/^(?:\d{1,12}|0x[0-9a-f]{1,8})$/i.test(text)) throw new Misuse(`${what} must be a number, not "${text}".`);
  return Number(text);
}
