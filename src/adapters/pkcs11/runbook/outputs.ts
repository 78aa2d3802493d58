/** Describes the outputs of the PKCS#11 actions for a runbook, as far as they are known before the ceremony. */

import {
  isRunbookFile,
  isRunbookKey,
  type RunbookCall,
  type RunbookFile,
  type RunbookKey,
} from '../../../device/runbook.ts';
import {
  attributeFromKebab,
  CURVES,
  type KeyAttributes,
  type KeyClass,
  type KeyType,
  USAGE_ATTRIBUTES,
} from '../../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS } from '../../../primitives/keys/key-types.ts';
import { KEY_GENERATION_USAGE, NO_USAGE } from '../actions/generate-key.ts';
import { pairAttributes } from '../actions/key-pair.ts';
import { TRANSIT_KEK, WRAPPING_PUBLIC } from '../objects/wrapping-attributes.ts';

type Args = RunbookCall['args'];

/** Returns the outputs by name. The result is empty if a runbook cannot describe any output of the action. */
export function outputsOf(call: RunbookCall): Readonly<Record<string, unknown>> {
  const { args } = call;
  switch (call.action) {
    case 'generate-key':
    case 'import-key': {
      const like = keyOf(args, 'like');
      if (like !== null) return { key: copiedKey(call, like) };
      const type = (textOf(args, 'type') ?? 'aes') as KeyType;
      const bits = numberOf(args, 'bits');
      return { key: newKey(call, { class: 'secret', type, bits, attributes: generatedAttributes(args) }) };
    }
    case 'generate-rsa-key-pair':
      return pairOf(call, { type: 'rsa', bits: numberOf(args, 'modulus-bits') });
    case 'generate-ec-key-pair': {
      const curve = CURVES.find((name) => name === textOf(args, 'curve'));
      return pairOf(call, { type: 'ec', bits: curve === undefined ? 0 : CURVE_PARAMETERS[curve].bits });
    }
    case 'generate-material': {
      const bits = keyOf(args, 'like')?.bits ?? 256;
      const attributes = generatedAttributes({ extractable: true });
      return { key: newKey(call, { class: 'secret', type: 'aes', bits, attributes }) };
    }
    case 'generate-successor': {
      const like = keyOf(args, 'like');
      const [, bits] = /^aes-(\d+)$/.exec(textOf(args, 'type') ?? '') ?? [];
      const kind = bits === undefined ? {} : { type: 'aes' as const, bits: Number(bits) };
      return like === null ? {} : { key: { ...copiedKey(call, like), ...kind, kcv: null } };
    }
    case 'generate-successor-pair': {
      const like = keyOf(args, 'like');
      if (like === null) return {};
      const bits = like.type === 'rsa' ? Math.max(like.bits, numberOf(args, 'modulus-bits')) : like.bits;
      const key = { ...copiedKey(call, like), bits };
      const { public: attributes } = pairAttributes('signing', false);
      return { private_key: key, public_key: { ...key, class: 'public', attributes } };
    }
    case 'export-key':
      return { material: file(call, 'clear') };
    case 'export-public-key':
      return { pem: file(call, 'pem') };
    case 'import-public-key':
      return { key: newKey(call, { class: 'public', type: 'rsa', bits: 0, attributes: WRAPPING_PUBLIC }) };
    case 'wrap-key':
      return { data: file(call, 'wrapped', textOf(args, 'mechanism')) };
    case 'unwrap-key': {
      const like = keyOf(args, 'like');
      return like === null ? {} : { key: copiedKey(call, like) };
    }
    case 'set-attribute': {
      const key = changedKey(args);
      return key === null ? {} : { key };
    }
    default:
      return {};
  }
}

export const textOf = (args: Args, name: string): string | null => {
  const value = args[name];
  return typeof value === 'string' ? value : null;
};

export const numberOf = (args: Args, name: string): number => {
  const value = args[name];
  return typeof value === 'number' ? value : 0;
};

export const keyOf = (args: Args, name: string): RunbookKey | null => {
  const value = args[name];
  return isRunbookKey(value) ? value : null;
};

export const fileOf = (args: Args, name: string): RunbookFile | null => {
  const value = args[name];
  return isRunbookFile(value) ? value : null;
};

/** Returns the argument `attributes`, without values that are not known yet. */
export function attributesOf(args: Args): KeyAttributes {
  const values = args.attributes;
  if (typeof values !== 'object' || values === null) return {};
  return Object.fromEntries(
    Object.entries(values).flatMap(([name, value]) => {
      const attribute = attributeFromKebab(name);
      return attribute === undefined || typeof value !== 'boolean' ? [] : [[attribute, value]];
    }),
  );
}

/** Returns the attributes that a generated key will have. */
export function generatedAttributes(args: Args): KeyAttributes {
  const usual: KeyAttributes = {
    private: true,
    sensitive: true,
    extractable: args.extractable === true,
    ...NO_USAGE,
    ...KEY_GENERATION_USAGE[(textOf(args, 'type') ?? 'aes') as KeyType],
  };
  return { ...(args.purpose === 'wrapping' ? TRANSIT_KEK : usual), ...attributesOf(args) };
}

/**
 * Returns the attributes of a key that is copied from another device: the usage of its source, and not extractable
 * unless the playbook says so.
 */
export const arrivingAttributes = (args: Args, like: RunbookKey): KeyAttributes => ({
  ...Object.fromEntries(USAGE_ATTRIBUTES.map((name) => [name, like.attributes?.[name] ?? false])),
  private: true,
  sensitive: true,
  extractable: false,
  ...attributesOf(args),
  // Only an exportable key can be wrapped.
  ...(args['keep-protection'] === true && { extractable: true }),
});

interface NewKey {
  readonly class: KeyClass;
  readonly type: KeyType;
  readonly bits: number;
  readonly attributes: KeyAttributes | null;
}

/**
 * If the playbook sets no id, the runbook chooses one, so that the object can be distinguished from others with the
 * same label.
 */
const freeId = (call: RunbookCall): string => Buffer.from(call.stem, 'utf8').toString('hex');

function newKey(call: RunbookCall, { class: keyClass, type, bits, attributes }: NewKey): RunbookKey {
  const label = textOf(call.args, 'label');
  return {
    kind: 'runbook-key',
    name: `${label === null ? 'the' : JSON.stringify(label)} ${keyClass} key (${call.title})`,
    ...{ device: call.device, class: keyClass, type, bits, label, attributes },
    id: textOf(call.args, 'id') || freeId(call),
    kcv: null,
  };
}

function copiedKey(call: RunbookCall, like: RunbookKey): RunbookKey {
  const { args } = call;
  const id = textOf(args, 'id') || (args['new-id'] === true ? freeId(call) : like.id);
  const label = textOf(args, 'label') ?? like.label;
  const name = `${label === null ? 'the' : JSON.stringify(label)} ${like.class} key (${call.title})`;
  return { ...like, name, device: call.device, label, id, attributes: arrivingAttributes(args, like) };
}

const file = (call: RunbookCall, ending: string, mechanism: string | null = null): RunbookFile => ({
  kind: 'runbook-file',
  path: `${call.stem}.${ending}`,
  format: 'bare',
  mechanism,
});

function changedKey(args: Args): RunbookKey | null {
  const key = keyOf(args, 'key');
  const value = textOf(args, 'value');
  if (key !== null && value !== null && args.name === 'label') return { ...key, label: value };
  if (key !== null && value !== null && args.name === 'id') return { ...key, id: value.toLowerCase() };
  const name = attributeFromKebab(textOf(args, 'name') ?? '');
  if (key === null || name === undefined || typeof args.value !== 'boolean') return key;
  return { ...key, attributes: { ...key.attributes, [name]: args.value } };
}

function pairOf(call: RunbookCall, kind: Pick<NewKey, 'type' | 'bits'>): Readonly<Record<string, RunbookKey>> {
  const purpose = call.args.purpose === 'wrapping' ? 'wrapping' : 'signing';
  const attributes = pairAttributes(purpose, call.args.extractable === true);
  return {
    public_key: newKey(call, { ...kind, class: 'public', attributes: attributes.public }),
    private_key: newKey(call, { ...kind, class: 'private', attributes: attributes.private }),
  };
}
