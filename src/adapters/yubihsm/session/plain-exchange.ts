/**
 * Commands outside a session, such as device info. Nothing protects their replies. Treat them as hints until the
 * session that follows has confirmed them.
 */
import { lengthOf, traced } from '../../../primitives/storage/trace.ts';
import type { Command } from '../commands/command.ts';
import { type Connector, ConnectorFailure, type SendOptions } from '../connector/connector.ts';
import { WireError } from '../wire/bytes.ts';
import { COMMAND, decodeFrame, deviceErrorName, encodeFrame, errorOf, type Frame, replyType } from '../wire/frame.ts';
import {
  type CallContext,
  contextOf,
  encodingError,
  invalidReplyError,
  noReplyError,
  plainRefusal,
} from './command-errors.ts';
import { tracedCommand } from './traced-command.ts';

export interface Peer {
  readonly connector: Connector;
  /** Name of the device in the devices file. */
  readonly device: string;
}

export const callPlain = <Request, Reply>(
  peer: Peer,
  command: Command<Request, Reply>,
  request: Request,
): Promise<Reply> => tracedCommand(peer.device, command, request, () => exchangePlain(peer, command, request));

async function exchangePlain<Request, Reply>(
  peer: Peer,
  command: Command<Request, Reply>,
  request: Request,
): Promise<Reply> {
  const context = contextOf(peer.device, command);
  const frame = await exchangeFrame(peer, encodePlain(command, request, context), context);
  try {
    const error = errorOf(frame);
    if (error !== undefined) throw plainRefusal(context, error);
    if (frame.type !== replyType(command.code)) throw new WireError('it answers another command');
    return command.decode(frame.payload, request);
  } catch (error) {
    if (error instanceof WireError) throw invalidReplyError(context, `the reply is malformed: ${error.message}`, error);
    throw error;
  }
}

export interface ReceivedFrame extends Frame {
  /** The whole message, including its header. */
  readonly bytes: Uint8Array;
}

/** `exchangeFrame` for the two messages of a login, which are no commands with a request and a reply. */
export const exchangeAtLogin: typeof exchangeFrame = (peer, message, context, options) =>
  traced(
    () => exchangeFrame(peer, message, context, options),
    () => ({
      device: peer.device,
      call: context.operation,
      input: { request: lengthOf(message) },
      output: ({ type, payload }) =>
        type === COMMAND.error ? { result: deviceErrorName(payload[0] ?? 0) } : { reply: lengthOf(payload) },
    }),
  );

/** Sends a message and checks the frame of the reply. Rejects with KeyferryError. */
export async function exchangeFrame(
  peer: Peer,
  message: Uint8Array,
  context: CallContext,
  options: SendOptions = {},
): Promise<ReceivedFrame> {
  try {
    const bytes = await peer.connector.send(message, options);
    return { ...decodeFrame(bytes), bytes };
  } catch (error) {
    if (error instanceof ConnectorFailure) throw noReplyError(context, error);
    if (error instanceof WireError) throw invalidReplyError(context, `the reply is malformed: ${error.message}`, error);
    throw error;
  }
}

function encodePlain<Request>(command: Command<Request, unknown>, request: Request, context: CallContext): Uint8Array {
  try {
    return encodeFrame(command.code, command.encode(request));
  } catch (error) {
    if (error instanceof WireError) throw encodingError(context, error);
    throw error;
  }
}
