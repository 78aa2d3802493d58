import { cloudhsm } from '../../src/adapters/cloudhsm/adapter.ts';
import { withJobs } from '../../src/operations/project/registry.ts';
import { openSimulated } from '../support/pkcs11/pkcs11-devices.ts';
import { hsmDetails } from './hsm-details.ts';
import { keyPairDetails } from './key-pair-details.ts';
import { conformance } from './shipped-suite.ts';

const NAME = 'cloudhsm, simulated cluster of three';
const open = () => openSimulated(cloudhsm, { nodes: 3 });

hsmDetails(NAME, open, {
  trust: 'simulated',
  wrap: ['rsa-oaep-sha1', 'rsa-oaep-sha256', 'rsa-oaep-sha512', 'aes-kw', 'aes-kwp', 'aes-kw-pkcs5'],
  notWrap: [],
});
keyPairDetails(NAME, open, ['rsa-aes-kwp-sha1', 'rsa-aes-kwp-sha256']);
conformance(NAME, await withJobs(cloudhsm), open, /Ed25519|that it does not list/);
