/**
 * AWS CloudHSM Classic and Luna 5 to 7 through PKCS#11, with the vendor's limits. keyferry does not clone keys between
 * Lunas, because that works only between the vendor's own devices. It names the vendor's command instead.
 */
import type { Adapter } from '../../device/adapter.ts';
import { MOVE_ACTION_SPECS } from '../pkcs11/actions/actions.ts';
import { loadAllActions } from '../pkcs11/load-jobs.ts';
import { nativeDriver } from '../pkcs11/native-driver.ts';
import { LUNA_CLASSIC_PROFILE } from './profile.ts';

export const lunaClassic: Adapter = {
  name: 'luna-classic',
  extends: 'pkcs11',
  summary: 'AWS CloudHSM Classic, Luna 5 to 7 (PKCS#11)',
  provides: ['key-source', 'key-target', 'key-holder', 'key-store', 'key-generator', 'kek-holder'],
  drivers: { pkcs11: nativeDriver(LUNA_CLASSIC_PROFILE) },
  actions: MOVE_ACTION_SPECS,
  loadJobs: loadAllActions,
  loadRunbook: async () => (await import('./runbook.ts')).LUNA_RUNBOOK,
  cloning: {
    condition: 'both partitions are in the same cloning domain and allow cloning',
    command: 'partition clone -objects HANDLE -slot TARGET (in lunacm)',
  },
};
