/** openssl checks the CSRs of the simulated HSMs. */
import { cloudhsm } from '../../src/adapters/cloudhsm/adapter.ts';
import { lunaClassic } from '../../src/adapters/luna-classic/adapter.ts';
import { CURVES } from '../../src/primitives/keys/key-record.ts';
import { openSimulated } from '../support/pkcs11/pkcs11-devices.ts';
import { requestDetails } from './key-pair-details.ts';

requestDetails('cloudhsm, simulated', () => openSimulated(cloudhsm), ['rsa', ...CURVES]);
requestDetails('luna-classic, simulated', () => openSimulated(lunaClassic), ['rsa']);
