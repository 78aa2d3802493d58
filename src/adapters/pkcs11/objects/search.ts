/**
 * Searches a token. If the device refuses a template, keyferry lists more objects and compares their attributes itself.
 * Such a list counts only if it could have shown the objects, because a refusal never proves that there are none.
 */
import { inParallel } from '../../../device/in-parallel.ts';
import { boolAttribute, hexOf, ulongOf } from '../module/attribute-codec.ts';
import { isGone, mayPass } from '../module/ckr-errors.ts';
import { CKA, CKR } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { answerOrRefusal, attempt, discard } from '../module/optional-calls.ts';
import { isSoftHsm } from '../module/softhsm-searches.ts';
import { sessionObjectsOf } from '../probes/session-objects.ts';
import { scopedState } from '../token-cache.ts';
import type { TokenCalls } from '../token-calls.ts';

type Template = readonly Attribute[];

export const searchDirectly = (token: TokenCalls, template: Template, limit?: number): Promise<Handle[]> =>
  token.pool.use((session) => token.module.findObjects(session, template, limit));

/** The attributes that a wider search keeps, in the order in which keyferry tries them. */
const WIDER_SEARCHES: readonly (readonly number[])[] = [[CKA.CLASS, CKA.TOKEN], [CKA.CLASS], [CKA.TOKEN]];

interface Detour {
  /** The attributes of the wider search that works. */
  readonly kept: readonly number[];
  readonly refusal: CryptokiError;
}

/** Has an entry for each kind of search that the device refuses. */
const detoursOf = scopedState(() => new Map<string, Detour>());

const classIn = (template: Template): number => ulongOf(template.find(({ type }) => type === CKA.CLASS)?.value ?? null);

const onlyWith = (template: Template, types: readonly number[]): Template =>
  template.filter(({ type }) => types.includes(type));

/** Rejects with the refusal of the template if no other search can answer. */
export async function searchObjects(token: TokenCalls, template: Template): Promise<Handle[]> {
  const kind = [classIn(template), ...template.map(({ type }) => type)].join();
  const known = detoursOf(token.login).get(kind);
  if (known !== undefined) return await listAndCompare(token, template, known);

  const first = await answerOrRefusal(() => searchDirectly(token, template));
  if (!(first instanceof CryptokiError)) return first;
  const kept = await findDetour(token, template);
  if (kept === undefined) throw first;
  // A device that was only busy must not get a call for each of its objects.
  const second = mayPass(first) ? await answerOrRefusal(() => searchDirectly(token, template)) : first;
  if (!(second instanceof CryptokiError)) return second;
  const detour = { kept, refusal: second };
  detoursOf(token.login).set(kind, detour);
  return await listAndCompare(token, template, detour);
}

async function findDetour(token: TokenCalls, template: Template): Promise<readonly number[] | undefined> {
  for (const kept of WIDER_SEARCHES) {
    const wider = onlyWith(template, kept);
    // Without CKA_TOKEN, SoftHSM also lists unfinished objects, and it can lose such an object if it is read.
    const isUnsafe = isSoftHsm(token.info) && !kept.includes(CKA.TOKEN);
    if (isUnsafe || wider.length === template.length) continue;
    if ((await attempt(() => searchDirectly(token, wider, 1))) === null) continue;
    if (kept.includes(CKA.CLASS) || (await showsUnasked(token, classIn(template)))) return kept;
  }
  return undefined;
}

/**
 * True if a search without a class finds a session object of this class. CloudHSM, for example, shows certificates
 * only to a search for their class.
 */
async function showsUnasked(token: TokenCalls, objectClass: number): Promise<boolean> {
  if (!token.isProbing) return false;
  const samples = (await attempt(() => sessionObjectsOf(token, objectClass))) ?? [];
  if (samples.length === 0) return false;
  try {
    const found = await attempt(() => searchDirectly(token, [boolAttribute(CKA.TOKEN, false)]));
    return samples.every((sample) => found?.includes(sample));
  } finally {
    await discard(token, ...samples);
  }
}

async function listAndCompare(token: TokenCalls, template: Template, { kept, refusal }: Detour): Promise<Handle[]> {
  const list = (): Promise<Handle[]> => searchDirectly(token, onlyWith(template, kept));
  let handles = await list();
  for (const { type, value } of template.filter((each) => !kept.includes(each.type))) {
    const values = await valuesOf(token, type, handles);
    const invalid = new Set(handles.filter((handle) => !values.has(handle)));
    // An object that cannot be read counts as deleted only if the device no longer lists it.
    if (invalid.size > 0 && (await list()).some((handle) => invalid.has(handle))) throw refusal;
    const wanted = hexOf(value);
    handles = handles.filter((handle) => values.get(handle) === wanted);
  }
  return handles;
}

/** Other programs can rename objects, so values are read again after this time. */
const MAX_AGE_MS = 30_000;

interface Column {
  /** The values of one attribute in hex, by the handles of their objects. */
  readonly values: Map<Handle, string>;
  readonly cacheVersion: number;
  readonly readAtMs: number;
}

const columnsOf = scopedState(() => new Map<number, Column>());

/** A search for each key must not read all keys each time, so the values are kept until keyferry changes a key. */
async function valuesOf(
  token: TokenCalls,
  type: number,
  handles: readonly Handle[],
): Promise<ReadonlyMap<Handle, string>> {
  const earlier = columnsOf(token.login).get(type);
  const cacheVersion = token.cache.version;
  const isCurrent = earlier?.cacheVersion === cacheVersion && performance.now() - earlier.readAtMs < MAX_AGE_MS;
  const values = isCurrent ? earlier.values : new Map<Handle, string>();
  // The handle of a session object may soon belong to a token object.
  const isOfSession = (handle: Handle): boolean => type === CKA.TOKEN && values.get(handle) === '00';
  const unread = handles.filter((handle) => !values.has(handle) || isOfSession(handle));
  await inParallel(unread, token.parallel, async (handle) => {
    try {
      const [reading] = await token.read(handle, [type]);
      const value = reading?.value ?? null;
      // Every object has a class and CKA_TOKEN. An object that shows neither could be the one that is wanted.
      if (value === null && (type === CKA.CLASS || type === CKA.TOKEN))
        throw new CryptokiError('C_GetAttributeValue', CKR.ATTRIBUTE_TYPE_INVALID);
      values.set(handle, hexOf(value));
    } catch (error) {
      if (!isGone(error)) throw error;
    }
  });
  if (!isCurrent) columnsOf(token.login).set(type, { values, cacheVersion, readAtMs: performance.now() });
  return values;
}
