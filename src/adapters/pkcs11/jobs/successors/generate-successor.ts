/**
 * generate-successor generates a new key that takes the place of the key in `like`, which is non-exportable.
 * The new key has the same label, id and usage, and other material. It cannot be exported, unless the playbook says
 * otherwise. A key has one successor at most, so none is generated if the device has a key with that label and id.
 * src/plan/namesakes.ts decides whether that key is the successor.
 */

import type { Finding, Outputs } from '../../../../device/adapter.ts';
import { block, done, note } from '../../../../device/kit/action.ts';
import { attributes, key } from '../../../../device/kit/arguments.ts';
import { CREATES_KEY } from '../../../../device/kit/create-object.ts';
import { isConstantSerial } from '../../../../device/serial-numbers.ts';
import {
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  type KeyType,
  keyAttributes,
  usageOf,
} from '../../../../keys/key-record.ts';
import { addTo } from '../../../../lists-by-key.ts';
import { type LastingArgsOf, object, withDefault } from '../../../../schema/shape.ts';
import {
  lostRestrictions,
  RESTRICTION_ARGUMENTS,
  restrictionFindings,
  restrictionTemplate,
} from '../../actions/arriving-restrictions.ts';
import {
  generateSecretKey,
  generationProblem,
  type NewSecretKey,
  NO_USAGE,
  secretKeyTemplate,
} from '../../actions/generate-key.ts';
import { KEY_GENERATION } from '../../module/attribute-codec.ts';
import { CKM } from '../../module/constants.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { pkcs11Creation } from '../../objects/creation.ts';
import { inWords } from '../../objects/locate.ts';
import { nameOf, type ObjectIndex, type ObjectName, parseName } from '../../objects/object-index.ts';
import { differences } from '../../objects/template.ts';
import { successorFindings } from '../../probes/key-limits.ts';
import type { Token } from '../../token.ts';
import { generationFindings } from './generation-trial.ts';

const SAME = 'same';

const input = object({
  like: key('The key to replace. The new key gets its label, id and usage'),
  type: withDefault(
    {
      kind: 'enum',
      values: [SAME, 'aes-128', 'aes-192', 'aes-256'],
      description: 'Type and length of the new key. By default they are those of the key in like',
    },
    SAME,
  ),
  attributes,
  ...RESTRICTION_ARGUMENTS,
});
type Args = LastingArgsOf<typeof input>;

/** Returns what is known about the old key, or the reason why this token cannot have its successor. */
export function replaceableKey(token: Token, { locator, record }: KeyRef): KeyRecord | string {
  if (locator.serial === token.serial && isConstantSerial(token.serial))
    return `may be on ${token.name} itself, because both devices show the serial number ${token.serial}; see "Equal serial numbers" in docs/1-start/devices-file.md`;
  if (locator.serial === token.serial)
    return `is on ${token.name} itself, where two keys with the same name could not be told apart; choose another device`;
  return record ?? 'was not selected with "keys" in the playbook, so keyferry does not know its usage';
}

/** Returns the key to generate, or the reason why the key in `like` gets no successor. */
function successorOf(token: Token, { like, type: requested, attributes: more }: Args): NewSecretKey | string {
  const record = replaceableKey(token, like);
  if (typeof record === 'string') return record;
  const { type, id, label } = like.locator;
  if (like.locator.class !== 'secret') return 'is no secret key; for key pairs, use generate-successor-pair';
  if (type !== 'aes' && type !== 'des3' && type !== 'generic-secret')
    return `has the type ${record.algorithm ?? type}, of which keyferry generates no keys; generate its successor with the tool of the vendor`;
  if (id === '' && label === '') return 'has neither an id nor a label, so nobody could find its successor';
  const isSame = requested === SAME;
  const bits = isSame ? (type === 'des3' ? 192 : record.bits) : Number(requested.slice('aes-'.length));
  if (!isSame && type === 'generic-secret') return 'a generic secret cannot be replaced by an AES key';
  if (type === 'aes' && bits < record.bits)
    return `the new key would be weaker: ${bits} bits instead of ${record.bits}`;
  const usage = { ...NO_USAGE, ...usageOf(record.attributes) };
  const ownAttributes = { private: true, sensitive: true, extractable: false, ...usage, ...keyAttributes(more) };
  const successor = { type: isSame ? type : 'aes', bits, label, attributes: ownAttributes } as const;
  return generationProblem(token, successor) ?? successor;
}

function requireSuccessor(token: Token, args: Args): NewSecretKey {
  const successor = successorOf(token, args);
  if (typeof successor === 'string')
    throw token.fail('capability-missing', `${inWords(args.like.locator)}: ${successor}.`);
  return successor;
}

type Existing = ReadonlyMap<string, readonly (readonly [ObjectName, Handle])[]>;

/** Secret keys on the token by their id, or by their label if they have no id. */
function existingKeys(index: ObjectIndex): Existing {
  const keys = new Map<string, (readonly [ObjectName, Handle])[]>();
  for (const [text, handle] of index.entries()) {
    const name = parseName(text);
    if (name.class !== 'secret') continue;
    addTo(keys, placeOf(name), [name, handle]);
  }
  return keys;
}

const placeOf = ({ id, label }: Pick<ObjectName, 'id' | 'label'>): string => (id === '' ? `/${label}` : id);

/** In bits. Three-key triple-DES has a strength of 112 bits (NIST SP 800-57 Part 1). */
const strengthOf = ({ type, bits }: { readonly type: KeyType; readonly bits: number }): number =>
  type === 'des3' ? 112 : bits;

type Kind = { readonly type: KeyType; readonly bits: number };
export const kindOf = ({ type, bits }: Kind): string => `${type} with ${bits} bits`;

export const nameTaken = (reason: string): Finding => ({ ...block(reason), isNameTaken: true });

interface Described extends Kind {
  readonly curve?: string | undefined;
  readonly attributes: KeyAttributes;
}

/**
 * Describes an existing key with the label and id of the successor. It may be the successor if it is strong enough,
 * because an earlier run may have been asked for a stronger type than this one. `outputs` is null if it is not.
 */
export function namesakeFinding(
  token: Token,
  existing: Described,
  successor: Described,
  outputs: Outputs | null,
): Finding {
  const there = `${token.name} already has a key with this label and id`;
  if (outputs !== null)
    return {
      level: 'duplicate',
      reason: `${there}, so it gets no successor`,
      outputs,
      weakness: weaknessOf(existing, successor),
    };
  return nameTaken(
    `the name of its successor is taken: ${there}, but it is ${kindOf(existing)}, not ${kindOf(successor)}; ${RENAME}`,
  );
}

export const RENAME =
  'find out who uses that key, and rename it, or give the successor another name with the columns new-label and new-id in a list of keys';

/** An attribute that the device does not report counts as the weaker value. */
function weaknessOf(existing: Described, successor: Described): string | undefined {
  const { extractable, sensitive } = existing.attributes;
  if (existing.type !== successor.type) return `is ${kindOf(existing)}, not ${kindOf(successor)}`;
  if (existing.bits === 0 && existing.type !== 'des3') return 'does not show its length';
  if (existing.bits === successor.bits && existing.curve !== successor.curve) return `is not on ${successor.curve}`;
  if (extractable !== false && successor.attributes.extractable !== true) return 'is exportable';
  return sensitive !== true && successor.attributes.sensitive !== false ? 'is not sensitive' : undefined;
}

function trialFindings(token: Token, successor: NewSecretKey): Promise<readonly Finding[]> {
  const mechanism = { type: KEY_GENERATION[successor.type] ?? CKM.AES_KEY_GEN };
  return generationFindings(token, {
    kind: { class: 'secret', type: successor.type },
    words: kindOf(successor),
    templates: [secretKeyTemplate(token, successor, '')],
    generate: async (session, [attributes = []]) => [await token.module.C_GenerateKey(session, mechanism, attributes)],
  });
}

async function findingsFor(token: Token, existing: Existing, args: Args): Promise<readonly Finding[]> {
  const successor = successorOf(token, args);
  if (typeof successor === 'string') return [block(successor)];
  const { locator } = args.like;
  const inPlace = existing.get(placeOf(locator)) ?? [];
  const [namesake] = inPlace.filter(([{ label }]) => label === locator.label);
  if (namesake !== undefined) {
    const [name, handle] = namesake;
    const facts = await token.facts(handle, 'secret');
    const { type, bits } = facts;
    const isSameKind = (type === 'generic-secret') === (successor.type === 'generic-secret');
    const isStrongEnough = bits === 0 || strengthOf({ type, bits }) >= strengthOf(successor);
    const isSuccessor = isSameKind && isStrongEnough;
    return [namesakeFinding(token, facts, successor, isSuccessor ? { key: token.ref(name) } : null)];
  }
  const [other] = inPlace;
  const kind = { class: 'secret', type: successor.type, isGenerated: true } as const;
  const losses = [
    ...(await restrictionFindings(token, kind, args)),
    ...successorFindings(token, { ...successor, ...kind }),
    ...(await trialFindings(token, successor)),
  ];
  const replaced = note(`gets a successor: ${kindOf(successor)}, with new material`);
  if (other === undefined) return [...losses, replaced];
  const taken = `id ${locator.id} on ${token.name} belongs to another key: ${inWords(other[0])}`;
  return token.uniqueIds ? [nameTaken(`${taken}; ${RENAME}`)] : [...losses, replaced, note(taken)];
}

const targetOf = ({ locator }: KeyRef, { type }: Pick<NewSecretKey, 'type'>) =>
  ({ classes: ['secret'], type, id: locator.id, label: locator.label, isOnlyOne: true }) as const;

export const generateSuccessor = pkcs11Creation({
  spec: {
    name: 'generate-successor',
    summary: 'Generate a new key that replaces a non-exportable key',
    input,
    ...CREATES_KEY,
    establishes: 'successor',
    role: { kind: 'replace', like: 'like', key: 'key' },
  },
  previewAll: (token, calls) =>
    token.guard('reading', 'look for existing successors', async () => {
      await token.ensureIndexed();
      const existing = token.index.derived(existingKeys);
      return await Promise.all(
        calls.map(({ like, type = SAME, ...more }) =>
          like === undefined ? [] : findingsFor(token, existing, { ...more, like, type }),
        ),
      );
    }),
  target: (token, args) => targetOf(args.like, requireSuccessor(token, args)),
  /**
   * Refuses a second successor. `expect` finds only one of the requested type, and another run may have generated one
   * of another type after the plan.
   */
  async check(token, { like: { locator } }) {
    await token.ensureIndexed();
    const { id, label } = locator;
    for (const type of ['aes', 'des3', 'generic-secret'] as const) {
      if (token.index.handles(nameOf({ class: 'secret', type, id, label })).length === 0) continue;
      throw token.fail('key-stale', `the ${inWords(locator)} got a successor after the plan was made.`);
    }
  },
  async create(token, { args, mark }, { id }) {
    const successor = requireSuccessor(token, args);
    const kind = { class: 'secret', type: successor.type, isGenerated: true } as const;
    const restrictions = await token.guard('reading', 'check the restrictions of the key', () =>
      restrictionTemplate(token, kind, args, mark),
    );
    return [await generateSecretKey(token, { ...successor, restrictions }, id)];
  },
  async compare(token, { args, mark }, { name, handles: [handle] }) {
    const template = secretKeyTemplate(token, requireSuccessor(token, args), name.id);
    return done({ key: token.ref(name) }, [
      ...(await differences(token, handle, template)),
      ...(await lostRestrictions(token, handle, name, args, mark)),
    ]);
  },
});
