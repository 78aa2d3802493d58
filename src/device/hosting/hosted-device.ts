/**
 * A device that another process serves: a device host. If that process is lost, all running calls are rejected. The
 * next call that only reads starts a new process. Calls that change the device are refused until then.
 */
import { type CallOutcome, KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import type { ActionCall, ActionResult, DeviceDescription, InventoryQuery, KeyDevice } from '../adapter.ts';
import { deviceOver } from '../kit/device-methods.ts';
import { CHECK_REWRAP, FIND_KEY } from '../kit/kek-contract.ts';
import { fromWire, type HostRequest, type InventoryBatch, type ToHost, toWire } from './messages.ts';

/** The engine's side of one process that serves an open device. */
export interface DeviceHost {
  /** The names of the device's methods. */
  readonly methods: readonly string[];
  /** Says how the process ended. undefined while it is running. */
  readonly loss: string | undefined;
  /** False while the process may still change the device. */
  readonly isGone: boolean;
  /**
   * `what` names the call in errors. `changes` is true if the call may change the device. If no answer comes, the
   * outcome is then `unknown`.
   */
  request(request: HostRequest, what: string, changes: boolean): Promise<unknown>;
  notify(message: ToHost<never>): void;
  /** Never rejects. */
  close(): Promise<void>;
  /** The error for a call that the lost process did not answer, or that can no longer be sent. */
  lostError(what: string, outcome: CallOutcome): KeyferryError;
}

export interface HostedDeviceOptions {
  readonly name: string;
  /** Actions that change nothing on the device, so a lost call needs no reconciliation. */
  readonly readActions: readonly string[];
  /** Starts a process and opens the device in it. `isFirst` is false after a lost connection. */
  start(isFirst: boolean): Promise<DeviceHost>;
}

const LOOKUPS: ReadonlySet<string> = new Set([FIND_KEY.name, CHECK_REWRAP.name]);

export class HostedDevice {
  readonly #options: HostedDeviceOptions;
  readonly #readActions: ReadonlySet<string>;
  readonly #lookups = new Map<string, Promise<unknown>>();
  #host: DeviceHost | undefined;
  #reopening: Promise<DeviceHost> | undefined;
  #serial: string | undefined;
  /** True if the current process may have changed the device. */
  #hasWritten = false;
  #isClosed = false;

  constructor(options: HostedDeviceOptions) {
    this.#options = options;
    this.#readActions = new Set(options.readActions);
  }

  /** Passes all methods on to the device in the host. Those below also have to know about its process. */
  async open(): Promise<KeyDevice> {
    this.#host = await this.#options.start(true);
    const hosted = deviceOver(this.#host.methods, (method, args) => this.#read(method, args));
    return {
      ...hosted,
      describe: async () => {
        const description = await hosted.describe();
        this.#serial ??= description.serial;
        return description;
      },
      inventory: (query) => this.#inventory(query),
      perform: (call) => this.#perform(call) as Promise<ActionResult>,
      close: () => this.#close(),
    };
  }

  /** True if the process is running. */
  get isLive(): boolean {
    return this.#live() !== undefined;
  }

  /** True if the running process may have changed the device. */
  get hasWritten(): boolean {
    return this.#hasWritten && this.isLive;
  }

  /** Ends the process if it has changed the device, so that the next call runs in a new one. */
  async endWriter(): Promise<void> {
    if (this.#hasWritten) await this.#host?.close();
  }

  async *#inventory(query: InventoryQuery): AsyncIterable<readonly KeyRecord[]> {
    const host = await this.#forReading();
    const stream = (await host.request({ kind: 'inventory', query }, 'inventory', false)) as number;
    let isDone = false;
    try {
      for (;;) {
        const { records } = (await host.request({ kind: 'next', stream }, 'inventory', false)) as InventoryBatch;
        if (records === null) {
          isDone = true;
          return;
        }
        yield records;
      }
    } finally {
      if (!isDone) host.notify({ kind: 'stop', stream });
    }
  }

  async #perform(call: ActionCall): Promise<unknown> {
    if (LOOKUPS.has(call.action) && this.#readActions.has(call.action)) return await this.#lookUp(call);
    if (this.#readActions.has(call.action)) return await this.#read('perform', [call], call.action);
    const host = this.#host;
    if (host === undefined || this.#isClosed) throw this.#closedError();
    this.#hasWritten = true;
    const answer = host.request({ kind: 'call', method: 'perform', args: [toWire(call)] }, call.action, true);
    // A lookup that began before the end of this change may have missed it.
    return fromWire(await answer.finally(() => this.#lookups.clear()));
  }

  /** Equal lookups that run at the same time share one message, because thousands of files have the same few keys. */
  #lookUp(call: ActionCall): Promise<unknown> {
    const question = JSON.stringify([call.action, call.args]);
    const running = this.#lookups.get(question);
    if (running !== undefined) return running;
    const answer = this.#read('perform', [call], call.action).finally(() => this.#lookups.delete(question));
    this.#lookups.set(question, answer);
    return answer;
  }

  async #close(): Promise<void> {
    this.#isClosed = true;
    await this.#reopening?.catch(() => undefined);
    await this.#host?.close();
  }

  async #read(method: string, args: readonly unknown[], what = method): Promise<unknown> {
    // There is no `await` while the host is running, so that calls keep their order.
    const host = this.#live() ?? (await this.#forReading());
    return fromWire(await host.request({ kind: 'call', method, args: args.map(toWire) }, what, false));
  }

  #live(): DeviceHost | undefined {
    return this.#isClosed || this.#host?.loss !== undefined ? undefined : this.#host;
  }

  async #forReading(): Promise<DeviceHost> {
    const live = this.#live();
    if (live !== undefined) return live;
    if (this.#isClosed) throw this.#closedError();
    this.#reopening ??= this.#reopen().finally(() => {
      this.#reopening = undefined;
    });
    return this.#reopening;
  }

  async #reopen(): Promise<DeviceHost> {
    // No new process is started while the old one cannot be ended, because the old one may still change the device.
    if (this.#host?.isGone === false) throw this.#host.lostError('opening', 'not-applied');
    const host = await this.#options.start(false);
    const request = { kind: 'call', method: 'describe', args: [] } as const;
    const { serial } = (await host.request(request, 'describe', false)) as DeviceDescription;
    if (this.#serial !== undefined && serial !== this.#serial) {
      await host.close();
      const message = `Device ${this.#options.name}: the device with serial ${serial} answers now, not ${this.#serial} as before the connection was lost`;
      throw new KeyferryError('device-lost', message, { device: this.#options.name });
    }
    this.#host = host;
    this.#hasWritten = false;
    return host;
  }

  #closedError(): KeyferryError {
    const { name } = this.#options;
    return new KeyferryError('device-lost', `Device ${name} was closed`, { device: name, outcome: 'not-applied' });
  }
}
