import { setImmediate } from 'node:timers/promises';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { CKA } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import { FIND_AT_ONCE, SearchTurns } from '../../../../../src/adapters/pkcs11/native/search-turns.ts';

const ALL = Number.POSITIVE_INFINITY;
const BY_CLASS = [{ type: CKA.CLASS, value: new Uint8Array(8) }];
const BY_LABEL = [...BY_CLASS, { type: CKA.LABEL, value: Buffer.from('payments') }];

/** Searches as through Caml Crush. test/modules/shared-results.soak.test.ts has the real proxy. */
function searcherWithOneList(pause: () => Promise<unknown>) {
  let list: bigint[] = [];
  return async (matches: readonly bigint[], limit: number, breaksOff: boolean): Promise<bigint[]> => {
    const unread = [...matches];
    const found: bigint[] = [];
    await pause();
    list = [];
    while (found.length < limit) {
      await pause();
      if (list.length === 0) list = unread.splice(0);
      if (list.length === 0) break;
      found.push(...list.splice(0, Math.min(FIND_AT_ONCE, limit - found.length)));
      if (breaksOff) break;
    }
    await pause();
    if (breaksOff) throw new Error('broken off');
    return found;
  };
}

test('each search gets exactly its own handles, in whichever order the calls arrive', async () => {
  const request = fc.record({
    template: fc.constantFrom(BY_CLASS, BY_LABEL, BY_LABEL),
    limit: fc.constantFrom(4, ALL, ALL),
    length: fc.constantFrom(0, 7, FIND_AT_ONCE, FIND_AT_ONCE + 1),
    breaksOff: fc.constantFrom(false, false, true),
  });
  const requests = fc.array(request, { minLength: 2, maxLength: 5 });
  const property = fc.asyncProperty(fc.scheduler(), requests, async (scheduler, all) => {
    const pause = () => scheduler.schedule(Promise.resolve());
    const search = searcherWithOneList(pause);
    const turns = new SearchTurns();
    const searches = all.map(async ({ template, limit, length, breaksOff }, number) => {
      const matches = Array.from({ length }, (_, index) => BigInt(10_000 * number + index));
      await pause();
      const found = turns.take(template, limit, () => search(matches, limit, breaksOff));
      if (breaksOff) await expect(found).rejects.toThrow('broken off');
      else expect((await found).join()).toBe(matches.slice(0, limit).join());
    });
    await scheduler.waitFor(Promise.all(searches));
  });
  await fc.assert(property, { numRuns: 1000 });
});

test('lookups of single keys overlap, and each is made once', async () => {
  const turns = new SearchTurns();
  const events: string[] = [];
  const search = async () => {
    events.push('start');
    await setImmediate();
    events.push('end');
    return [1n];
  };
  await Promise.all([turns.take(BY_LABEL, ALL, search), turns.take(BY_LABEL, ALL, search)]);
  expect(events).toEqual(['start', 'start', 'end', 'end']);
});

test.for([{ template: BY_CLASS }, { template: BY_LABEL }])(
  'a failed search stops no other (%#)',
  async ({ template }) => {
    const turns = new SearchTurns();
    const failed = turns.take(template, ALL, () => Promise.reject(new Error('refused')));
    const next = turns.take(template, ALL, () => Promise.resolve([1n]));
    await expect(failed).rejects.toThrow('refused');
    await expect(next).resolves.toEqual([1n]);
  },
);
