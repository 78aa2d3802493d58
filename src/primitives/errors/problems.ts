/**
 * Collects the problems of a file that people write, so that all of them are reported together, each with its place.
 */
import type { Diagnostic } from './diagnostic.ts';
import type { KeyferryError } from './keyferry-error.ts';

/** Lines and columns start at 1. Columns count UTF-16 units, as editors do. */
export interface SourcePlace {
  readonly file: string;
  readonly line: number;
  readonly column: number;
}

/** Collects all problems of a file, so that the author sees them together. */
export class Problems {
  readonly #found: Diagnostic[] = [];

  add(place: SourcePlace, message: string, hint?: string): void {
    const { file, line, column } = place;
    this.#found.push(hint === undefined ? { file, line, column, message } : { file, line, column, message, hint });
  }

  addAll(problems: Problems): void {
    for (const problem of problems.#found) this.#found.push(problem);
  }

  get count(): number {
    return this.#found.length;
  }

  /** Returns the problems in the order of the file, without duplicates. */
  list(): readonly Diagnostic[] {
    const seen = new Set<string>();
    return [...this.#found]
      .sort((a, b) => a.line - b.line || a.column - b.column)
      .filter(({ line, column, message }) => {
        const key = `${line}:${column}:${message}`;
        if (seen.has(key)) return false;
        seen.add(key);
        return true;
      });
  }
}

/** Returns one line for an error message: the number of problems and the first one. */
export function summarise(what: string, problems: readonly Diagnostic[]): string {
  const first = problems[0];
  if (first === undefined) return `${what} has problems.`;
  const count = problems.length === 1 ? 'a problem' : `${problems.length} problems, the first`;
  return `${what} has ${count}: line ${first.line}, column ${first.column}: ${first.message}`;
}

/** Returns the first mistake of a file that cannot be read, as a part of a sentence. */
export function reasonIn({ message, diagnostics: [first] }: KeyferryError): string {
  return first === undefined ? message.replace(/\.$/, '') : `line ${first.line} of ${first.file}: ${first.message}`;
}
