/**
 * One authenticated session. It sends one command after the other and waits for each reply. If the device refuses a
 * command inside the session, the session continues. Any other failure ends the session: no reply, an unprotected
 * error, a wrong MAC or a malformed reply. Nobody knows then whether the counters of the two sides still agree.
 */
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Command } from '../commands/command.ts';
import { closeSession } from '../commands/device.ts';
import { WireError } from '../wire/bytes.ts';
import {
  commandLimit,
  decodeFrame,
  deviceErrorName,
  encodeFrame,
  errorOf,
  HEADER_BYTES,
  replyType,
} from '../wire/frame.ts';
import {
  type CallContext,
  contextOf,
  deviceRefusal,
  encodingError,
  invalidReplyError,
  sessionLostError,
} from './command-errors.ts';
import { exchangeFrame, type Peer } from './plain-exchange.ts';

import { ChannelError, type SecureChannel } from './secure-channel.ts';
import { tracedCommand } from './traced-command.ts';

/** The part of a session that actions need: one command, one reply. */
export interface CommandCaller {
  /**
   * Rejects with KeyferryError. Either the device has refused the command (`native` is its error), or the call failed.
   * After a failure, the outcome is `unknown` unless the command only reads. Calls run one after the other, in the
   * order in which they were made.
   */
  call<Request, Reply>(command: Command<Request, Reply>, request: Request): Promise<Reply>;
}

export interface SessionStart {
  readonly peer: Peer;
  readonly channel: SecureChannel;
  /** The longest message in bytes that the device accepts. */
  readonly messageLimit: number;
  readonly sessionTag: string;
  /** Returns milliseconds, to measure how long the session has been idle. */
  readonly now: () => number;
}

/** An answer that is proven to come from the device. */
type ReplyOrRefusal<Reply> = { readonly reply: Reply } | { readonly refusal: KeyferryError };

export class Session implements CommandCaller {
  readonly #start: SessionStart;
  #state: 'open' | 'dead' | 'closed' = 'open';
  #lastSentAtMs: number;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(start: SessionStart) {
    this.#start = start;
    this.#lastSentAtMs = start.now();
  }

  /** False after `close`, and after the first reply that could not be trusted. */
  get isOpen(): boolean {
    return this.#state === 'open';
  }

  /** The time of the last command, measured with `now`. The device ends the session about 30 seconds later. */
  get lastSentAtMs(): number {
    return this.#lastSentAtMs;
  }

  call<Request, Reply>(command: Command<Request, Reply>, request: Request): Promise<Reply> {
    const turn = this.#queue.then(() =>
      tracedCommand(this.#start.peer.device, command, request, () => this.#exchange(command, request)),
    );
    this.#queue = turn.catch(() => undefined);
    return turn;
  }

  /**
   * Frees the session on the device if that is still possible. If not, the device frees it after 30 seconds. Never
   * rejects.
   */
  async close(): Promise<void> {
    await this.call(closeSession, undefined).catch(() => undefined);
    if (this.#state === 'open') this.#end('closed');
  }

  async #exchange<Request, Reply>(command: Command<Request, Reply>, request: Request): Promise<Reply> {
    const context = contextOf(this.#start.peer.device, command);
    if (this.#state !== 'open') throw this.#isOver(context);
    const inner = this.#encode(command, request, context);
    const message = this.#start.channel.wrapCommand(inner);
    inner.fill(0);
    const answer = await this.#answer(message, command, request, context);
    if ('refusal' in answer) throw answer.refusal;
    return answer.reply;
  }

  async #answer<Request, Reply>(
    message: Uint8Array,
    command: Command<Request, Reply>,
    request: Request,
    context: CallContext,
  ): Promise<ReplyOrRefusal<Reply>> {
    try {
      const inner = await this.#transfer(message, command, context);
      return this.#read(inner, command, request, context);
    } catch (error) {
      this.#end('dead');
      throw error;
    }
  }

  #encode<Request>(command: Command<Request, unknown>, request: Request, context: CallContext): Uint8Array {
    try {
      const payload = command.encode(request);
      const limit = commandLimit(this.#start.messageLimit);
      if (payload.length > limit) {
        throw new WireError(`it has ${payload.length} bytes, but this device accepts only ${limit} in one command`);
      }
      const inner = encodeFrame(command.code, payload);
      payload.fill(0);
      return inner;
    } catch (error) {
      if (error instanceof WireError) throw encodingError(context, error);
      throw error;
    }
  }

  /** Sends a message and returns the decrypted inner frame of the reply. */
  async #transfer(
    message: Uint8Array,
    command: Pick<Command<never, unknown>, 'timeoutMs'>,
    context: CallContext,
  ): Promise<Uint8Array> {
    const { peer, channel, sessionTag } = this.#start;
    this.#lastSentAtMs = this.#start.now();
    const outer = await exchangeFrame(peer, message, context, {
      sessionTag,
      timeoutMs: command.timeoutMs,
    });
    try {
      const error = errorOf(outer);
      if (error !== undefined) throw sessionLostError(context, deviceErrorName(error));
      return channel.unwrapResponse(outer.bytes);
    } catch (error) {
      if (error instanceof ChannelError || error instanceof WireError) {
        throw invalidReplyError(context, `the reply may not come from the device: ${error.message}`, error);
      }
      throw error;
    }
  }

  #read<Request, Reply>(
    inner: Uint8Array,
    command: Command<Request, Reply>,
    request: Request,
    context: CallContext,
  ): ReplyOrRefusal<Reply> {
    try {
      const frame = decodeFrame(inner);
      const error = errorOf(frame);
      if (error !== undefined) return { refusal: deviceRefusal(error, context) };
      if (frame.type !== replyType(command.code)) throw new WireError('it answers another command');
      return { reply: command.decode(inner.subarray(HEADER_BYTES), request) };
    } catch (error) {
      if (error instanceof WireError)
        throw invalidReplyError(context, `the reply is malformed: ${error.message}`, error);
      throw error;
    } finally {
      inner.fill(0);
    }
  }

  #isOver(context: CallContext): KeyferryError {
    const why = this.#state === 'closed' ? 'the session is closed' : 'the session ended with an earlier command';
    return new KeyferryError(
      'device-busy',
      `${context.device}: could not ${context.operation}: ${why}. Nothing was sent.`,
      {
        device: context.device,
        operation: context.operation,
      },
    );
  }

  #end(state: 'dead' | 'closed'): void {
    this.#state = state;
    this.#start.channel.wipe();
  }
}
