import { cloudhsm } from '../../src/adapters/cloudhsm/adapter.ts';
import { lunaClassic } from '../../src/adapters/luna-classic/adapter.ts';
import { withJobs } from '../../src/operations/project/registry.ts';
import { CURVES } from '../../src/primitives/keys/key-record.ts';
import { openDevice } from '../support/engine/adapters.ts';
import { makeSoftHsmToken } from '../support/modules/softhsm.ts';
import { openContext } from '../support/pkcs11/pkcs11-devices.ts';
import { hsmDetails } from './hsm-details.ts';
import { keyPairDetails, requestDetails } from './key-pair-details.ts';
import { conformance } from './shipped-suite.ts';

for (const adapter of [lunaClassic, cloudhsm]) {
  const open = async () => {
    const token = makeSoftHsmToken({ label: adapter.name });
    // Only the device host loads SoftHSM. It is a process of its own, so every device has other tokens.
    process.env.SOFTHSM2_CONF = token.conf;
    const values = { module: token.module, token: token.token, pin: {}, capabilities: { 'settle-reads': 1 } };
    return await openDevice(
      { name: adapter.name, adapter: adapter.name, driver: 'pkcs11', values },
      openContext(token.pin),
    );
  };
  // SoftHSM 2.6.1 does OAEP with SHA-1 only, and its 0x210A is RFC 5649, not PKCS#5 padding.
  const expectations = { wrap: ['rsa-oaep-sha1', 'aes-kw', 'aes-kwp'], notWrap: ['rsa-oaep-sha256', 'aes-kw-pkcs5'] };
  hsmDetails(`${adapter.name} over SoftHSM`, open, { trust: 'software', ...expectations });
  keyPairDetails(`${adapter.name} over SoftHSM`, open, ['rsa-aes-kwp-sha1']);
  conformance(`${adapter.name} over SoftHSM`, await withJobs(adapter), open, /Ed25519/);
  if (adapter === cloudhsm) requestDetails(`${adapter.name} over SoftHSM`, open, ['rsa', ...CURVES]);
}
