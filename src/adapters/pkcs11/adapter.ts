/**
 * Any device with a PKCS#11 module: nShield, Utimaco, ProtectServer, Luna on premises, SoftHSM, NSS. The profile
 * assumes nothing about the device. It lists all numbers that vendors use for a mechanism, and wrap-probe.ts tests
 * which of them the device has and what they do.
 */
import type { Adapter } from '../../device/adapter.ts';
import { MOVE_ACTION_SPECS } from './actions/actions.ts';
import type { ListedToken, ModuleToList } from './host/list-tokens.ts';
import { loadAllActions } from './load-jobs.ts';
import { CKG, CKM, LUNA_CKM } from './module/constants.ts';
import { nativeDriver } from './native-driver.ts';
import { oaepRule, type Pkcs11Profile } from './profile.ts';

export const NEUTRAL_PROFILE: Pkcs11Profile = {
  adapter: 'pkcs11',
  wrap: {
    'rsa-oaep-sha1': oaepRule(CKM.SHA_1, CKG.MGF1_SHA1),
    'rsa-oaep-sha256': oaepRule(CKM.SHA256, CKG.MGF1_SHA256),
    'rsa-oaep-sha384': oaepRule(CKM.SHA384, CKG.MGF1_SHA384),
    'rsa-oaep-sha512': oaepRule(CKM.SHA512, CKG.MGF1_SHA512),
    'aes-kw': {
      numbers: [CKM.AES_KEY_WRAP, LUNA_CKM.AES_KW],
      onlyIfProven: [LUNA_CKM.AES_KW],
      valueLenOnUnwrap: false,
    },
    // Modules disagree about whether AES_KEY_WRAP_PAD is RFC 5649 or PKCS#5 padding.
    'aes-kwp': {
      numbers: [CKM.AES_KEY_WRAP_KWP, CKM.AES_KEY_WRAP_PAD, LUNA_CKM.AES_KWP],
      onlyIfProven: [LUNA_CKM.AES_KWP],
      valueLenOnUnwrap: false,
    },
    'aes-kw-pkcs5': { numbers: [CKM.AES_KEY_WRAP_PKCS7, CKM.AES_KEY_WRAP_PAD], valueLenOnUnwrap: false },
    'rsa-aes-kwp-sha1': oaepRule(CKM.SHA_1, CKG.MGF1_SHA1, CKM.RSA_AES_KEY_WRAP),
    'rsa-aes-kwp-sha256': oaepRule(CKM.SHA256, CKG.MGF1_SHA256, CKM.RSA_AES_KEY_WRAP),
  },
  rsaKeyPairGen: [
    CKM.RSA_PKCS_KEY_PAIR_GEN,
    CKM.RSA_X9_31_KEY_PAIR_GEN,
    LUNA_CKM.RSA_PRIME_KEY_PAIR_GEN,
    LUNA_CKM.RSA_AUX_PRIME_KEY_PAIR_GEN,
  ],
  uniqueIds: false,
  canSetAttributes: true,
  privateKeyWrapping: { allowed: true, reason: '' },
  // A device in a group may show a new object late. On all other devices, a second read costs little.
  settle: { reads: 2, intervalMs: 100 },
  rates: {},
  keyLimit: null,
};

export const pkcs11: Adapter = {
  name: 'pkcs11',
  summary: 'any HSM or token with a PKCS#11 module',
  provides: ['key-source', 'key-target', 'key-holder', 'key-store', 'key-generator', 'kek-holder'],
  drivers: { pkcs11: nativeDriver(NEUTRAL_PROFILE) },
  actions: MOVE_ACTION_SPECS,
  loadJobs: loadAllActions,
  loadRunbook: async () => (await import('./runbook/in-words.ts')).inWords,
};

export const tokensOfModule = async (module: ModuleToList): Promise<readonly ListedToken[]> =>
  await (await import('./host/list-tokens.ts')).tokensOfModule(module);
