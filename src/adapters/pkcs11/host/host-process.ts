/**
 * The engine's side of one device host. HostProcess starts the process, sends calls to it, and turns its end into
 * errors. A call without an answer is rejected after the process has been killed, so that the call can no longer reach
 * the device. Measured time per call (Node 20, two cores, a fake device that answers at once): 90 µs one after the
 * other, 17 µs for 8 at a time, 8 µs for 64 at a time.
 */

import type { ChildProcess } from 'node:child_process';
import type { Duplex } from 'node:stream';
import type { CryptRequest, CryptResult } from '../../../device/adapter.ts';
import { Outbox } from '../../../device/hosting/device-server.ts';
import type { DeviceHost } from '../../../device/hosting/hosted-device.ts';
import { LastLines } from '../../../device/hosting/last-lines.ts';
import { type FromHost, fromFailure, type HostRequest, type ToHost } from '../../../device/hosting/messages.ts';
import { type CallOutcome, KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';
import { trace } from '../../../primitives/storage/trace.ts';
import { DataPipe, hasData } from './data-pipe.ts';
import { forkHost } from './fork-host.ts';
import { LAST_CALL_MS, registerHost, unregisterHost } from './host-register.ts';
import { DATA_DESCRIPTOR, type HostSetup, TRACE_DESCRIPTOR } from './host-setup.ts';

export interface HostProcessOptions {
  readonly setup: HostSetup;
  readonly pin: () => Promise<Secret>;
  /** If a call gets no answer for this long, the process is killed. */
  readonly callTimeoutMs: number;
  /**
   * Time limit for starting the process, loading the module and logging in. The time to enter the PIN does not count.
   */
  readonly openTimeoutMs: number;
  /** The host's program. Tests use their own. */
  readonly program?: URL;
}

interface Pending {
  readonly what: string;
  readonly changes: boolean;
  /** True if the data of the call and of its answer go through the data pipe. */
  readonly isCrypt?: boolean;
  readonly timeoutMs: number;
  /** The call is overdue when performance.now() reaches this value. */
  readonly deadline: number;
  resolve(value: unknown): void;
  reject(error: Error): void;
}

const CLOSE_WAIT_MS = 2_000;
/** Time for a killed process to end. It needs longer only if it is stuck inside the kernel. */
const KILL_WAIT_MS = 5_000;
/** Time after the exit in which the last output of the process may arrive. */
const LAST_WORDS_MS = 50;

export class HostProcess implements DeviceHost {
  readonly #options: HostProcessOptions;
  readonly #child: ChildProcess;
  readonly #outbox: Outbox<ToHost<HostSetup>>;
  readonly #data: DataPipe | undefined;
  readonly #printed = new LastLines();
  readonly #pending = new Map<number, Pending>();
  readonly #gone: Promise<void>;
  /** The names of the device's methods. Empty until the device is open. */
  methods: readonly string[] = [];
  #secret: Secret | undefined;
  #nextId = 1;
  #timer: NodeJS.Timeout | undefined;
  #isOpen = false;
  #isClosing = false;
  #hung: Pending | undefined;
  #loss: string | undefined;
  #opening: { resolve(): void; reject(error: unknown): void } | undefined;

  private constructor(options: HostProcessOptions) {
    this.#options = options;
    this.#child = forkHost(options.setup.sessions, options.program);
    this.#printed.listen(this.#child.stdout);
    this.#printed.listen(this.#child.stderr);
    // A process that could not be started may have no streams.
    const stream = this.#child.stdio?.[DATA_DESCRIPTOR] as Duplex | undefined;
    this.#data = stream && new DataPipe(stream);
    this.#outbox = new Outbox((batch) => this.#send(batch));
    this.#child.on('message', (batch: readonly FromHost[]) => {
      for (const message of batch) this.#receive(message);
    });
    // The channel can break before the `exit` event. A process without a channel is useless.
    this.#child.on('disconnect', () => {
      if (!this.#isClosing) this.#child.kill('SIGKILL');
    });
    this.#gone = new Promise((resolve) => {
      this.#child.once('error', (error) => void this.#end(`could not be started: ${error.message}`).then(resolve));
      this.#child.once('exit', (code, signal) => void this.#end(describeExit(code, signal)).then(resolve));
    });
  }

  /** Resolves when the device is open. Rejects with the error of the device, the login or the module. */
  static async start(options: HostProcessOptions): Promise<HostProcess> {
    const host = new HostProcess(options);
    try {
      await host.#open();
      return host;
    } catch (error) {
      host.#child.kill('SIGKILL');
      await host.#gone;
      throw error;
    }
  }

  get loss(): string | undefined {
    return this.#loss;
  }

  /** A killed process that is stuck in the kernel is lost, but has not ended. */
  get isGone(): boolean {
    return this.#child.pid === undefined || this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  request(request: HostRequest, what: string, changes: boolean): Promise<unknown> {
    if (this.#loss !== undefined) return Promise.reject(this.lostError(what, 'not-applied'));
    const id = this.#nextId++;
    const timeoutMs = this.#options.callTimeoutMs;
    const deadline = performance.now() + timeoutMs;
    return new Promise((resolve, reject) => {
      const isCrypt = request.kind === 'call' && hasData(request.method);
      this.#pending.set(id, { what, changes, isCrypt, timeoutMs, deadline, resolve, reject });
      if (isCrypt) {
        const { data, ...rest } = request.args[0] as CryptRequest;
        this.#data?.send(data);
        this.#outbox.push({ ...request, args: [rest], id });
      } else this.#outbox.push({ ...request, id });
      this.#timer ??= setTimeout(() => this.#checkTimes(), this.#options.callTimeoutMs);
    });
  }

  notify(message: ToHost<never>): void {
    if (this.#loss === undefined) this.#outbox.push(message);
  }

  /**
   * Asks the device to log out and the process to end. The process is killed after two seconds, or after ten if a call
   * is running, because some modules leave half an object behind when they are interrupted. Never rejects.
   */
  async close(): Promise<void> {
    if (this.#loss === undefined && !this.#isClosing) {
      this.#isClosing = true;
      this.#outbox.push({ kind: 'close' });
      const patienceMs = this.#pending.size === 0 ? CLOSE_WAIT_MS : LAST_CALL_MS;
      const timer = setTimeout(() => this.#child.kill('SIGKILL'), patienceMs);
      await this.#gone;
      clearTimeout(timer);
    }
    await this.#gone;
  }

  async #open(): Promise<void> {
    const opened = new Promise<void>((resolve, reject) => {
      this.#opening = { resolve, reject };
    });
    if (this.#child.pid !== undefined) registerHost(this.#options.setup.home, this.#child.pid);
    this.#outbox.push({
      kind: 'open',
      setup: { ...this.#options.setup, isTraced: this.#child.stdio.length > TRACE_DESCRIPTOR },
    });
    this.#startOpenTimer();
    await opened;
    this.#isOpen = true;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #startOpenTimer(): void {
    clearTimeout(this.#timer);
    const overdue: Pending = {
      what: 'opening',
      changes: false,
      timeoutMs: this.#options.openTimeoutMs,
      deadline: 0,
      resolve: () => undefined,
      reject: () => undefined,
    };
    this.#timer = setTimeout(() => this.#kill(overdue), this.#options.openTimeoutMs);
  }

  #receive(message: FromHost): void {
    switch (message.kind) {
      case 'secret-wanted':
        void this.#giveSecret();
        return;
      case 'opened':
        this.methods = message.methods;
        this.#opening?.resolve();
        return;
      case 'not-opened':
        this.#opening?.reject(fromFailure(message.failure));
        return;
      case 'answer':
        if (this.#pending.get(message.id)?.isCrypt !== true) this.#take(message.id)?.resolve(message.value);
        // The call stays pending until its data is complete, so the time limit and the end of the process still apply.
        else
          this.#data?.receive((data) => this.#take(message.id)?.resolve({ ...(message.value as CryptResult), data }));
        return;
      case 'failure':
        this.#take(message.id)?.reject(fromFailure(message.failure));
    }
  }

  async #giveSecret(): Promise<void> {
    // Somebody may be typing the PIN, so no time limit applies. A host that is open asks again after a lost connection.
    // The PIN is known then, and the time limits of the waiting calls stay.
    if (!this.#isOpen) clearTimeout(this.#timer);
    try {
      this.#secret = await this.#options.pin();
    } catch (error) {
      // The error is not sent to the host, because the host would report an interruption by the operator as a bug.
      this.#opening?.reject(error);
      return;
    }
    this.#outbox.push({ kind: 'secret', setting: 'pin', value: this.#secret.reveal() });
    if (!this.#isOpen) this.#startOpenTimer();
  }

  #take(id: number): Pending | undefined {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    return pending;
  }

  /** Calls are stored in the order of their deadlines, so it is enough to check the first one. */
  #checkTimes(): void {
    this.#timer = undefined;
    const [first] = this.#pending.values();
    if (first === undefined) return;
    const left = first.deadline - performance.now();
    if (left <= 0) this.#kill(first);
    else this.#timer = setTimeout(() => this.#checkTimes(), left);
  }

  #kill(hung: Pending): void {
    this.#hung = hung;
    this.#child.kill('SIGKILL');
    this.#timer = setTimeout(() => void this.#end('was killed but has not ended'), KILL_WAIT_MS);
  }

  #send(batch: readonly ToHost<HostSetup>[]): void {
    if (this.#loss !== undefined || !this.#child.connected) return;
    // If the message cannot be sent, the process exits. That ends every pending call.
    this.#child.send(batch as unknown as object[], () => undefined);
  }

  async #end(how: string): Promise<void> {
    if (this.#loss !== undefined) return;
    this.#loss = how;
    clearTimeout(this.#timer);
    await this.#lastWords();
    // The callers free their data when their calls are rejected.
    this.#data?.close();
    const { home, name } = this.#options.setup;
    trace({ device: name, process: this.#hung === undefined ? how : this.#hungFate(this.#hung) });
    // A process that has not ended stays registered, so that no later run opens the device at the same time.
    if (!this.isGone) this.#child.unref();
    else if (this.#child.pid !== undefined) unregisterHost(home, this.#child.pid);
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    this.#opening?.reject(this.lostError('opening', 'not-applied'));
    for (const call of pending) call.reject(this.lostError(call.what, call.changes ? 'unknown' : 'not-applied'));
  }

  #lastWords(): Promise<void> {
    return new Promise((resolve) => {
      this.#child.once('close', resolve);
      setTimeout(resolve, LAST_WORDS_MS);
    });
  }

  /** The error for a call that the lost process did not answer, or that can no longer be sent. */
  lostError(what: string, outcome: CallOutcome): KeyferryError {
    const { name, modulePath } = this.#options.setup;
    const printed = this.#printed.toString(...(this.#secret === undefined ? [] : [this.#secret]));
    const fate = this.#hung === undefined ? (this.#loss ?? '') : this.#hungFate(this.#hung);
    const changed = outcome === 'unknown' ? '; the device may have changed' : '';
    const words = printed === '' ? '' : `. Its last output: ${printed}`;
    return new KeyferryError(
      this.#hung === undefined ? 'device-lost' : 'module-hung',
      `Device ${name}: the process of module ${modulePath} ${fate}, at: ${what}${changed}${words}`,
      { device: name, operation: what, outcome },
    );
  }

  #hungFate(hung: Pending): string {
    const ended = this.#child.signalCode === null ? 'could not be ended' : 'was ended';
    return `gave no answer to "${hung.what}" for ${hung.timeoutMs / 1000} s and ${ended}`;
  }
}

function describeExit(code: number | null, signal: NodeJS.Signals | null): string {
  if (signal === 'SIGSEGV' || signal === 'SIGABRT' || signal === 'SIGBUS') return `crashed (${signal})`;
  return signal === null ? `ended by itself (exit code ${code})` : `was ended (${signal})`;
}
