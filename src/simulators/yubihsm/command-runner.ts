/**
 * Runs a command that arrived in a session: checks that it exists and is allowed, executes it, and stores its changes
 * together with its log entry.
 */
import { ByteReader } from '../../adapters/yubihsm/wire/bytes.ts';
import {
  COMMAND,
  encodeErrorFrame,
  encodeFrame,
  type FirmwareVersion,
  type Frame,
  messageLimit,
  replyType,
} from '../../adapters/yubihsm/wire/frame.ts';
import type { Auditor } from './audit.ts';
import type { SessionIdentity } from './command-context.ts';
import { CommandContext, errorByteOf, refuse } from './command-context.ts';
import { COMMANDS } from './commands/all-commands.ts';
import type { DeviceState } from './device-state.ts';
import { factoryReset } from './factory-reset.ts';
import { hasCommand } from './firmware.ts';

/** The outer header, the session id and the MAC. The encrypted part has at least one byte of padding. */
const OUTER_BYTES = 3 + 1 + 8;
const INNER_HEADER_BYTES = 3;
const BLOCK = 16;

export interface RunnerParts {
  readonly state: DeviceState;
  readonly firmware: FirmwareVersion;
  readonly auditor: Auditor;
  /** Handles the commands that also work outside a session: device info and device public key. */
  readonly general: (frame: Frame) => Uint8Array | undefined;
}

export class CommandRunner {
  readonly #parts: RunnerParts;

  constructor(parts: RunnerParts) {
    this.#parts = parts;
  }

  /** Returns the complete inner reply. Throws only because of bugs in the simulator. */
  async run(frame: Frame, session: SessionIdentity): Promise<Uint8Array> {
    const { state, firmware } = this.#parts;
    const context = new CommandContext(state, firmware, session);
    try {
      const payload = await this.#perform(frame, context);
      this.#requireRoom(payload);
      this.#commit(frame, context, replyType(frame.type));
      return encodeFrame(replyType(frame.type), payload);
    } catch (error) {
      const byte = errorByteOf(error);
      if (byte === null) throw error;
      context.changes.length = 0;
      this.#commit(frame, context, byte);
      return encodeErrorFrame(byte);
    }
  }

  async #perform(frame: Frame, context: CommandContext): Promise<Uint8Array> {
    const { firmware, auditor, general } = this.#parts;
    if (!hasCommand(firmware, frame.type)) refuse('invalid-command');
    const generalReply = general(frame);
    if (generalReply !== undefined) return generalReply;
    const handler = COMMANDS.get(frame.type);
    if (handler === undefined) return refuse('invalid-command');
    if (auditor.isBlocked(frame.type)) refuse('log-full');
    if (handler.capability !== undefined) context.requireOnSession(handler.capability);
    const payload = await handler.run(new ByteReader(frame.payload), context);
    if (frame.type === COMMAND['reset-device']) context.changes.push(...factoryReset());
    return payload;
  }

  #commit(frame: Frame, context: CommandContext, result: number): void {
    const { state, auditor } = this.#parts;
    const isReset = context.changes.some(({ kind }) => kind === 'reset');
    const fields = {
      command: frame.type,
      length: frame.payload.length,
      sessionKey: context.session.keyId,
      targetKey: context.targetKey,
      secondKey: context.secondKey,
      result,
    };
    // A reset deletes the log and writes its own first entries.
    const entry = isReset ? [] : auditor.entryFor(fields, context.changes);
    state.commit([...context.changes, ...entry]);
  }

  /** Refuses an answer that is too long for a message, before any change is stored. */
  #requireRoom(payload: Uint8Array): void {
    const inner = INNER_HEADER_BYTES + payload.length;
    const sealed = OUTER_BYTES + (Math.floor(inner / BLOCK) + 1) * BLOCK;
    if (sealed > messageLimit(this.#parts.firmware)) refuse('invalid-data');
  }
}
