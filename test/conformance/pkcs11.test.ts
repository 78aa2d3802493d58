import { pkcs11 } from '../../src/adapters/pkcs11/adapter.ts';
import { withJobs } from '../../src/operations/project/registry.ts';
import { openSimulated } from '../support/pkcs11/pkcs11-devices.ts';
import { conformance } from './shipped-suite.ts';

conformance('pkcs11, simulated', await withJobs(pkcs11), () => openSimulated(pkcs11), /that it does not list/);
