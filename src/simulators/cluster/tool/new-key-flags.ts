/** The flags for new keys: label, attributes, sharing and required approvals. */
import {
  boolAttribute,
  bytesOf,
  CKA_OF,
  textAttribute,
  ulongAttribute,
} from '../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKO } from '../../../adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { attributeFromKebab } from '../../../primitives/keys/key-record.ts';
import type { KeyGuard } from '../cluster.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import type { KeyContext } from './key-context.ts';
import { flagValue, flagValues, numberAt, type ToolWords, upNodes, usage } from './tool-call.ts';

/** For each class, the attributes that are false by default. */
const USAGE: Readonly<Record<number, readonly number[]>> = {
  [CKO.SECRET_KEY]: [CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP, CKA.DERIVE, CKA.WRAP_WITH_TRUSTED],
  [CKO.PUBLIC_KEY]: [CKA.ENCRYPT, CKA.VERIFY, CKA.WRAP, CKA.DERIVE],
  [CKO.PRIVATE_KEY]: [CKA.DECRYPT, CKA.SIGN, CKA.UNWRAP, CKA.DERIVE, CKA.WRAP_WITH_TRUSTED],
};

export interface NewKey {
  readonly class: number;
  readonly keyType: number;
  /** Names of the flags that contain the label and the attributes. */
  readonly label: string;
  readonly attributes: string;
}

/** Throws ToolFailure if the attributes are not valid. */
export function templateOf(words: ToolWords, { class: keyClass, keyType, label, attributes }: NewKey): Attribute[] {
  const requested = new Map<number, Uint8Array>();
  for (const word of flagValues(words, attributes)) {
    const { type, value } = readAttribute(word, attributes);
    requested.set(type, value);
  }
  const isGuarded = keyClass !== CKO.PUBLIC_KEY;
  const defaults = [
    ...(USAGE[keyClass] ?? []).map((type) => boolAttribute(type, false)),
    boolAttribute(CKA.DESTROYABLE, true),
    ...(keyClass === CKO.SECRET_KEY ? [boolAttribute(CKA.SIGN, true), boolAttribute(CKA.VERIFY, true)] : []),
    ...(isGuarded ? [boolAttribute(CKA.SENSITIVE, true), boolAttribute(CKA.EXTRACTABLE, true)] : []),
  ];
  return [
    ulongAttribute(CKA.CLASS, keyClass),
    ulongAttribute(CKA.KEY_TYPE, keyType),
    boolAttribute(CKA.TOKEN, true),
    textAttribute(CKA.LABEL, flagValue(words, label) ?? ''),
    ...defaults.filter(({ type }) => !requested.has(type)),
    ...[...requested].map(([type, value]) => ({ type, value })),
  ];
}

function readAttribute(word: string, flag: string): Attribute {
  const [name = '', value = '', more] = word.split('=');
  if (name === 'id' && /^0x(?:[0-9a-f]{2})*$/i.test(value)) {
    return { type: CKA.ID, value: bytesOf(value.slice(2)) };
  }
  const attribute = attributeFromKebab(name);
  if (attribute === undefined || more !== undefined || (value !== 'true' && value !== 'false')) {
    throw usage(`--${flag}: ${word} is not an attribute; write name=true, name=false or id=0x…`);
  }
  return boolAttribute(CKA_OF[attribute], value === 'true');
}

/** The flags for sharing and quorum values. `half` is `private-` for key pairs and empty for other keys. */
export const guardFlags = (half = ''): readonly string[] => [
  'share-crypto-users',
  `manage-${half}key-quorum-value`,
  `use-${half}key-quorum-value`,
];

function guardOf(context: KeyContext, half: string): KeyGuard | null {
  const [, manage = '', use = ''] = guardFlags(half);
  const names = flagValues(context, 'share-crypto-users').map((name) => name.toLowerCase());
  const hasQuorum = context.flags.has(manage) || context.flags.has(use);
  if (context.flags.has(manage) !== context.flags.has(use)) {
    throw usage(`${context.command}: use --${manage} and --${use} together`);
  }
  if (names.length === 0 && !hasQuorum) return null;
  const [node] = upNodes(context.cluster);
  const users = names.map((name) => {
    const user = node?.users().find((each) => each.type === 'CU' && each.name.toLowerCase() === name);
    if (user === undefined) throw new HsmRefusal('no-such-user', null, `there is no crypto-user ${name}`);
    return user.id;
  });
  const quorum = hasQuorum
    ? { manage: atLeastTwo(numberAt(context, manage)), use: atLeastTwo(numberAt(context, use)) }
    : { manage: 0, use: 0 };
  return { quorum, users };
}

/**
 * To the cluster, 0 means that no quorum was requested. A 0 from the command line must be refused, so it becomes 1,
 * which the cluster refuses.
 */
const atLeastTwo = (value: number): number => Math.max(value, 1);

export async function makeGuarded<T>(context: KeyContext, make: () => Promise<T>, half = ''): Promise<T> {
  const guard = guardOf(context, half);
  return guard === null ? await make() : await context.cluster.createGuarded(context.session, guard, make);
}
