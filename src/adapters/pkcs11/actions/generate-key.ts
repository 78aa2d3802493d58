/** generate-key generates a symmetric key on the device. The key is extractable only if the playbook says so. */

import type { Finding } from '../../../device/adapter.ts';
import { block, done } from '../../../device/kit/action.ts';
import { attributes, extractable, id, label } from '../../../device/kit/arguments.ts';
import { planArguments } from '../../../device/kit/check-arguments.ts';
import { CREATES_KEY } from '../../../device/kit/create-object.ts';
import { EXPORTABLE_KEYS_HINT, isNShield } from '../../../device/nshield.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import {
  type KeyAttributes,
  type KeyType,
  keyAttributes,
  labelHex,
  labelText,
  USAGE_ATTRIBUTES,
} from '../../../primitives/keys/key-record.ts';
import { SECRET_BYTES } from '../../../primitives/keys/key-types.ts';
import { type LastingArgsOf, object, optional, required } from '../../../primitives/schema/shape.ts';
import { KEY_GENERATION, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA, CKM } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { pkcs11Creation } from '../objects/creation.ts';
import { differences, makeWith, type Template, templateOf } from '../objects/template.ts';
import { TRANSIT_KEK } from '../objects/wrapping-attributes.ts';
import { ASK_ADMINISTRATOR, doubtedTypes, generationFindings } from '../probes/generation-trial.ts';
import type { Token } from '../token.ts';

export const NO_USAGE: KeyAttributes = Object.fromEntries(USAGE_ATTRIBUTES.map((name) => [name, false]));

export const KEY_GENERATION_USAGE: Readonly<Partial<Record<KeyType, KeyAttributes>>> = {
  aes: { encrypt: true, decrypt: true },
  des3: { encrypt: true, decrypt: true },
  'generic-secret': { sign: true, verify: true },
};

const SIZES = {
  aes: (bits: number) => SECRET_BYTES.aes.includes(bits / 8),
  des3: (bits: number) => SECRET_BYTES.des3.includes(bits / 8),
  'generic-secret': (bits: number) => bits % 8 === 0 && bits >= 8 && bits <= 6400,
};

const input = object({
  type: required({ kind: 'enum', values: ['aes', 'des3', 'generic-secret'], description: 'Key type' }),
  bits: required({ kind: 'integer', minimum: 8, maximum: 6400, description: 'Key length in bits (des3: 192)' }),
  label,
  id,
  extractable,
  purpose: optional({
    kind: 'enum',
    values: ['wrapping'],
    description: 'For a transit key, which can only wrap and unwrap',
  }),
  attributes,
});
type Args = LastingArgsOf<typeof input>;

/** A secret key to be generated. */
export interface NewSecretKey {
  readonly type: keyof typeof SIZES;
  readonly bits: number;
  /** Label bytes in hex. */
  readonly label: string;
  readonly attributes: KeyAttributes;
  /** The restrictions of the key that this one replaces. */
  readonly restrictions?: readonly Attribute[];
}

function newKey({ type, bits, label: text, extractable, purpose, attributes: more }: Args): NewSecretKey {
  const usual: KeyAttributes = {
    private: true,
    sensitive: true,
    extractable,
    ...NO_USAGE,
    ...KEY_GENERATION_USAGE[type],
  };
  const ownAttributes = { ...(purpose === 'wrapping' ? TRANSIT_KEK : usual), ...keyAttributes(more) };
  return { type, bits, label: labelHex(text), attributes: ownAttributes };
}

export const secretKeyTemplate = (token: Token, key: NewSecretKey, keyId: string): Template =>
  templateOf(token, {
    class: 'secret',
    type: key.type,
    id: keyId,
    label: key.label,
    attributes: key.attributes,
    isGenerated: true,
    restrictions: key.restrictions ?? [],
    // A triple-DES key has only one length, and PKCS#11 modules refuse CKA_VALUE_LEN for it.
    more: key.type === 'des3' ? [] : [ulongAttribute(CKA.VALUE_LEN, key.bits / 8)],
  });

/** Says why the token cannot generate such a key, or returns null. */
export function generationProblem(token: Token, { type, bits }: Pick<NewSecretKey, 'type' | 'bits'>): string | null {
  const mechanism = KEY_GENERATION[type];
  if (mechanism === undefined || !token.mechanisms.has(mechanism)) return `${token.name} cannot generate ${type} keys`;
  if (type === 'des3' && token.abilities.onlyDecryptsTripleDes)
    return `${token.name} generates no des3 keys in FIPS mode; use AES`;
  return SIZES[type](bits) ? null : `${type} keys cannot have ${bits} bits`;
}

/** Like `token.guard`, and explains why an nShield may have refused. The code of that refusal is not documented. */
export function generating<T>(
  token: Token,
  what: string,
  { extractable }: KeyAttributes,
  work: () => Promise<T>,
): Promise<T> {
  return token.guard('changing', `generate the ${what}`, work).catch((error: unknown) => {
    if (!(error instanceof KeyferryError) || extractable !== true || !isNShield(token.info)) throw error;
    const { code, message, outcome, scope, device, operation, native } = error;
    if (code !== 'device-refused' && code !== 'outcome-unknown' && code !== 'key-not-permitted') throw error;
    const hint = EXPORTABLE_KEYS_HINT;
    throw new KeyferryError(code, message, { outcome, scope, device, operation, native, cause: error.cause, hint });
  });
}

export async function generateSecretKey(token: Token, key: NewSecretKey, keyId: string): Promise<Handle> {
  const type = KEY_GENERATION[key.type] ?? CKM.AES_KEY_GEN;
  return await generating(token, `key "${labelText(key.label) ?? key.label}"`, key.attributes, () =>
    makeWith(token, [secretKeyTemplate(token, key, keyId)], ([attributes = []]) =>
      token.pool.use((session) => token.module.C_GenerateKey(session, { type }, attributes)),
    ),
  );
}

/** Tries the generation with a session object. Throws CryptokiError. */
export function trySecretKey(
  token: Token,
  key: NewSecretKey,
  words: string,
  wayOn: string,
): Promise<readonly Finding[]> {
  const mechanism = { type: KEY_GENERATION[key.type] ?? CKM.AES_KEY_GEN };
  return generationFindings(token, {
    kind: { class: 'secret', type: key.type },
    words,
    wayOn,
    templates: [secretKeyTemplate(token, key, '')],
    generate: async (session, [attributes = []]) => [await token.module.C_GenerateKey(session, mechanism, attributes)],
  });
}

async function blocksFor(token: Token, args: Args): Promise<readonly Finding[]> {
  const problem = problemOf(token, args);
  if (problem !== null) return [block(problem)];
  if (!doubtedTypes(token).has(args.type)) return [];
  const findings = await token.guard('reading', 'try to generate a key', () =>
    trySecretKey(token, newKey(args), `${args.type} keys`, ASK_ADMINISTRATOR),
  );
  return findings.filter(({ level }) => level === 'block');
}

const problemOf = (token: Token, args: Args): string | null =>
  generationProblem(token, args) ??
  (args.purpose === 'wrapping' && args.type !== 'aes' ? 'a wrapping key must be AES' : null);

export const generateKey = pkcs11Creation({
  spec: {
    name: 'generate-key',
    summary: 'Generate a symmetric key on the device',
    input,
    ...CREATES_KEY,
  },
  async previewAll(token, calls) {
    return await Promise.all(
      calls.map(async (args) => {
        const known = planArguments(input, args);
        return known === null ? [] : await blocksFor(token, known);
      }),
    );
  },
  target: (_token, { type, label, id }) => ({
    classes: ['secret'],
    type,
    label: labelHex(label),
    id: id?.toLowerCase(),
  }),
  async create(token, { args }, { id }) {
    const problem = problemOf(token, args);
    if (problem !== null) throw token.fail('capability-missing', `${problem}.`);
    return [await generateSecretKey(token, newKey(args), id)];
  },
  async compare(token, { args }, { name, handles: [handle] }) {
    const code = args.purpose === 'wrapping' ? 'wrapping-key-widened' : undefined;
    const template = secretKeyTemplate(token, newKey(args), name.id);
    return done({ key: token.ref(name) }, await differences(token, handle, template, code));
  },
});
