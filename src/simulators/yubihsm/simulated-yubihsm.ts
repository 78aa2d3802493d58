/**
 * A simulated YubiHSM 2. It takes and returns the same bytes as a device behind Yubico's connector, so every client
 * works with it. src/simulators/README.md lists what is not simulated.
 *
 * Where Yubico's documentation is silent, these answers are our own choice. A wrong cryptogram, a wrong MAC or a
 * replayed message gets "authentication failed", and ends the session. A wrapped object or an AEAD that cannot be
 * decrypted gets "invalid data". An imported key can be attested. A session can be closed while the audit log is full.
 * If a request has several errors, a real device may report a different one of them than this simulator does.
 */
import { randomInt } from 'node:crypto';
import {
  type Connector,
  ConnectorFailure,
  type ConnectorStatus,
  parseConnectorStatus,
} from '../../adapters/yubihsm/connector/connector.ts';
import { makeIdentity } from './attestation.ts';
import { DeviceState } from './device-state.ts';
import { factoryReset } from './factory-reset.ts';
import { DroppedReply, FaultPlanner, type YubiHsmFaultPlan } from './faults.ts';
import { type FirmwareLevel, firmwareOf } from './firmware.ts';
import { Device } from './message-handler.ts';

export interface SimulatedYubiHsmOptions {
  /** The folder for the state. It contains keys in plaintext. Null: the state is kept in memory only. */
  readonly stateDir: string | null;
  /** Serial number of a new device. Absent: a random number. */
  readonly serial?: number;
  /** Default: 2.4. */
  readonly firmware?: FirmwareLevel;
  readonly faults?: YubiHsmFaultPlan;
  /** Returns milliseconds, for expiring sessions and the ticks of the log. Default: the monotonic clock. */
  readonly clock?: () => number;
  /** Returns the 8 bytes of the device's challenge. Random, except in tests with recorded messages. */
  readonly challenge?: () => Uint8Array;
}

export interface SimulatedYubiHsm {
  /** Answers one message. Rejects with DroppedReply if a planned fault loses the message or its reply. */
  exchange(message: Uint8Array): Promise<Uint8Array>;
  /** The body of `GET /connector/status`. */
  status(address: string, port: number): string;
  /** Eight digits, as Yubico prints them. */
  readonly serial: string;
  /** DER of the simulator's root certificate, which issued the certificate of the device's attestation key. */
  readonly attestationRoot: Uint8Array;
  /** Waits until all messages are answered, then releases the state folder. */
  close(): Promise<void>;
}

const FIRST_SERIAL = 90_000_000;
const LAST_SERIAL = 99_999_999;
const CONNECTOR_VERSION = '3.0.7';

/**
 * Rejects with KeyferryError `device-busy` if another process uses the state folder, or `simulator-state` if the state
 * is damaged.
 */
export async function openSimulatedYubiHsm(options: SimulatedYubiHsmOptions): Promise<SimulatedYubiHsm> {
  const state = new DeviceState(options.stateDir);
  try {
    return start(state, options);
  } catch (error) {
    state.close();
    throw error;
  }
}

function start(state: DeviceState, options: SimulatedYubiHsmOptions): SimulatedYubiHsm {
  const firmware = firmwareOf(options.firmware ?? '2.4');
  const device = new Device({
    state,
    firmware,
    faults: new FaultPlanner(options.faults),
    clock: options.clock ?? (() => performance.now()),
    challenge: options.challenge,
  });
  const storedIdentity = state.identity;
  const identity = storedIdentity ?? makeIdentity(options.serial ?? randomInt(FIRST_SERIAL, LAST_SERIAL + 1), firmware);
  if (storedIdentity === undefined) state.commit([{ kind: 'identity', identity }, ...factoryReset()]);
  else device.boot();
  const serial = String(identity.serial).padStart(8, '0');
  return {
    serial,
    attestationRoot: identity.attestationRoot,
    exchange: (message) => device.exchange(message),
    status: (address, port) =>
      [
        ...['status=OK', `serial=${serial}`, `version=${CONNECTOR_VERSION}`],
        ...[`pid=${process.pid}`, `address=${address}`, `port=${port}`, ''],
      ].join('\n'),
    close: async () => {
      await device.idle();
      state.close();
    },
  };
}

/** Connects to a simulated device in this process without a socket. */
export class SimulatedConnector implements Connector {
  readonly #device: SimulatedYubiHsm;

  constructor(device: SimulatedYubiHsm) {
    this.#device = device;
  }

  async status(): Promise<ConnectorStatus> {
    const status = parseConnectorStatus(this.#device.status('127.0.0.1', 0));
    if (status === null) throw new Error('the simulated connector has no status');
    return status;
  }

  async send(message: Uint8Array): Promise<Uint8Array> {
    try {
      return await this.#device.exchange(message);
    } catch (cause) {
      if (!(cause instanceof DroppedReply)) throw cause;
      throw new ConnectorFailure('the connection to the connector broke off', {
        code: 'device-lost',
        wasSent: true,
        cause,
      });
    }
  }

  close(): Promise<void> {
    return this.#device.close();
  }
}
