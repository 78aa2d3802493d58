/** Submits the signed quorum tokens of `--approval` to the HSMs before the operation that needs them. */
import { decodeTokenFile, type TokenFile } from '../../../adapters/cloudhsm/admin/quorum-tokens.ts';
import { readNamedFile } from '../../named-files.ts';
import type { KeyService, NodeSession, TokenApproval } from '../cluster.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import { serviceNumber } from '../quorum.ts';
import { flagValue, type NodeWork, onEveryNode, type ToolCall } from './tool-call.ts';

/** Makes a change on every HSM. Before the change, each HSM receives the signed quorum token of `--approval`. */
export function changeEveryNode(call: ToolCall, change: (session: NodeSession) => void): void {
  const approval = readApproval(flagValue(call, 'approval'));
  onEveryNode(call, (nodes) => {
    for (const each of nodes) {
      approveOn(each, approval);
      change(each.session);
    }
  });
}

/**
 * Reads a signed quorum token file. Returns null if no path is given. Throws HsmRefusal if the file has another format.
 */
export function readApproval(path: string | undefined): TokenFile | null {
  if (path === undefined) return null;
  const token = decodeTokenFile(readNamedFile(path).toString('utf8'));
  if (token === null) throw new HsmRefusal('token-file', null, `${path} is not a quorum token file`);
  return token;
}

/**
 * Submits the signatures of a token file to one HSM, before the operation that needs them. Signatures that the HSM
 * counted in an earlier, failed attempt are not sent again.
 */
function approveOn({ node, session }: NodeWork, file: TokenFile | null): void {
  if (file === null) return;
  // Crypto users approve the tokens of crypto users, and officers approve the tokens of officers.
  const type: TokenApproval['type'] = session.user.type === 'CU' ? 'CU' : 'CO';
  const role = type === 'CU' ? 'crypto-user' : 'admin';
  if (file.signatures.some((each) => each.role !== role))
    throw new HsmRefusal('token-file', null, `a signature in the token file lacks "role": "${role}"`);
  const counted = new Set(
    node
      .quorumTokens()
      .filter((token) => token.user === session.user.name && file.approvalData.length > 0)
      .flatMap((token) => (holdsToken(file, token.id, serviceNumber(token.service)) ? token.approvers : []))
      .map((name) => name.toLowerCase()),
  );
  const approvals = file.signatures
    .filter(({ username }) => !counted.has(username.toLowerCase()))
    .map(({ username, signature }) => ({ user: username, type, signature }));
  if (approvals.length > 0 || counted.size === 0) session.approveToken(file.approvalData, approvals);
}

const ENTRY_BYTES = 80;

/** True if the file has an entry with this id and service. The HSM checks whether it is really the same token. */
function holdsToken({ approvalData }: TokenFile, id: number, service: number): boolean {
  const view = new DataView(approvalData.buffer, approvalData.byteOffset, approvalData.byteLength);
  for (let at = 0; at + ENTRY_BYTES <= approvalData.length; at += ENTRY_BYTES) {
    if (view.getUint16(at + 2) === service && view.getUint32(at + 4) === id) return true;
  }
  return false;
}

/** A signed quorum token that allows one use of a key. */
export interface KeyApproval {
  readonly handle: number;
  readonly service: KeyService;
  /** Path of the signed token file. Undefined: the user gave no file. */
  readonly file: string | undefined;
}

/**
 * Submits the approvals to every HSM before the key is used. Does nothing for keys without a token file. If such a key
 * requires approvals, its use fails later. The error message `Too few quorum approvals: …` is the one that users of the
 * real tool report.
 */
export function submitApprovals(call: ToolCall, approvals: readonly KeyApproval[]): void {
  for (const { handle, service, file } of approvals) {
    const token = readApproval(file);
    if (token === null) continue;
    onEveryNode(call, (nodes) => {
      for (const each of nodes) approveOn(each, token);
      for (const { node, session } of nodes) {
        const mine = node
          .quorumTokens()
          .filter((held) => held.user === session.user.name && held.service === service && held.keyHandle === handle);
        const most = Math.max(0, ...mine.map(({ approvers }) => approvers.length));
        const required = mine[0]?.required ?? 0;
        if (most < required) {
          throw new HsmRefusal(
            'too-few-approvals',
            null,
            `Too few quorum approvals: currently ${most} approvals, but ${required} approvals required`,
          );
        }
      }
    });
  }
}
