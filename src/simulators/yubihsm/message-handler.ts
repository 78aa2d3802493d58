/**
 * The simulated device as a message handler. It answers one message at a time. Errors in a message or its session are
 * answered in plaintext, outside the session. Refused commands are answered inside the session, encrypted. No input can
 * stop the device.
 */

import { LOG_PLACES, NO_OBJECT } from '../../adapters/yubihsm/commands/audit-log.ts';
import { encodeDeviceInfo } from '../../adapters/yubihsm/commands/device.ts';
import { ChannelError } from '../../adapters/yubihsm/session/secure-channel.ts';
import { WireError } from '../../adapters/yubihsm/wire/bytes.ts';
import {
  COMMAND,
  commandName,
  DEVICE_ERROR,
  decodeFrame,
  encodeErrorFrame,
  encodeFrame,
  type FirmwareVersion,
  type Frame,
  isFirmwareAtLeast,
  messageLimit,
  replyType,
} from '../../adapters/yubihsm/wire/frame.ts';
import { Auditor } from './audit.ts';
import { DeviceRefusal, errorByteOf, refuse } from './command-context.ts';
import { CommandRunner } from './command-runner.ts';
import type { DeviceState } from './device-state.ts';
import { beforeActing, type FaultPlanner } from './faults.ts';
import { algorithmsOf, hasCommand } from './firmware.ts';
import {
  authenticate,
  createSession,
  type DeviceSession,
  devicePublicKey,
  requestedKey,
  SessionTable,
} from './sessions.ts';

/** Twelve characters and a zero byte. Yubico's clients have no room for more. */
const PART_NUMBER = 'KEYFERRY-SIM\0';

export interface DeviceParts {
  readonly state: DeviceState;
  readonly firmware: FirmwareVersion;
  readonly faults: FaultPlanner;
  /** Returns milliseconds. */
  readonly clock: () => number;
  readonly challenge: (() => Uint8Array) | undefined;
}

export class Device {
  readonly #parts: DeviceParts;
  readonly #sessions: SessionTable;
  readonly #auditor: Auditor;
  readonly #runner: CommandRunner;
  #last: Promise<unknown> = Promise.resolve();

  constructor(parts: DeviceParts) {
    const { state, firmware, clock } = parts;
    this.#parts = parts;
    this.#sessions = new SessionTable(clock);
    this.#auditor = new Auditor(state, firmware, clock);
    this.#runner = new CommandRunner({
      state,
      firmware,
      auditor: this.#auditor,
      general: (frame) => this.#general(frame),
    });
  }

  /** Starts the device, which adds a boot entry to the log. */
  boot(): void {
    this.#parts.state.commit(this.#auditor.boot());
  }

  /** Answers a message after all earlier ones. Rejects with DroppedReply if a planned fault says so. */
  exchange(message: Uint8Array): Promise<Uint8Array> {
    const answer = this.#last.then(() => this.#answer(message));
    this.#last = answer.catch(() => undefined);
    return answer;
  }

  /** Resolves when all messages have been answered. */
  async idle(): Promise<void> {
    await this.#last;
  }

  async #answer(message: Uint8Array): Promise<Uint8Array> {
    try {
      if (message.length > messageLimit(this.#parts.firmware)) refuse('wrong-length');
      const frame = decodeFrame(message);
      return frame.type === COMMAND['session-message']
        ? await this.#inSession(message, frame)
        : await this.#outside(message, frame);
    } catch (error) {
      const byte = errorByteOf(error);
      if (byte === null) throw error;
      return encodeErrorFrame(byte);
    }
  }

  async #outside(message: Uint8Array, frame: Frame): Promise<Uint8Array> {
    const fault = this.#parts.faults.next(commandName(frame.type));
    await beforeActing(fault);
    if (fault?.kind === 'outer-error') throw new DeviceRefusal(fault.error ?? DEVICE_ERROR['session-failed']);
    if (fault?.kind === 'busy-sessions' && frame.type === COMMAND['create-session']) refuse('sessions-full');
    if (fault?.kind === 'log-full') refuse('log-full');
    return this.#parts.faults.after(fault, this.#outsideReply(message, frame));
  }

  #outsideReply(message: Uint8Array, frame: Frame): Uint8Array {
    const target = this.#loginKey(frame);
    try {
      const payload = this.#perform(message, frame);
      this.#record(frame, target, replyType(frame.type));
      return encodeFrame(replyType(frame.type), payload);
    } catch (error) {
      const byte = errorByteOf(error);
      if (byte !== null) this.#record(frame, target, byte);
      throw error;
    }
  }

  #perform(message: Uint8Array, frame: Frame): Uint8Array {
    if (this.#auditor.isBlocked(frame.type)) refuse('log-full');
    switch (frame.type) {
      case COMMAND.echo:
        return frame.payload;
      case COMMAND['create-session']:
        return createSession(frame.payload, {
          ...this.#parts,
          sessions: this.#sessions,
        });
      case COMMAND['authenticate-session']:
        authenticate(message, this.#sessions.find(frame.payload[0]), this.#sessions);
        return new Uint8Array(0);
      default:
        return this.#general(frame) ?? refuse('invalid-command');
    }
  }

  /** Commands that work with and without a session. */
  #general(frame: Frame): Uint8Array | undefined {
    const { firmware, state } = this.#parts;
    if (frame.type === COMMAND['get-device-info']) return this.#deviceInfo(frame.payload);
    if (frame.type !== COMMAND['get-device-public-key'] || !hasCommand(firmware, frame.type)) return undefined;
    return frame.payload.length === 0 ? devicePublicKey(state) : refuse('wrong-length');
  }

  #deviceInfo(payload: Uint8Array): Uint8Array {
    const { firmware, state } = this.#parts;
    const [page = 0] = payload;
    if (payload.length > (isFirmwareAtLeast(firmware, 2, 4) ? 1 : 0)) refuse('wrong-length');
    if (page === 1) return Buffer.from(PART_NUMBER, 'latin1');
    if (page !== 0) refuse('invalid-data');
    return encodeDeviceInfo({
      firmware,
      serial: state.identity?.serial ?? 0,
      logTotal: LOG_PLACES,
      logUsed: state.log.length,
      algorithms: algorithmsOf(firmware),
    });
  }

  /**
   * The id of the authentication key that a login uses, for the log. Call it before the login, which may end the
   * session.
   */
  #loginKey(frame: Frame): number {
    if (frame.type === COMMAND['create-session']) return requestedKey(frame.payload) ?? NO_OBJECT;
    if (frame.type !== COMMAND['authenticate-session']) return NO_OBJECT;
    return this.#sessions.peek(frame.payload[0])?.identity.keyId ?? NO_OBJECT;
  }

  #record(frame: Frame, targetKey: number, result: number): void {
    const fields = { command: frame.type, length: frame.payload.length, sessionKey: NO_OBJECT, secondKey: NO_OBJECT };
    this.#parts.state.commit(this.#auditor.entryFor({ ...fields, targetKey, result }, []));
  }

  async #inSession(message: Uint8Array, frame: Frame): Promise<Uint8Array> {
    const session = this.#sessions.find(frame.payload[0]);
    if (session.awaited !== null) refuse('invalid-session');
    const inner = this.#unwrap(message, session);
    const command = innerFrame(inner);
    const fault = this.#parts.faults.next(commandName(command?.type ?? COMMAND.error));
    await beforeActing(fault);
    if (fault?.kind === 'outer-error') {
      this.#sessions.drop(session);
      throw new DeviceRefusal(fault.error ?? DEVICE_ERROR['session-failed']);
    }
    const isFull = fault?.kind === 'log-full';
    const reply =
      command === undefined || isFull
        ? encodeErrorFrame(DEVICE_ERROR[isFull ? 'log-full' : 'wrong-length'])
        : await this.#runner.run(command, session.identity);
    const sealed = session.channel.wrapResponse(reply);
    if (command !== undefined && reply[0] === replyType(command.type)) this.#afterCommand(command.type, session);
    return this.#parts.faults.after(fault, sealed);
  }

  /** Decrypts a message. If its MAC is wrong, the session ends. */
  #unwrap(message: Uint8Array, session: DeviceSession): Uint8Array {
    try {
      return session.channel.unwrapCommand(message);
    } catch (error) {
      if (!(error instanceof ChannelError)) throw error;
      this.#sessions.drop(session);
      return refuse('authentication-failed');
    }
  }

  #afterCommand(command: number, session: DeviceSession): void {
    if (command === COMMAND['close-session']) this.#sessions.drop(session);
    if (command !== COMMAND['reset-device']) return;
    this.#sessions.clear();
    this.#auditor.restart();
  }
}

function innerFrame(inner: Uint8Array): Frame | undefined {
  try {
    return decodeFrame(inner);
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}
