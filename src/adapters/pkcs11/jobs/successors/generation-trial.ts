/**
 * Tries the generation of a successor with a session object, once for each kind of key. The list of mechanisms promises
 * too much: tpm2-pkcs11 1.9.0 lists the generation of AES keys, and refuses it.
 */

import { randomBytes } from 'node:crypto';
import type { Finding } from '../../../../device/adapter.ts';
import { block, note } from '../../../../device/kit/action.ts';
import { boolAttribute, hexOf } from '../../module/attribute-codec.ts';
import { isTemplateRefusal, isUnable, isUnexplained } from '../../module/ckr-errors.ts';
import { CKA, CKR } from '../../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../../module/cryptoki.ts';
import { withRetry } from '../../module/retried-reads.ts';
import { makeWith, type Template } from '../../objects/template.ts';
import { type KeyKind, temporaryKey } from '../../probes/restriction-probe.ts';
import { attempt, discard } from '../../probes/wrap-probe.ts';
import type { Token } from '../../token.ts';
import { Answers } from '../../token-cache.ts';

export interface Generation {
  readonly kind: KeyKind;
  /** The type and size of the key, for the plan. */
  readonly words: string;
  /** The templates of the run, without restrictions, which have a test of their own. */
  readonly templates: readonly Template[];
  readonly generate: (session: Handle, attributes: readonly (readonly Attribute[])[]) => Promise<readonly Handle[]>;
}

type Result = 'works' | 'refused' | 'not-tried';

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
  const { words, templates } = generation;
  const untried = (why: string): Finding => note(`the generation of ${words} was not tried, because ${name} ${why}`);
  if (!isProbing) return [untried('has probe: false')];
  const own = templates.map(({ required, optional, idle }) => ({
    required: required.filter(({ type }) => !LEFT_OUT.has(type)),
    optional: optional.filter(({ type }) => !LEFT_OUT.has(type)),
    idle,
  }));
  const result = await RESULTS.get(token, JSON.stringify(own), () => trial(token, { ...generation, templates: own }));
  if (result === 'not-tried') return [untried('generates no such session objects')];
  const way = "generate the successor with the vendor's tool, or choose another device";
  return result === 'works' ? [] : [block(`${name} refuses to generate ${words} for these uses; ${way}`)];
}

async function trial(token: Token, generation: Generation): Promise<Result> {
  const refusal = await refusalOf(token, generation);
  if (refusal === null) return 'works';
  if (UNSUPPORTED.has(refusal.value)) return 'refused';
  if (!isAboutKey(refusal) || !(await hasSessionKeys(token, generation.kind))) return 'not-tried';
  // The device may have been busy until a moment ago.
  return lacksReason(refusal) && (await refusalOf(token, generation)) === null ? 'works' : 'refused';
}

const lacksReason = (error: CryptokiError): boolean => error.value === CKR.DEVICE_ERROR || isUnexplained(error);

const isAboutKey = (error: CryptokiError): boolean =>
  isTemplateRefusal(error) || isUnable(error) || error.value === CKR.ACTION_PROHIBITED || lacksReason(error);

/** Returns null if the device has generated the key. Throws CryptokiError if the device is busy or lost. */
async function refusalOf(token: Token, { templates, generate }: Generation): Promise<CryptokiError | null> {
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
    for (const handle of handles) await discard(token, handle);
    return null;
  } catch (error) {
    if (error instanceof CryptokiError && (isAboutKey(error) || NO_ROOM.has(error.value))) return error;
    throw error;
  }
}

/** A device that refuses the plainest session key of this kind may still generate token objects. */
async function hasSessionKeys(token: Token, kind: KeyKind): Promise<boolean> {
  const handles = (await attempt(() => temporaryKey(token, kind, []))) ?? [];
  for (const handle of handles) await discard(token, handle);
  return handles.length > 0;
}
