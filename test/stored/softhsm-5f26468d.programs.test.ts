import { createPrivateKey } from 'node:crypto';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CK, CLASS, KEY, PlainModule } from '../support/modules/plain-module.ts';
import { makeSoftHsmToken, useSoftHsm } from '../support/modules/softhsm.ts';
import { done, openSample } from '../support/repository/stored-sample.ts';

const PIN = 'spare-pin-1234';

test('a backup of release 5f26468d is restored to SoftHSM from its folder and the private key alone', async () => {
  const backup = await openSample('5f26468d/backup', { PIN });
  const original = await backup.keyNames('source');
  for (const name of ['.keyferry', 'simulated']) await rm(join(backup.dir, name), { recursive: true });

  const token = makeSoftHsmToken({ dir: join(backup.dir, 'softhsm'), label: 'spare', pin: PIN });
  useSoftHsm(token);
  const jwk = createPrivateKey(await readFile(join(backup.dir, 'custodians.key'))).export({ format: 'jwk' });
  const number = (text = ''): Buffer => Buffer.from(text, 'base64url');
  const module = PlainModule.load(token.module);
  module.create(module.open('spare', PIN), [
    [CK.CLASS, CLASS.PRIVATE_KEY],
    [CK.KEY_TYPE, KEY.RSA],
    [CK.TOKEN, true],
    [CK.LABEL, 'backup-2026'],
    [CK.ID, Buffer.from([1])],
    [CK.SENSITIVE, true],
    [CK.UNWRAP, true],
    [CK.MODULUS, number(jwk.n)],
    [CK.PUBLIC_EXPONENT, number(jwk.e)],
    [CK.PRIVATE_EXPONENT, number(jwk.d)],
    [CK.PRIME_1, number(jwk.p)],
    [CK.PRIME_2, number(jwk.q)],
    [CK.EXPONENT_1, number(jwk.dp)],
    [CK.EXPONENT_2, number(jwk.dq)],
    [CK.COEFFICIENT, number(jwk.qi)],
  ]);
  module.finalize();
  const target = `{ adapter: pkcs11, driver: pkcs11, module: ${token.module}, token: spare, pin: { env: PIN } }`;
  const parcel = '{ adapter: parcel, driver: folder, path: backup }';
  await writeFile(join(backup.dir, 'devices.yaml'), `devices:\n  target: ${target}\n  parcel: ${parcel}\n`);

  const inputs = ['-i', 'name=backup-2026', '-i', 'allow_lost=signature'];
  expect(await backup.json('run', 'hsm-restore', ...inputs, '--yes')).toMatchObject(done(3));
  expect((await backup.keyNames('target')).filter((name) => !name.startsWith('backup-2026'))).toEqual(original);
});
