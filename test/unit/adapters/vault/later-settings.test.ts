/** The settings that a copy in Vault still needs. */
import { expect, test } from 'vitest';
import { lackedConfig } from '../../../../src/adapters/vault/later-settings.ts';

type Settings = readonly [decryption: number, encryption: number, period: number];

const config = ([decryption, encryption, period]: Settings) => ({
  min_decryption_version: decryption,
  min_encryption_version: encryption,
  auto_rotate_period: period,
});

test.each<readonly [string, 'limits' | 'rotation', old: Settings, copy: Settings, object]>([
  ['a withdrawn version', 'limits', [2, 0, 3600], [1, 0, 0], { min_decryption_version: 2 }],
  ['a version that only decrypts', 'limits', [1, 2, 0], [1, 0, 0], { min_encryption_version: 2 }],
  ['a limit without an effect', 'limits', [1, 1, 0], [1, 0, 0], {}],
  ['a stricter copy', 'limits', [2, 2, 0], [3, 3, 0], {}],
  [
    'a lower limit for encryption',
    'limits',
    [3, 0, 0],
    [1, 2, 0],
    { min_decryption_version: 3, min_encryption_version: 3 },
  ],
  ['a period', 'rotation', [2, 0, 3600], [1, 0, 0], { auto_rotate_period: 3600 }],
  ['a period that only the copy has', 'rotation', [1, 0, 0], [1, 0, 3600], {}],
])('%s', (_name, part, old, copy, lacked) => {
  expect(lackedConfig(config(copy), config(old), part)).toEqual(lacked);
});
