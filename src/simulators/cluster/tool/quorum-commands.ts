/**
 * The commands `quorum token-sign …` of the simulated tool. Their answers follow the user guide,
 * `cloudhsm_cli-qm-token-*`.
 */
import { randomBytes } from 'node:crypto';
import {
  encodeTokenFile,
  newRegistration,
  newTokenFile,
  type TokenFile,
} from '../../../adapters/cloudhsm/admin/quorum-tokens.ts';
import { writeNamedFile } from '../../named-files.ts';
import type { KeyService, NodeSession, QuorumService, QuorumTokenView } from '../cluster.ts';
import { changeEveryNode } from './approvals.ts';
import { withKeyContext } from './key-context.ts';
import { keyNamed, reference } from './key-filter.ts';
import { commonValue, onEveryNode, requiredFlag, type ToolCall, type ToolWords, upNodes, usage } from './tool-call.ts';

const SERVICES: Readonly<Record<string, QuorumService>> = { user: 3, quorum: 4 };
const KEY_SERVICES: Readonly<Record<string, KeyService>> = {
  'key-management': 'key-management',
  'key-usage': 'key-usage',
};
const serviceName = (service: QuorumTokenView['service']): string =>
  typeof service === 'string' ? service : { 3: 'user', 4: 'quorum' }[service];

/**
 * Length of the data that is signed to register a quorum key. The content does not matter: the cluster only checks the
 * signature.
 */
const REGISTRATION_BYTES = 80;

function serviceOf(words: ToolWords): QuorumService {
  const name = requiredFlag(words, 'service');
  const service = SERVICES[name];
  if (service === undefined) throw usage(`${words.command}: there is no service ${name}`);
  return service;
}

export async function generateToken(call: ToolCall): Promise<unknown> {
  const path = requiredFlag(call, 'token');
  writeNamedFile(path, encodeTokenFile(await newToken(call)));
  return { filepath: path };
}

async function newToken(call: ToolCall): Promise<TokenFile> {
  const name = requiredFlag(call, 'service');
  if (name === 'registration') return newRegistration(new Uint8Array(randomBytes(REGISTRATION_BYTES)));
  const request = (fields: TokenFile['document'], ask: (session: NodeSession) => { readonly bytes: Uint8Array }) =>
    newTokenFile(
      onEveryNode(call, (nodes) => Buffer.concat(nodes.map(({ session }) => ask(session).bytes))),
      fields,
    );
  const keyService = KEY_SERVICES[name];
  if (keyService === undefined) {
    const service = serviceOf(call);
    // The user guide shows only the name `user-management`.
    return request({ service: `${name}-management` }, (session) => session.requestToken(service));
  }
  const handle = await withKeyContext(call, (context) => keyNamed(context).handle);
  const fields = { service: keyService, key_reference: reference(handle) };
  return request(fields, (session) => session.requestKeyToken(keyService, handle));
}

export function listTokens(call: ToolCall): unknown {
  return onEveryNode(call, (nodes) => {
    const all = nodes.map(({ node }) => node.quorumTokens());
    const nameOf = ({ user, service, keyHandle }: QuorumTokenView): string => `${user}/${service}/${keyHandle}`;
    const owners = [...new Set(all.flat().map(nameOf))];
    return {
      tokens: owners.map((owner) => {
        const ownerTokens = all.flatMap((tokens) => tokens.filter((token) => nameOf(token) === owner).slice(0, 1));
        const [first] = ownerTokens;
        return {
          username: first?.user.toLowerCase() ?? '',
          service: serviceName(first?.service ?? 3),
          'approvals-required': { value: commonValue(ownerTokens.map((token) => token.required)) },
          'number-of-approvals': { value: commonValue(ownerTokens.map((token) => token.approvers.length)) },
          'token-timeout-seconds': { value: Math.min(...ownerTokens.map((token) => token.validitySeconds)) },
          'cluster-coverage': ownerTokens.length === nodes.length ? 'full' : 'inconsistent',
        };
      }),
    };
  });
}

export function setQuorumValue(call: ToolCall): unknown {
  const service = serviceOf(call);
  const value = Number(requiredFlag(call, 'value'));
  changeEveryNode(call, (session) => session.setMValue(service, value));
  return 'Set Quorum Value successful';
}

export function listQuorumValues({ cluster }: ToolCall): unknown {
  const nodes = upNodes(cluster);
  return Object.fromEntries(
    Object.entries(SERVICES).map(([name, service]) => [name, commonValue(nodes.map((node) => node.mValue(service)))]),
  );
}

/** Deletes the quorum tokens of the logged-in officer (`--scope user`) or of all officers (`--scope all`). */
export function deleteTokens(call: ToolCall): unknown {
  const scope = requiredFlag(call, 'scope');
  if (scope !== 'user' && scope !== 'all') throw usage(`${call.command}: --scope must be user or all`);
  onEveryNode(call, (nodes) => {
    for (const { node, session } of nodes) {
      for (const { id, user } of node.quorumTokens()) {
        if (scope === 'all' || user === session.user.name) session.deleteToken(id);
      }
    }
  });
  return 'Deletion of quorum token(s) successful';
}
