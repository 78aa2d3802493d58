/**
 * The commands `key list`, `share`, `unshare`, `set-attribute`, `delete`, `generate-symmetric` and
 * `generate-asymmetric-pair` of the simulated tool. Their answers follow the user guide, `cloudhsm_cli-key-*`.
 */
import {
  boolAttribute,
  bytesOf,
  CKA_OF,
  textAttribute,
  ulongAttribute,
} from '../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKM, CKO } from '../../../adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { parametersOf } from '../../../primitives/keys/curve.ts';
import { attributeFromKebab } from '../../../primitives/keys/key-record.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import { submitApprovals } from './approvals.ts';
import { describeKeys, shownKey } from './describe-keys.ts';
import { withKeyContext } from './key-context.ts';
import { keyNamed, keysLike, reference } from './key-filter.ts';
import { guardFlags, makeGuarded, templateOf } from './new-key-flags.ts';
import {
  allowFlags,
  type Command,
  CURVES,
  flagValue,
  flagValues,
  type NodeWork,
  numberAt,
  onEveryNode,
  requiredFlag,
  type ToolCall,
  type ToolWords,
  usage,
} from './tool-call.ts';

const DEFAULT_PAGE = 10;

export async function listKeys(call: ToolCall): Promise<unknown> {
  // The real tool logs in to every HSM even if there is nothing to list. An admin has no keys.
  onEveryNode(call, () => undefined);
  if (call.login?.role !== 'crypto-user') return { matched_keys: [], total_key_count: 0, returned_key_count: 0 };
  return await withKeyContext(call, (context) => {
    const all = keysLike(context, flagValues(call, 'filter'));
    const start = Number(flagValue(call, 'starting-token') ?? 0);
    const size = Number(flagValue(call, 'max-items') ?? DEFAULT_PAGE);
    const page = all.slice(start, start + size);
    const keys = call.flags.has('verbose')
      ? describeKeys(context, page)
      : page.map(({ handle, attributes }) => ({
          'key-reference': reference(handle),
          attributes: { label: attributes.label },
        }));
    return {
      matched_keys: keys,
      total_key_count: all.length,
      returned_key_count: page.length,
      ...(start + size < all.length ? { next_token: String(start + size) } : {}),
    };
  });
}

/** Returns the handle of the one key that `--filter` selects. */
async function filteredHandle(call: ToolCall): Promise<number> {
  const filter = flagValues(call, 'filter');
  const [only] = filter;
  // An admin does not see keys and can only name one by its key reference.
  if (filter.length === 1 && only?.startsWith('key-reference=') && call.login?.role === 'admin') {
    return Number(only.slice('key-reference='.length));
  }
  return await withKeyContext(call, (context) => keyNamed(context).handle);
}

/** Changes the key that `--filter` selects on every HSM, after the approvals for it have been submitted. */
async function changeKey(call: ToolCall, handle: number, change: (each: NodeWork) => void): Promise<void> {
  submitApprovals(call, [{ handle, service: 'key-management', file: flagValue(call, 'approval') }]);
  onEveryNode(call, (nodes) => nodes.forEach(change));
}

export const setSharing =
  (isShared: boolean): Command =>
  async (call) => {
    const handle = await filteredHandle(call);
    const name = requiredFlag(call, 'username').toLowerCase();
    if (requiredFlag(call, 'role') !== 'crypto-user')
      throw usage(`${call.command}: keys can be shared only with crypto users`);
    await changeKey(call, handle, ({ node, session }) => {
      const user = node.users().find((each) => each.name.toLowerCase() === name && each.type === 'CU');
      if (user === undefined) throw new HsmRefusal('no-such-user', null, `there is no crypto-user ${name}`);
      session.share(handle, user.id, isShared);
    });
    return { message: `Key ${isShared ? 'shared' : 'unshared'} successfully` };
  };

export async function setAttribute(call: ToolCall): Promise<unknown> {
  const handle = await filteredHandle(call);
  const { type, value } = attributeOf(requiredFlag(call, 'name'), requiredFlag(call, 'value'));
  await changeKey(call, handle, ({ session }) => session.setAttribute(handle, type, value));
  return { message: 'Attribute set successfully' };
}

function attributeOf(name: string, text: string): Attribute {
  if (name === 'label') return textAttribute(CKA.LABEL, text);
  if (name === 'id') {
    if (!/^0x(?:[0-9a-f]{2})*$/i.test(text)) throw usage('--value: an id is written as 0x…');
    return { type: CKA.ID, value: bytesOf(text.slice(2)) };
  }
  const attribute = attributeFromKebab(name);
  if (attribute === undefined) throw usage(`--name: there is no attribute ${name}`);
  if (text !== 'true' && text !== 'false') throw usage(`--value: ${name} must be true or false`);
  return boolAttribute(CKA_OF[attribute], text === 'true');
}

export async function deleteKey(call: ToolCall): Promise<unknown> {
  await withKeyContext(call, (context) => context.module.C_DestroyObject(context.session, keyNamed(context).object));
  return { message: 'Key deleted successfully' };
}

/** Refuses `--session`. Each command opens its own session, so a session key would end with the command. */
function refuseSession({ command, flags }: ToolWords): void {
  if (flags.has('session'))
    throw usage(`${command}: session keys are not simulated, because they would end with the command`);
}

const generateSymmetric =
  (keyType: number, mechanism: number): Command =>
  async (words) => {
    refuseSession(words);
    allowFlags(words, ['label', 'key-length-bytes', 'attributes', ...guardFlags()]);
    requiredFlag(words, 'label');
    const bytes = numberAt(words, 'key-length-bytes');
    const kind = { class: CKO.SECRET_KEY, keyType, label: 'label', attributes: 'attributes' };
    const template = [...templateOf(words, kind), ulongAttribute(CKA.VALUE_LEN, bytes)];
    return await withKeyContext(words, async (context) => {
      const { module, session } = context;
      const key = await makeGuarded(context, () => module.C_GenerateKey(session, { type: mechanism }, template));
      return { key: shownKey(context, key) };
    });
  };

export const generateAes = generateSymmetric(CKK.AES, CKM.AES_KEY_GEN);
export const generateGenericSecret = generateSymmetric(CKK.GENERIC_SECRET, CKM.GENERIC_SECRET_KEY_GEN);

interface PairKind {
  readonly keyType: number;
  readonly mechanism: number;
  readonly flags: readonly string[];
  /** The attributes that belong to the public key only. */
  parameters(words: ToolWords): readonly Attribute[];
}

const PRIVATE = 'private-';

const generatePair =
  ({ keyType, mechanism, flags, parameters }: PairKind): Command =>
  async (words) => {
    refuseSession(words);
    const own = ['public-label', 'private-label', 'public-attributes', 'private-attributes'];
    allowFlags(words, [...own, ...flags, ...guardFlags(PRIVATE)]);
    requiredFlag(words, 'public-label');
    requiredFlag(words, 'private-label');
    const half = (keyClass: number, name: string): Attribute[] =>
      templateOf(words, { class: keyClass, keyType, label: `${name}-label`, attributes: `${name}-attributes` });
    const publicTemplate = [...half(CKO.PUBLIC_KEY, 'public'), ...parameters(words)];
    const privateTemplate = half(CKO.PRIVATE_KEY, 'private');
    return await withKeyContext(words, async (context) => {
      const { module, session } = context;
      const make = () => module.C_GenerateKeyPair(session, { type: mechanism }, publicTemplate, privateTemplate);
      const pair = await makeGuarded(context, make, PRIVATE);
      return {
        public_key: shownKey(context, pair.publicKey),
        private_key: shownKey(context, pair.privateKey),
      };
    });
  };

export const generateRsaPair = generatePair({
  keyType: CKK.RSA,
  mechanism: CKM.RSA_X9_31_KEY_PAIR_GEN,
  flags: ['modulus-size-bits', 'public-exponent'],
  parameters(words) {
    const exponent = numberAt(words, 'public-exponent').toString(16);
    const bytes = Buffer.from(exponent.padStart(exponent.length + (exponent.length % 2), '0'), 'hex');
    return [
      ulongAttribute(CKA.MODULUS_BITS, numberAt(words, 'modulus-size-bits')),
      { type: CKA.PUBLIC_EXPONENT, value: new Uint8Array(bytes) },
    ];
  },
});

export const generateEcPair = generatePair({
  keyType: CKK.EC,
  mechanism: CKM.EC_KEY_PAIR_GEN,
  flags: ['curve'],
  parameters(words) {
    const name = requiredFlag(words, 'curve');
    const curve = CURVES[name];
    if (curve === undefined) {
      throw usage(`${words.command}: there is no curve ${name}; choose one of ${Object.keys(CURVES).join(', ')}`);
    }
    return [{ type: CKA.EC_PARAMS, value: parametersOf(curve) }];
  },
});
