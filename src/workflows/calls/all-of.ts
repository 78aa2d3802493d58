/** Waits for device calls that run at the same time. */

/**
 * Waits until all promises have settled, then throws the first error. So no device call is still running when the
 * caller gets the error.
 */
export async function allOf<T>(work: readonly Promise<T>[]): Promise<T[]> {
  const ends = await Promise.allSettled(work);
  for (const end of ends) if (end.status === 'rejected') throw end.reason;
  return ends.flatMap((end) => (end.status === 'fulfilled' ? [end.value] : []));
}
