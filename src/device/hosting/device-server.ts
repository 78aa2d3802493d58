/**
 * The device host's side of the messages. DeviceServer opens one device and carries out the calls that arrive. It does
 * not know about processes.
 */
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { Secret } from '../../primitives/keys/secret.ts';
import type { InventoryQuery, KeyDevice } from '../adapter.ts';
import { methodsOf } from '../kit/device-methods.ts';
import {
  type FromHost,
  fromWire,
  type InventoryBatch,
  type ToHost,
  toFailure,
  toWire,
  wipeArguments,
} from './messages.ts';

/**
 * `secret` asks the engine for the value of a secret setting, for example `pin`. `notice` shows a sentence to the
 * operator.
 */
export type OpenDevice<Setup> = (
  setup: Setup,
  secret: (setting: string) => Promise<Secret>,
  notice: (text: string) => void,
) => Promise<KeyDevice>;

export class DeviceServer<Setup> {
  readonly #open: OpenDevice<Setup>;
  readonly #send: (message: FromHost) => void;
  readonly #ended: () => void;
  readonly #streams = new Map<number, AsyncIterator<readonly KeyRecord[]>>();
  #device: ReturnType<typeof methodsOf> | undefined;
  #callsUnderWay = 0;
  readonly #secretsWanted = new Map<string, (secret: Secret) => void>();

  /** `ended` is called once, after the message `close` has been carried out. */
  constructor(open: OpenDevice<Setup>, send: (message: FromHost) => void, ended: () => void) {
    this.#open = open;
    this.#send = send;
    this.#ended = ended;
  }

  receive(message: ToHost<Setup>): void {
    switch (message.kind) {
      case 'open':
        void this.#start(message.setup);
        return;
      case 'secret':
        this.#secretsWanted.get(message.setting)?.(new Secret(message.value));
        return;
      case 'call':
        void this.#answer(message.id, () => this.#call(message.method, message.args));
        return;
      case 'inventory':
        void this.#answer(message.id, async () => this.#stream(message.id, message.query));
        return;
      case 'next':
        void this.#answer(message.id, () => this.#next(message.stream));
        return;
      case 'stop':
        void this.#stop(message.stream);
        return;
      case 'close':
        void this.#close();
    }
  }

  async #start(setup: Setup): Promise<void> {
    try {
      const notice = (text: string): void => this.#send({ kind: 'notice', text });
      this.#device = methodsOf(await this.#open(setup, (setting) => this.#askForSecret(setting), notice));
      this.#send({ kind: 'opened', methods: Object.keys(this.#device) });
    } catch (error) {
      this.#send({ kind: 'not-opened', failure: toFailure(error) });
    }
  }

  #askForSecret(setting: string): Promise<Secret> {
    return new Promise((resolve) => {
      this.#secretsWanted.set(setting, resolve);
      this.#send({ kind: 'secret-wanted', setting });
    });
  }

  async #answer(id: number, work: () => Promise<unknown>): Promise<void> {
    this.#callsUnderWay += 1;
    try {
      this.#send({ kind: 'answer', id, value: await work() });
    } catch (error) {
      this.#send({ kind: 'failure', id, failure: toFailure(error) });
    } finally {
      this.#callsUnderWay -= 1;
    }
  }

  #opened(): ReturnType<typeof methodsOf> {
    if (this.#device === undefined) throw new Error('a call came before the device was open');
    return this.#device;
  }

  async #call(method: string, wireArguments: readonly unknown[]): Promise<unknown> {
    const call = this.#opened()[method];
    if (call === undefined) throw new Error(`the device has no method ${method}`);
    const args = wireArguments.map(fromWire);
    try {
      return toWire(await call(...args));
    } finally {
      for (const arg of args) wipeArguments(arg);
    }
  }

  #stream(id: number, query: InventoryQuery): number {
    this.#streams.set(id, this.#opened().inventory(query)[Symbol.asyncIterator]());
    return id;
  }

  async #next(stream: number): Promise<InventoryBatch> {
    const result = await this.#streams.get(stream)?.next();
    if (result !== undefined && result.done !== true) return { records: result.value };
    this.#streams.delete(stream);
    return { records: null };
  }

  async #stop(stream: number): Promise<void> {
    const iterator = this.#streams.get(stream);
    this.#streams.delete(stream);
    await iterator?.return?.();
  }

  /**
   * An error here does no harm, because the process ends anyway. A module must not be finalised while one of its
   * functions is running.
   */
  async #close(): Promise<void> {
    try {
      if (this.#callsUnderWay === 0) await this.#device?.close();
    } finally {
      this.#ended();
    }
  }
}

/**
 * Collects the messages of one turn of the event loop and sends them as one array, because sending a message takes
 * longer than handling its content.
 */
export class Outbox<Message> {
  readonly #send: (batch: readonly Message[]) => void;
  #waiting: Message[] = [];

  constructor(send: (batch: readonly Message[]) => void) {
    this.#send = send;
  }

  push(message: Message): void {
    this.#waiting.push(message);
    if (this.#waiting.length === 1) setImmediate(() => this.flush());
  }

  flush(): void {
    const batch = this.#waiting;
    if (batch.length === 0) return;
    this.#waiting = [];
    this.#send(batch);
  }
}
