/** Runs the suite of src/testing under vitest. All cases share one open device, as in `keyferry devices --test`. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { AdapterSpec, KeyDevice } from '../../src/device/adapter.ts';
import { casesFor } from '../../src/testing/cases.ts';
import { Fixture, newMark } from '../../src/testing/fixture.ts';

/** `skipped` matches exactly the cases that do not apply, so that a lost ability cannot pass as a skipped case. */
export function conformance(name: string, adapter: AdapterSpec, open: () => Promise<KeyDevice>, skipped: RegExp): void {
  describe(`${name}: conformance`, () => {
    let fixture: Fixture;
    beforeAll(async () => {
      fixture = await Fixture.over({ adapter, device: await open(), mark: newMark() });
    });
    afterAll(async () => {
      await fixture?.device.close();
    });

    for (const each of casesFor(adapter)) {
      const isSkipped = skipped.test(each.name);
      it(isSkipped ? `does not apply: ${each.name}` : each.name, async () => {
        const reason = await fixture.run(each);
        expect(reason !== null, `${reason?.message} ${reason?.detail}`).toBe(isSkipped);
      });
    }
  });
}
