import { cloudhsm } from '../../src/adapters/cloudhsm/adapter.ts';
import { withJobs } from '../../src/operations/project/registry.ts';
import { openSimulated } from '../support/pkcs11/pkcs11-devices.ts';
import { hsmDetails } from './hsm-details.ts';
import { keyPairDetails } from './key-pair-details.ts';
import { conformance } from './shipped-suite.ts';

hsmDetails('cloudhsm, simulated', () => openSimulated(cloudhsm), {
  trust: 'simulated',
  wrap: ['rsa-oaep-sha1', 'rsa-oaep-sha256', 'rsa-oaep-sha512', 'aes-kw', 'aes-kwp', 'aes-kw-pkcs5'],
  notWrap: [],
});

keyPairDetails('cloudhsm, simulated', () => openSimulated(cloudhsm), ['rsa-aes-kwp-sha1', 'rsa-aes-kwp-sha256']);
conformance(
  'cloudhsm, simulated',
  await withJobs(cloudhsm),
  () => openSimulated(cloudhsm),
  /Ed25519|that it does not list/,
);
