/** Frees large data that a long command no longer needs, so that nobody can mistake it for empty data afterwards. */

/**
 * Drops the value of a field. Functions that wait for a run still refer to the owner, so the value would otherwise stay
 * in memory until the command ends. Reading the field afterwards throws, and so does spreading the owner.
 *
 * A copy of the owner has its own reference to the value, and must be released too.
 */
export function releaseField<Owner extends object>(owner: Owner, field: keyof Owner & string): void {
  Object.defineProperty(owner, field, {
    get(): never {
      throw new Error(`The field ${field} was read after its memory had been released.`);
    },
  });
}
