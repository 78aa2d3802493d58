/**
 * Connects a DeviceServer to the process that forked this one. The host's program uses it, and so do tests with fake
 * devices. If the parent ends, the running module function may finish, because some modules leave half an object behind
 * when they are interrupted. No other function starts, and then this process ends. A resumed run waits for that before
 * it looks at the device (host-register.ts).
 */
import { Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import type { CryptRequest, CryptResult } from '../../../device/adapter.ts';
import { DeviceServer, type OpenDevice, Outbox } from '../../../device/hosting/device-server.ts';
import type { FromHost, ToHost } from '../../../device/hosting/messages.ts';
import { discardBytes } from '../../../device/kit/bulk-bytes.ts';
import { DataPipe, hasData } from './data-pipe.ts';
import { LAST_CALL_MS } from './host-register.ts';
import { DATA_DESCRIPTOR, type HostSetup } from './host-setup.ts';

/**
 * A module that blocks the main thread also blocks the event `disconnect`, so another thread checks whether the parent
 * is still running.
 */
const WATCH = `
  const { workerData } = require('node:worker_threads');
  const watch = setInterval(() => {
    if (process.ppid === workerData.parent) return;
    clearInterval(watch);
    setTimeout(() => process.kill(process.pid, 'SIGKILL'), workerData.lastCallMs);
  }, 50);
`;

const IGNORED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;

/** The parent's process id is the first argument of the host's program. */
const PARENT = Number(process.argv[2]);

export const hasParent = (): boolean => process.ppid === PARENT;

/**
 * `endCalls` prevents new module functions from starting, and resolves when the running ones have returned. If the
 * parent has ended, the process is killed after `lastCallMs`.
 */
export function serveParent(
  open: OpenDevice<HostSetup>,
  endCalls = async (): Promise<void> => {},
  lastCallMs = LAST_CALL_MS,
): void {
  for (const signal of IGNORED_SIGNALS) process.on(signal, () => undefined);
  new Worker(WATCH, { eval: true, execArgv: [], workerData: { parent: PARENT, lastCallMs } }).unref();
  const end = (): void => void endCalls().finally(() => process.kill(process.pid, 'SIGKILL'));
  process.on('disconnect', end);

  const outbox = new Outbox<FromHost>((batch) => {
    process.send?.(batch, undefined, undefined, (error) => {
      if (error !== null) end();
    });
  });
  const pipe = new DataPipe(new Socket({ fd: DATA_DESCRIPTOR }));
  /** Maps the ids of the running calls that have data to that data. */
  const inputs = new Map<number, Uint8Array>();
  const send = (message: FromHost): void => {
    if (!('id' in message) || !inputs.has(message.id)) {
      outbox.push(message);
      return;
    }
    if (message.kind === 'answer') {
      const { iv, data, ...rest } = message.value as CryptResult;
      // The IV can be a part of the same buffer as the data.
      outbox.push({ ...message, value: { ...rest, iv: Uint8Array.from(iv) } });
      pipe.send(data, () => discardBytes(data));
    } else outbox.push(message);
    discardBytes(inputs.get(message.id) as Uint8Array);
    inputs.delete(message.id);
  };
  const server = new DeviceServer(open, send, () => void endCalls().finally(() => process.exit(0)));
  process.on('message', (batch: readonly ToHost<HostSetup>[]) => {
    for (const message of batch) {
      if (message.kind !== 'call' || !hasData(message.method)) server.receive(message);
      else
        pipe.receive((data) => {
          inputs.set(message.id, data);
          server.receive({ ...message, args: [{ ...(message.args[0] as CryptRequest), data }] });
        });
    }
  });
}
