/**
 * One call of the simulated cloudhsm-cli: its words and flags, and the logins to every HSM that is up.
 * If an HSM refuses, the changes on earlier HSMs stay, as on a real cluster.
 */
import { ToolFailure, type ToolLogin, type ToolOptions } from '../../../adapters/cloudhsm/admin/admin-tool.ts';
import { curveOfParameters } from '../../../primitives/keys/curve.ts';
import type { Curve } from '../../../primitives/keys/key-record.ts';
import type { HsmNode, NodeSession, SimulatedCluster, UserType } from '../cluster.ts';
import { HsmRefusal } from '../hsm-refusal.ts';

/**
 * A parsed command line. `key share --filter key-reference=0x1 --username u` is the command `key share` with two flags.
 */
export interface ToolWords {
  /** For example `key share`. */
  readonly command: string;
  /** Maps the name of a flag, without dashes, to its values. */
  readonly flags: ReadonlyMap<string, readonly string[]>;
}

/**
 * `openLogin` is the session of the interactive mode. Without it, the command logs in and out, as in single-command
 * mode.
 */
export interface SimulatedOptions extends ToolOptions {
  readonly openLogin?: OpenLogin;
}

/** A command line that runs on a cluster, with the login of its user. */
export interface ToolCall extends ToolWords, SimulatedOptions {
  readonly cluster: SimulatedCluster;
}

/**
 * Runs a command and returns the tool's answer. Throws ToolFailure for invalid flags, and HsmRefusal if the cluster
 * refuses.
 */
export type Command = (call: ToolCall) => unknown;

export function readWords(args: readonly string[]): ToolWords {
  const first = args.findIndex((word) => word.startsWith('--'));
  const words = first < 0 ? args : args.slice(0, first);
  const flags = new Map<string, string[]>();
  let values: string[] = [];
  for (const word of first < 0 ? [] : args.slice(first)) {
    if (word.startsWith('--')) {
      values = [];
      flags.set(word.slice(2), values);
    } else values.push(word);
  }
  return { command: words.join(' '), flags };
}

/** A usage error of the tool. Nothing was sent to the cluster. */
export const usage = (message: string): ToolFailure => new ToolFailure(message, false);

export function requiredFlag({ command, flags }: ToolWords, name: string): string {
  const [value, ...more] = flags.get(name) ?? [];
  if (value === undefined || more.length > 0) throw usage(`${command}: --${name} needs one value`);
  return value;
}

/** The values of a flag that takes a list. Empty if the flag is absent. */
export const flagValues = ({ flags }: ToolWords, name: string): readonly string[] => flags.get(name) ?? [];

/** Throws ToolFailure if the command line has a flag that is not in the list. */
export function allowFlags({ command, flags }: ToolWords, allowed: readonly string[]): void {
  const unknown = [...flags.keys()].find((name) => !allowed.includes(name));
  if (unknown === undefined) return;
  const allowedText = allowed.map((name) => `--${name}`).join(', ');
  throw usage(
    `${command}: this command has no --${unknown}; ${allowedText === '' ? 'it takes no flags' : `it takes ${allowedText}`}`,
  );
}

export function numberAt(words: ToolWords, name: string): number {
  const text = requiredFlag(words, name);
  if (!/^\d{1,10}$/.test(text)) throw usage(`${words.command}: --${name} needs a number, not ${text}`);
  return Number(text);
}

/** The first value of an optional flag. */
export const flagValue = ({ flags }: ToolWords, name: string): string | undefined => flags.get(name)?.[0];

export function requiredRole(words: ToolWords): 'CO' | 'CU' {
  const role = requiredFlag(words, 'role');
  if (role === 'admin') return 'CO';
  if (role === 'crypto-user') return 'CU';
  throw usage(`${words.command}: there is no role ${role}; choose admin or crypto-user`);
}

/** Curves by the names that the tool uses. The tool also has secp224r1, which the simulated HSM does not support. */
export const CURVES: Readonly<Record<string, Curve>> = {
  prime256v1: 'P-256',
  secp256r1: 'P-256',
  secp384r1: 'P-384',
  secp521r1: 'P-521',
  secp256k1: 'secp256k1',
};

export function curveName(parameters: Uint8Array | null): string {
  const curve = parameters === null ? undefined : curveOfParameters(parameters);
  return Object.entries(CURVES).find(([, value]) => value === curve)?.[0] ?? 'unknown';
}

export interface NodeWork {
  readonly node: HsmNode;
  readonly session: NodeSession;
}

export const upNodes = (cluster: SimulatedCluster): readonly HsmNode[] => {
  const up = cluster.nodes.filter((node) => node.isUp);
  if (up.length === 0) throw new HsmRefusal('node-down', null, 'no HSM of the cluster is up');
  return up;
};

/**
 * The sessions of one user on all HSMs, from the login to the logout. Quorum tokens of the user are valid only in
 * between.
 */
export class OpenLogin {
  readonly #cluster: SimulatedCluster;
  readonly #login: ToolLogin;
  readonly #sessions = new Map<number, NodeWork>();

  constructor(cluster: SimulatedCluster, login: ToolLogin) {
    this.#cluster = cluster;
    this.#login = login;
  }

  /** Logs in to every HSM that is up and has no open session, and returns the sessions. Throws HsmRefusal. */
  nodes(): readonly NodeWork[] {
    const pin = this.#login.pin.reveal();
    const colon = pin.indexOf(':');
    const name = pin.slice(0, Math.max(colon, 0));
    const password = pin.slice(colon + 1);
    return upNodes(this.#cluster).map((node) => {
      const earlier = this.#sessions.get(node.id);
      if (earlier?.session.isOpen === true) return earlier;
      const work = { node, session: node.login(typeOf(node, this.#login.role, name), name, password, 'sdk5') };
      this.#sessions.set(node.id, work);
      return work;
    });
  }

  end(): void {
    for (const each of this.#sessions.values()) leave(each);
    this.#sessions.clear();
  }
}

/** Runs `work` once with a session on every HSM that is up. Throws HsmRefusal. */
export function onEveryNode<T>({ cluster, login, openLogin }: ToolCall, work: (nodes: readonly NodeWork[]) => T): T {
  if (login === null) throw new HsmRefusal('not-logged-in', null, 'the command needs a login');
  if (openLogin !== undefined) return work(openLogin.nodes());
  const once = new OpenLogin(cluster, login);
  try {
    return work(once.nodes());
  } finally {
    once.end();
  }
}

/**
 * The tool calls all officers `admin`. Their types on the HSM differ: the first officer is PCO (PRECO before
 * activation), the others are CO.
 */
function typeOf(node: HsmNode, role: ToolLogin['role'], name: string): UserType {
  if (role === 'crypto-user') return 'CU';
  const user = node
    .users()
    .find((each) => each.name.toLowerCase() === name.toLowerCase() && each.type !== 'CU' && each.type !== 'AU');
  return user?.type ?? 'CO';
}

/** Ignores refusals: if the HSM is down by now, its sessions have already ended. */
function leave({ session }: NodeWork): void {
  try {
    session.logout();
  } catch (error) {
    if (!(error instanceof HsmRefusal)) throw error;
  }
}

/** Returns the common value of all HSMs, or `inconsistent`. */
export function commonValue<T>(values: readonly T[]): T | 'inconsistent' {
  const [first] = values;
  return first !== undefined && values.every((value) => value === first) ? first : 'inconsistent';
}
