/**
 * The driver `simulated` of the adapter yubihsm: a YubiHSM 2 in this process. It exchanges the same bytes that Yubico's
 * connector would carry.
 */
import { createHash } from 'node:crypto';
import type { Connector } from '../../adapters/yubihsm/connector/connector.ts';
import { LOGIN_SETTINGS } from '../../adapters/yubihsm/settings.ts';
import type { DeviceSettings, Driver } from '../../device/adapter.ts';
import { readNumber, readText } from '../../device/kit/setting-values.ts';
import { type ObjectShape, optional, withDefault } from '../../primitives/schema/shape.ts';
import { FAULT_SEED } from '../planned-faults.ts';
import { STATE_SETTING } from '../state-file.ts';
import { YUBIHSM_FAULTS_SHAPE, type YubiHsmFault } from './faults.ts';
import { FIRMWARE_LEVELS } from './firmware.ts';
import { YUBIHSM_TWIN } from './twin.ts';

const SETTINGS: ObjectShape = {
  kind: 'object',
  fields: {
    state: STATE_SETTING,
    firmware: withDefault({ kind: 'enum', values: FIRMWARE_LEVELS, description: 'the firmware level' }, '2.4'),
    serial: optional({
      kind: 'integer',
      minimum: 1,
      maximum: 4_294_967_295,
      description: 'the serial number of a new simulated device',
    }),
    ...LOGIN_SETTINGS,
    password: optional({
      kind: 'opaque',
      type: 'secret',
      description: 'the password of the authentication key. By default, keyferry uses the factory password',
    }),
    faults: optional(YUBIHSM_FAULTS_SHAPE),
    'fault-seed': FAULT_SEED,
  },
};

export const simulatedYubiHsm: Driver = {
  settings: SETTINGS,
  twin: YUBIHSM_TWIN,
  async open(settings, context) {
    const { openYubiHsmDevice } = await import('../../adapters/yubihsm/open-device.ts');
    return await openYubiHsmDevice(await openConnector(settings), settings, context);
  },
};

const FIRST_SERIAL = 90_000_000;
const SERIALS = 10_000_000;

/**
 * Derived from the name. A device without stored state therefore has the same serial number when a process opens it
 * again.
 */
const serialOf = (name: string): number =>
  FIRST_SERIAL + (createHash('sha256').update(name).digest().readUInt32BE(0) % SERIALS);

async function openConnector({ name, values }: DeviceSettings): Promise<Connector> {
  const { openSimulatedYubiHsm } = await import('./simulated-yubihsm.ts');
  const stateDir = readText(values, 'state') ?? null;
  const firmware = FIRMWARE_LEVELS.find((level) => level === values.firmware);
  const serial = readNumber(values, 'serial') ?? (stateDir === null ? serialOf(name) : undefined);
  const seed = readNumber(values, 'fault-seed');
  const faults = Array.isArray(values.faults) ? (values.faults as readonly YubiHsmFault[]) : [];
  const device = await openSimulatedYubiHsm({
    stateDir,
    firmware,
    serial,
    faults: { faults, seed },
  });
  const { SimulatedConnector } = await import('./simulated-yubihsm.ts');
  return new SimulatedConnector(device);
}
