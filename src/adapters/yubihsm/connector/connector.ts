/**
 * The interface of a YubiHSM connector. A connector sends one message and returns one reply, like `POST /connector/api`
 * of Yubico's connector. It does not interpret the bytes. The simulated device implements this interface inside the
 * process.
 */
import type { ErrorCode } from '../../../primitives/errors/codes.ts';

export interface ConnectorStatus {
  /** `OK`, or another word if the connector runs but cannot use a device. */
  readonly status: string;
  /** null: the connector is not bound to one device (`*`). */
  readonly serial: string | null;
  readonly version: string;
}

export interface SendOptions {
  /** 16 hex digits that identify the session in the log of a connector. Yubico's own connector ignores them. */
  readonly sessionTag?: string;
  /** The longest time that the reply may take. Absent: the connector's own limit. */
  readonly timeoutMs?: number;
}

/** Every method rejects with ConnectorFailure and nothing else. */
export interface Connector {
  status(): Promise<ConnectorStatus>;
  /**
   * Returns the bytes of the reply. If the device may have received the message, it is not sent again, unless its own
   * protection prevents a second effect.
   */
  send(message: Uint8Array, options?: SendOptions): Promise<Uint8Array>;
  close(): Promise<void>;
}

export interface FailureDetails {
  readonly code: ErrorCode;
  /** True if the device may have received the message. */
  readonly wasSent: boolean;
  readonly hint?: string;
  readonly cause?: unknown;
}

/** There was no valid reply. The message says why, in words that follow the name of the device. */
export class ConnectorFailure extends Error {
  override readonly name = 'ConnectorFailure';
  readonly code: ErrorCode;
  readonly wasSent: boolean;
  readonly hint: string | undefined;

  constructor(message: string, details: FailureDetails) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = details.code;
    this.wasSent = details.wasSent;
    this.hint = details.hint;
  }
}

/** Parses the `key=value` lines of `GET /connector/status`. Returns null if the text has another format. */
export function parseConnectorStatus(text: string): ConnectorStatus | null {
  const fields = new Map<string, string>();
  for (const line of text.split('\n')) {
    const [, name, value] = /^([a-z]+)=(.*?)\r?$/.exec(line) ?? [];
    if (name !== undefined && value !== undefined) fields.set(name, value);
  }
  const status = fields.get('status');
  if (status === undefined) return null;
  const serial = fields.get('serial');
  return {
    status,
    serial: serial === undefined || serial === '*' ? null : serial,
    version: fields.get('version') ?? '',
  };
}
