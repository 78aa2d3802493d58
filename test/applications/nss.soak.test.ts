/** certutil creates a key on a token, and cmsutil signs with it by the nickname of its certificate, and verifies. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { ApplicationFixture, PIN, type Token, WAITING } from './fixture.ts';

const sign = (token: Token, file: string): string =>
  `cmsutil -S -d signer -f pin.txt -N ${token}:mailer -H SHA256 -i message.txt -o ${file}`;

async function signerOfEarlierMessage(isExportable: boolean): Promise<ApplicationFixture> {
  const fixture = new ApplicationFixture('libnss3-tools');
  fixture.createAuthority();
  fixture.writeLines('pin.txt', PIN);
  fixture.write('noise', randomBytes(64));
  fixture.write('message.txt', 'an invoice');
  for (const database of ['signer', 'verifier'])
    await fixture.do(
      `mkdir ${database}`,
      `certutil -N -d ${database} --empty-password`,
      `certutil -A -d ${database} -n root -t C,C,C -i authority/root.pem`,
      `certutil -A -d ${database} -n issuer -t ,, -i authority/issuer.pem`,
    );
  const attributes = isExportable ? '--keyAttrFlags token,private,sensitive,extractable' : '';
  await fixture.do(
    `modutil -dbdir signer -force -add hsm -libfile ${SOFTHSM_MODULE}`,
    `certutil -R -d signer -h old -f pin.txt -z noise -k ec -q nistp256 -s CN=Mailer ${attributes} -a -o first.csr`,
  );
  fixture.certify('first.csr', 'chain.pem');
  await fixture.do(
    'openssl x509 -in chain.pem -out mailer.pem',
    'certutil -A -d signer -h old -f pin.txt -n mailer -t ,, -i mailer.pem',
    sign('old', 'earlier.p7'),
  );
  return fixture;
}

async function expectBothVerified(fixture: ApplicationFixture): Promise<void> {
  await fixture.do(sign('new', 'later.p7'));
  for (const file of ['earlier.p7', 'later.p7'])
    expect(await fixture.do(`cmsutil -D -d verifier -h 0 -i ${file}`)).toMatch(/status=GoodSignature.*an invoice/s);
}

test('cmsutil signs with a key that has moved, under its nickname', async () => {
  const fixture = await signerOfEarlierMessage(true);
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();
  await expectBothVerified(fixture);
});

test('cmsutil signs with a successor, under the old nickname', async () => {
  const fixture = await signerOfEarlierMessage(false);
  fixture.stateThatNoDataNeedsKeys();
  await fixture.type('keyferry migrate', WAITING);
  await fixture.expectRefusal(sign('new', 'later.p7'), /the corresponding cert for key "new:mailer" does not exist/);
  await fixture.expectOldTokenNeeded();

  fixture.certify('requests/mailer.csr', 'certificates/mailer.pem');
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();
  await expectBothVerified(fixture);
});
