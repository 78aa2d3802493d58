/**
 * attest asks one HSM to sign a statement about a key. keyferry checks the signature, the certificate chain and the
 * facts about the key. Only simulated clusters support this action, because too little is known about how the tools of
 * a real cluster attest a key.
 */

import type { OutputSpec } from '../../../../device/action-spec.ts';
import { block, done } from '../../../../device/kit/action.ts';
import { key } from '../../../../device/kit/arguments.ts';
import { KeyferryError } from '../../../../primitives/errors/keyferry-error.ts';
import { object, optional } from '../../../../primitives/schema/shape.ts';
import { adminAction } from '../administration.ts';

const text = (description: string): OutputSpec => ({ type: 'string', lifetime: 'run', description });
const flag = (description: string): OutputSpec => ({ type: 'bool', lifetime: 'run', description });

const UNKNOWN = 'how a real cluster attests a key through its tools is not known';

export const attest = adminAction({
  spec: {
    name: 'attest',
    summary: 'Get a signed statement about a key from an HSM, and check its certificates',
    effect: 'read',
    input: object({
      key: key('The key to attest'),
      node: optional({
        kind: 'integer',
        minimum: 0,
        description: 'Id of the HSM to ask. Default: the first HSM that is up',
      }),
    }),
    outputs: {
      cluster: text('Id of the cluster'),
      node: { type: 'int', lifetime: 'run', description: 'Id of the HSM that signed' },
      firmware: text('Firmware of this HSM'),
      handle: { type: 'int', lifetime: 'run', description: 'Key handle on the cluster' },
      class: text('secret, public or private'),
      type: text('aes, des3, generic-secret, rsa, ec or other'),
      kcv: text('Key check value. Empty for keys without one'),
      spki_sha256: text('SHA-256 of the public key. Empty for secret keys'),
      local: flag('Whether the key was generated on the cluster'),
      extractable: flag('Whether the key can be wrapped. False for public keys'),
      sensitive: flag('Whether the key is sensitive. False for public keys'),
      never_extractable: flag('Whether the key could never be wrapped. False for public keys'),
      chain_sha256: text('SHA-256 of the certificates from the HSM to the pinned root'),
    },
  },
  async preview(admin) {
    if (admin.attestation === null) return [block(UNKNOWN)];
    try {
      await admin.attestation.root();
      return [];
    } catch (error) {
      if (error instanceof KeyferryError) return [block(error.message)];
      throw error;
    }
  },
  async perform(admin, { args: { key, node = null } }) {
    if (admin.attestation === null) throw admin.fail('capability-missing', `${UNKNOWN}.`);
    const { reference } = await admin.key(key);
    const { statement, chainSha256 } = await admin.attestation.attest(key, Number(reference), node);
    return done({
      cluster: statement.cluster,
      node: statement.node,
      firmware: statement.firmware,
      handle: statement.handle,
      class: statement.class,
      type: statement.type,
      kcv: statement.kcv ?? '',
      spki_sha256: statement.spkiSha256 ?? '',
      local: statement.local,
      extractable: statement.extractable ?? false,
      sensitive: statement.sensitive ?? false,
      never_extractable: statement.neverExtractable ?? false,
      chain_sha256: chainSha256,
    });
  },
});
