/** Works on a simulated token of a migration as its application does, so that keys can have any attributes. */
import { join } from 'node:path';
import { CKM, CKU } from '../../../src/adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../../src/adapters/pkcs11/module/cryptoki.ts';
import { LUNA_CLASSIC_PIN } from '../../../src/simulators/luna-classic/driver.ts';
import { GENERIC_PERSONALITY } from '../../../src/simulators/pkcs11/personality.ts';
import type { MigrationFixture } from '../migration/migration-fixture.ts';
import { aModule } from './cryptoki-module.ts';
import { template } from './cryptoki-templates.ts';

export async function onToken<Result>(
  fixture: MigrationFixture,
  device: string,
  work: (token: ReturnType<typeof aModule>) => Promise<Result> | Result,
): Promise<Result> {
  const { devices } = await fixture.json<{ devices: { name: string; adapter: string; serial: string }[] }>(
    0,
    'devices',
  );
  const { adapter, serial = '' } = devices.find(({ name }) => name === device) ?? {};
  const tokens = GENERIC_PERSONALITY.tokens.map((token) => ({ ...token, serial }));
  const personality = { tokens, unknownAttributes: [] };
  const isLuna = adapter === 'luna-classic';
  const token = aModule({ stateDir: join(fixture.dir, 'simulated', device), personality, login: !isLuna });
  try {
    if (isLuna) token.module.C_Login(token.session, CKU.USER, LUNA_CLASSIC_PIN);
    return await work(token);
  } finally {
    await token.module.close();
  }
}

interface SecretOptions {
  readonly device?: string;
  readonly mechanism?: number;
  readonly attributes?: Parameters<typeof template>[0];
  readonly more?: readonly Attribute[];
}

/** By default, the device `source` gets an exportable AES key that encrypts and decrypts. */
export async function generateSecret(fixture: MigrationFixture, label: string, options: SecretOptions = {}) {
  const { device = 'source', mechanism = CKM.AES_KEY_GEN, attributes, more = [] } = options;
  const uses = { ENCRYPT: true, DECRYPT: true, SIGN: false, VERIFY: false, WRAP: false, UNWRAP: false };
  const usual = { TOKEN: true, SENSITIVE: true, EXTRACTABLE: true, LABEL: label, ID: label, VALUE_LEN: 32, ...uses };
  await onToken(fixture, device, ({ module, session }) =>
    module.C_GenerateKey(session, { type: mechanism }, [...template({ ...usual, ...attributes }), ...more]),
  );
}
