/** Puts objects that no key takes along on the simulated devices of a fixture, as an application does. */
import { generateKeyPairSync } from 'node:crypto';
import { join } from 'node:path';
import { CKA, CKK, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import { GENERIC_PERSONALITY } from '../../../src/simulators/pkcs11/personality.ts';
import { type PlaybookFixture, withSpareHsm } from '../playbooks/playbook-fixture.ts';
import { objectsIn } from '../secrets/canary-device-state.ts';
import { aModule } from './cryptoki-module.ts';
import { template } from './cryptoki-templates.ts';

const WALLET = 'the secret in a data object';

/** The device `source` of the fixture gets the public key of a partner, and a data object. */
export async function withLoneObjects(fixture: PlaybookFixture): Promise<void> {
  withSpareHsm(fixture);
  const [{ serial }] = (await fixture.json('plan', 'copy-objects.yaml')).devices as [{ serial: string }];
  const tokens = GENERIC_PERSONALITY.tokens.map((token) => ({ ...token, serial }));
  const { module, session } = aModule({ stateDir: join(fixture.dir, 'state/source'), personality: { tokens } });
  const { n = '' } = generateKeyPairSync('rsa', { modulusLength: 2048 }).publicKey.export({ format: 'jwk' });
  const numbers = { MODULUS: Buffer.from(n, 'base64url'), PUBLIC_EXPONENT: Uint8Array.of(1, 0, 1) };
  module.C_CreateObject(
    session,
    template({ CLASS: CKO.PUBLIC_KEY, KEY_TYPE: CKK.RSA, TOKEN: true, LABEL: 'partner', VERIFY: true, ...numbers }),
  );
  module.C_CreateObject(
    session,
    template({ CLASS: CKO.DATA, TOKEN: true, PRIVATE: true, LABEL: 'wallet', VALUE: WALLET }),
  );
  await module.close();
}

/** Like `withLoneObjects`, and backs them up for the device `target`. */
export async function backUpObjects(fixture: PlaybookFixture): Promise<void> {
  await withLoneObjects(fixture);
  const opened = await fixture.keyferry('run', 'handover-1-open', '-i', 'name=spare', '-i', 'folder=backup', '--yes');
  const [fingerprint = ''] = /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/.exec(opened.stdout + opened.stderr) ?? [];
  await fixture.run('hsm-backup-objects.yaml', '-i', `fingerprint=${fingerprint}`, '--allow-plaintext');
}

export const RESTORING_OBJECTS = ['-i', 'name=spare', '--allow-plaintext'];

/** The content of the objects of `withLoneObjects` on a device. */
export const loneObjectsOn = (fixture: PlaybookFixture, device: string): readonly string[] =>
  objectsIn(join(fixture.dir, 'state', device))
    .filter(
      ({ isDeleted, values }) =>
        !isDeleted && /partner|wallet/.test(Buffer.from(values.get(CKA.LABEL) ?? []).toString()),
    )
    .map(({ material }) => Buffer.from(material).toString('hex'))
    .sort();
