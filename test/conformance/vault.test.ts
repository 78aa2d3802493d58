import { vault } from '../../src/adapters/vault/adapter.ts';
import type { Adapter } from '../../src/device/adapter.ts';
import { NOT_FOR_VAULT, openVault } from '../support/vault/vault-devices.ts';
import { conformance } from './shipped-suite.ts';

conformance('vault, simulated', vault as Adapter, () => openVault('simulated'), NOT_FOR_VAULT);
