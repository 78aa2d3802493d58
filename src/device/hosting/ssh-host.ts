/**
 * The engine's side of a device host on another host, which ssh starts there. If the connection breaks, the device host
 * there can still have calls of this connection. So the next connection ends it before it opens the device
 * (remote-processes.ts).
 */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { uptime } from 'node:os';
import { type CallOutcome, KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../primitives/keys/secret.ts';
import { programEnvironment } from '../../primitives/storage/program-environment.ts';
import type { ActionCall } from '../adapter.ts';
import { Outbox } from './device-server.ts';
import { ARRIVAL_S } from './end-device-hosts.ts';
import { FrameReader, frame, type Greeting, type RemoteProcess } from './frames.ts';
import type { DeviceHost } from './hosted-device.ts';
import { LastLines } from './last-lines.ts';
import { type Failure, type FromHost, fromFailure, type HostRequest, type ToHost } from './messages.ts';
import { abandonedProcesses, forgetRemoteProcess, markLost, registerRemoteProcess } from './remote-processes.ts';
import type { FromEngine } from './serve-connection.ts';

export interface SshHostOptions {
  /** The name of the device in the devices file. */
  readonly device: string;
  /** The destination of ssh. */
  readonly host: string;
  /** The command line for the login shell on the other host. */
  readonly command: string;
  /** This command shows the operator the same problem. */
  readonly check: string;
  /** The version of this keyferry. */
  readonly version: string;
  readonly home: string;
  readonly setup: object;
  /** Resolves a secret setting. */
  secret(setting: string): Promise<Secret>;
  /** Shows a sentence to the operator. */
  notice(text: string): void;
}

/** The device host there ends these processes before it opens the device. */
export interface Abandoned {
  readonly abandoned: readonly RemoteProcess[];
}

interface Pending {
  readonly what: string;
  readonly changes: boolean;
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

/** Nobody can answer a question of ssh, and a shared connection would end together with another program. */
const SSH_OPTIONS = [
  'BatchMode=yes',
  'StrictHostKeyChecking=yes',
  'ControlMaster=no',
  'ControlPath=none',
  'ServerAliveInterval=5',
  'ServerAliveCountMax=4',
  'ConnectTimeout=15',
  // The operator's configuration may be meant for logins, and then breaks a connection that carries a command.
  // OpenSSH before 8.7 lacks some of these options. The pattern replaces the operator's own, so it must cover all.
  'IgnoreUnknown=*',
  'RemoteCommand=none',
  'SessionType=default',
  'StdinNull=no',
  'ForkAfterAuthentication=no',
  'PermitLocalCommand=no',
  'ExitOnForwardFailure=no',
].flatMap((option) => ['-o', option]);

const BEAT_MS = 5_000;
/** The connection is lost after so many signs of life without an answer. */
const MAX_UNANSWERED = 8;
const CLOSE_WAIT_MS = 2_000;
/** Time after the exit of ssh in which its last output may arrive. */
const LAST_WORDS_MS = 200;
/**
 * How long `close` waits for calls that are still running. Some PKCS#11 modules leave an incomplete object on the
 * device if a call is interrupted.
 */
const LAST_CALL_MS = 10_000;

export class SshHost implements DeviceHost {
  readonly #options: SshHostOptions;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #printed = new LastLines();
  readonly #reader = new FrameReader();
  readonly #pending = new Map<number, Pending>();
  readonly #secrets: Secret[] = [];
  readonly #outbox = new Outbox<ToHost<object>>((batch) => this.#send(batch));
  readonly #ended: Promise<void>;
  readonly #beat: NodeJS.Timeout;
  methods: readonly string[] = [];
  loss: string | undefined;
  greeting: Greeting | undefined;
  /** Add this to a time of this computer, in seconds since its start, for the same time there or an earlier one. */
  #offset = 0;
  #entry: string | undefined;
  #abandoned: readonly string[] = [];
  #unanswered = 0;
  #nextId = 1;
  #opening: { resolve(): void; reject(error: unknown): void } | undefined;

  private constructor(options: SshHostOptions) {
    this.#options = options;
    // `detached` gives ssh a process group of its own, so that Ctrl-C does not end it before the running calls have
    // ended.
    this.#child = spawn('ssh', ['-T', ...SSH_OPTIONS, '--', options.host, options.command], {
      detached: true,
      env: programEnvironment(),
    });
    this.#printed.listen(this.#child.stderr);
    this.#child.stdout.on('data', (chunk: Buffer) => this.#take(chunk));
    this.#child.stdin.on('error', () => undefined);
    this.#beat = setInterval(() => this.#checkLife(), BEAT_MS).unref();
    this.#ended = new Promise((resolve) => {
      const end = (how: string, isClean: boolean): void => {
        this.#lose(how);
        if (this.#entry !== undefined && isClean) forgetRemoteProcess(this.#entry);
        resolve();
      };
      this.#child.once('error', (error) => end(`ssh could not be started: ${error.message}`, false));
      this.#child.once('exit', (code, signal) => {
        const ended = (): void => end(`ssh ended (${signal ?? `exit code ${code}`})`, code === 0);
        // A ProxyCommand can keep the streams open, so `close` may come much later.
        this.#child.once('close', ended);
        setTimeout(ended, LAST_WORDS_MS);
      });
    });
  }

  /**
   * Resolves when the device is open. Rejects with `device-lost` if the host cannot be reached, or with the error of
   * the device there.
   */
  static async start(options: SshHostOptions): Promise<SshHost> {
    const host = new SshHost(options);
    try {
      await new Promise<void>((resolve, reject) => {
        host.#opening = { resolve, reject };
      });
      for (const path of host.#abandoned) forgetRemoteProcess(path);
      return host;
    } catch (error) {
      await host.close();
      throw error;
    }
  }

  /** The next connection ends the process there before it opens the device. */
  get isGone(): boolean {
    return this.loss !== undefined;
  }

  request(request: HostRequest, what: string, changes: boolean): Promise<unknown> {
    if (this.loss !== undefined) return Promise.reject(this.lostError(what, 'not-applied'));
    const id = this.#nextId++;
    return new Promise((resolve, reject) => {
      this.#pending.set(id, { what, changes, resolve, reject });
      this.#outbox.push({ ...this.#withTimeThere(request), id } as ToHost<object>);
    });
  }

  notify(message: ToHost<never>): void {
    if (this.loss === undefined) this.#outbox.push(message);
  }

  async close(): Promise<void> {
    if (this.loss === undefined) {
      const patienceMs = this.#pending.size === 0 ? CLOSE_WAIT_MS : LAST_CALL_MS;
      if (this.greeting !== undefined) this.#outbox.push({ kind: 'close' });
      else this.#lose('was not needed any more');
      const timer = setTimeout(() => this.#lose('did not end'), patienceMs);
      await this.#ended;
      clearTimeout(timer);
    }
    await this.#ended;
  }

  lostError(what: string, outcome: CallOutcome): KeyferryError {
    const { device, host, check } = this.#options;
    const printed = this.#printed.toString(...this.#secrets);
    const changed = outcome === 'unknown' ? '; the device may have changed' : '';
    const words = printed === '' ? '' : `. Its last output: ${printed}`;
    return new KeyferryError(
      'device-lost',
      `Device ${device}: the connection to ${host} broke: ${this.loss}, at: ${what}${changed}${words}`,
      { device, operation: what, outcome, hint: `This command must work without a question: ${check}` },
    );
  }

  #take(chunk: Buffer): void {
    if (this.loss !== undefined) return;
    this.#unanswered = 0;
    try {
      if (this.greeting === undefined) {
        this.greeting = this.#reader.greeting(chunk);
        if (this.greeting !== undefined) void this.#open(this.greeting).catch((error) => this.#opening?.reject(error));
        // An account without a shell says so on stdout.
        else this.#printed.add(chunk.toString());
        return;
      }
      for (const batch of this.#reader.values(chunk) as (readonly FromHost[])[])
        for (const message of batch) this.#receive(message);
    } catch (error) {
      this.#lose(`its output cannot be understood (${(error as Error).message})`);
    }
  }

  async #open({ version, uptime: uptimeThere, process }: Greeting): Promise<void> {
    const { device, host, home, setup, version: ownVersion } = this.#options;
    if (version !== ownVersion)
      throw new KeyferryError(
        'device-lost',
        `Device ${device}: ${host} has keyferry ${version}, and this computer has ${ownVersion}. Nothing was changed`,
        { device, hint: 'Install the same version on both, or name another installation with the setting "command".' },
      );
    // Both numbers may be rounded down, and the greeting took some time. The extra second keeps the result on the
    // earlier side.
    this.#offset = uptimeThere - uptime() - 1;
    const abandoned = abandonedProcesses(home, host, device);
    this.#entry = await registerRemoteProcess(home, { host, device, process });
    if (this.loss !== undefined) markLost(this.#entry);
    this.#abandoned = [...abandoned.keys()];
    this.#outbox.push({ kind: 'open', setup: { ...setup, abandoned: [...abandoned.values()] } satisfies Abandoned });
  }

  #receive(message: FromHost): void {
    switch (message.kind) {
      case 'secret-wanted':
        void this.#giveSecret(message.setting);
        return;
      case 'notice':
        this.#options.notice(message.text);
        return;
      case 'opened':
        this.methods = message.methods;
        this.#opening?.resolve();
        return;
      case 'not-opened':
        this.#opening?.reject(this.#errorThere(message.failure));
        return;
      case 'answer':
        this.#settled(message.id)?.resolve(message.value);
        return;
      case 'failure':
        this.#settled(message.id)?.reject(fromFailure(message.failure));
    }
  }

  /** The error may name a path, which means nothing without the host. */
  #errorThere(failure: Failure): Error {
    if (failure.kind === 'bug') return fromFailure(failure);
    const { record } = failure;
    const hint =
      record.code === 'state-network'
        ? 'In the devices file, set HOME in "environment" of this device to a folder on a local disk of that host.'
        : record.hint;
    return KeyferryError.fromRecord({ ...record, hint, message: `On ${this.#options.host}: ${record.message}` });
  }

  #settled(id: number): Pending | undefined {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    return pending;
  }

  async #giveSecret(setting: string): Promise<void> {
    try {
      const secret = await this.#options.secret(setting);
      this.#secrets.push(secret);
      this.#outbox.push({ kind: 'secret', setting, value: secret.reveal() });
    } catch (error) {
      this.#opening?.reject(error);
    }
  }

  /** `until` counts the seconds of this computer. */
  #withTimeThere(request: HostRequest): HostRequest {
    if (request.kind !== 'call' || request.method !== 'perform') return request;
    const [call, ...others] = request.args as readonly ActionCall[];
    if (call?.until === undefined) return request;
    return { ...request, args: [{ ...call, until: this.#timeThere(call.until) }, ...others] };
  }

  #timeThere(time: number): number {
    return Math.floor(time + this.#offset);
  }

  #send(messages: readonly ToHost<object>[]): void {
    if (this.loss !== undefined) return;
    const sent: FromEngine<object> = { until: this.#timeThere(uptime() + ARRIVAL_S), messages };
    this.#child.stdin.write(frame(sent));
  }

  #checkLife(): void {
    this.#unanswered += 1;
    if (this.#unanswered > MAX_UNANSWERED) this.#lose(`no answer for ${(MAX_UNANSWERED * BEAT_MS) / 1000} s`);
    else if (this.greeting !== undefined) this.#send([]);
  }

  #lose(how: string): void {
    if (this.loss !== undefined) return;
    this.loss = how;
    clearInterval(this.#beat);
    if (this.#entry !== undefined) markLost(this.#entry);
    this.#child.kill('SIGKILL');
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    this.#opening?.reject(this.lostError('opening', 'not-applied'));
    for (const call of pending) call.reject(this.lostError(call.what, call.changes ? 'unknown' : 'not-applied'));
  }
}
