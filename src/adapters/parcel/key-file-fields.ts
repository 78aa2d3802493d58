/**
 * Reads the fields of one part of a key file. A field that nobody has asked for is a mistake, because keyferry would
 * lose it.
 */
import { FINGERPRINT_METHODS, type Fingerprint } from '../../primitives/keys/fingerprint.ts';
import type { Block, Fail, Part, Value } from './key-file-lines.ts';

/** Returns undefined if the text is not valid. */
type Read<Result> = (text: string) => Result | undefined;

export const asText: Read<string> = (text) => text;
export const asHex: Read<string> = (text) => (/^(?:[0-9a-f]{2})+$/.test(text) ? text : undefined);
export const oneOf =
  <const Each>(allowed: readonly Each[]): Read<Each> =>
  (text) =>
    allowed.find((each) => each === text);

export function asFingerprint(text: string): Fingerprint | undefined {
  const [name, value = ''] = text.split(' ');
  const method = FINGERPRINT_METHODS.find((each) => each === name);
  return method === undefined || asHex(value) === undefined ? undefined : { method, value };
}

export class KeyFileFields {
  readonly #values: Map<string, Value>;
  readonly #fail: Fail;
  #blocks: readonly Block[];

  constructor(part: Part | undefined, fail: Fail) {
    this.#values = new Map(part?.values);
    this.#blocks = part?.blocks ?? [];
    this.#fail = fail;
  }

  find<Result>(name: string, read: Read<Result>, problem?: string): Result | undefined {
    const value = this.#values.get(name);
    if (value === undefined) return undefined;
    this.#values.delete(name);
    const result = read(value.text);
    if (result === undefined) throw this.#fail(value.line, problem ?? `keyferry does not know this value of ${name}`);
    return result;
  }

  need<Result>(name: string, read: Read<Result>, problem?: string): Result {
    const result = this.find(name, read, problem);
    if (result === undefined) throw this.#fail(null, `the line ${name} is missing`);
    return result;
  }

  blocks(label: string): readonly Block[] {
    const blocks = this.#blocks.filter((block) => block.label === label);
    this.#blocks = this.#blocks.filter((block) => block.label !== label);
    return blocks;
  }

  block(label: string): Uint8Array {
    const [block, second] = this.blocks(label);
    if (block === undefined) throw this.#fail(null, `the block ${label} is missing`);
    if (second !== undefined) throw this.#fail(second.line, `the block ${label} is already in line ${block.line}`);
    return block.bytes;
  }

  /** Throws if something is left. */
  finish(): void {
    const [value] = this.#values;
    const [block] = this.#blocks;
    if (value !== undefined) throw this.#fail(value[1].line, `keyferry does not know ${value[0]}`);
    if (block !== undefined) throw this.#fail(block.line, `keyferry does not know the block ${block.label}`);
  }
}
