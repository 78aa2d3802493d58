/** Holds a secret text such as a PIN. It prints `[redacted]` when it is printed, logged, inspected or serialised. */
import { inspect } from 'node:util';
import { brand } from '../errors/brand.ts';

export class Secret {
  readonly #value: string;

  constructor(value: string) {
    this.#value = value;
  }

  /** Returns the secret in plaintext. Call it only where the secret is needed. */
  reveal(): string {
    return this.#value;
  }

  toString(): string {
    return '[redacted]';
  }

  toJSON(): string {
    return '[redacted]';
  }

  [inspect.custom](): string {
    return '[redacted]';
  }
}
brand(Secret, 'Secret');
