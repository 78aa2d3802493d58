/** A migration of keys whose labels and ids a spreadsheet or a writer of workbooks could change. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { CKK, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import { inHsm } from '../../sequences/device-keys.ts';
import { template } from '../pkcs11/cryptoki-templates.ts';
import { MigrationFixture } from './migration-fixture.ts';

/** Maps each label to its id. */
export const AWKWARD_NAMES: ReadonlyMap<string, string> = new Map([
  ['0007', '01'],
  ['1-2', '0012'],
  ['TRUE', '1e10'],
  ['=1+1', '12345678901234567890'],
  ["'0008", 'dec1'],
  ['constructor', '0a'],
  ['a_x0041_<b>&', '0b'],
  ['Schlüssel', '0c'],
]);

/** The first two keys have the same material, and the last one is readable. */
export async function withAwkwardNames(
  names: readonly (readonly [string, string])[] = [...AWKWARD_NAMES],
): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.labels('source');
  const shared = randomBytes(32);
  await inHsm(join(fixture.dir, 'simulated/source'), async ({ module, session }) => {
    for (const [at, [label, id]] of names.entries()) {
      const name = { TOKEN: true, LABEL: label, ID: Buffer.from(id, 'hex') };
      const secret = { CLASS: CKO.SECRET_KEY, KEY_TYPE: CKK.AES, VALUE: at < 2 ? shared : randomBytes(32) };
      const rules = { ENCRYPT: true, DECRYPT: true, EXTRACTABLE: true, SENSITIVE: at < names.length - 1 };
      await module.C_CreateObject(session, template({ ...name, ...secret, ...rules }));
    }
  });
  return fixture;
}
