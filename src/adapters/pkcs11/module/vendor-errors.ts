/** Gives the return values of a vendor their meaning. Vendors use the same numbers for different errors. */
import { type Cryptoki, CryptokiError } from './cryptoki.ts';

export interface VendorCode {
  readonly value: number;
  readonly name: string;
  /** Says what has happened, for operators. */
  readonly words: string;
  /** The value of the standard that has the same consequences. */
  readonly like: number;
}

/** Its `value` is that of the standard, so that no other code needs to know the vendor. */
export class VendorError extends CryptokiError {
  readonly code: VendorCode;

  constructor(call: string, code: VendorCode) {
    super(call, code.like, `${call}: ${code.name}`);
    this.code = code;
  }
}

export function withVendorCodes(module: Cryptoki, codes: readonly VendorCode[] = []): Cryptoki {
  if (codes.length === 0) return module;
  const translate = (error: unknown): never => {
    if (!(error instanceof CryptokiError)) throw error;
    const code = codes.find(({ value }) => value === error.value);
    throw code === undefined ? error : new VendorError(error.call, code);
  };
  return new Proxy(module, {
    get: (_module, name) => {
      const member: unknown = Reflect.get(module, name);
      if (typeof member !== 'function') return member;
      return (...args: readonly unknown[]) => Promise.resolve(Reflect.apply(member, module, args)).catch(translate);
    },
  });
}
