/**
 * get-quorum-token waits until an officer has requested a token for the other officers to sign. A token approves one
 * operation. It ends with the officer's session, and after a few minutes. The token of a registration belongs to no
 * session, so keyferry requests it.
 */
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ABSENT, blocks, done } from '../../../../device/kit/action.ts';
import { creates, createsBeside } from '../../../../device/kit/predictions.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { fileError } from '../../../../primitives/storage/write-file.ts';
import { adminAction } from '../administration.ts';
import { listedTokens, registrationAt, tokenOfSession } from '../officer-session.ts';
import { renameEarlierFiles, toSignFile } from '../quorum-tokens.ts';
import { service, tokenPath } from './arguments.ts';

export const getQuorumToken = adminAction({
  spec: {
    name: 'get-quorum-token',
    summary: 'Wait for a token that an M-of-N quorum of officers can sign',
    predict: ({ file }) => [creates('file', file), createsBeside(file, toSignFile)],
    effect: 'change',
    input: object({ service: service(['user', 'quorum', 'registration']), file: tokenPath }),
    outputs: {
      token: { type: 'string', lifetime: 'permanent', description: 'The token file' },
      to_sign: { type: 'string', lifetime: 'permanent', description: 'The file that the officers sign' },
    },
  },
  preview: (admin) => blocks(admin.has('admin') ? null : `${admin.device} has no admin-pin in the devices file`),
  async perform(admin, { args: { file: path, service: name } }) {
    // The tool creates no folders. If it could not write the file, the token would exist without it, and block the next
    // one until it ends.
    await mkdir(dirname(path), { recursive: true, mode: 0o700 }).catch((error: unknown) => {
      throw fileError(error, `The folder of ${path} could not be created, so no quorum token was requested`);
    });
    if (name === 'registration') {
      renameEarlierFiles(path);
      const args = ['quorum', 'token-sign', 'generate', '--service', name, '--token', path];
      await admin.read('get a token for a registration', { args, as: 'admin' });
      await registrationAt(admin, path);
    } else await tokenOfSession(admin, name, path);
    return done({ token: path, to_sign: toSignFile(path) });
  },
  /** This action changes nothing on the cluster, so it can run again. */
  reconcile: async () => ABSENT,
});

export const listQuorumTokens = adminAction({
  spec: {
    name: 'list-quorum-tokens',
    summary: 'List the quorum tokens of the cluster',
    effect: 'read',
    input: object({}),
    outputs: {
      tokens: {
        type: 'list',
        lifetime: 'run',
        description: 'One line for each token: user, service, approvals, and seconds until it expires',
      },
    },
  },
  async perform(admin) {
    const lines = (await listedTokens(admin)).map(
      (token) =>
        `${token.user} ${token.service} ${token.approvals ?? '?'}/${token.required ?? '?'} ${token.secondsLeft ?? '?'} s`,
    );
    return done({ tokens: lines });
  },
});
