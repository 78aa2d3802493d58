/** A migration of HMAC keys from a simulated token to the simulated AWS KMS. The device `spare` can be its escrow. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { CKK, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import { inHsm } from '../../sequences/device-keys.ts';
import { MigrationFixture, simulated } from '../migration/migration-fixture.ts';
import { template } from '../pkcs11/cryptoki-templates.ts';
import { NO_QUOTAS } from './kms-route-files.ts';

export const KMS_TARGET = simulated('target', 'kms', `, accepts-real-keys: true, quotas: ${JSON.stringify(NO_QUOTAS)}`);

interface HmacKey {
  readonly label: string;
  readonly bytes: number;
  readonly keyType?: number;
  readonly isExportable?: boolean;
  readonly value?: Uint8Array;
}

const USES = { SIGN: true, VERIFY: true, ENCRYPT: false, DECRYPT: false, WRAP: false, UNWRAP: false, DERIVE: false };

export async function withHmacKeys(
  keys: readonly HmacKey[],
  target = KMS_TARGET,
  spare = simulated('spare', 'pkcs11'),
): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target + spare);
  await fixture.labels('source');
  for (const { label, bytes, keyType = CKK.GENERIC_SECRET, isExportable = true, value = randomBytes(bytes) } of keys) {
    const name = { TOKEN: true, LABEL: label, ID: Buffer.from(label) };
    const secret = { CLASS: CKO.SECRET_KEY, KEY_TYPE: keyType, VALUE: value };
    const attributes = template({ ...name, ...USES, ...secret, SENSITIVE: true, EXTRACTABLE: isExportable });
    await inHsm(join(fixture.dir, 'simulated/source'), ({ module, session }) =>
      module.C_CreateObject(session, attributes),
    );
  }
  return fixture;
}
