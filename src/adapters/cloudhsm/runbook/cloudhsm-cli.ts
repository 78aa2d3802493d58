/**
 * Runbook lines for cloudhsm-cli (AWS CloudHSM user guide, Client SDK 5) about attributes, sharing, users and quorum.
 * cli-keys.ts creates and moves keys. The lines name keys by a filter and users by name, so nobody has to copy handles
 * or ids.
 */

import {
  type RunbookBlank,
  type RunbookCall,
  type RunbookKey,
  type RunbookLine,
  type RunbookStep,
  words,
} from '../../../device/runbook.ts';
import {
  type AttributeName,
  attributeFromKebab,
  DECRYPTING,
  ENCRYPTING,
  type KeyAttributes,
  kebabName,
} from '../../../primitives/keys/key-record.ts';
import { keyOf, numberOf, outputsOf, textOf } from '../../pkcs11/runbook/outputs.ts';
import { isTypeable, isValue, nameInBlank, typed } from '../../pkcs11/runbook/typed-line.ts';

export const CLOUDHSM_CLI = 'cloudhsm-cli';
/** The same tool, with an admin logged in. */
export const CLOUDHSM_CLI_ADMIN = `${CLOUDHSM_CLI}/admin`;

const REFERENCE = (key: RunbookKey): RunbookBlank => ({
  name: `key reference of ${nameInBlank(key)}`,
  lookup: null,
});

/** A cluster has no check value for HMAC keys (user guide, `chsm-cli-key-attribute-details`). */
export const lacksCheckValue = ({ class: keyClass, type }: RunbookKey): boolean =>
  keyClass === 'secret' && type !== 'aes' && type !== 'des3';

export const COMPARE_BY_MAC: RunbookLine = words(
  'The cluster shows no check value for this key. Let an application compute an HMAC of the same text with both copies of the key. If the results differ, stop.',
);

/**
 * Returns the text after `--filter` in cloudhsm-cli, so that no handle is needed. If nothing identifies the key, the
 * operator has to look up its reference.
 */
export function filterOf(key: RunbookKey): { readonly text: string; readonly blanks: readonly RunbookBlank[] } {
  const facts = [
    ...(key.label !== null && isTypeable(key.label) ? [`attr.label=${typed(key.label)}`] : []),
    ...(key.id === '' ? [] : [`attr.id=0x${key.id}`]),
    ...(key.kcv === null || key.class !== 'secret' || lacksCheckValue(key) ? [] : [`attr.check-value=0x${key.kcv}`]),
  ];
  if (facts.length > 0) return { text: `attr.class=${key.class}-key ${facts.join(' ')}`, blanks: [] };
  const reference = REFERENCE(key);
  return { text: `key-reference=<${reference.name}>`, blanks: [reference] };
}

const DONE = 'the answer has "error_code": 0';
/** Says what the operator must see when keyferry tries a key that the HSM may not use. */
export const REFUSED = 'the HSM refuses this. If it does not, stop, and do not give this key to anybody';

interface Line {
  readonly text: string;
  readonly blanks?: readonly RunbookBlank[];
  readonly answers?: readonly string[];
  readonly expect?: string;
}

const lineOf =
  (tool: string) =>
  ({ text, blanks = [], answers = [], expect = DONE }: Line): RunbookLine => ({
    ...{ kind: 'command', tool, text, blanks, answers, expect },
  });
export const asUser = lineOf(CLOUDHSM_CLI);
const asAdmin = lineOf(CLOUDHSM_CLI_ADMIN);

function setAttribute(key: RunbookKey, name: string, value: string): RunbookLine {
  const { text, blanks } = filterOf(key);
  return asUser({ text: `key set-attribute --filter ${text} --name ${name} --value ${value}`, blanks });
}

/** Returns one line for each attribute. */
export const setRights = (key: RunbookKey, rights: KeyAttributes): RunbookLine[] =>
  Object.entries(rights).map(([name, value]) => setAttribute(key, kebabName(name as AttributeName), String(value)));

function changeAttribute(args: RunbookCall['args']): RunbookLine[] | null {
  const key = keyOf(args, 'key');
  const name = textOf(args, 'name') ?? '';
  if (key === null) return null;
  if (typeof args.value === 'boolean' && attributeFromKebab(name) !== undefined) {
    return [setAttribute(key, name, String(args.value))];
  }
  const label = textOf(args, 'value');
  if (name === 'id' && label !== null) return [setAttribute(key, name, `0x${label.toLowerCase()}`)];
  return name === 'label' && label !== null && isValue(label) ? [setAttribute(key, name, typed(label))] : null;
}

/** Lists only what the key can still do. */
function switchOff(args: RunbookCall['args'], uses: readonly AttributeName[]): RunbookLine[] | null {
  const key = keyOf(args, 'key');
  if (key === null) return null;
  const open = uses.filter((name) => key.attributes?.[name] === true);
  return open.length === 0
    ? [words(`${key.name} can do none of this any more: ${uses.join(', ')}.`)]
    : setRights(key, Object.fromEntries(open.map((name) => [name, false])));
}

function share(args: RunbookCall['args'], verb: 'share' | 'unshare'): RunbookLine[] | null {
  const key = keyOf(args, 'key');
  const users = (textOf(args, 'username') ?? '').split(/, */).map((username) => userIn({ username }));
  if (key === null || users.includes(null)) return null;
  const { text, blanks } = filterOf(key);
  return users.map((user) =>
    asUser({ text: `key ${verb} --filter ${text} --username ${user} --role crypto-user`, blanks }),
  );
}

/** Returns null if the name is not known yet or is not a valid user name. */
function userIn(args: RunbookCall['args']): string | null {
  const name = textOf(args, 'username');
  return name !== null && /^\w{1,31}$/.test(name) ? name : null;
}

function pathIn(args: RunbookCall['args'], name: string): string | null {
  const path = textOf(args, name);
  return path !== null && isTypeable(path) ? typed(path) : null;
}

/** Returns ` --approval FILE`, or an empty string. */
function approval(args: RunbookCall['args']): string {
  const path = pathIn(args, 'approval');
  return path === null ? '' : ` --approval ${path}`;
}

function userLines({ action, args }: RunbookCall): RunbookLine[] | null {
  const name = userIn(args);
  if (name === null) return null;
  const userFlags = `--username ${name} --role ${args.role === 'admin' ? 'admin' : 'crypto-user'}`;
  if (action === 'delete-user') return [asAdmin({ text: `user delete ${userFlags}${approval(args)}` })];
  const password: RunbookBlank = { name: `new password of ${name}`, lookup: null };
  const verb = action === 'create-user' ? 'create' : 'change-password';
  const typedTwice = [`<${password.name}>`, `<${password.name}>`];
  return [asAdmin({ text: `user ${verb} ${userFlags}${approval(args)}`, blanks: [password], answers: typedTwice })];
}

function token(args: RunbookCall['args'], name: string): RunbookLine[] | null {
  const path = pathIn(args, name);
  const service = textOf(args, 'service');
  if (path === null || service === null) return null;
  return [asAdmin({ text: `quorum token-sign generate --service ${service} --token ${path}` })];
}

const SIGN = 'openssl pkeyutl -sign -inkey KEY -pkeyopt digest:sha256 -in digest | base64 -w0';

/**
 * Officers sign with their own keys and not with this tool, so the runbook describes this step in words. The session in
 * which the token was requested must stay open, so these lines stay in its part.
 */
function signing(args: RunbookCall['args']): RunbookLine[] | null {
  const path = pathIn(args, 'token');
  if (path === null) return null;
  const { officers } = args;
  const isListed = typeof officers === 'object' && officers !== null && args['officers-folder'] === undefined;
  const names = isListed ? Object.keys(officers).join(', ') : 'the officers';
  if (args.service === 'registration') {
    const text =
      `${names} signs ${path} with the private key that nobody else has: ` +
      `\`jq -r .tokens[0].unsigned ${path} | base64 -d > digest\`, then \`${SIGN}\`. The output becomes "signed" in ${path}.`;
    return [{ ...words(text), isOnHost: true }];
  }
  return [
    words(
      `LEAVE THIS SESSION OPEN, because the token ends with it. Meanwhile, of ${names} as many as the quorum wants sign ${path}, each with the private ` +
        `key that only they have: \`jq -r .token ${path} | base64 -d > digest\`, then \`${SIGN}\`. Each puts ` +
        `{"username": NAME, "role": "admin", "signature": OUTPUT OF OPENSSL} into the list "signatures" of ${path}. ` +
        'A token also expires, by default after ten minutes. Then request a new token, and sign again.',
    ),
  ];
}

function registration(args: RunbookCall['args']): RunbookLine[] | null {
  const key = pathIn(args, 'public-key');
  const path = pathIn(args, 'token');
  if (key === null || path === null) return null;
  return [
    asAdmin({
      text: `user change-quorum token-sign register --public-key ${key} --signed-token ${path}`,
    }),
  ];
}

function quorumValue(args: RunbookCall['args']): RunbookLine[] {
  const text = `quorum token-sign set-quorum-value --service ${String(args.service)} --value ${numberOf(args, 'value')}`;
  return [asAdmin({ text: `${text}${approval(args)}` })];
}

const AGREED = 'nothing is "inconsistent", and every coverage is "full"';

const agreement = (): RunbookLine[] => [
  asUser({ text: 'user list', expect: AGREED }),
  asUser({ text: 'quorum token-sign list-quorum-values', expect: AGREED }),
  asUser({ text: 'key list --verbose --max-items 100000', expect: AGREED }),
];

function keyInfo(args: RunbookCall['args']): RunbookLine[] | null {
  const key = keyOf(args, 'key');
  if (key === null) return null;
  const { text, blanks } = filterOf(key);
  return [asUser({ text: `key list --verbose --filter ${text}`, blanks })];
}

function linesOf(call: RunbookCall): RunbookLine[] | null {
  const { action, args } = call;
  switch (action) {
    case 'set-attribute':
      return changeAttribute(args);
    case 'stop-encrypting':
      return switchOff(args, ENCRYPTING);
    case 'stop-decrypting':
      return switchOff(args, DECRYPTING);
    case 'share-key':
      return share(args, 'share');
    case 'unshare-key':
      return share(args, 'unshare');
    case 'key-info':
    case 'get-attributes':
      return keyInfo(args);
    case 'list-users':
      return [asUser({ text: 'user list' })];
    case 'create-user':
    case 'change-password':
    case 'delete-user':
      return userLines(call);
    case 'get-quorum-token':
      return token(args, 'file');
    case 'approve-quorum-token':
      return signing(args);
    case 'list-quorum-tokens':
      return [asAdmin({ text: 'quorum token-sign list' })];
    case 'register-quorum-key':
      return registration(args);
    case 'set-quorum-value':
      return quorumValue(args);
    case 'sync-check':
      return agreement();
    default:
      return null;
  }
}

/**
 * Returns the outputs that later steps refer to. Officers write their signatures into the token file itself, so both
 * outputs are the path of that file.
 */
function fileOutputs({ action, args }: RunbookCall): Readonly<Record<string, unknown>> {
  const path = textOf(args, action === 'get-quorum-token' ? 'file' : 'token');
  if (action === 'get-quorum-token' && path !== null) return { token: path };
  if (action === 'approve-quorum-token' && path !== null) return { approval: path };
  return {};
}

/**
 * Returns null if this tool does not support the action, or if an argument contains characters that nobody can type.
 */
export function cloudhsmCliStep(call: RunbookCall): RunbookStep | null {
  const lines = linesOf(call);
  return lines === null ? null : { lines, outputs: { ...outputsOf(call), ...fileOutputs(call) } };
}
