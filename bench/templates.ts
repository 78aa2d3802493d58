/** What the script and the jobs of the benchmark agree on. */
import { CK, CLASS, KEY, type Template } from '../test/support/modules/plain-module.ts';

export const KEK_LABEL = 'orders-kek';

export const flags = (...types: readonly number[]): Template => types.map((type) => [type, true]);

export const AES_KEY: Template = [
  [CK.CLASS, CLASS.SECRET_KEY],
  [CK.KEY_TYPE, KEY.AES],
  ...flags(CK.PRIVATE, CK.SENSITIVE),
];

export const KEK: Template = [
  ...AES_KEY,
  [CK.LABEL, KEK_LABEL],
  [CK.EXTRACTABLE, false],
  ...flags(CK.TOKEN, CK.WRAP, CK.UNWRAP),
];
