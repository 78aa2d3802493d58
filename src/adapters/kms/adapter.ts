/**
 * The adapter for AWS KMS. It imports material from outside (origin EXTERNAL), and lets KMS generate successors (origin
 * AWS_KMS). The SDK is loaded when a device is opened.
 */
import type { Adapter } from '../../device/adapter.ts';
import { KMS_ACTION_SPECS } from './actions/actions.ts';
import { AWS_SETTINGS } from './settings.ts';

export const kms: Adapter = {
  name: 'kms',
  summary: 'AWS KMS, imported key material and successors (AWS SDK)',
  provides: ['key-holder', 'key-store', 'key-generator', 'kek-holder'],
  conventions: {
    hasAliases: true,
    hasFixedPurpose: true,
    mayLoseImports: true,
    ciphertextFormat: 'kms',
    // https://docs.aws.amazon.com/kms/latest/APIReference/API_Decrypt.html
    rsaPaddings: ['rsa-oaep-sha1', 'rsa-oaep-sha256'],
    certificates: 'none',
  },
  drivers: {
    aws: {
      settings: AWS_SETTINGS,
      open: async (settings, context) => (await import('./open-device.ts')).openAwsDevice(settings, context),
    },
  },
  actions: KMS_ACTION_SPECS,
};
