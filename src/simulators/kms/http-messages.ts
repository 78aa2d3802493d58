/** A request and a response of the simulated AWS KMS, apart from the server that carries them. */

/**
 * An HTTP request as plain data. Both the SDK's in-process handler and the server on the loopback port pass it to the
 * service.
 */
export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  /** Header names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/** A planned fault: the connection ends without an answer. The caller cannot know whether the call was carried out. */
export class DroppedConnection extends Error {
  /** The code of a real socket error, so that clients handle this error in the same way. */
  readonly code = 'ECONNRESET';

  constructor() {
    super('the simulated service dropped the connection');
    this.name = 'DroppedConnection';
  }
}
