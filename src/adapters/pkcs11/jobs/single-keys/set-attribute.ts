/**
 * set-attribute changes one attribute of a key and reads it back. If a device cannot change attributes, the plan
 * already says so.
 */

import type { ActionResult, Finding, Violation } from '../../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, block, done } from '../../../../device/kit/action.ts';
import { key, permanent } from '../../../../device/kit/arguments.ts';
import { useOf } from '../../../../primitives/keys/attribute-change.ts';
import {
  attributeFromKebab,
  inWords,
  type KeyRef,
  kebabName,
  labelHex,
  USAGE_ATTRIBUTES,
} from '../../../../primitives/keys/key-record.ts';
import { type ArgsOf, object, optional, required } from '../../../../primitives/schema/shape.ts';
import { boolAttribute, boolOf, bytesOf, CKA_OF } from '../../module/attribute-codec.ts';
import { CKA } from '../../module/constants.ts';
import type { Attribute, Handle } from '../../module/cryptoki.ts';
import { findByName, locate, lookRepeatedly } from '../../objects/locate.ts';
import type { ObjectName } from '../../objects/object-index.ts';
import { pkcs11Action, type Token } from '../../token.ts';
import { refusalToRestore } from '../retirement/switch-trial.ts';

/** Attributes that PKCS#11 allows to change. The device decides which new values it accepts, and from whom. */
const CHANGEABLE = [
  'sensitive',
  'extractable',
  ...USAGE_ATTRIBUTES,
  'trusted',
  'wrapWithTrusted',
  'modifiable',
  'destroyable',
] as const;

const input = object({
  key: key('The key to change'),
  name: required({ kind: 'enum', values: [...CHANGEABLE.map(kebabName), 'label', 'id'], description: 'Attribute' }),
  value: required({
    kind: 'union',
    of: [{ kind: 'boolean' }, { kind: 'string' }],
    description: 'true or false. For label: text. For id: hex',
  }),
  from: optional({
    kind: 'boolean',
    description:
      'The expected value before the change. If the key has another value, nothing is changed, so that a later step can restore it',
  }),
});
export type ChangeArguments = ArgsOf<typeof input>;

interface Change {
  readonly ref: KeyRef;
  readonly attribute: Attribute;
  readonly name: string;
  /** Class, type, id and label of the object after the change. */
  readonly renamed: ObjectName;
}

function changeOf(token: Token, { key: ref, name, value }: ChangeArguments): Change {
  const { class: keyClass, type, id, label } = ref.locator;
  const currentName: ObjectName = { class: keyClass, type, id, label };
  const isText = name === 'label' || name === 'id';
  if (isText && typeof value === 'string') {
    const hex = name === 'label' ? labelHex(value) : value.toLowerCase();
    const attribute = { type: name === 'label' ? CKA.LABEL : CKA.ID, value: bytesOf(hex) };
    return { ref, name, attribute, renamed: { ...currentName, [name]: hex } };
  }
  if (isText || typeof value !== 'boolean') {
    throw token.fail('argument-invalid', `the value of ${name} must be ${isText ? 'text' : 'true or false'}.`);
  }
  return { ref, name, attribute: boolAttribute(CKA_OF[attributeFromKebab(name)], value), renamed: currentName };
}

async function violations(token: Token, handle: Handle, change: Change): Promise<Violation[]> {
  const [reading] = await token.read(handle, [change.attribute.type]);
  const actual = reading?.value ?? null;
  if (actual !== null && Buffer.compare(actual, change.attribute.value) === 0) return [];
  return [
    {
      code: 'attribute-mismatch',
      message: `${token.name}: ${change.name} does not have the requested value after the change.`,
    },
  ];
}

async function requireValue(
  token: Token,
  handle: Handle,
  { attribute, name, ref }: Change,
  from: boolean,
): Promise<void> {
  const [reading] = await token.guard('reading', `read ${name}`, () => token.read(handle, [attribute.type]));
  if (boolOf(reading?.value ?? null) === from) return;
  throw token.fail('key-stale', `${name} of the ${inWords(ref.locator)} is already ${!from}; nothing was changed.`);
}

const result = async (token: Token, handle: Handle, change: Change): Promise<ActionResult> =>
  done({ key: token.ref(change.renamed, change.ref.locator.fingerprint) }, await violations(token, handle, change));

/**
 * True if the key is a copy that was on this device before the run. The preview of an earlier step found it, so it has
 * no record. Keys from the inventory have a record, and no step has changed them yet.
 */
export const isEarlierCopy = (args: Partial<ChangeArguments>): args is ChangeArguments =>
  args.key !== undefined && args.key.record === undefined && args.name !== undefined && args.value !== undefined;

/** The finding for such a copy: `duplicate` if it already has the value, else `missing`. */
export const attributeFinding = (name: string, isSet: boolean, key: unknown): readonly Finding[] => [
  {
    level: isSet ? 'duplicate' : 'missing',
    reason: `${name} ${isSet ? 'already has' : 'does not have'} the requested value`,
    outputs: { key },
  },
];

const cannotChange = (token: Token): string => `${token.name} cannot change attributes of an existing key`;

/** PKCS#11 lets a device refuse to enable a use again. */
async function finalityOf(token: Token, { name, value }: Partial<ChangeArguments>): Promise<readonly Finding[]> {
  if (name === undefined || useOf({ name }) === undefined || value !== false) return [];
  const refusal = await token.guard('reading', 'test whether a key usage can be enabled', () =>
    refusalToRestore(token),
  );
  if (refusal === null) return [];
  const whyFinal = `${token.name} has refused to enable a use of a throw-away key again (${refusal})`;
  return [{ level: 'note', reason: '', whyFinal }];
}

export const setAttribute = pkcs11Action({
  spec: {
    name: 'set-attribute',
    summary: 'Change an attribute of a key',
    effect: 'change',
    input,
    outputs: {
      key: permanent('key', 'The key, with its new label or id'),
    },
    role: { kind: 'set' },
  },
  async preview(token, args) {
    if (!token.profile.canSetAttributes) return [block(cannotChange(token))];
    const finality = await finalityOf(token, args);
    if (!isEarlierCopy(args)) return finality;
    const change = changeOf(token, args);
    return await token.guard('reading', 'check the keys to change', async () => {
      const { outputs, violations: differences } = await result(token, await locate(token, change.ref), change);
      return [...attributeFinding(change.name, differences.length === 0, outputs.key), ...finality];
    });
  },
  async perform(token, { args }) {
    const change = changeOf(token, args);
    if (!token.profile.canSetAttributes) throw token.fail('capability-missing', `${cannotChange(token)}.`);
    const what = inWords(change.ref.locator);
    const handle = await token.guard('reading', `find the ${what}`, () => locate(token, change.ref, 'change'));
    if (args.from !== undefined) await requireValue(token, handle, change, args.from);
    await token.guard('changing', `set ${change.name} of the ${what}`, () =>
      token.pool.use((session) => token.module.C_SetAttributeValue(session, handle, [change.attribute])),
    );
    token.cache.forget(handle);
    token.index.remove(change.ref.locator, handle);
    token.index.add(change.renamed, handle);
    return await token.guard('checking', `read the ${what} back`, () => result(token, handle, change));
  },
  async reconcile(token, { args }) {
    const change = changeOf(token, args);
    const what = inWords(change.ref.locator);
    return await token.guard('reading', `look at the ${what}`, async () => {
      const candidates = async () =>
        new Set([...(await findByName(token, change.renamed)), ...(await findByName(token, change.ref.locator))]);
      if ((await candidates()).size > 1) return ambiguous(`several objects have the name ${what}`);
      const changed = await lookRepeatedly(token, async () => {
        for (const handle of await candidates())
          if ((await violations(token, handle, change)).length === 0) return handle;
        return undefined;
      });
      if (changed !== undefined) return applied(await result(token, changed, change));
      return (await candidates()).size === 0 ? ambiguous(`the ${what} no longer exists`) : ABSENT;
    });
  },
});
