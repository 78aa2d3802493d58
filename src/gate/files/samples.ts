/**
 * Tries what a key can decrypt on its device. One trial serves all keys of a kind, so the number of calls does not grow
 * with the number of keys or files. No trial decrypts data of the user.
 */
import { createPublicKey, randomBytes } from 'node:crypto';
import type { KekFacts, SampleRequest, SampleResult, ShownPaddings } from '../../device/abilities.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf, RSA_PADDINGS } from '../../device/conventions.ts';
import { refOn } from '../../device/proof/material.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRecord, Usage } from '../../primitives/keys/key-record.ts';
import { wrapUnderRsa } from '../../primitives/keys/test-key.ts';

export interface TriedKey {
  readonly holder: BoundDevice;
  /** For a copy that a plan expects, this is the record of its source. */
  readonly record: KeyRecord;
  readonly uses: readonly Usage[];
}

/** No trial can show which paddings a key service lacks, so these come from its reference. */
function servicePaddings({ settings }: BoundDevice): readonly string[] | undefined {
  const { ciphertextFormat, rsaPaddings } = conventionsOf(settings);
  return ciphertextFormat === undefined ? undefined : rsaPaddings;
}

const UNTRIED: SampleResult = { state: 'unknown' };

const OF_GATES = new WeakMap<object, Samples>();

export class Samples {
  readonly #answers = new Map<string, Promise<unknown>>();

  /** All needs of one gate share their trials. `options` are the options of that gate. */
  static of(options: object): Samples {
    const samples = OF_GATES.get(options) ?? new Samples();
    OF_GATES.set(options, samples);
    return samples;
  }

  /** The algorithm must be one for the type of the key. */
  async open(key: TriedKey, algorithm: string, ivBytes?: number): Promise<SampleResult> {
    const result = await this.#withThrowAwayKey(key, algorithm, ivBytes);
    const exists = key.record.locator.serial === key.holder.description.serial;
    if (result.state !== 'unknown' || key.record.type !== 'rsa' || !exists) return result;
    const own = await this.#once(key, `itself ${key.record.bits} ${algorithm}`, () => opensItself(key, algorithm));
    return own.state === 'unknown' ? result : own;
  }

  /** False only if the device of the old key refuses a sample. The key itself is not used. */
  async mayOpen(old: TriedKey, algorithm: string, ivBytes?: number): Promise<boolean> {
    return (await this.#withThrowAwayKey(old, algorithm, ivBytes)).state !== 'refused';
  }

  /** False only if the old key certainly could not decrypt with this padding. The key itself is not used. */
  async mayHavePadding(old: TriedKey, padding: string): Promise<boolean> {
    if (old.holder.device.readSamples !== undefined) return await this.mayOpen(old, padding);
    const documented = servicePaddings(old.holder);
    if (documented !== undefined) return documented.includes(padding);
    const shown = await this.paddingsOf(old);
    if (shown !== null) return shown.paddings.includes(padding);
    const facts = await this.#factsOf(old);
    if (facts?.permits !== undefined) return facts.permits.includes(padding);
    if (facts === undefined || facts.problem !== undefined || facts.serviceFormat !== undefined) return true;
    return facts.opens.includes(padding);
  }

  /** Returns null if the device does not show them. That leaves a need open, which loses nothing. */
  paddingsOf(key: TriedKey): Promise<ShownPaddings | null> {
    const { holder, record } = key;
    const ref = refOn(holder, { ...record.locator, fingerprint: null });
    const ask = async (): Promise<ShownPaddings | null> => (await holder.device.paddingsOf?.(ref)) ?? null;
    return this.#once(key, `paddings ${record.bits}`, ask).catch((error: unknown) => {
      if (error instanceof KeyferryError && error.scope === 'item') return null;
      throw error;
    });
  }

  #factsOf(key: TriedKey): Promise<KekFacts | undefined> {
    const { holder, record } = key;
    return this.#once(key, 'facts', async () => await holder.device.describeKek?.(refOn(holder, record.locator)));
  }

  async #withThrowAwayKey(key: TriedKey, algorithm: string, ivBytes?: number): Promise<SampleResult> {
    const { type, restrictions } = key.record;
    const operations = operationsOf(key);
    if (operations.length === 0) return { state: 'refused' };
    // Generating a pair takes seconds on some devices, so one pair serves all paddings.
    const algorithms = type === 'rsa' ? RSA_PADDINGS : [algorithm];
    const request = { type, restrictions, operations, algorithms, ivBytes };
    const ask = async (): Promise<readonly SampleResult[]> => (await key.holder.device.readSamples?.(request)) ?? [];
    const results = await this.#once(key, `${algorithms} ${ivBytes}`, ask);
    return results[algorithms.indexOf(algorithm)] ?? UNTRIED;
  }

  /** A failed call is no answer, so the next key asks again. */
  #once<Answer>(key: TriedKey, question: string, ask: () => Promise<Answer>): Promise<Answer> {
    const { rights, restrictions } = key.record;
    const kind = [operationsOf(key), rights, restrictions?.['allowed-mechanisms']];
    const name = [key.holder.description.serial, ...kind, question].join('/');
    let answer = this.#answers.get(name) as Promise<Answer> | undefined;
    if (answer === undefined) {
      answer = ask();
      this.#answers.set(name, answer);
      answer.catch(() => this.#answers.delete(name));
    }
    return answer;
  }
}

const operationsOf = ({ uses }: TriedKey): SampleRequest['operations'] =>
  (['decrypt', 'unwrap'] as const).filter((operation) => uses.includes(operation));

/** For a device without throw-away keys: the key decrypts random bytes that its public key has encrypted. */
async function opensItself({ holder, record }: TriedKey, algorithm: string): Promise<SampleResult> {
  const { device } = holder;
  if (servicePaddings(holder) !== undefined) return UNTRIED;
  const key = refOn(holder, { ...record.locator, fingerprint: null });
  try {
    if ((await device.describeKek?.(key))?.opens.includes(algorithm) !== true) return UNTRIED;
    const publicKey = createPublicKey({ key: Buffer.from(await device.publicKey(key)), type: 'spki', format: 'der' });
    const [content, none] = [randomBytes(32), new Uint8Array(0)];
    const bytes = wrapUnderRsa(algorithm, publicKey, content);
    const opened = bytes && (await device.openDataKey?.({ key, algorithm, bytes, iv: none, aad: none }));
    return { state: content.equals(opened ?? none) ? 'opened' : 'refused' };
  } catch (error) {
    // The need stays open, which loses nothing.
    if (error instanceof KeyferryError && error.scope === 'item') return { state: 'refused' };
    throw error;
  }
}
