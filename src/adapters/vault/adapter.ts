/** The adapter `vault`: the transit engine of HashiCorp Vault and OpenBao, as a source and as a target. */

import { type DefinedAdapter, defineAdapter, type StoreDriver } from '../../adapter.ts';
import { CHAIN_ACTIONS } from './chain-actions.ts';
import { dataKeys } from './data-keys.ts';
import { httpsDriver } from './https.ts';
import { SETTING_ACTIONS } from './later-settings.ts';
import { generator, storeCertificate } from './successors.ts';
import { source, target } from './transfer.ts';
import type { Transit } from './transit.ts';
import { VERSION_ACTIONS } from './versions.ts';

export const vaultWith = (drivers: Readonly<Record<string, StoreDriver<Transit>>>): DefinedAdapter =>
  defineAdapter({
    name: 'vault',
    summary: 'The transit engine of HashiCorp Vault or OpenBao',
    conventions: {
      ciphertextFormat: 'vault',
      rsaPaddings: ['rsa-pkcs1', 'rsa-oaep-sha256'],
      hasLaterSettings: true,
      certificates: 'one-chain',
    },
    drivers,
    dataKeys,
    source,
    target,
    generator,
    actions: [...VERSION_ACTIONS, ...SETTING_ACTIONS, ...CHAIN_ACTIONS, storeCertificate],
  });

export const vault: DefinedAdapter = vaultWith({ https: httpsDriver });
