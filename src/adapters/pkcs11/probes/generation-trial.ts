/**
 * Tries the generation of a new key with a session object, once for each kind of key. The list of mechanisms promises
 * too much: tpm2-pkcs11 1.9.0 lists the generation of AES keys, and refuses it.
 */

import { randomBytes } from 'node:crypto';
import type { Finding } from '../../../device/adapter.ts';
import { block, note } from '../../../device/kit/action.ts';
import { boolAttribute, hexOf } from '../module/attribute-codec.ts';
import { isNotLoggedIn, isRefusal, isTemplateRefusal, mayPass } from '../module/ckr-errors.ts';
import { isAnswering } from '../module/confirmed-failure.ts';
import { CKA, CKR } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { discard } from '../module/optional-calls.ts';
import { withRetry } from '../module/retried-reads.ts';
import { makeWith, requireReadable, type Template } from '../objects/template.ts';
import type { Token } from '../token.ts';
import { Answers, scopedState } from '../token-cache.ts';
import { dropRefusedAttributes } from './optional-attributes.ts';
import type { KeyKind } from './restriction-probe.ts';
import { lacksSessionKeys } from './session-objects.ts';

export interface Generation {
  readonly kind: KeyKind;
  /** The type and size of the key, for the plan. */
  readonly words: string;
  /** Says what the operator can do if the device refuses. */
  readonly wayOn: string;
  /** The templates of the run, without restrictions, which have a test of their own. */
  readonly templates: readonly Template[];
  /** Returns a handle for each template. */
  readonly generate: (session: Handle, attributes: readonly (readonly Attribute[])[]) => Promise<readonly Handle[]>;
  /** Uses the new objects as the run will. Throws CryptokiError. */
  readonly use?: (handles: readonly Handle[]) => Promise<void>;
}

type Result = 'works' | 'not-tried' | CryptokiError;

const RESULTS = new Answers<Result>();

/** A trial key never has the name of a real key, and can always be deleted. */
const LEFT_OUT: ReadonlySet<number> = new Set([CKA.TOKEN, CKA.ID, CKA.LABEL, CKA.DESTROYABLE]);

/** These refusals cannot be caused by CKA_TOKEN. */
const UNSUPPORTED: ReadonlySet<number> = new Set([CKR.FUNCTION_NOT_SUPPORTED, CKR.MECHANISM_INVALID]);

/** The plan has findings of its own for a device that is full or write-protected. */
const NO_ROOM: ReadonlySet<number> = new Set([CKR.DEVICE_MEMORY, CKR.TOKEN_WRITE_PROTECTED, CKR.SESSION_READ_ONLY]);

/** Returns no finding if the device generates such keys. Throws CryptokiError. */
export async function generationFindings(token: Token, generation: Generation): Promise<readonly Finding[]> {
  const { name, isProbing } = token;
  const { words, templates, wayOn } = generation;
  const untried = (why: string): Finding => note(`the generation of ${words} was not tried, because ${name} ${why}`);
  if (!isProbing) return [untried('has probe: false')];
  const own = templates.map(({ required, optional, idle }) => ({
    required: required.filter(({ type }) => !LEFT_OUT.has(type)),
    optional: optional.filter(({ type }) => !LEFT_OUT.has(type)),
    idle,
  }));
  const result = await RESULTS.get(token, JSON.stringify(own), () => trial(token, { ...generation, templates: own }));
  if (result === 'not-tried') return [untried('generates no such session objects')];
  if (result === 'works') return [];
  const refused = result.call.startsWith('C_Generate')
    ? `generate ${words} for these key usages`
    : `read or use ${words}`;
  return [block(`${name} refuses to ${refused} (${result.call}); ${wayOn}`)];
}

export const ASK_ADMINISTRATOR = 'let the administrator of the device allow this call';

export const OTHER_GENERATOR = "generate the successor with the vendor's tool, or choose another device";

/** The types of secret keys that the trial of a route could not generate. Canaries and transit keys may fail too. */
export const doubtedTypes = scopedState(() => new Set<string>());

async function trial(token: Token, generation: Generation): Promise<Result> {
  const refusal = await refusalOf(token, generation);
  if (refusal === null) return 'works';
  if (UNSUPPORTED.has(refusal.value)) return refusal;
  if (NO_ROOM.has(refusal.value) || (await lacksSessionKeys(token, generation.kind.class, refusal))) return 'not-tried';
  if (isTemplateRefusal(refusal)) return refusal;
  if (mayPass(refusal) && !(await isAnswering(token, 'searches'))) throw refusal;
  await dropRefusedAttributes(token);
  // The device may also have been busy until a moment ago.
  return (await refusalOf(token, generation)) ?? 'works';
}

/** Returns null if the device has generated the key. Throws CryptokiError if the device is lost. */
async function refusalOf(token: Token, { templates, generate, use }: Generation): Promise<CryptokiError | null> {
  const id = randomBytes(8);
  const naming = [
    boolAttribute(CKA.TOKEN, false),
    { type: CKA.ID, value: id },
    { type: CKA.LABEL, value: Buffer.from(`keyferry-trial-${hexOf(id)}`) },
  ];
  const named = templates.map((template) => ({ ...template, required: [...template.required, ...naming] }));
  try {
    const handles = await makeWith(token, named, (attributes) =>
      withRetry(() => token.pool.use((session) => generate(session, attributes))),
    );
    try {
      for (const [index, template] of named.entries()) await requireReadable(token, handles[index] ?? 0n, template);
      await use?.(handles);
    } finally {
      await discard(token, ...handles);
    }
    return null;
  } catch (error) {
    if (error instanceof CryptokiError && (isNotLoggedIn(error) || isRefusal(error))) return error;
    throw error;
  }
}
