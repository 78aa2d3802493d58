/**
 * A Luna key with per-key authorisation refuses every use until an application has authorised it (ThalesGroup/
 * luna-samples, Per_Key_Authorization_demo.c). Failed authorisations deactivate a key, and no document says whether a
 * refused use counts as one. So the device does not get another call with a key that it has refused for this reason,
 * until the operator gives --retry-pin.
 */
import { quantity } from '../../../primitives/encoding/quantities.ts';
import type { RefusedKeys } from '../login/login.ts';
import { hexOf } from './attribute-codec.ts';
import { CKA, CKR, CKU, LUNA_CKR } from './constants.ts';
import { type Cryptoki, CryptokiError, type Handle } from './cryptoki.ts';
import { USING_CALLS } from './usage-limits.ts';
import { type VendorCode, VendorError } from './vendor-errors.ts';

const NOT_AUTHORISED: VendorCode = {
  value: LUNA_CKR.KEY_NOT_AUTHORIZED,
  name: 'CKR_KEY_NOT_AUTHORIZED',
  words: 'the key has per-key authorisation, which only its application can give',
  like: CKR.KEY_FUNCTION_NOT_PERMITTED,
};

const CREATING_CALLS: ReadonlySet<PropertyKey> = new Set(['C_CreateObject', 'C_GenerateKey', 'C_UnwrapKey']);

export class UnauthorisedKeys {
  readonly #refused = new Set<Handle>();
  /** C_WrapKey uses two keys, and does not say which one it has refused. */
  readonly #refusedPairs = new Set<string>();
  /** Keys that keyferry creates have no authorisation data. */
  readonly #created = new Set<Handle>();
  /** The keys that have been looked up in the memory. */
  readonly #recalled = new Set<Handle>();
  readonly #memory: RefusedKeys | undefined;
  /** True if the memory had keys at the last login. Later refusals are known by their handles. */
  #mustRecall: boolean;

  constructor(memory?: RefusedKeys) {
    this.#memory = memory;
    this.#mustRecall = memory?.isEmpty() === false;
  }

  /** Returns why the key cannot move, or null if the device has not refused it. A copy would need no authorisation. */
  refusalOf(key: Handle): string | null {
    if (!this.#refused.has(key)) return null;
    return `${NOT_AUTHORISED.words} (${NOT_AUTHORISED.name}); replace the key in that application, or leave it behind; if that has changed, add --retry-pin`;
  }

  /** Returns a sentence for the check if the device has refused keys. `device` is its name in the devices file. */
  notes(device: string): readonly string[] {
    if (this.#refused.size === 0) return [];
    return [
      `keyferry cannot use or compare ${quantity(this.#refused.size, 'key')} on ${device}, because only an application can give a per-key authorisation (${NOT_AUTHORISED.name}).`,
    ];
  }

  guard(module: Cryptoki): Cryptoki {
    return new Proxy(module, {
      get: (_module, name) => {
        const member: unknown = Reflect.get(module, name);
        if (typeof member !== 'function') return member;
        return (...args: readonly unknown[]) =>
          this.#call(module, name, args, () => Reflect.apply(member, module, args));
      },
    });
  }

  async #call(module: Cryptoki, name: PropertyKey, args: readonly unknown[], send: () => unknown): Promise<unknown> {
    const call = USING_CALLS.get(name);
    const keys = (call === undefined ? [] : args.slice(2, name === 'C_WrapKey' ? 4 : 3)) as readonly Handle[];
    const session = args[0] as Handle;
    if (this.#mustRecall) for (const key of keys) await this.#recall(module, session, key);
    if (call !== undefined && (keys.some((key) => this.#refused.has(key)) || this.#refusedPairs.has(keys.join())))
      throw new VendorError(call, NOT_AUTHORISED);
    try {
      const result = await send();
      if (CREATING_CALLS.has(name)) this.#created.add(result as Handle);
      // Other objects can get these handles afterwards.
      if (name === 'C_DestroyObject')
        for (const set of [this.#refused, this.#created, this.#recalled]) set.delete(args[1] as Handle);
      if (name === 'C_Login' && args[1] === CKU.USER) {
        for (const set of [this.#refused, this.#refusedPairs, this.#created, this.#recalled]) set.clear();
        this.#mustRecall = this.#memory?.isEmpty() === false;
      }
      return result;
    } catch (error) {
      if (!(error instanceof CryptokiError) || error.value !== NOT_AUTHORISED.value) throw error;
      const [suspect, other] = keys.length === 1 ? keys : keys.filter((key) => !this.#created.has(key));
      if (suspect !== undefined && other === undefined) {
        this.#refused.add(suspect);
        await this.#memory?.add(await nameOf(module, session, suspect));
      } else this.#refusedPairs.add(keys.join());
      throw new VendorError(error.call, NOT_AUTHORISED);
    }
  }

  async #recall(module: Cryptoki, session: Handle, key: Handle): Promise<void> {
    // No key has the handle 0, with which keyferry tests whether a function exists.
    if (key === 0n || this.#created.has(key) || this.#recalled.has(key)) return;
    if (await this.#memory?.has(await nameOf(module, session, key))) this.#refused.add(key);
    this.#recalled.add(key);
  }
}

async function nameOf(module: Cryptoki, session: Handle, key: Handle): Promise<string> {
  const readings = await module.C_GetAttributeValue(session, key, [CKA.CLASS, CKA.ID, CKA.LABEL]);
  return readings.map(({ value }) => hexOf(value ?? new Uint8Array(0))).join('/');
}
