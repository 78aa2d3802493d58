/** Creates officers with their own keys, who sign and type as in a key ceremony. */
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import type { SimulatedCluster } from '../../../src/simulators/cluster/cluster.ts';
import { openCluster } from '../../../src/simulators/cluster/open-cluster.ts';
import { openCloudhsmCli } from '../../../src/simulators/consoles/cloudhsm-cli/open-cloudhsm-cli.ts';
import { signFile } from '../migration/sign-file.ts';
import { folderOfTest } from '../runner/test-folders.ts';
import { aFixture, type Fixture } from './console-fixture.ts';

export interface Ceremony {
  readonly folder: string;
  readonly tokenFile: string;
  /** Officer → PEM file of the public key. */
  readonly officers: Readonly<Record<string, string>>;
  /** As the run tells the officer to. */
  sign(officer: string, data: string, signature: string): void;
}

interface OfficerKeys {
  readonly privateKey: string;
  readonly publicKey: string;
}

const KEYS = new Map<string, OfficerKeys>();

/** An officer has the same keys in all tests of a process: making them takes longer than most tests. */
function keysOf(name: string): OfficerKeys {
  const known = KEYS.get(name);
  if (known !== undefined) return known;
  const made = generateKeyPairSync('rsa', {
    modulusLength: 2048,
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  });
  KEYS.set(name, made);
  return made;
}

/** Only inside of a test. */
export function aCeremony(names: readonly string[] = ['officer1', 'officer2', 'admin']): Ceremony {
  const folder = folderOfTest();
  const officers: Record<string, string> = {};
  for (const name of names) {
    const { privateKey, publicKey } = keysOf(name);
    writeFileSync(join(folder, `${name}.key`), privateKey, { mode: 0o600 });
    officers[name] = join(folder, `${name}.pem`);
    writeFileSync(officers[name], publicKey);
  }
  return {
    folder,
    tokenFile: join(folder, 'user.token'),
    officers,
    sign: (officer, file, signature) => signFile('.', { key: join(folder, `${officer}.key`), file, signature }),
  };
}

interface OfficerSignature {
  readonly username: string;
  readonly role: 'admin' | 'crypto-user';
  readonly signature: Uint8Array;
}

/**
 * Adds signatures to a token file as the AWS CloudHSM user guide describes it, for operations and for registrations.
 * `sign` gets the SHA-256 to sign.
 */
export function signTokenFile(path: string, sign: (digest: Uint8Array) => readonly OfficerSignature[]): void {
  const file = JSON.parse(readFileSync(path, 'utf8'));
  const [registration] = file.tokens ?? [];
  const signatures = sign(Buffer.from(registration?.unsigned ?? file.token, 'base64')).map((each) => ({
    ...each,
    signature: Buffer.from(each.signature).toString('base64'),
  }));
  const signed =
    registration === undefined
      ? { ...file, signatures: [...file.signatures, ...signatures] }
      : { ...file, tokens: [{ ...registration, signed: signatures[0]?.signature }] };
  writeFileSync(path, JSON.stringify(signed));
}

export interface TerminalPasswords {
  /** Of the officer. */
  readonly login: string;
  /** Of the user whom the officer creates. */
  readonly typed: string;
}

/**
 * An officer at a terminal, whose session of cloudhsm-cli stays open. The officer types the commands that a waiting run
 * shows.
 */
export class OfficerTerminal {
  readonly #fixture: Fixture;
  readonly #passwords: TerminalPasswords;
  #isLoggedIn = false;

  constructor(cluster: SimulatedCluster, passwords: TerminalPasswords) {
    this.#fixture = aFixture(openCloudhsmCli, cluster);
    this.#passwords = passwords;
  }

  /** Types the lines under "In …:". Returns false if the hint asks for something else, such as signatures. */
  async follow({ hint }: Pick<KeyferryError, 'hint'>): Promise<boolean> {
    const [place = '', ...lines] = hint.split('\n').map((line) => line.trim());
    if (!/^In (?:a|the open) session of /.test(place)) return false;
    for (const line of lines.filter((each) => !/^\S*(?:cloudhsm-cli interactive|keyferry console)/.test(each))) {
      const isLogin = line.startsWith('login ');
      if (isLogin && this.#isLoggedIn) continue;
      const { login, typed } = this.#passwords;
      const shown = await this.#fixture.type(line, ...(isLogin ? [login] : [typed, typed]));
      expect(shown, line).toContain('"error_code": 0');
      this.#isLoggedIn ||= isLogin;
    }
    return true;
  }

  async type(line: string): Promise<string> {
    return await this.#fixture.type(line);
  }

  async close(): Promise<void> {
    await this.#fixture.console.close();
    this.#isLoggedIn = false;
  }
}

/**
 * An officer at a terminal of the cluster in a state folder. If a test has put back an older copy of the folder, the
 * officer's session no longer exists: the HSMs restart, and the officer logs in again when a run asks for another
 * token.
 */
export class OfficerAtTerminal {
  readonly #stateDir: string;
  readonly #passwords: TerminalPasswords;
  #open: { readonly cluster: SimulatedCluster; readonly terminal: OfficerTerminal; readonly state: number } | null =
    null;

  constructor(stateDir: string, passwords: TerminalPasswords) {
    this.#stateDir = stateDir;
    this.#passwords = passwords;
    onTestFinished(() => this.leave());
  }

  async follow(error: Pick<KeyferryError, 'hint'>): Promise<boolean> {
    if (!/^In (?:a|the open) session of /.test(error.hint)) return false;
    const state = statSync(join(this.#stateDir, 'cluster.db')).ino;
    if (this.#open?.state !== state) {
      await this.leave();
      const cluster = await openCluster({ stateDir: this.#stateDir, nodes: [], users: [], hsmType: 'unlimited' });
      for (const { id } of cluster.nodes) {
        cluster.fail(id);
        cluster.restore(id);
      }
      this.#open = { cluster, terminal: new OfficerTerminal(cluster, this.#passwords), state };
      if (error.hint.startsWith('In the open session')) return true;
    }
    return await this.#open.terminal.follow(error);
  }

  async leave(): Promise<void> {
    const open = this.#open;
    this.#open = null;
    await open?.terminal.close();
    await open?.cluster.close();
  }
}
