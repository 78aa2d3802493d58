/** Sets up a token on each PKCS#11 module that Debian or conda-forge has. Servers listen only on Unix sockets. */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { makeNssToken } from '../support/modules/nss.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { installed } from '../support/runner/installed.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';
import type { Label } from './oracle.ts';

/** NSS in FIPS mode wants three classes of characters, and openCryptoki takes at most eight characters. */
export const PIN = 'Abc-1234';
/** The initial one of openCryptoki. */
const SO_PIN = '87654321';

export interface Token {
  readonly module: string;
  readonly token: string;
  readonly pin: string;
  readonly parameters?: string;
  /** The keys that the token holds as a source. Default: all. */
  readonly estate?: readonly Label[];
  /** True if no key of the token is exportable. */
  readonly isSealed?: true;
}

/** The folder, the environment and the servers that the two tokens of a pair share. */
export class Computer {
  readonly dir = temporaryFolder();
  readonly env: Record<string, string> = {
    HOME: this.dir,
    XDG_RUNTIME_DIR: this.dir,
    // NSS derives a key from the PIN for each secret attribute, which would take most of the time.
    NSS_MAX_MP_PBE_ITERATION_COUNT: '1',
  };
  /** Every program that loads a module starts behind these words. */
  launcher: readonly string[] = [];
  readonly #servers: ChildProcess[] = [];

  folder(name: string): string {
    mkdirSync(join(this.dir, name), { recursive: true, mode: 0o700 });
    return join(this.dir, name);
  }

  run(...command: readonly string[]): void {
    const [program = '', ...args] = [...this.launcher, ...command];
    execFileSync(program, args, { env: { ...process.env, ...this.env }, stdio: 'pipe' });
  }

  /** Starts a server, and returns its process id when the file `ready` exists. */
  async serve([program = '', ...args]: readonly string[], { ready, env, input }: ServerOptions): Promise<number> {
    const log = `${ready}.log`;
    const output = openSync(log, 'a');
    const server = spawn(program, args, {
      env: { ...process.env, ...this.env, ...env },
      stdio: ['pipe', output, output],
      detached: true,
    });
    await once(server, 'spawn');
    this.#servers.push(server);
    if (input !== undefined) server.stdin?.end(input);
    while (!existsSync(ready)) {
      if (hasEnded(server)) throw new Error(`${program} has ended: ${readFileSync(log, 'utf8')}`);
      await sleep(20);
    }
    return Number(server.pid);
  }

  async close(): Promise<void> {
    const running = this.#servers.filter((server) => !hasEnded(server));
    // Each server leads a process group, which has its workers too.
    for (const { pid } of running) process.kill(-Number(pid), 'SIGKILL');
    await Promise.all(running.map((server) => once(server, 'exit')));
    rmSync(this.dir, { recursive: true, force: true });
  }
}

interface ServerOptions {
  readonly ready: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly input?: string;
}

const hasEnded = ({ exitCode, signalCode }: ChildProcess): boolean => exitCode !== null || signalCode !== null;

/** `name` is `old` or `new`. It becomes the label of the token, if the module lets a user choose it. */
type SetUp = (computer: Computer, name: string) => Token | Promise<Token>;

const prefixes = new Map<string, string>();

/** Fetches a package from conda-forge once, and returns its folder. */
function fromCondaForge(spec: string): string {
  const known = prefixes.get(spec);
  if (known !== undefined) return known;
  if (spawnSync('micromamba', ['--version']).status !== 0)
    throw new Error(
      `The tests fetch ${spec} from conda-forge. Install micromamba: conda install -c conda-forge micromamba`,
    );
  const prefix = join(temporaryFolder(), 'prefix');
  const channel = ['--override-channels', '--channel', 'conda-forge'];
  execFileSync('micromamba', ['create', '--yes', '--quiet', '--always-copy', '--prefix', prefix, ...channel, spec]);
  // The group may write to the files of conda-forge, and keyferry refuses such a module.
  execFileSync('chmod', ['-R', 'go-w', prefix]);
  prefixes.set(spec, prefix);
  return prefix;
}

/** Without `mechanisms`, the token has all. Two tokens share one configuration, so the second list holds for both. */
const softHsm =
  (mechanisms?: readonly string[]): SetUp =>
  (computer, label) => {
    const { conf, module, token } = makeSoftHsmToken({ dir: computer.folder('softhsm'), label, pin: PIN });
    if (mechanisms !== undefined)
      appendFileSync(conf, `slots.mechanisms = ${mechanisms.map((name) => `CKM_${name}`)}\n`);
    computer.env.SOFTHSM2_CONF = conf;
    return { module, token, pin: PIN };
  };

/** An older HSM: it generates and uses all keys of the estate, and has neither RSA-OAEP nor AES key wrap. */
const OLD_MECHANISMS = [
  ...['AES_KEY_GEN', 'GENERIC_SECRET_KEY_GEN', 'RSA_PKCS_KEY_PAIR_GEN', 'EC_KEY_PAIR_GEN'],
  ...['AES_ECB', 'SHA256', 'SHA256_HMAC', 'RSA_PKCS', 'ECDSA'],
];

const nss = (computer: Computer, name: string): Token => makeNssToken(computer.folder(name), PIN);

function nssInFipsMode(computer: Computer, name: string): Token {
  const token = nss(computer, name);
  const module = join(computer.folder(name), 'nss-fips.so');
  computer.run('cc', '-shared', '-fPIC', '-o', module, join(import.meta.dirname, 'nss-fips.c'), token.module);
  computer.run('chmod', 'go-w', module);
  return { ...token, module, token: 'NSS FIPS 140-2 Certificate DB' };
}

/** Returns the environment of a server that has a SoftHSM token of its own. */
const behindServer = (computer: Computer, label: string): Record<string, string> => ({
  SOFTHSM2_CONF: makeSoftHsmToken({ dir: computer.folder(label), label, pin: PIN }).conf,
});

/** `spec` names a package of conda-forge. Without it, the server and the client are those of Debian. */
const p11Kit =
  (spec?: string): SetUp =>
  async (computer, name) => {
    const [program, module] =
      spec === undefined
        ? [installed('p11-kit'), installed('p11-kit-modules')]
        : [join(fromCondaForge(spec), 'bin/p11-kit'), join(fromCondaForge(spec), 'lib/pkcs11/p11-kit-client.so')];
    const socket = join(computer.folder(name), 'socket');
    const options = ['--foreground', '--provider', SOFTHSM_MODULE, '--name', socket];
    await computer.serve([program, 'server', ...options, `pkcs11:token=${name}`], {
      ready: socket,
      env: behindServer(computer, name),
    });
    computer.env.P11_KIT_SERVER_ADDRESS = `unix:path=${socket}`;
    return { module, token: name, pin: PIN };
  };

/** Debian's rules, which need a key for their own format of wrapped keys. */
function defaultRules(): string {
  const [rules] =
    /^filter_actions_post = .*?^ {17}\]$/ms.exec(readFileSync('/etc/pkcs11proxyd/filter.conf', 'utf8')) ?? [];
  if (rules === undefined) throw new Error('/etc/pkcs11proxyd/filter.conf has no filter_actions_post.');
  return `wrapping_format_key = "${randomBytes(16).toString('hex')}"\n${rules}`;
}

const camlCrush =
  (rules: () => string): SetUp =>
  async (computer, name) => {
    const [program, module] = [installed('caml-crush-server'), installed('caml-crush-clients')];
    const dir = computer.folder(name);
    const [socket, filter, conf] = [join(dir, 'socket'), join(dir, 'filter.conf'), join(dir, 'proxy.conf')];
    writeFileSync(filter, `debug = 0\nmodules = [("softhsm", "${SOFTHSM_MODULE}")]\n${rules()}\n`);
    writeFileSync(
      conf,
      `netplex {
        controller { max_level = "err"; socket_directory = "${dir}/netplex"; logging { type = "stderr"; }; };
        service {
          name = "proxy";
          conn_limit = 1;
          protocol { name = "rpc_pkcs11"; address { type = "local"; path = "${socket}"; }; };
          processor { type = "rpc_pkcs11"; filter_config = "${filter}"; use_ssl = false; };
          workload_manager {
            type = "dynamic"; max_jobs_per_thread = 1; min_free_jobs_capacity = 1; max_free_jobs_capacity = 1; max_threads = 20;
          };
        }
      }`,
    );
    await computer.serve([program, '-fg', '-conf', conf], { ready: socket, env: behindServer(computer, name) });
    Object.assign(computer.env, { PKCS11PROXY_SOCKET_PATH: socket, PKCS11PROXY_LIBNAME: 'softhsm' });
    return { module, token: name, pin: PIN };
  };

function initializeToken(computer: Computer, module: string, slot: number, label: string): Token {
  const tool = [installed('opensc'), '--module', module, '--slot', `${slot}`, '--so-pin', SO_PIN];
  computer.run(...tool, '--init-token', '--label', label);
  computer.run(...tool, '--init-pin', '--login', '--login-type', 'so', '--new-pin', PIN);
  return { module, token: label, pin: PIN };
}

/**
 * openCryptoki keeps its token at fixed places, so it gets empty ones in namespaces of its own. The temporary folder
 * may lie below /dev/shm, and is mounted again. The daemon ends with the namespace of process ids.
 */
const OPENCRYPTOKI_DAEMON = `
  cd "$1"
  for folder in /run /dev/shm /var/lib/opencryptoki; do mount -t tmpfs tmpfs $folder; done
  mkdir -p "$1" /run/lock/opencryptoki/swtok /var/lib/opencryptoki/swtok/TOK_OBJ
  mount --no-canonicalize --bind . "$1"
  /usr/sbin/pkcsslotd
  until [ -s /run/pkcsslotd.pid ]; do sleep 0.05; done
  touch "$2"
  read -r _`;

async function openCryptoki(computer: Computer, name: string): Promise<Token> {
  const module = installed('opencryptoki');
  if (process.getuid?.() !== 0) throw new Error('The test of openCryptoki mounts file systems. Run it as root.');
  const ready = join(computer.folder(name), 'ready');
  const unshare = ['unshare', '--mount', '--ipc', '--pid', '--fork'];
  const pid = await computer.serve([...unshare, 'sh', '-ec', OPENCRYPTOKI_DAEMON, 'sh', tmpdir(), ready], { ready });
  computer.launcher = ['nsenter', `--target=${pid}`, '--mount', '--ipc', `--wdns=${computer.dir}`];
  // The software token of this version has no elliptic curves.
  return { ...initializeToken(computer, module, 3, name), estate: ['aes', 'hmac', 'rsa', 'fixed'] };
}

async function tpm(computer: Computer, name: string): Promise<Token> {
  const [program, module] = [installed('swtpm'), installed('libtpm2-pkcs11-1')];
  for (const library of ['libtss2-tcti-swtpm0', 'libtss2-tcti-tabrmd0']) installed(library);
  const dir = computer.folder(name);
  const socket = join(dir, 'socket');
  const sockets = ['--server', `type=unixio,path=${socket}`, '--ctrl', `type=unixio,path=${socket}.ctrl`];
  const state = ['--tpmstate', `dir=${dir}`, '--flags', 'not-need-init,startup-clear'];
  await computer.serve([program, 'socket', '--tpm2', ...sockets, ...state], { ready: socket });
  // A TPM holds only three objects at once, so every real one has a resource manager. This one needs a message bus.
  const bus = join(dir, 'bus');
  computer.env.DBUS_SESSION_BUS_ADDRESS = `unix:path=${bus}`;
  await computer.serve([installed('dbus-daemon'), '--session', '--nofork', `--address=unix:path=${bus}`], {
    ready: bus,
  });
  const manager = [installed('tpm2-abrmd'), '--session', '--allow-root', `--tcti=swtpm:path=${socket}`];
  await computer.serve(manager, { ready: bus });
  computer.run(installed('libglib2.0-bin'), 'wait', '--session', '--timeout=300', 'com.intel.tss2.Tabrmd');
  Object.assign(computer.env, {
    TPM2_PKCS11_TCTI: 'tabrmd:bus_type=session',
    TPM2_PKCS11_STORE: dir,
    TPM2_PKCS11_BACKEND: 'esysdb',
  });
  return { ...initializeToken(computer, module, 1, name), estate: ['rsa', 'p256'], isSealed: true };
}

async function gnomeKeyring(computer: Computer, name: string): Promise<Token> {
  const [program, module] = [installed('gnome-keyring'), installed('gnome-keyring-pkcs11')];
  const dir = computer.folder(name);
  await computer.serve([program, '--foreground', '--unlock', '--components=pkcs11', '--control-directory', dir], {
    ready: join(dir, 'pkcs11'),
    // The daemon must not join the session of the person who runs the tests.
    env: { XDG_DATA_HOME: dir, DBUS_SESSION_BUS_ADDRESS: `unix:path=${dir}/no-bus` },
    input: PIN,
  });
  computer.env.GNOME_KEYRING_CONTROL = dir;
  return { module, token: 'Gnome2 Key Storage', pin: PIN };
}

/** The names are those of README.md in this folder. */
export const MODULES = {
  SoftHSM: softHsm(),
  'SoftHSM without OAEP': softHsm([...OLD_MECHANISMS, 'AES_KEY_WRAP', 'AES_KEY_WRAP_PAD']),
  'SoftHSM without AES key wrap': softHsm([...OLD_MECHANISMS, 'RSA_PKCS_OAEP']),
  'NSS 3.87': nss,
  'NSS 3.87 FIPS': nssInFipsMode,
  'NSS 3.118': (computer, name) => ({
    ...nss(computer, name),
    module: join(fromCondaForge('nss=3.118'), 'lib/libsoftokn3.so'),
  }),
  openCryptoki,
  'p11-kit 0.24': p11Kit(),
  'p11-kit 0.26': p11Kit('p11-kit=0.26.5'),
  'Caml Crush without rules': camlCrush(() => ''),
  'Caml Crush': camlCrush(defaultRules),
  'tpm2-pkcs11': tpm,
  'GNOME Keyring': gnomeKeyring,
} as const satisfies Readonly<Record<string, SetUp>>;

export type ModuleName = keyof typeof MODULES;
