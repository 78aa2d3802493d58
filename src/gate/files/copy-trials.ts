/** Tries whether a copy of an old key reads the form of a listed file. */

import type { FileForm } from '../../device/built-in/described-files.ts';
import { type DataCipherName, GCM_TAG_BYTES } from '../../primitives/formats/encrypted-data/data-cipher.ts';
import { type KeyType, usesIn } from '../../primitives/keys/key-record.ts';
import { WRAP_MECHANISMS } from '../../primitives/keys/wrap-mechanism.ts';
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

  async #opens(copy: Copy, trial: Trial): Promise<boolean> {
    if (!isWorthTrying(copy, trial)) return false;
    const uses = usesIn(copy.record.attributes, trial.mayBeDataKey ? ['decrypt', 'unwrap'] : ['decrypt']);
    for (const algorithm of trial.algorithms) {
      const { state, failure } = await this.#samples.open({ ...copy, uses }, algorithm, trial.ivBytes);
      if (state === 'opened') continue;
      this.failure ??= failure ?? (state === 'unknown' ? 'the device takes no throw-away key' : undefined);
      return false;
    }
    return true;
  }
}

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
