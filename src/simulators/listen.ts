/** Opens the port of a simulated service. Only this computer can reach it. */
import type { AddressInfo, Server } from 'node:net';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';

export const LOOPBACK = '127.0.0.1';

export interface ListeningServer {
  /** For example `http://127.0.0.1:8080`. */
  readonly url: string;
  /** Also closes open connections, but not the simulated device or service. */
  close(): Promise<void>;
}

/** Returns the port. With 0, the system chooses a free port. */
export function listen(server: Server, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const why = cause.code === 'EADDRINUSE' ? 'it is in use' : (cause.code ?? 'unknown reason');
      const hint = 'Choose another with --port, or leave it out to get a free one.';
      reject(new KeyferryError('usage', `Port ${port} cannot be listened on: ${why}.`, { cause, hint }));
    });
    server.listen(port, LOOPBACK, () => resolve((server.address() as AddressInfo).port));
  });
}
