/**
 * open-data-object decrypts the value of a data object from a backup. The value may be a secret, so it counts as
 * plaintext.
 */
import { block, done } from '../../../../device/kit/action.ts';
import { artifact, asObject, key } from '../../../../device/kit/arguments.ts';
import type { KeyRef } from '../../../../primitives/keys/key-record.ts';
import {
  isSealedContent,
  objectInWords,
  openContent,
  type SealedContent,
} from '../../../../primitives/keys/other-object.ts';
import { SEALING } from '../../../../primitives/keys/sealed-fingerprint.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { contentOf, exportDataObject } from '../../actions/export-object.ts';
import { otherContent } from '../../actions/import-object.ts';
import { wrappingFacts } from '../../actions/wrap-key.ts';
import { CKM } from '../../module/constants.ts';
import { namesakesOf } from '../../objects/object-store.ts';
import { pkcs11Action, type Token } from '../../token.ts';
import { withDataKey } from '../data/rewrap-key.ts';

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
    outputs: exportDataObject.spec.outputs,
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
