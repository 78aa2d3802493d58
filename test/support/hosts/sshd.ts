/**
 * Plays other hosts for tests. Each host is a real ssh server of its own on a loopback port, with a home directory and
 * an environment of its own. It lets in only the account that runs the tests.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { installed } from '../runner/installed.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';

/** Systems take the ports of outgoing connections from 32768 on. */
const PORTS = [20_000, 32_000] as const;
const PORT_ATTEMPTS = 10;

/**
 * If sshd runs as root, it wants this empty folder. On Debian, only the start of the system's own ssh server creates
 * it.
 */
const EMPTY_FOLDER = '/run/sshd';

type Environment = Readonly<Record<string, string>>;

interface Listener {
  child: ChildProcess;
  readonly port: number;
  readonly config: string;
}

export class SshHosts {
  readonly #dir = temporaryFolder();
  readonly #listeners = new Map<string, Listener>();
  readonly #killWithUs = () => this.#killAll();

  /** PATH for commands that shall reach these hosts. Its first folder has an `ssh` that knows them and no others. */
  readonly path = `${join(this.#dir, 'bin')}:${process.env.PATH}`;
  // Tests change these files to cause problems. ssh and its servers read them for each connection.
  readonly userKey = join(this.#dir, 'user-key');
  readonly knownHosts = join(this.#dir, 'known-hosts');
  readonly authorizedKeys = join(this.#dir, 'authorized-keys');

  private constructor() {
    // A test process that ends without `close` leaves no server behind.
    process.once('exit', this.#killWithUs);
  }

  /** Starts a host for each name. ssh passes on no variables, so each host gets its own. */
  static async start(hosts: Readonly<Record<string, Environment>>): Promise<SshHosts> {
    const started = new SshHosts();
    try {
      for (const name of ['host-key', 'user-key'])
        execFileSync(installed('openssh-client'), ['-q', '-t', 'ed25519', '-N', '', '-f', join(started.#dir, name)]);
      copyFileSync(`${started.userKey}.pub`, started.authorizedKeys);
      if (process.getuid?.() === 0) mkdirSync(EMPTY_FOLDER, { recursive: true, mode: 0o755 });
      for (const [name, environment] of Object.entries(hosts)) {
        mkdirSync(started.home(name));
        started.#listeners.set(name, await started.#listen(name, environment));
      }
      started.#writeClient();
      return started;
    } catch (error) {
      started.close();
      throw error;
    }
  }

  /** The home directory on this host. */
  home(host: string): string {
    return join(this.#dir, `home-${host}`);
  }

  port(host: string): number {
    return this.#listener(host).port;
  }

  /**
   * The processes that serve the connections to this host. They are no longer listed when their connection has ended.
   */
  connections(host: string): number[] {
    const { child } = this.#listener(host);
    return childrenOf(child.pid);
  }

  /** The processes that commands from other hosts have started on this host. */
  commands(host: string): number[] {
    return this.#processes(host).filter((pid) => !isSshd(pid));
  }

  /** For accounts other than root, sshd serves each connection with two processes, and the child has the socket. */
  #servers(host: string): number[] {
    return this.#processes(host).filter(isSshd);
  }

  #processes(host: string): number[] {
    return descendantsOf(this.#listener(host).child.pid);
  }

  /**
   * Nothing passes through the open connections until `thaw`, as if the network had stalled. The commands on the host
   * keep running.
   */
  freeze(host: string): void {
    for (const pid of this.#servers(host)) send(pid, 'SIGSTOP');
  }

  /** The bytes that wait in front of frozen connections (Linux only). */
  waitingBytes(host: string): number {
    const port = this.port(host).toString(16).toUpperCase().padStart(4, '0');
    const rows = readFileSync('/proc/net/tcp', 'latin1').matchAll(/: \w+:(\w+) \w+:\w+ 01 \w+:(\w+)/g);
    return [...rows].reduce((sum, [, local, queue]) => sum + (local === port ? Number(`0x${queue}`) : 0), 0);
  }

  thaw(host: string): void {
    for (const pid of this.#servers(host)) send(pid, 'SIGCONT');
  }

  /** Ends the open connections. New ones are possible. */
  cut(host: string): void {
    for (const pid of this.#servers(host)) send(pid, 'SIGKILL');
  }

  /** Ends the server with all commands that it has started, like a host that is disabled. */
  async switchOff(host: string): Promise<void> {
    const { child } = this.#listener(host);
    const ended = once(child, 'close');
    killAll(child);
    await ended;
  }

  async switchOn(host: string): Promise<void> {
    const listener = this.#listener(host);
    listener.child = await startServer(listener.config);
  }

  /** Ends the servers with all commands that they have started, and deletes their files. */
  close(): void {
    process.removeListener('exit', this.#killWithUs);
    this.#killAll();
    rmSync(this.#dir, { recursive: true, force: true });
  }

  #killAll(): void {
    for (const { child } of this.#listeners.values()) killAll(child);
    this.#listeners.clear();
  }

  #listener(host: string): Listener {
    const listener = this.#listeners.get(host);
    if (listener === undefined) throw new Error(`there is no host ${host}`);
    return listener;
  }

  async #listen(name: string, environment: Environment): Promise<Listener> {
    for (let attempt = 1; ; attempt += 1) {
      const port = randomInt(...PORTS);
      const config = join(this.#dir, `sshd-${name}`);
      writeFileSync(config, this.#serverConfig(port, { HOME: this.home(name), ...environment }));
      try {
        return { port, config, child: await startServer(config) };
      } catch (error) {
        if (attempt === PORT_ATTEMPTS || !String(error).includes('Address already in use')) throw error;
      }
    }
  }

  #serverConfig(port: number, environment: Environment): string {
    // Only the first SetEnv counts, so it has all variables.
    const variables = Object.entries(environment).map(([name, value]) => `${name}="${value}"`);
    return `ListenAddress 127.0.0.1:${port}
HostKey ${this.#dir}/host-key
AuthorizedKeysFile ${this.authorizedKeys}
AuthenticationMethods publickey
PermitRootLogin prohibit-password
PidFile none
# Everybody may write to the folder above the temporary one.
StrictModes no
UsePAM no
SetEnv ${variables.join(' ')}
`;
  }

  #writeClient(): void {
    const hostKey = readFileSync(join(this.#dir, 'host-key.pub'), 'utf8');
    const names = [...this.#listeners.keys()];
    writeFileSync(this.knownHosts, names.map((name) => `${name} ${hostKey}`).join(''));
    const hosts = [...this.#listeners].map(
      ([name, { port }]) => `Host ${name}\n  HostKeyAlias ${name}\n  Port ${port}\n`,
    );
    // ssh takes the first value of each setting. Port 1 is for names that no test has started: they must not lead to
    // the network.
    const all = `Host *
  HostName 127.0.0.1
  Port 1
  IdentityFile ${this.userKey}
  IdentitiesOnly yes
  IdentityAgent none
  UserKnownHostsFile ${this.knownHosts}
  GlobalKnownHostsFile /dev/null
`;
    const config = join(this.#dir, 'ssh-config');
    writeFileSync(config, [...hosts, all].join(''));
    mkdirSync(join(this.#dir, 'bin'));
    const wrapper = join(this.#dir, 'bin/ssh');
    const ssh = join(dirname(installed('openssh-client')), 'ssh');
    // With -l, a destination such as operator@host leads to the present account too.
    writeFileSync(wrapper, `#!/bin/sh\nexec ${ssh} -F ${config} -l ${userInfo().username} "$@"\n`);
    chmodSync(wrapper, 0o755);
  }
}

/** Resolves when the server accepts connections. */
function startServer(config: string): Promise<ChildProcess> {
  const child = spawn(installed('openssh-server'), ['-D', '-e', '-f', config], { stdio: ['ignore', 'ignore', 'pipe'] });
  return new Promise((resolve, reject) => {
    let log = '';
    child.once('error', reject);
    child.once('close', (code) => reject(new Error(`sshd ended with ${code} before it was ready\n${log}`)));
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log = `${log}${text}`.slice(-10_000);
      if (log.includes('Server listening')) resolve(child);
    });
  });
}

function killAll(server: ChildProcess): void {
  const processes = descendantsOf(server.pid);
  server.kill('SIGKILL');
  for (const pid of processes) send(pid, 'SIGKILL');
}

/** Child processes, their children and so on. */
export function descendantsOf(pid: number | undefined, all = parentsAndChildren()): number[] {
  return childrenOf(pid, all).flatMap((child) => [child, ...descendantsOf(child, all)]);
}

function childrenOf(parent: number | undefined, all = parentsAndChildren()): number[] {
  return all.flatMap(([ppid, pid]) => (ppid === parent && pid !== undefined ? [pid] : []));
}

function parentsAndChildren(): readonly (readonly number[])[] {
  const rows = execFileSync('ps', ['-A', '-o', 'ppid=,pid='], { encoding: 'utf8' }).trim().split('\n');
  return rows.map((row) => row.trim().split(/\s+/).map(Number));
}

/** From OpenSSH 9.8 on, the processes of a connection are named `sshd-session`. */
function isSshd(pid: number): boolean {
  return spawnSync('ps', ['-o', 'comm=', '-p', String(pid)], { encoding: 'utf8' }).stdout.includes('sshd');
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
