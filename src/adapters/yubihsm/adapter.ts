/**
 * The adapter for the YubiHSM 2. It speaks the device's own protocol through Yubico's connector. The client is loaded
 * when a device is opened.
 */
import type { Adapter } from '../../device/adapter.ts';
import { RSA_PADDINGS } from '../../device/conventions.ts';
import { YUBIHSM_ACTION_SPECS } from './actions/actions.ts';
import { CONNECTOR_SETTINGS } from './settings.ts';

export const yubihsm: Adapter = {
  name: 'yubihsm',
  summary: 'YubiHSM 2 (connector)',
  provides: ['kek-holder', 'key-source', 'key-target', 'key-holder', 'key-store', 'key-generator'],
  conventions: { allowsEqualLabels: true, hasMetaObjects: true, rsaPaddings: RSA_PADDINGS },
  drivers: {
    connector: {
      settings: CONNECTOR_SETTINGS,
      open: async (settings, context) => (await import('./open-device.ts')).openOverHttp(settings, context),
    },
  },
  actions: YUBIHSM_ACTION_SPECS,
};
