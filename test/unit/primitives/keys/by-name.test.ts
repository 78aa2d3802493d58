import fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByName } from '../../../../src/primitives/keys/by-name.ts';
import { type Locator, locatorName } from '../../../../src/primitives/keys/key-record.ts';

/** So few texts that labels and ids often take the places of each other. */
const text = fc.constantFrom('', '01', '02');
const locators: fc.Arbitrary<Locator> = fc.record({
  serial: fc.constantFrom('S1', 'S2'),
  class: fc.constantFrom('secret', 'private'),
  type: fc.constantFrom('aes', 'rsa'),
  id: text,
  label: text,
  fingerprint: fc.constant(null),
});

test('it behaves like a map by locatorName, also in its order', () => {
  const steps = fc.array(fc.tuple(fc.constantFrom('set', 'set', 'delete'), locators), { maxLength: 80, size: 'max' });
  fc.assert(
    fc.property(steps, (all) => {
      const byName = new ByName<{ locator: Locator; at: number }>(({ locator }) => locator);
      const model = new Map<string, object>();
      for (const [at, [step, locator]] of all.entries()) {
        expect(byName.get(locator)).toBe(model.get(locatorName(locator)));
        const value = { locator, at };
        if (step === 'set') {
          byName.set(value);
          model.set(locatorName(locator), value);
        } else {
          byName.delete(locator);
          model.delete(locatorName(locator));
        }
      }
      expect([...byName.values()]).toEqual([...model.values()]);
    }),
  );
});
