import { describe, expect, it } from 'vitest';
import { CLOUD_KEY_NAMES, nameFitting } from '../../../../../src/primitives/formats/cloud-packages/cloud-key-name.ts';

describe('the name of a key in a cloud service', () => {
  it.each([
    ['azure', 'pay-db', 'pay-db'],
    ['azure', 'pay_db.2024', 'pay-db-2024'],
    ['azure', 'Pay-DB', 'pay-db'],
    ['azure', '2024-pay', 'key-2024-pay'],
    ['google', 'Pay_db', 'Pay_db'],
    ['google', 'pay:db.1', 'pay-db-1'],
    ['google', '-pay-db', 'pay-db'],
    ['transit', 'pay.db', 'pay.db'],
    ['transit', '-pay:db-', 'pay-db'],
    ['oracle', 'pay:db 1', 'pay:db 1'],
  ] as const)('on %s is for %s: %s', (service, wish, name) => {
    expect(nameFitting(CLOUD_KEY_NAMES[service], wish)).toBe(name);
  });

  it.each(Object.entries(CLOUD_KEY_NAMES))('is accepted by %s and different for long labels', (_service, rule) => {
    const wishes = ['', ':', '...', ...['a', 'b', ':', '-'].map((end) => `pay-${'x'.repeat(250)}${end}`)];
    const names = wishes.map((wish) => nameFitting(rule, wish));
    for (const name of names) expect(name).toMatch(rule.accepted);
    expect(new Set(names.slice(3)).size).toBe(4);
  });
});
