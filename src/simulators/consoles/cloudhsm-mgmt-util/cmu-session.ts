/**
 * A session of cloudhsm_mgmt_util: the same user is logged in to every server. The cluster does not synchronise changes
 * that are made with this tool. The tool makes each change on one server after the other, and the change may fail on
 * some servers.
 */
import type { HsmNode, NodeSession, SimulatedCluster, UserType } from '../../cluster/cluster.ts';
import { HsmRefusal } from '../../cluster/hsm-refusal.ts';
import { type ConsoleCommand, Misuse } from '../command-line.ts';
import type { Terminal } from '../console.ts';
import type { Edition } from '../editions.ts';

export interface CmuLogin {
  readonly type: UserType;
  readonly user: string;
  readonly sessions: ReadonlyMap<number, NodeSession>;
}

export class CmuSession {
  readonly cluster: SimulatedCluster;
  readonly edition: Edition;
  readonly terminal: Terminal;
  login: CmuLogin | null = null;
  /** The number of the selected server in server mode. Null: commands go to all servers. */
  onlyServer: number | null = null;

  constructor(parts: { cluster: SimulatedCluster; edition: Edition; terminal: Terminal }) {
    this.cluster = parts.cluster;
    this.edition = parts.edition;
    this.terminal = parts.terminal;
  }

  /** The servers that receive a command. */
  get servers(): readonly HsmNode[] {
    return this.cluster.nodes.filter(({ server }) => this.onlyServer === null || server === this.onlyServer);
  }

  /** Throws Misuse if nobody is logged in, or if the user has another type. */
  loggedIn(...types: readonly UserType[]): CmuLogin {
    if (this.login === null) throw new Misuse('Log in first: loginHSM <user type> <user name> <password>.');
    if (types.length > 0 && !types.includes(this.login.type)) {
      throw new Misuse(
        `Only users of type ${types.join(' or ')} can do this; ${this.login.user} has the type ${this.login.type}.`,
      );
    }
    return this.login;
  }

  /** Throws HsmRefusal if the server is down or has refused the login. */
  sessionOn(node: HsmNode): NodeSession {
    const session = this.login?.sessions.get(node.server);
    if (session !== undefined && node.isUp) return session;
    throw new HsmRefusal(
      'node-down',
      null,
      node.isUp ? 'nobody is logged in on this server' : 'the server does not answer',
    );
  }

  lines(...lines: readonly string[]): void {
    for (const line of lines) this.terminal.line(line);
  }
}

/** For example `server 0(10.0.2.14)`. */
export const serverName = ({ server, address }: HsmNode): string => `server ${server}(${address})`;

const SYMBOLIC = /^[A-Z][A-Z0-9_]*$/;

/** Returns the vendor's name of the error if it is known. Otherwise describes the error in keyferry's words. */
function failureText(refusal: HsmRefusal): string {
  return SYMBOLIC.test(refusal.name)
    ? refusal.name
    : `in keyferry's words (the vendor's are not known): ${refusal.message}`;
}

/** The required words of a command line. No command has more than five. */
type RequiredWords = readonly [string, string, string, string, string];

interface CmuCommandParts {
  readonly name: string;
  /**
   * The words after the name, as in a usage line. They also define how many words the command takes, and which word is
   * a password: `<password|-hpswd>`.
   */
  readonly usage: string;
  readonly summary: string;
  /**
   * Returns why this edition of the tool does not have the command, or null if it has the command. Absent: every
   * edition has the command.
   */
  readonly missingIn?: (edition: Edition) => string | null;
  run(cmu: CmuSession, required: RequiredWords, optional: readonly string[]): Promise<void> | void;
}

/** A command of cloudhsm_mgmt_util. Its words have fixed positions. */
export interface CmuCommand extends ConsoleCommand<CmuSession>, Pick<CmuCommandParts, 'missingIn'> {
  /** The position of the password among the words after the command name, or -1. */
  readonly secret: number;
}

const wordsOfUsage = (usage: string): readonly string[] => usage.match(/<[^>]+>|[^\s<>]+/g) ?? [];

export function cmuCommand({ name, usage, summary, missingIn, run }: CmuCommandParts): CmuCommand {
  const all = wordsOfUsage(usage.replaceAll(/[[\]]/g, ''));
  const least = wordsOfUsage(usage.replaceAll(/\[[^\]]*\]/g, '')).length;
  return {
    name,
    usage,
    summary,
    missingIn,
    secret: all.findIndex((word) => word.includes('-hpswd')),
    async run(cmu, words) {
      if (words.length < least || words.length > all.length) {
        const count = least === all.length ? least : `${least} to ${all.length}`;
        throw new Misuse(`${name} needs ${count} words: ${name} ${usage}`.trimEnd());
      }
      await run(cmu, words.slice(0, least) as readonly string[] as RequiredWords, words.slice(least));
    },
  };
}

/**
 * Shows the warning that comes before every change, and asks the operator to continue. The end of the input counts as
 * "no".
 */
export async function isConfirmed(cmu: CmuSession): Promise<boolean> {
  cmu.lines(
    '*************************CAUTION********************************',
    'This is a CRITICAL operation, should be done on all nodes in the',
    `cluster. ${cmu.edition.cautionSubject}`,
    'nodes on which this operation is not executed or failed, please',
    'ensure this operation is executed on all nodes in the cluster.',
    '****************************************************************',
    '',
  );
  while (true) {
    const answer = (await cmu.terminal.ask('Do you want to continue(y/n)?'))?.trim();
    if (answer === 'y') return true;
    if (answer === 'n' || answer === undefined) return false;
    cmu.lines("Invalid option, please type 'y' or 'n'");
  }
}

/** Returns the password from the command line. For -hpswd, asks for it without showing it. */
export async function passwordOf(cmu: CmuSession, word: string): Promise<string> {
  if (word !== '-hpswd') return word;
  const password = await cmu.terminal.askSecret('Enter password:');
  if (password === null || password === '') throw new Misuse('No password was typed; nothing was done.');
  return password;
}

/** Runs a part of a command on one server. If the server refuses, prints the refusal and returns false. */
export function onServer(cmu: CmuSession, command: string, node: HsmNode, act: (node: HsmNode) => void): boolean {
  try {
    act(node);
    return true;
  } catch (error) {
    if (!(error instanceof HsmRefusal)) throw error;
    cmu.lines(`${command} failed: ${failureText(error)}`, `${command} failed on ${serverName(node)}`);
    return false;
  }
}

/** Like `onServer`, for every server. Returns true if no server refused. */
export const onEachServer = (cmu: CmuSession, command: string, act: (node: HsmNode) => void): boolean =>
  cmu.servers.map((node) => onServer(cmu, command, node, act)).every((isDone) => isDone);

/**
 * A change that is made on one server after the other. If a server refuses, the operator chooses what to do. The
 * questions for createUser and deleteUser are from the vendor's documents. Other commands use the questions of
 * createUser.
 */
export interface Change {
  readonly command: string;
  /** The message about a server that refused. By default, for example `shareKey failed on server 0(10.0.2.14)`. */
  readonly failed?: (server: string) => string;
  /** False if the tool does not print `<command> success on server …` for each server. */
  readonly saysSuccess?: boolean;
  readonly act: (session: NodeSession, node: HsmNode) => void;
  /**
   * Explains why the change cannot be undone on the other servers. If it is set, the operator may answer B (rollBack)
   * instead of A (Abort).
   */
  readonly noWayBack?: string;
}

/**
 * Makes the change on every server. If only some servers have made it, a note says which servers have made it and which
 * have not.
 */
export async function onEveryServer(cmu: CmuSession, change: Change): Promise<void> {
  const changed: HsmNode[] = [];
  const unchanged: HsmNode[] = [];
  let end: 'done' | 'skip' | 'stop' = 'done';
  for (const node of cmu.servers) {
    if (end !== 'stop') end = await changeServer(cmu, change, node);
    (end === 'done' ? changed : unchanged).push(node);
  }
  if (changed.length === 0 || unchanged.length === 0) return;
  const names = (nodes: readonly HsmNode[]): string => nodes.map(serverName).join(', ');
  cmu.terminal.note(
    `${change.command} was done on ${names(changed)}, but not on ${names(unchanged)}. The HSMs now differ, and the cluster does not correct this.`,
  );
}

/** skip: continue with the next server. stop: leave out all remaining servers. */
async function changeServer(cmu: CmuSession, change: Change, node: HsmNode): Promise<'done' | 'skip' | 'stop'> {
  const { command, failed = (server) => `${command} failed on ${server}`, saysSuccess = true, noWayBack } = change;
  while (true) {
    try {
      change.act(cmu.sessionOn(node), node);
      if (saysSuccess) cmu.lines(`${command} success on ${serverName(node)}`);
      return 'done';
    } catch (error) {
      if (!(error instanceof HsmRefusal)) throw error;
      cmu.lines(`${command} failed: ${failureText(error)}`, failed(serverName(node)), '');
    }
    const answer = await askWhatNow(cmu, noWayBack !== undefined);
    if (answer === 'R') continue;
    if (answer === 'I') return 'skip';
    if (answer === 'B' && noWayBack !== undefined) cmu.terminal.note(noWayBack);
    return 'stop';
  }
}

/** The end of the input counts as "Abort" or "rollBack". */
async function askWhatNow(cmu: CmuSession, hasRollBack: boolean): Promise<string> {
  const question = hasRollBack ? 'Retry/rollBack/Ignore?(R/B/I):' : 'Retry/Ignore/Abort?(R/I/A):';
  const last = hasRollBack ? 'B' : 'A';
  while (true) {
    const answer = (await cmu.terminal.ask(question))?.trim().toUpperCase() ?? last;
    if (['R', 'I', last].includes(answer)) return answer;
  }
}
