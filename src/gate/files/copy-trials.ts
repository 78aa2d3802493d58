/** Tries whether a copy of an old key reads the form of a listed file. */

import type { FileForm } from '../../device/built-in/described-files.ts';
import { type DataCipherName, GCM_TAG_BYTES } from '../../primitives/formats/encrypted-data/data-cipher.ts';
import { DATA_KEY_ALGORITHMS, KEY_WRAPS } from '../../primitives/formats/encrypted-data/data-key.ts';
import { type KeyType, usesIn } from '../../primitives/keys/key-record.ts';
import { WRAP_MECHANISMS } from '../../primitives/keys/wrap-mechanism.ts';
import type { OldKey } from '../old-key.ts';
import type { Copy } from '../substitutes/find-substitute.ts';
import type { Samples } from './samples.ts';

export interface Trial extends FileForm {
  /** The cell `algorithm` of the row. */
  readonly listed: string;
}

/** Returns the type of the keys with which an algorithm of a manifest works. */
export function keyTypeOf(algorithm: string): KeyType {
  if (algorithm.startsWith('rsa-')) return 'rsa';
  return algorithm.startsWith('des3-') ? 'des3' : 'aes';
}

export class CopyTrials {
  /** The call that has failed in the latest search, if any. */
  failure: string | undefined;
  readonly #known: Copy[] = [];
  readonly #rest: AsyncIterator<Copy>;
  readonly #samples: Samples;

  constructor(copies: AsyncIterable<Copy>, samples: Samples) {
    this.#rest = copies[Symbol.asyncIterator]();
    this.#samples = samples;
  }

  /** Each further copy costs device calls, so those that are known already are tried first. */
  async find(trial: Trial): Promise<Copy | undefined> {
    this.failure = undefined;
    for (const copy of this.#known) if (await this.#opens(copy, trial)) return copy;
    for (let next = await this.#rest.next(); next.done !== true; next = await this.#rest.next()) {
      this.#known.push(next.value);
      if (await this.#opens(next.value, trial)) return next.value;
    }
    return undefined;
  }

  /**
   * For a file whose row names another key. Returns a copy that could read the file if the old key could. The copy need
   * not open the algorithm in one call if the old key cannot do that either.
   */
  async findInPlaceOf(old: OldKey, trial: Trial): Promise<Copy | undefined> {
    const algorithms = trial.algorithms.filter((algorithm) => keyTypeOf(algorithm) === old.record.type);
    const copy = await this.find({ ...trial, algorithms });
    if (copy !== undefined) return copy;
    const ways: (readonly string[])[] = [];
    for (const algorithm of algorithms) ways.push(await waysToRead(old, algorithm, trial, this.#samples));
    const needed = ways.flat();
    if (ways.some((way) => way.length === 0) || algorithms.every((each) => needed.includes(each))) return undefined;
    return await this.find({ ...trial, algorithms: needed, listed: '' });
  }

  async #opens(copy: Copy, trial: Trial): Promise<boolean> {
    if (!isWorthTrying(copy, trial)) return false;
    const uses = usesIn(copy.record.attributes, readingUses(trial));
    for (const algorithm of trial.algorithms) {
      const { state, failure } = await this.#samples.open({ ...copy, uses }, algorithm, trial.ivBytes);
      if (state === 'opened') continue;
      this.failure ??= failure ?? (state === 'unknown' ? 'the device takes no throw-away key' : undefined);
      return false;
    }
    return true;
  }
}

/** Returns the algorithms in which a copy must open samples, in order to do with a file all that the old key can. */
async function waysToRead(old: OldKey, algorithm: string, trial: Trial, samples: Samples): Promise<readonly string[]> {
  const uses = readingUses(trial).filter((use) => old.mayHaveHad(use));
  const key = { holder: old.bound, record: old.record, uses };
  const isKeyWrap = KEY_WRAPS.includes(algorithm);
  const mayOpen =
    old.bound.device.readSamples === undefined
      ? !isKeyWrap || uses.includes('unwrap')
      : await samples.mayOpen(key, algorithm, trial.ivBytes);
  if (mayOpen) return [algorithm];
  // Single blocks are enough to undo a key wrap. No sample shows how an application might build another algorithm.
  if (uses.includes('decrypt')) return [isKeyWrap ? 'aes-ecb' : algorithm];
  const unwrapped: string[] = [];
  for (const other of Object.keys(DATA_KEY_ALGORITHMS))
    if (keyTypeOf(other) === old.record.type && (await samples.mayOpen(key, other))) unwrapped.push(other);
  return unwrapped;
}

const readingUses = ({ mayBeDataKey }: Trial): readonly ('decrypt' | 'unwrap')[] =>
  mayBeDataKey ? ['decrypt', 'unwrap'] : ['decrypt'];

/**
 * A small sample shows neither a limit of size, nor a mechanism that the devices file rules out. A key service reads
 * only its own format, so it has no `ciphers`.
 */
function isWorthTrying({ holder, record }: Copy, { algorithms, listed, size }: Trial): boolean {
  const { ciphers, unwrap } = holder.description.capabilities;
  if (ciphers === undefined || algorithms.length === 0) return false;
  if (Object.hasOwn(WRAP_MECHANISMS, listed) && !unwrap.includes(listed)) return false;
  return algorithms.every((algorithm) => {
    const limit = ciphers[algorithm as DataCipherName] ?? Number.POSITIVE_INFINITY;
    return keyTypeOf(algorithm) === record.type && size - GCM_TAG_BYTES <= limit;
  });
}
