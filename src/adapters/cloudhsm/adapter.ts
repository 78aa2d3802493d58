/**
 * AWS CloudHSM (hsm1.medium, hsm2m.medium) with Client SDK 5. Keys go through its PKCS#11 library, administration
 * through its tool cloudhsm-cli.
 */
import type { Adapter } from '../../device/adapter.ts';
import { MOVE_ACTION_SPECS } from '../pkcs11/actions/actions.ts';
import { loadAllActions } from '../pkcs11/load-jobs.ts';
import { NATIVE_DRIVER, openNative, startHostAhead } from '../pkcs11/native-driver.ts';
import { ADMIN_ACTION_SPECS } from './admin/actions/actions.ts';
import { NATIVE_ADMIN_FIELDS, rememberingSecrets, withNativeAdministration } from './admin/settings.ts';
import { CLOUDHSM_PROFILE } from './profile.ts';

export const cloudhsm: Adapter = {
  name: 'cloudhsm',
  extends: 'pkcs11',
  summary: 'AWS CloudHSM (PKCS#11, Client SDK 5)',
  provides: ['key-source', 'key-target', 'key-holder', 'key-store', 'key-generator', 'kek-holder'],
  conventions: { hasUsers: true, refusesPkcs1InFipsMode: true },
  drivers: {
    pkcs11: {
      settings: { ...NATIVE_DRIVER, fields: { ...NATIVE_DRIVER.fields, ...NATIVE_ADMIN_FIELDS } },
      async open(settings, openContext) {
        const context = rememberingSecrets(openContext);
        const device = await openNative(settings, context, CLOUDHSM_PROFILE);
        return await withNativeAdministration({ device, settings, context });
      },
      startAhead: startHostAhead,
    },
  },
  actions: MOVE_ACTION_SPECS,
  loadJobs: async () => ({ actions: { ...(await loadAllActions()).actions, ...ADMIN_ACTION_SPECS } }),
  loadRunbook: async () => (await import('./runbook/runbook.ts')).CLOUDHSM_RUNBOOK,
  // AWS CloudHSM User Guide, "Replicate a key with CloudHSM CLI".
  cloning: {
    condition: 'both clusters were created from one backup, and the owner of the key and its other users exist on both',
    command:
      'cloudhsm-cli key replicate --filter attr.label=LABEL --source-cluster-id SOURCE --destination-cluster-id TARGET',
  },
};
