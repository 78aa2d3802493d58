/**
 * export-object reads a certificate or a public key that no private key takes along. PKCS#11 cannot wrap a data object,
 * and applications keep secrets in them. So export-data-object counts as plaintext.
 */

import { saltOf } from '../../../device/kit/acting-device.ts';
import { blocks, done, note } from '../../../device/kit/action.ts';
import { asObject, key } from '../../../device/kit/arguments.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { type ObjectContent, objectInWords } from '../../../primitives/keys/other-object.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { spkiOfCertificate } from '../objects/certificates.ts';
import { trustFindings } from '../objects/nss-trust.ts';
import { hasContent, locateObject, whyUncopyable } from '../objects/object-store.ts';
import { pkcs11Action } from '../token.ts';

const outputs = { content: { type: 'artifact', lifetime: 'run', description: 'The content of the object' } } as const;

export const contentOf = (bytes: Uint8Array): ObjectContent => ({ kind: 'object-content', bytes });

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
      const salt = saltOf(args.key, token);
      const problem = problemOf(args.key);
      if (problem !== null || isData) return blocks(problem);
      const { content } = await token.guard('reading', 'read the objects', () => locateObject(token, locator, salt));
      if (content === null) return [];
      const isCertificate = locator.class === 'certificate' && spkiOfCertificate(content) !== null;
      const trust = await token.guard('reading', 'read the trust flags', () =>
        trustFindings(token, isCertificate ? [{ der: content }] : []),
      );
      return [{ ...note(''), outputs: { content: contentOf(content) } }, ...trust];
    },
    async perform(token, { args }) {
      const { locator } = asObject(args.key);
      const salt = saltOf(args.key, token);
      const what = objectInWords(locator);
      const found = await token.guard('reading', `read the ${what}`, () => locateObject(token, locator, salt));
      const problem = problemOf(args.key) ?? whyUncopyable(found);
      if (problem !== null || found.content === null)
        throw token.fail('capability-missing', `the ${what} cannot be copied: ${problem}.`);
      if (hasContent(found, locator, salt) === false)
        throw token.fail('key-stale', `the ${what} has other content than when the plan was made.`);
      return done({ content: contentOf(found.content) });
    },
  });
}

export const exportObject = exportAction(false, 'export-object', 'Read a certificate or a public key of its own');
export const exportDataObject = exportAction(true, 'export-data-object', 'Read the value of a data object');
