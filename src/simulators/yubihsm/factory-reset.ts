/**
 * The state of a YubiHSM when it is new and after every reset: one authentication key with a publicly known password.
 */
import { ALGORITHM } from '../../adapters/yubihsm/wire/algorithms.ts';
import { ALL_DOMAINS, FACTORY_KEY, ORIGIN } from '../../adapters/yubihsm/wire/objects.ts';
import { logsAfterReset } from './audit.ts';
import type { Change, StoredObject } from './device-state.ts';

/** K-ENC | K-MAC, derived from the password `password`. */
const FACTORY_KEYS = Buffer.from('090b47dbed595654901dee1cc655e420592fd483f759e29909a04c4505d2ce0a', 'hex');

/** On a real device, these bytes follow the text of the label. */
const LABEL = Buffer.from(`${FACTORY_KEY.label}\0\xc0\xff\xee\xc0\xff\xee\x01`, 'latin1');

/** All 64 bits, including those without a name. New devices report them, and libyubihsm sends them for `all`. */
const EVERY_BIT = (1n << 64n) - 1n;

export const factoryKey = (): StoredObject => ({
  type: FACTORY_KEY.type,
  id: FACTORY_KEY.id,
  label: new Uint8Array(LABEL),
  domains: ALL_DOMAINS,
  capabilities: EVERY_BIT,
  delegated: EVERY_BIT,
  algorithm: ALGORITHM['aes128-yubico-authentication'],
  sequence: 0,
  origin: ORIGIN.imported,
  material: new Uint8Array(FACTORY_KEYS),
});

/** The changes of a factory reset. The reset and the following start are the first two entries of the log. */
export const factoryReset = (): readonly Change[] => [
  { kind: 'reset' },
  { kind: 'put', object: factoryKey() },
  ...logsAfterReset(),
];
