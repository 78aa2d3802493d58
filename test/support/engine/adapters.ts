/** Loads all adapters, and opens single devices, for tests that do not depend on a certain adapter. */
import type { DeviceSettings, KeyDevice, OpenContext } from '../../../src/device/adapter.ts';
import { driverOf, loadAdapters } from '../../../src/operations/project/registry.ts';

export const ADAPTERS = await loadAdapters();

export const openDevice = async (settings: DeviceSettings, context: OpenContext): Promise<KeyDevice> =>
  (await driverOf(settings)).open(settings, context);
