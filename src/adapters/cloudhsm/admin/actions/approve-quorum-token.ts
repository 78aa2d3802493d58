/**
 * approve-quorum-token collects the signatures that officers make with their own tools, and writes a signed copy of the
 * token file. Until there are enough signatures, the run waits (exit 4) and says which file to sign. If the token has
 * ended, an officer has to request a new one, and keyferry refuses signatures over the old one. The cluster receives
 * the signed file later, together with the operation that it approves.
 */

import { ABSENT, applied, blocks, done } from '../../../../device/kit/action.ts';
import { isLater } from '../../../../device/kit/check-arguments.ts';
import { changes } from '../../../../device/kit/predictions.ts';
import type { KeyferryError } from '../../../../primitives/errors/keyferry-error.ts';
import { object, optional, path } from '../../../../primitives/schema/shape.ts';
import { type Administration, adminAction } from '../administration.ts';
import { endText, type ListedToken, registrationAt, tokenOfSession } from '../officer-session.ts';
import {
  approvedFile,
  type CollectedSignatures,
  collectSignatures,
  type Officers,
  officersIn,
  readTokenFile,
  type TokenFile,
  toSignFile,
  writeApproved,
} from '../quorum-tokens.ts';
import { service, tokenPath, USER_PATTERN } from './arguments.ts';

interface ApprovalRequest {
  readonly token: TokenFile;
  readonly approvals: number;
  /** null for a registration, which does not expire. */
  readonly listed: ListedToken | null;
}

/** The HSMs do not keep a token for a registration. Only the officer who registers signs it. */
async function requestFor(admin: Administration, file: string, name: string): Promise<ApprovalRequest> {
  if (name === 'registration') return { token: await registrationAt(admin, file), approvals: 1, listed: null };
  const { token, listed } = await tokenOfSession(admin, name, file);
  if (listed.required === null) {
    throw admin.fail('out-of-sync', 'the HSMs of the cluster do not agree on how many approvals are wanted.');
  }
  return { token, approvals: listed.required, listed };
}

interface NamedOfficers {
  readonly officers?: Officers;
  readonly 'officers-folder'?: string;
}

/** The cluster stores names in lower case. */
function officersOf({ officers = {}, 'officers-folder': folder }: NamedOfficers): Officers {
  const inFolder = Object.entries(folder === undefined ? {} : officersIn(folder));
  const files = inFolder.length > 0 ? inFolder : Object.entries(officers);
  return Object.fromEntries(files.map(([officer, file]) => [officer.toLowerCase(), file]));
}

const howToName = ({ 'officers-folder': folder }: NamedOfficers): string =>
  folder === undefined
    ? 'name each officer with the file of the public key under officers'
    : `put the public key of each officer into ${folder}, as NAME.pem`;

function waitingError(
  admin: Administration,
  file: string,
  { approvals, listed }: ApprovalRequest,
  signatures: CollectedSignatures,
  named: NamedOfficers,
): KeyferryError {
  const count = `${signatures.valid.length} of ${approvals} signatures over the quorum token are there`;
  const ending = listed === null ? '' : endText(listed);
  const tooFew = signatures.usableKeys < approvals ? [`too few officers are known, so ${howToName(named)}`] : [];
  const message = [`${count}${ending}`, ...signatures.refused, ...tooFew].join('; ');
  const [next] = signatures.missing;
  const command =
    next === undefined
      ? `Replace the refused signatures by signatures of ${toSignFile(file)}`
      : `Each officer signs: openssl dgst -sha256 -sign KEY -out ${next.file} ${toSignFile(file)}`;
  const others = signatures.missing.slice(1).map((each) => each.file);
  return admin.fail('approval-waiting', `${message}.`, {
    hint: `${command}${others.length === 0 ? '' : `\n  The other officers write their signatures to: ${others.join(', ')}`}`,
  });
}

export const approveQuorumToken = adminAction({
  spec: {
    name: 'approve-quorum-token',
    summary: 'Collect the officers’ signatures of a token for an M-of-N quorum. The run waits for them',
    predict: ({ token }) => [changes('file', token, 'Add the signatures to the quorum token')],
    effect: 'change',
    input: object({
      token: tokenPath,
      service: service(['user', 'quorum', 'registration']),
      officers: optional({
        kind: 'map',
        keyPattern: USER_PATTERN,
        of: path('PEM file of the officer’s public key'),
        description: 'The officers who may sign, each with the file of the public key',
      }),
      'officers-folder': optional(
        path('A folder with a file NAME.pem for each officer. If it has such files, they replace officers'),
      ),
    }),
    outputs: {
      approval: {
        type: 'string',
        lifetime: 'perishable',
        description: 'The signed token file, for the argument approval',
      },
    },
  },
  // A token lasts only minutes, so nobody should request one before the officers are known.
  preview: (_admin, args) =>
    blocks(
      isLater(args, 'officers') || isLater(args, 'officers-folder') || Object.keys(officersOf(args)).length > 0
        ? null
        : `no officer is known; ${howToName(args)}`,
    ),
  async perform(admin, { args }) {
    const { token: file, service: name } = args;
    const request = await requestFor(admin, file, name);
    const signatures = collectSignatures(file, request.token, officersOf(args));
    if (signatures.valid.length < request.approvals) throw waitingError(admin, file, request, signatures, args);
    return done({ approval: await writeApproved(file, request.token, signatures.valid.slice(0, request.approvals)) });
  },
  async reconcile(_admin, { args: { token: file } }) {
    // This action only writes one file, always as a whole. The cluster checks its content later.
    return readTokenFile(approvedFile(file)) === null ? ABSENT : applied(done({ approval: approvedFile(file) }));
  },
});
