/** A migration of key pairs with several uses from a simulated token to AWS KMS. `spare` can be its escrow. */
import { join } from 'node:path';
import { CKM } from '../../../src/adapters/pkcs11/module/constants.ts';
import type { Usage } from '../../../src/primitives/keys/key-record.ts';
import { inHsm } from '../../sequences/device-keys.ts';
import { MigrationFixture, simulated } from '../migration/migration-fixture.ts';
import { template } from '../pkcs11/cryptoki-templates.ts';
import { KMS_TARGET } from './hmac-keys.ts';

interface KeyPair {
  readonly label: string;
  readonly type: 'rsa' | 'ec';
  readonly uses: readonly Usage[];
  readonly isExportable?: boolean;
}

const KINDS = {
  rsa: { mechanism: CKM.RSA_PKCS_KEY_PAIR_GEN, shape: { MODULUS_BITS: 2048, PUBLIC_EXPONENT: Uint8Array.of(1, 0, 1) } },
  ec: { mechanism: CKM.EC_KEY_PAIR_GEN, shape: { EC_PARAMS: Buffer.from('06082a8648ce3d030107', 'hex') } },
};

export async function withKeyPairs(pairs: readonly KeyPair[], target = KMS_TARGET): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target + simulated('spare', 'pkcs11'));
  await fixture.labels('source');
  for (const { label, type, uses, isExportable = true } of pairs) {
    const { mechanism, shape } = KINDS[type];
    const name = { TOKEN: true, LABEL: label, ID: Buffer.from(label) };
    const can = (use: Usage): boolean => uses.includes(use);
    const allowed = { SIGN: can('sign'), DECRYPT: can('decrypt'), UNWRAP: can('unwrap'), DERIVE: can('derive') };
    const privateKey = template({ ...name, ...allowed, SENSITIVE: true, EXTRACTABLE: isExportable });
    await inHsm(join(fixture.dir, 'simulated/source'), ({ module, session }) =>
      module.C_GenerateKeyPair(session, { type: mechanism }, template({ ...name, ...shape }), privateKey),
    );
  }
  return fixture;
}
