/**
 * The Cryptoki port as the simulated module implements it, and the error with which the module refuses a call.
 * Only slow functions return promises, because the simulated consoles need most results directly.
 */
import { ckrName } from '../../adapters/pkcs11/module/constants.ts';
import { type Cryptoki, CryptokiError } from '../../adapters/pkcs11/module/cryptoki.ts';

type Slow = 'encrypt' | 'decrypt' | 'sign' | 'C_GenerateKey' | 'C_GenerateKeyPair' | 'C_WrapKey' | 'C_UnwrapKey';

export type DirectCryptoki = {
  [Call in keyof Cryptoki]: Call extends Slow
    ? Cryptoki[Call]
    : (...args: Parameters<Cryptoki[Call]>) => Awaited<ReturnType<Cryptoki[Call]>>;
};

/** Gives the module the signature of the port. Errors become rejections. */
export function inPromises(module: DirectCryptoki): Cryptoki {
  const get = (_: unknown, name: string | symbol): unknown => {
    const call: unknown = Reflect.get(module, name);
    if (typeof call !== 'function') return call;
    return (...args: unknown[]): Promise<unknown> => {
      try {
        return Promise.resolve(Reflect.apply(call, module, args));
      } catch (error) {
        return Promise.reject(error);
      }
    };
  };
  return new Proxy<Cryptoki>({} as Cryptoki, { get });
}

export class Refusal extends Error {
  /** The CKR_… number. */
  readonly value: number;

  constructor(value: number) {
    super(ckrName(value));
    this.name = 'Refusal';
    this.value = value;
  }
}

export function refuse(value: number): never {
  throw new Refusal(value);
}

/** Converts a Refusal to a CryptokiError with the name of the C_ function. Other errors are returned unchanged. */
export function asCryptokiError(call: string, error: unknown): unknown {
  if (!(error instanceof Refusal)) return error;
  return new CryptokiError(call, error.value, `${call}: ${ckrName(error.value)}`);
}
