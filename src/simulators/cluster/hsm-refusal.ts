/** The error with which a simulated HSM refuses a call. */

/**
 * An HSM refused a call. `code` is the vendor's error number, or null if no source gives the number. Callers then
 * describe `name` in words and do not invent a number.
 */
export class HsmRefusal extends Error {
  override readonly name: string;
  readonly code: number | null;

  constructor(name: string, code: number | null, message: string) {
    super(message);
    this.name = name;
    this.code = code;
  }
}
