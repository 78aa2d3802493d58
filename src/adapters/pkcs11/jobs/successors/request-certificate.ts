/** request-certificate for PKCS#11 devices. The private key signs the CSR inside the device. */
import { requestCertificateBy } from '../../../../device/kit/successors/request-certificate.ts';
import { inWords, labelText } from '../../../../primitives/keys/key-record.ts';
import { onlySignaturePadding } from '../../../../primitives/keys/operation-limits.ts';
import { locate } from '../../objects/locate.ts';
import { isCertified, spkiOf } from '../../objects/public-half.ts';
import { sign, signWithPss } from '../../operations/signature.ts';
import type { Token } from '../../token.ts';

const ASKS_FOR_PIN =
  'its successor would ask for the PIN at each use (always-authenticate), and keyferry cannot enter it at the PIN pad to sign the CSR; leave the key out, and generate its successor with the tool of the vendor';

export const requestCertificate = requestCertificateBy<Token>({
  keyOf: (token, ref) =>
    token.guard('reading', `read the ${inWords(ref.locator)}`, async () => {
      const facts = await token.facts(await locate(token, ref), 'private');
      const isPss = onlySignaturePadding(facts) === 'pss';
      return {
        isPss,
        label: labelText(facts.label) ?? facts.label,
        attributes: facts.attributes,
        spki: await spkiOf(token, facts),
        sign: (data, hash) =>
          token.guard('reading', `sign the CSR of the ${inWords(facts)}`, () =>
            isPss ? signWithPss(token, facts.handle, data) : sign(token, facts, data, hash),
          ),
        isCertified: () =>
          token.guard('reading', `read the certificates of the ${inWords(facts)}`, () => isCertified(token, facts)),
      };
    }),
  refusal: (token, { record }) =>
    token.isPinTyped && record?.restrictions?.['always-authenticate'] !== undefined ? ASKS_FOR_PIN : null,
});
