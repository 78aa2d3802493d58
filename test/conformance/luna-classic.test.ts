import { lunaClassic } from '../../src/adapters/luna-classic/adapter.ts';
import { withJobs } from '../../src/operations/project/registry.ts';
import { openSimulated } from '../support/pkcs11/pkcs11-devices.ts';
import { hsmDetails } from './hsm-details.ts';
import { keyPairDetails } from './key-pair-details.ts';
import { conformance } from './shipped-suite.ts';

const expectations = {
  trust: 'simulated',
  wrap: ['rsa-oaep-sha1', 'aes-kw', 'aes-kwp'],
  notWrap: ['rsa-oaep-sha256', 'aes-kw-pkcs5'],
} as const;

hsmDetails('luna-classic, simulated', () => openSimulated(lunaClassic), expectations);
hsmDetails('luna-classic, simulated HA group', () => openSimulated(lunaClassic, { 'ha-members': 2 }), expectations);

keyPairDetails('luna-classic, simulated', () => openSimulated(lunaClassic), ['rsa-aes-kwp-sha1']);
keyPairDetails('luna-classic, simulated HA group', () => openSimulated(lunaClassic, { 'ha-members': 2 }), [
  'rsa-aes-kwp-sha1',
]);

const SKIPPED = /Ed25519|private keys so that/;
conformance('luna-classic, simulated', await withJobs(lunaClassic), () => openSimulated(lunaClassic), SKIPPED);
conformance(
  'luna-classic, simulated HA group',
  await withJobs(lunaClassic),
  () => openSimulated(lunaClassic, { 'ha-members': 2 }),
  SKIPPED,
);
