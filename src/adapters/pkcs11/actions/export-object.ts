/**
 * export-object reads a certificate or a public key that no private key takes along. PKCS#11 cannot wrap a data object,
 * and applications keep secrets in them. So export-data-object and open-data-object count as plaintext.
 */

import { block, blocks, done, note } from '../../../device/kit/action.ts';
import { artifact, asObject, key } from '../../../device/kit/arguments.ts';
import type { KeyRef } from '../../../keys/key-record.ts';
import {
  isSealedContent,
  type ObjectContent,
  objectInWords,
  openContent,
  type SealedContent,
} from '../../../keys/other-object.ts';
import { SEALING } from '../../../keys/sealed-fingerprint.ts';
import { object } from '../../../schema/shape.ts';
import { withDataKey } from '../jobs/data/rewrap-key.ts';
import { CKM } from '../module/constants.ts';
import { hasContent, locateObject, namesakesOf, whyUncopyable } from '../objects/object-store.ts';
import { pkcs11Action, type Token } from '../token.ts';
import { otherContent } from './import-object.ts';
import { wrappingFacts } from './wrap-key.ts';

const outputs = { content: { type: 'artifact', lifetime: 'run', description: 'The content of the object' } } as const;

const contentOf = (bytes: Uint8Array): ObjectContent => ({ kind: 'object-content', bytes });

function exportAction(isData: boolean, name: string, summary: string) {
  const problemOf = ({ locator, record }: KeyRef): string | null =>
    (locator.class === 'data') === isData
      ? (record?.reason ?? null)
      : `use ${isData ? 'export-object' : 'export-data-object'} for objects of the class ${locator.class}`;
  return pkcs11Action({
    spec: {
      name,
      summary,
      effect: 'read',
      takesObjects: true,
      ...(isData ? { exposes: 'plaintext' } : {}),
      input: object({ key: key('The object') }),
      outputs,
    },
    /** The plan needs public content to test which attributes the target stores. */
    async preview(token, args) {
      if (args.key === undefined) return [];
      const { locator } = asObject(args.key);
      const problem = problemOf(args.key);
      if (problem !== null || isData) return blocks(problem);
      const { content } = await token.guard('reading', 'read the objects', () => locateObject(token, locator));
      return content === null ? [] : [{ ...note(''), outputs: { content: contentOf(content) } }];
    },
    async perform(token, { args }) {
      const { locator } = asObject(args.key);
      const what = objectInWords(locator);
      const found = await token.guard('reading', `read the ${what}`, () => locateObject(token, locator));
      const problem = problemOf(args.key) ?? whyUncopyable(found);
      if (problem !== null || found.content === null)
        throw token.fail('capability-missing', `the ${what} cannot be copied: ${problem}.`);
      if (hasContent(found, locator, token.salt) === false)
        throw token.fail('key-stale', `the ${what} has other content than when the plan was made.`);
      return done({ content: contentOf(found.content) });
    },
  });
}

export const exportObject = exportAction(false, 'export-object', 'Read a certificate or a public key of its own');
export const exportDataObject = exportAction(true, 'export-data-object', 'Read the value of a data object');

/** Returns null if the key does not open it. Throws CryptokiError. */
async function opened(token: Token, sealed: SealedContent, unwrappingKey: KeyRef): Promise<Uint8Array | null> {
  const payload = { class: 'secret', type: 'aes', bits: 256 } as const;
  const wrapped = { kind: 'wrapped-key', mechanism: SEALING, bytes: sealed.key, payload } as const;
  return await withDataKey(token, await wrappingFacts(token, unwrappingKey), wrapped, ({ handle }) =>
    openContent(sealed, (counters) =>
      token.pool.use((session) => token.module.encrypt(session, { type: CKM.AES_ECB }, handle, counters)),
    ),
  );
}

const DAMAGED = 'its file is damaged; back up the object again';

export const openDataObject = pkcs11Action({
  spec: {
    name: 'open-data-object',
    summary: 'Decrypt the value of a data object from a backup',
    effect: 'read',
    takesObjects: true,
    exposes: 'plaintext',
    input: object({
      sealed: artifact(isSealedContent, 'The encrypted value from take-object'),
      'unwrapping-key': key('The private key that opens the backup'),
      like: key('The data object in the backup. The plan finds out whether the device has it already'),
    }),
    outputs,
  },
  /** The folder shows no fingerprint of a secret. Only if the device has a namesake, the value is opened to compare. */
  async preview(token, { sealed, like, 'unwrapping-key': unwrappingKey }) {
    if (sealed === undefined || like === undefined || unwrappingKey === undefined) return [];
    const { locator } = asObject(like);
    return await token.guard('reading', `look for the ${objectInWords(locator)}`, async () => {
      const namesakes = await namesakesOf(token, locator);
      if (namesakes.length === 0) return [];
      const content = await opened(token, sealed, unwrappingKey);
      if (content === null) return [block(DAMAGED)];
      const isThere = namesakes.some((each) => each.content !== null && Buffer.compare(each.content, content) === 0);
      content.fill(0);
      return [isThere ? { level: 'duplicate', reason: `already on ${token.name}` } : block(otherContent(token))];
    });
  },
  async perform(token, { args }) {
    const what = objectInWords(asObject(args.like).locator);
    const content = await token.guard('reading', `decrypt the ${what}`, () =>
      opened(token, args.sealed, args['unwrapping-key']),
    );
    if (content === null) throw token.fail('data-invalid', `the ${what} cannot be decrypted: ${DAMAGED}.`);
    return done({ content: contentOf(content) });
  },
});
