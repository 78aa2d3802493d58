/**
 * A session of key_mgmt_util: a PKCS#11 session of the crypto user for keys, and a session on each HSM that is up for
 * owners and sharing. All output goes through this class. It has the vendor's layout: paragraphs, each after an empty
 * line.
 */
import { asKeyferryError } from '../../../adapters/pkcs11/module/ckr-errors.ts';
import { CKA, CKR } from '../../../adapters/pkcs11/module/constants.ts';
import { CryptokiError, type Handle } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { HsmNode, NodeSession, SimulatedCluster } from '../../cluster/cluster.ts';
import { HsmRefusal } from '../../cluster/hsm-refusal.ts';
import { FileProblem } from '../../named-files.ts';
import type { DirectCryptoki } from '../../pkcs11/direct-cryptoki.ts';
import { type FlagCommand, type FlagTable, flagUsage, parseFlags } from '../command-flags.ts';
import { type ConsoleCommand, Misuse } from '../command-line.ts';
import type { Terminal } from '../console.ts';
import type { Edition } from '../editions.ts';

/**
 * The return codes of key_mgmt_util with their messages, as far as documents show them: the AWS CloudHSM user guide,
 * the support article on sharing keys, and issue 20 in the guide's repository. They are not CKR_… values. For all other
 * refusals, no number is invented.
 */
export const RETURN_TEXTS: ReadonlyMap<number, string> = new Map([
  [0x00, 'HSM Return: SUCCESS'],
  [0x1b, 'CSP Error: ERR_BAD_PKCS_DATA'],
  [0xa8, 'HSM Error: Invalid object handle is passed to this operation'],
  [0xb3, 'HSM Error: This operation violates the current configured/FIPS policies'],
  [0xc6, 'HSM Error: Key Access is denied'],
  [0xce, "HSM Error: This user doesn't exist"],
  [0xdb, 'HSM Error: Invalid User Type.'],
  [0x30000085, 'HSM CLUSTER ERROR: Server in cluster is unavailable'],
]);

export const RETURN = {
  badSignature: 0x1b,
  invalidHandle: 0xa8,
  policy: 0xb3,
  accessDenied: 0xc6,
  noSuchUser: 0xce,
  wrongUserType: 0xdb,
  nodeUnavailable: 0x30000085,
} as const;

/** A refusal of the HSM: the vendor's number if it is known, otherwise a description in keyferry's words. */
export type Refusal = number | string;

/** Ends a command. The tool prints the refusal under the name of the client library's function. */
export class Refused extends Error {
  readonly call: string;
  readonly refusal: Refusal;

  constructor(call: string, refusal: Refusal) {
    super(String(refusal));
    this.call = call;
    this.refusal = refusal;
  }
}

export interface LoggedIn {
  readonly user: string;
  readonly userId: number;
  readonly session: Handle;
  readonly nodes: ReadonlyMap<number, NodeSession>;
}

export class KmuSession {
  readonly cluster: SimulatedCluster;
  readonly edition: Edition;
  readonly terminal: Terminal;
  readonly module: DirectCryptoki;
  login: LoggedIn | null = null;

  constructor(parts: { cluster: SimulatedCluster; edition: Edition; terminal: Terminal; module: DirectCryptoki }) {
    this.cluster = parts.cluster;
    this.edition = parts.edition;
    this.terminal = parts.terminal;
    this.module = parts.module;
  }

  /** Throws Misuse if nobody is logged in. */
  get loggedIn(): LoggedIn {
    if (this.login === null) throw new Misuse('Log in first: loginHSM -u CU -s <user> -p <password>.');
    return this.login;
  }

  get upNodes(): readonly HsmNode[] {
    return this.cluster.nodes.filter(({ isUp }) => isUp);
  }

  /** The session on the first HSM that is up. Throws HsmRefusal if there is none. */
  get anyNode(): NodeSession {
    const { nodes } = this.loggedIn;
    for (const { id } of this.upNodes) {
      const session = nodes.get(id);
      if (session !== undefined) return session;
    }
    throw new HsmRefusal('node-down', null, 'no HSM of the cluster answers');
  }

  paragraph(...lines: readonly string[]): void {
    this.terminal.line();
    for (const line of lines) this.terminal.line(`\t${line}`);
  }

  /** Writes a paragraph that the vendor's tool does not indent. */
  margin(...lines: readonly string[]): void {
    this.terminal.line();
    this.lines(...lines);
  }

  /** Writes lines without indentation. */
  lines(...lines: readonly string[]): void {
    for (const line of lines) this.terminal.line(line);
  }

  returned(call: string): void {
    this.paragraph(`${call} returned: 0x00 : HSM Return: SUCCESS`);
  }

  /**
   * Prints the status of the given nodes, by default of all nodes. `code` is the status of nodes that are up, by
   * default 0 (success).
   */
  status(nodes = this.cluster.nodes, code = 0, heading = 'Cluster Error Status'): void {
    const lines = nodes.map(({ id, isUp }) => {
      const state = isUp ? code : RETURN.nodeUnavailable;
      return `Node id ${id} and err state 0x${state.toString(16).padStart(8, '0')} : ${RETURN_TEXTS.get(state) ?? ''}`;
    });
    this.paragraph(heading, ...lines);
  }

  /** Prints a refusal in the form of the current edition. */
  refused(call: string, refusal: Refusal): void {
    if (typeof refusal === 'string') {
      this.paragraph(`${call} was refused. In keyferry's words (the vendor's are not known): ${refusal}`);
      return;
    }
    const number = `${call} returned: 0x${refusal.toString(16).padStart(2, '0')}`;
    const text = RETURN_TEXTS.get(refusal) ?? '';
    if (this.edition.errorForm === 'same-line') this.paragraph(`${number} : ${text}`);
    else {
      this.paragraph(number);
      this.paragraph(text);
    }
  }

  /**
   * Calls a function of the client library. Rejects with Refused if the HSMs refuse. `explain` may return the vendor's
   * number for an error.
   */
  async call<T>(
    name: string,
    act: () => Promise<T> | T,
    explain: (error: unknown) => Refusal | null = () => null,
  ): Promise<T> {
    try {
      return await act();
    } catch (error) {
      const refusal = explain(error) ?? refusalOf(error);
      throw refusal === null ? error : new Refused(name, refusal);
    }
  }

  /** Returns the object of a key handle. Rejects with Refused if this user can see no such key. */
  async object(name: string, handle: number): Promise<Handle> {
    return await this.call(name, () => this.cluster.objectHandle(this.loggedIn.session, handle));
  }

  /** Returns the CKO_… class of an object. */
  async classOf(name: string, object: Handle): Promise<number | undefined> {
    const read = () => this.module.C_GetAttributeValue(this.loggedIn.session, object, [CKA.CLASS]);
    return (await this.call(name, read))[0]?.value?.[0];
  }

  handleOf(object: Handle): number {
    return this.cluster.keyHandle(this.loggedIn.session, object);
  }
}

const INVALID: ReadonlySet<number> = new Set([
  CKR.OBJECT_HANDLE_INVALID,
  CKR.KEY_HANDLE_INVALID,
  CKR.WRAPPING_KEY_HANDLE_INVALID,
  CKR.UNWRAPPING_KEY_HANDLE_INVALID,
]);

/** Returns null if the error is a bug and not a refusal. */
export function refusalOf(error: unknown): Refusal | null {
  if (error instanceof HsmRefusal) return error.code ?? error.message;
  if (!(error instanceof CryptokiError)) return null;
  if (INVALID.has(error.value)) return RETURN.invalidHandle;
  const translated = asKeyferryError(error, { device: 'the cluster', operation: 'do it', effect: 'changing' });
  return translated instanceof KeyferryError ? translated.message : error.message;
}

export type KmuCommand = ConsoleCommand<KmuSession>;

export function kmuCommand<Table extends FlagTable>(parts: FlagCommand<KmuSession, Table>): KmuCommand {
  const { name, summary, flags } = parts;
  const usage = flagUsage(flags);
  return {
    name,
    summary,
    usage,
    async run(k, words) {
      const parsed = parseFlags(flags, words);
      if (parsed === null) {
        k.paragraph(`${name}: ${summary}`, `${name} ${usage}`.trimEnd());
        return;
      }
      try {
        await parts.run(k, parsed);
      } catch (error) {
        // Some refusals are not wrapped in Refused, for example if an HSM goes down between two calls.
        const refusal = error instanceof Refused ? error.refusal : refusalOf(error);
        if (refusal !== null) k.refused(error instanceof Refused ? error.call : name, refusal);
        else if (error instanceof FileProblem) k.paragraph(error.message);
        else throw error;
      }
    },
  };
}

/**
 * An `explain` function for `KmuSession.call`. It recognises that a call failed because one of these keys requires
 * approvals. No document shows the number that key_mgmt_util prints in this case, or how its getToken names a key. Keys
 * with -m_value can therefore only be used through cloudhsm-cli.
 */
export const wantsApproval =
  (k: KmuSession, ...keys: readonly Handle[]) =>
  (error: unknown): Refusal | null => {
    if (!(error instanceof CryptokiError) || error.value !== CKR.KEY_FUNCTION_NOT_PERMITTED) return null;
    for (const key of keys) {
      const handle = k.handleOf(key);
      const { quorum } = k.anyNode.keyInfo(handle);
      if (quorum > 0)
        return `the key ${handle} needs ${quorum} approvals, and only cloudhsm-cli accepts approved tokens`;
    }
    return null;
  };
