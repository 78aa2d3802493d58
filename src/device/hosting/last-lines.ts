/**
 * Keeps the last lines that a process has printed, for error messages. A crashing module and ssh say on stderr what
 * went wrong.
 */
import type { Readable } from 'node:stream';
import type { Secret } from '../../primitives/keys/secret.ts';

const LINES = 8;
const LINE_CHARS = 300;
/**
 * The stored part of a line is longer than LINE_CHARS. The PIN is removed before the line is cut to LINE_CHARS, so that
 * no part of the PIN is shown.
 */
const KEPT_CHARS = 4_096;

export class LastLines {
  #lines: string[] = [];
  #open = '';

  listen(stream: Readable | null): void {
    stream?.setEncoding('utf8');
    stream?.on('data', (text: string) => this.add(text));
  }

  add(text: string): void {
    const lines = `${this.#open}${text}`.split('\n');
    this.#open = (lines.pop() ?? '').slice(0, KEPT_CHARS);
    this.#lines = [...this.#lines, ...lines.map((line) => line.slice(0, KEPT_CHARS))].slice(-LINES);
  }

  /**
   * Returns one line, in which ` | ` separates the printed lines, or an empty string. Control characters and the
   * secrets are removed.
   */
  toString(...secrets: readonly Secret[]): string {
    const texts = secrets.map((secret) => secret.reveal()).filter((text) => text !== '');
    const printed = [...this.#lines, this.#open].filter((line) => line.trim() !== '').slice(-LINES);
    const redacted = printed.map((line) => texts.reduce((rest, text) => rest.replaceAll(text, '[redacted]'), line));
    return redacted
      .map((line) =>
        line
          .slice(0, LINE_CHARS)
          .replace(/\p{Cc}+/gu, ' ')
          .trim(),
      )
      .join(' | ');
  }
}
