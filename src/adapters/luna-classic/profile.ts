/**
 * PKCS#11 profile of CloudHSM Classic and Luna 5 to 7. With the firmware of Luna 5, CKM_RSA_PKCS_OAEP supports only
 * SHA-1. Partition policy 1, "private key wrapping", is off by default, and turning it on erases the partition.
 * Sources: thalesdocs.com, ThalesGroup/luna-samples.
 */

import { NEUTRAL_PROFILE } from '../pkcs11/adapter.ts';
import { CKG, CKM, CKR, LUNA_CKM, LUNA_CKR } from '../pkcs11/module/constants.ts';
import { oaepRule, type Pkcs11Profile, type WrapRule } from '../pkcs11/profile.ts';

/** Luna 7 has these hashes. The list of mechanisms does not say so. */
const newerOaep = (hash: number, mgf: number): WrapRule => ({
  ...oaepRule(hash, mgf),
  onlyIfProven: [CKM.RSA_PKCS_OAEP],
});

export const LUNA_CLASSIC_PROFILE: Pkcs11Profile = {
  adapter: 'luna-classic',
  wrap: {
    'rsa-oaep-sha1': oaepRule(CKM.SHA_1, CKG.MGF1_SHA1),
    'rsa-oaep-sha256': newerOaep(CKM.SHA256, CKG.MGF1_SHA256),
    'rsa-oaep-sha384': newerOaep(CKM.SHA384, CKG.MGF1_SHA384),
    'rsa-oaep-sha512': newerOaep(CKM.SHA512, CKG.MGF1_SHA512),
    // Firmware before 7.9.3 requires CKA_VALUE_LEN when it unwraps with AES_KW.
    'aes-kw': { numbers: [LUNA_CKM.AES_KW, CKM.AES_KEY_WRAP], valueLenOnUnwrap: true },
    'aes-kwp': {
      numbers: [LUNA_CKM.AES_KWP, CKM.AES_KEY_WRAP_KWP, CKM.AES_KEY_WRAP_PAD],
      valueLenOnUnwrap: false,
    },
    // Luna 5 does not list this mechanism, but other devices that use this profile may.
    'rsa-aes-kwp-sha1': oaepRule(CKM.SHA_1, CKG.MGF1_SHA1, CKM.RSA_AES_KEY_WRAP),
  },
  rsaKeyPairGen: NEUTRAL_PROFILE.rsaKeyPairGen,
  uniqueIds: false,
  // Every partition has a password. No document says which flags the slot of an HA group shows.
  needsLogin: true,
  canSetAttributes: true,
  privateKeyWrapping: {
    allowed: false,
    byPolicy: true,
    reason: 'private keys are not wrappable by partition policy (private keys can only be cloned to another Luna)',
  },
  vendorCodes: [
    {
      value: LUNA_CKR.CONTAINER_OBJECT_STORAGE_FULL,
      name: 'CKR_CONTAINER_OBJECT_STORAGE_FULL',
      words: 'the partition is full',
      like: CKR.DEVICE_MEMORY,
    },
    {
      value: LUNA_CKR.KEY_NOT_ACTIVE,
      name: 'CKR_KEY_NOT_ACTIVE',
      words: 'the key is not active, for example because it has reached its usage limit or its end date',
      like: CKR.KEY_FUNCTION_NOT_PERMITTED,
    },
  ],
  // An HA group copies new objects to its members after the call returns.
  settle: { reads: 2, intervalMs: 250 },
  rates: {},
  keyLimit: null,
};
