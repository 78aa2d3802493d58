import { describe, expect, it } from 'vitest';
import { type KeyFacts, RecentFacts } from '../../../../src/adapters/pkcs11/objects/key-facts.ts';

const facts = (handle: bigint): KeyFacts => ({
  handle,
  class: 'secret',
  type: 'aes',
  id: '',
  label: '',
  bits: 256,
  attributes: {},
  checkValue: undefined,
});

describe('recent facts', () => {
  it('are available for 30 seconds after they were read', () => {
    let now = 0;
    const recent = new RecentFacts(() => now);
    const key = facts(1n);
    recent.add(key);
    now = 30_000;
    expect(recent.get(1n)).toBe(key);
    now = 30_001;
    expect(recent.get(1n)).toBeUndefined();
    expect(recent.get(2n)).toBeUndefined();
  });

  it('are deleted when the object changes', () => {
    const recent = new RecentFacts(() => 0);
    recent.add(facts(1n));
    recent.forget(1n);
    expect(recent.get(1n)).toBeUndefined();
  });

  it('are kept for at most the last 8192 keys', () => {
    const recent = new RecentFacts(() => 0);
    for (let handle = 1n; handle <= 10_000n; handle += 1n) recent.add(facts(handle));
    const held = Array.from({ length: 10_000 }, (_, index) => recent.get(BigInt(index + 1))).filter(Boolean);
    expect(held.length).toBeLessThanOrEqual(8_192);
    expect([recent.get(1_808n), recent.get(2_100n), recent.get(10_000n)].map((each) => each?.handle)).toEqual([
      undefined,
      2_100n,
      10_000n,
    ]);
  });
});
