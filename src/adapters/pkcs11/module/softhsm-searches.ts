/**
 * Keeps searches and writes apart on SoftHSM. A search reloads each object whose file has changed, even while another
 * thread is setting its attributes (ObjectFile::refresh). With SoftHSM 2.6.1, the write then fails, or it succeeds and
 * the first attributes of its template keep their defaults, such as CKA_TOKEN = false and an empty label.
 */
import { boolOf } from './attribute-codec.ts';
import { CKA } from './constants.ts';
import type { Attribute, Cryptoki, Handle, TokenInfo } from './cryptoki.ts';
import { Turns } from './turns.ts';

export const isSoftHsm = ({ manufacturer }: Pick<TokenInfo, 'manufacturer'>): boolean =>
  manufacturer.startsWith('SoftHSM');

const tokenFlagIn = (template: readonly Attribute[]): boolean | undefined =>
  boolOf(template.find(({ type }) => type === CKA.TOKEN)?.value ?? null);

/**
 * Searches also leave out the session objects that were created through the returned module. So a search for
 * CKA_TOKEN = false finds only stored objects, which are damaged or not finished.
 */
export function withSafeSearches(module: Cryptoki): Cryptoki {
  const turns = new Turns<'search' | 'write'>();
  // Generating a pair takes long. A session pair has no files, so it holds up only the searches that could find it.
  const sessionPairTurns = new Turns<'search' | 'write'>();
  const sessionObjects = new Set<Handle>();
  const remember = (handle: Handle, template: readonly Attribute[]): Handle => {
    if (tokenFlagIn(template) !== true) sessionObjects.add(handle);
    return handle;
  };
  const create = (template: readonly Attribute[], call: () => Promise<Handle>): Promise<Handle> =>
    turns.take('write', async () => remember(await call(), template));
  const guarded: Partial<Cryptoki> = {
    findObjects(session, template, limit) {
      const search = (): Promise<Handle[]> =>
        turns.take('search', async () => {
          const handles = await module.findObjects(session, template, limit);
          return handles.filter((handle) => !sessionObjects.has(handle));
        });
      return tokenFlagIn(template) === true ? search() : sessionPairTurns.take('search', search);
    },
    C_CreateObject: (session, template) => create(template, () => module.C_CreateObject(session, template)),
    C_CopyObject: (session, object, template) => create(template, () => module.C_CopyObject(session, object, template)),
    C_GenerateKey: (session, mechanism, template) =>
      create(template, () => module.C_GenerateKey(session, mechanism, template)),
    C_UnwrapKey: (session, mechanism, key, wrapped, template) =>
      create(template, () => module.C_UnwrapKey(session, mechanism, key, wrapped, template)),
    C_DeriveKey: (session, mechanism, key, template) =>
      create(template, () => module.C_DeriveKey(session, mechanism, key, template)),
    C_GenerateKeyPair(session, mechanism, publicTemplate, privateTemplate) {
      const isStored = tokenFlagIn(publicTemplate) === true || tokenFlagIn(privateTemplate) === true;
      return (isStored ? turns : sessionPairTurns).take('write', async () => {
        const pair = await module.C_GenerateKeyPair(session, mechanism, publicTemplate, privateTemplate);
        remember(pair.publicKey, publicTemplate);
        remember(pair.privateKey, privateTemplate);
        return pair;
      });
    },
    C_SetAttributeValue: (session, object, template) =>
      turns.take('write', () => module.C_SetAttributeValue(session, object, template)),
    C_DestroyObject: (session, object) =>
      turns.take('write', async () => {
        await module.C_DestroyObject(session, object);
        sessionObjects.delete(object);
      }),
  };
  return new Proxy(module, {
    get: (_module, name) => {
      const member: unknown = Reflect.get(Object.hasOwn(guarded, name) ? guarded : module, name);
      return typeof member === 'function' ? member.bind(module) : member;
    },
  });
}
