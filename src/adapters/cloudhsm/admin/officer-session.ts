/**
 * Operations that need a quorum token. A token is valid only while the login session that requested it is open (AWS
 * CloudHSM user guide, `quorum-auth-chsm-cli-admin`). Every command that keyferry runs is a session of its own, because
 * the guide describes the interactive mode of cloudhsm-cli only for people at a terminal. So a person requests and uses
 * the token in an interactive session. keyferry shows the commands, waits, and asks the cluster for the result.
 */
import { resolve } from 'node:path';
import type { ActionResult, Reconciliation } from '../../../device/adapter.ts';
import { ABSENT, done } from '../../../device/kit/action.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { typed } from '../../pkcs11/runbook/typed-line.ts';
import { isFields, sameUser, type ToolRole } from './admin-tool.ts';
import type { Administration } from './administration.ts';
import { readTokenFile, renameEarlierFiles, sameToken, type TokenFile, writeBytesToSign } from './quorum-tokens.ts';

export interface ListedToken {
  readonly user: string;
  readonly service: string;
  /** null if the HSMs do not agree. */
  readonly required: number | null;
  readonly approvals: number | null;
  readonly secondsLeft: number | null;
}

export async function listedTokens(admin: Administration, as: ToolRole = 'admin'): Promise<readonly ListedToken[]> {
  const data = await admin.read('list the quorum tokens', { args: ['quorum', 'token-sign', 'list'], as });
  const tokens = isFields(data) ? data.tokens : undefined;
  if (!Array.isArray(tokens)) throw admin.unreadable('list the quorum tokens');
  return tokens.filter(isFields).map((token) => ({
    user: String(token.username),
    service: String(token.service),
    // The examples in `cloudhsm_cli-qm-token-list` have both names.
    required: numberOf(token['approvals-required'] ?? token['minimum-token-count']),
    approvals: numberOf(token['number-of-approvals']),
    secondsLeft: numberOf(token['token-timeout-seconds']),
  }));
}

/** The tool writes a number either plainly or as `{"value": n}`. */
const numberOf = (value: unknown): number | null => {
  const plain = isFields(value) ? value.value : value;
  return typeof plain === 'number' ? plain : null;
};

/**
 * Returns the active token of a user. A cluster keeps one token per admin and service. Every user can list all tokens,
 * so the other user of the devices file does. keyferry then never logs the person in or out whose session must stay
 * open.
 */
export async function activeToken(
  admin: Administration,
  service: string,
  as: ToolRole = 'admin',
): Promise<ListedToken | undefined> {
  const me = admin.userName(as);
  const other = as === 'admin' ? 'crypto-user' : 'admin';
  return (await listedTokens(admin, admin.has(other) ? other : as)).find(
    (token) => token.service === service && sameUser(token.user, me),
  );
}

/**
 * Returns a time of day in whole minutes. The text then stays the same when the cluster is asked again, and is still
 * true when somebody reads it later.
 */
export function endText({ secondsLeft }: ListedToken): string {
  if (secondsLeft === null) return '';
  return `; the token ends at ${new Date(Date.now() + secondsLeft * 1000).toISOString().slice(0, 16)}Z`;
}

/** Returns how long a new token can be signed. Empty if the tool does not say. */
async function timeToSign(admin: Administration): Promise<string> {
  const command = { args: ['quorum', 'token-sign', 'list-timeouts'], as: 'nobody' } as const;
  try {
    const data = await admin.read('list the timeouts of quorum tokens', command);
    const seconds = isFields(data) ? numberOf(data.generated) : null;
    return seconds === null ? '' : `, which ends after ${Math.floor(seconds / 60)} minutes`;
  } catch (error) {
    // An older version of the tool may not have the command.
    if (error instanceof KeyferryError) return '';
    throw error;
  }
}

/** Returns the error with which a run waits for a person. The hint lists the commands that this person types. */
function waitingFor(
  admin: Administration,
  {
    message,
    place,
    lines,
    outcome,
  }: Readonly<Record<'message' | 'place', string>> & {
    readonly lines: readonly string[];
    readonly outcome?: 'unknown';
  },
): KeyferryError {
  const hint = [`${place}:`, ...lines.map((line) => `  ${line}`)].join('\n');
  return admin.fail('approval-waiting', `${message}.`, { hint, outcome });
}

export interface SessionToken {
  readonly token: TokenFile;
  readonly listed: ListedToken;
}

/**
 * Returns the active token for a service, from the file that the officer's session has written. Rejects with
 * `approval-waiting` if there is none, with the commands that request one. The files of a token that has ended are
 * renamed.
 */
export async function tokenOfSession(admin: Administration, service: string, path: string): Promise<SessionToken> {
  // The file is read first. If the officer requests a new token between the two reads, the file of the new token is not
  // taken for the old one.
  const token = readTokenFile(path);
  const listed = await activeToken(admin, service);
  const me = admin.userName('admin');
  if (listed !== undefined && token !== null) {
    await writeBytesToSign(path, token);
    return { token, listed };
  }
  if (listed !== undefined) {
    throw waitingFor(admin, {
      message: `${me} has a quorum token for ${service}, but its file is missing here${endText(listed)}`,
      place: 'Bring the file of the token here',
      lines: [resolve(path)],
    });
  }
  const hasEnded = token !== null;
  if (hasEnded && sameToken(token, readTokenFile(path))) renameEarlierFiles(path);
  throw waitingFor(admin, {
    message: `${hasEnded ? 'the earlier token has ended, so ' : ''}${me} must request a quorum token for ${service}${await timeToSign(admin)}`,
    place: `In a session of ${me} that stays open until the end of the run`,
    lines: [
      admin.sessionCommand,
      `login --username ${me} --role admin`,
      `quorum token-sign generate --service ${service} --token ${typed(resolve(path))}`,
    ],
  });
}

/** Returns the token with which an officer registers a key. It belongs to no session. */
export async function registrationAt(admin: Administration, path: string): Promise<TokenFile> {
  const token = readTokenFile(path);
  if (token === null) throw admin.fail('file-unreadable', `${path} is not a quorum token file.`, { scope: 'run' });
  await writeBytesToSign(path, token);
  return token;
}

export interface SessionChange {
  /** For example `create the crypto-user auditor`. */
  readonly what: string;
  readonly service: 'user' | 'quorum' | 'key-management';
  readonly as: ToolRole;
  /** The command, without the approval. */
  readonly command: readonly string[];
  /** Path of the signed token file. Undefined: the change needs no approval, so keyferry makes it. */
  readonly approval: string | undefined;
}

/**
 * Asks the cluster with `reconcileChange` whether the person has made the change. Rejects with `approval-waiting` as
 * long as the token allows it. The outcome is then `unknown`, because the person can make the change at any time.
 */
export async function reconcileInSession(
  admin: Administration,
  { what, service, as, command, approval }: SessionChange,
  reconcileChange: () => Promise<Reconciliation>,
): Promise<Reconciliation> {
  if (approval === undefined) return await reconcileChange();
  // The token is read first. If the change uses the token between the two reads, `reconcileChange` sees the change.
  // While some HSMs still have the token, the change may be going on, so an unclear answer is not final.
  const token = await activeToken(admin, service, as);
  const answer = await reconcileChange();
  if (answer.state === 'done' || token === undefined) return answer;
  const me = admin.userName(as);
  throw waitingFor(admin, {
    message: `${me} must ${what}, in the session in which the quorum token was requested${endText(token)}`,
    place: `In the open session of ${me}${command[0] === 'user' && command[1] !== 'delete' ? ', with the new password at its prompt' : ''}`,
    lines: [`${command.join(' ')} --approval ${typed(resolve(approval))}`],
    outcome: 'unknown',
  });
}

/**
 * Like reconcileInSession. Rejects with `quorum-token-ended` if the token has ended without the change, so that the run
 * asks for a new one.
 */
export async function changeInSession(
  admin: Administration,
  change: SessionChange,
  reconcileChange: () => Promise<Reconciliation>,
): Promise<ActionResult> {
  const answer = await reconcileInSession(admin, change, reconcileChange);
  if (answer.state === 'done') return done(answer.outputs, answer.violations);
  const failed = `could not ${change.what}`;
  if (answer.state === ABSENT.state) {
    const message = `${failed}: the quorum token of ${change.approval} has ended or was used.`;
    throw admin.fail('quorum-token-ended', message, { outcome: 'not-applied' });
  }
  const reason = answer.state === 'ambiguous' ? answer.reason : 'it is incomplete';
  throw admin.fail('device-refused', `${failed}: ${reason}.`, { outcome: 'unknown' });
}
