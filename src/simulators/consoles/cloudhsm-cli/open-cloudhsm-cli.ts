/**
 * Simulates cloudhsm-cli, the tool of Client SDK 5, in its interactive mode (AWS CloudHSM user guide, cloudhsm_cli
 * reference). The simulated administration tool in src/simulators/cluster/tool runs the commands.
 */
import { ToolFailure, type ToolLogin, ToolRefusal } from '../../../adapters/cloudhsm/admin/admin-tool.ts';
import { Secret } from '../../../primitives/keys/secret.ts';
import { nearest } from '../../../primitives/schema/nearest.ts';
import type { SimulatedCluster } from '../../cluster/cluster.ts';
import {
  findCommand,
  SIMULATED_COMMANDS,
  type SimulatedTool,
  simulatedTool,
} from '../../cluster/tool/simulated-tool.ts';
import { OpenLogin, readWords, type SimulatedOptions } from '../../cluster/tool/tool-call.ts';
import { Misuse, strikeOut, wordsOf } from '../command-line.ts';
import type { Console, ConsoleOptions, LineEnd, Terminal } from '../console.ts';

const OWN = ['login', 'logout', 'help', 'quit'] as const;
/**
 * Commands of the vendor's tool that this console does not have. Each entry maps the beginning of a command name to the
 * reason.
 */
const LEFT_OUT: Readonly<Record<string, string>> = {
  'login mfa-token-sign': 'only cloudhsm_mgmt_util simulates second factors',
  'user change-mfa': 'only cloudhsm_mgmt_util simulates second factors',
  'key replicate': 'it copies keys between clones of a cluster, which are not simulated',
  'key generate-asymmetric-pair ml-dsa': 'the simulated HSMs have no such keys',
  crypto: 'signatures are not needed to move keys',
  cluster:
    'the simulated cluster is active from the start, and its HSMs are listed in server mode of cloudhsm_mgmt_util',
  'quorum token-sign set-timeout': 'tokens of the simulated cluster end after 600 seconds',
};
const NEW_PASSWORD: readonly string[] = ['user create', 'user change-password'];
const PASSWORD = '--password';
/** This command tests a login. Every user may run it, and it changes nothing. */
const TRIAL = ['key', 'list', '--max-items', '1'];

/** The positions of passwords: the word after each --password. */
function secretPlaces(words: readonly string[]): number[] {
  return words.flatMap((word, place) => (word === PASSWORD ? [place + 1] : []));
}

const flagValue = (words: readonly string[], flag: string): string | undefined => {
  const at = words.indexOf(flag);
  return at < 0 ? undefined : words[at + 1];
};

class CliConsole implements Console {
  readonly names: readonly string[] = [...SIMULATED_COMMANDS, ...OWN];
  readonly #terminal: Terminal;
  readonly #cluster: SimulatedCluster;
  readonly #tool: SimulatedTool;
  #user: { readonly login: ToolLogin; readonly openLogin: OpenLogin } | null = null;

  constructor({ cluster, terminal }: ConsoleOptions) {
    this.#terminal = terminal;
    this.#cluster = cluster;
    this.#tool = simulatedTool(cluster);
  }

  prompt(): string {
    return 'aws-cloudhsm > ';
  }

  masked(line: string): string {
    return strikeOut(line, secretPlaces);
  }

  async run(line: string): Promise<LineEnd> {
    try {
      return await this.#carryOut(wordsOf(line));
    } catch (error) {
      if (!(error instanceof Misuse || error instanceof ToolFailure)) throw error;
      this.#terminal.line(error.message);
      return 'misused';
    }
  }

  async close(): Promise<void> {
    this.#leave();
  }

  async #carryOut(words: readonly string[]): Promise<LineEnd> {
    const [first] = words;
    if (first === undefined) return 'done';
    if (first === 'quit') return 'over';
    if (first === 'help') this.#help(words.slice(1).join(' '));
    else if (first === 'login' && words[1]?.startsWith('--') !== false) await this.#logIn(words);
    else if (first === 'logout') this.#logOut();
    else await this.#command(words);
    return 'done';
  }

  /** Lists all commands, or those that begin with the given words. */
  #help(beginning: string): void {
    const names = this.names.filter((name) => `${name} `.startsWith(beginning === '' ? '' : `${beginning} `));
    if (names.length === 0) throw this.#unknown(beginning);
    for (const name of names) this.#terminal.line(`  ${name}`);
    if (names.length === 1) this.#terminal.line("  Type the same with --help for its flags (in keyferry's words)");
  }

  #unknown(name: string): Misuse {
    const longer = this.names.filter((each) => name !== '' && each.startsWith(`${name} `));
    if (longer.length > 0)
      return new Misuse(`"${name}" is only the beginning of a command. Type one of: ${longer.join(', ')}.`);
    const near = nearest(name, this.names);
    const advice = near === undefined ? 'Type help for the list.' : `Did you mean ${near}?`;
    return new Misuse(`This console has no command "${name}". ${advice}`);
  }

  async #logIn(words: readonly string[]): Promise<void> {
    const user = flagValue(words, '--username');
    const role = flagValue(words, '--role');
    if (user === undefined || (role !== 'admin' && role !== 'crypto-user')) {
      throw new Misuse('login --username <name> --role <admin|crypto-user> [--password <password>]');
    }
    const password = await this.#password(words, 'Enter password:');
    const login: ToolLogin = { role, pin: new Secret(`${user}:${password}`) };
    await this.#answer(async () => {
      const openLogin = new OpenLogin(this.#cluster, login);
      try {
        await this.#tool.run(TRIAL, { login, openLogin });
      } catch (error) {
        openLogin.end();
        throw error;
      }
      this.#leave();
      this.#user = { login, openLogin };
      return { username: user, role };
    });
  }

  #logOut(): void {
    if (this.#user === null) throw new Misuse('Nobody is logged in.');
    this.#leave();
    this.#show(0, "Logged out (in keyferry's words)");
  }

  #leave(): void {
    this.#user?.openLogin.end();
    this.#user = null;
  }

  async #command(words: readonly string[]): Promise<void> {
    const flagAt = words.findIndex((word) => word.startsWith('--'));
    const name = words.slice(0, flagAt < 0 ? undefined : flagAt).join(' ');
    if (!SIMULATED_COMMANDS.includes(name)) {
      const [, missing] = Object.entries(LEFT_OUT).find(([start]) => `${name} `.startsWith(`${start} `)) ?? [];
      if (missing !== undefined) throw new Misuse(`This console does not have ${name}: ${missing}.`);
      throw this.#unknown(name);
    }
    const secret = words.indexOf(PASSWORD);
    const args = secret < 0 ? words : words.filter((_word, place) => place !== secret && place !== secret + 1);
    // The flags are checked first, so that nobody has to type a password for an invalid command.
    findCommand(readWords(args));
    const newPassword = NEW_PASSWORD.includes(name) ? new Secret(await this.#newPassword(words)) : undefined;
    const options: SimulatedOptions = { ...(this.#user ?? { login: null }), newPassword };
    await this.#answer(() => this.#tool.run(args, options));
  }

  async #newPassword(words: readonly string[]): Promise<string> {
    const password = await this.#password(words, 'Enter password:');
    if (words.includes(PASSWORD)) return password;
    if ((await this.#terminal.askSecret('Confirm password:')) === password) return password;
    throw new Misuse('The two passwords differ; nothing was done.');
  }

  async #password(words: readonly string[], question: string): Promise<string> {
    const password = words.includes(PASSWORD) ? flagValue(words, PASSWORD) : await this.#terminal.askSecret(question);
    if (password === undefined || password === null || password === '') {
      throw new Misuse('No password was given; nothing was done.');
    }
    return password;
  }

  /** Prints the answer as JSON. Every refusal has the error code 1. */
  async #answer(act: () => Promise<unknown>): Promise<void> {
    try {
      this.#show(0, await act());
    } catch (error) {
      if (!(error instanceof ToolRefusal)) throw error;
      this.#show(1, error.message);
    }
  }

  #show(code: 0 | 1, data: unknown): void {
    for (const line of JSON.stringify({ error_code: code, data }, null, 2).split('\n')) this.#terminal.line(line);
  }
}

export const openCloudhsmCli = (options: ConsoleOptions): Console => new CliConsole(options);
