/** keytool creates a key with a chain through SunPKCS11, and jarsigner signs and verifies archives with it. */
import { expect, test } from 'vitest';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { ApplicationFixture, type Token, WAITING } from './fixture.ts';
import { Recipe } from './recipe.ts';

const EXPORTABLE = [
  'attributes(generate, CKO_PRIVATE_KEY, *) = {',
  'CKA_SENSITIVE = true',
  'CKA_EXTRACTABLE = true',
  '}',
];

const store = (token: Token): string =>
  `-keystore NONE -storetype PKCS11 -addprovider SunPKCS11 -providerArg ${token}.cfg -storepass:env PIN`;
const sign = (token: Token, signed: string): string => `jarsigner ${store(token)} -signedjar ${signed} app.jar release`;

/** SunPKCS11 chooses a token only by its slot. */
async function configureProvider(fixture: ApplicationFixture, token: Token, more: readonly string[]): Promise<void> {
  const slots = (await fixture.do('softhsm2-util --show-slots')).split(/^Slot /m);
  const slot = slots.find((text) => new RegExp(`Label:\\s+${token}\\b`).test(text))?.split('\n')[0];
  fixture.writeLines(`${token}.cfg`, `name = ${token}`, `library = ${SOFTHSM_MODULE}`, `slot = ${slot}`, ...more);
}

async function signerOfEarlierJar(isExportable: boolean): Promise<ApplicationFixture> {
  const fixture = new ApplicationFixture('default-jre-headless', 'default-jdk-headless');
  // These programs end before the optimising compiler pays off.
  fixture.env.JAVA_TOOL_OPTIONS = '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.language=en';
  await configureProvider(fixture, 'old', isExportable ? EXPORTABLE : []);
  await configureProvider(fixture, 'new', []);
  fixture.createAuthority();
  fixture.write('content.txt', 'a release');
  await fixture.do(
    'jar --create --file app.jar content.txt',
    'keytool -importcert -noprompt -file authority/root.pem -keystore trusted.p12 -storepass:env PIN',
    `keytool ${store('old')} -genkeypair -alias release -keyalg EC -groupname secp256r1 -dname CN=Release`,
    `keytool ${store('old')} -certreq -alias release -ext ExtendedKeyUsage=codeSigning -file first.csr`,
  );
  fixture.certify('first.csr', 'release.pem');
  await fixture.do(`keytool ${store('old')} -importcert -noprompt -alias release -file release.pem`);
  await fixture.do(sign('old', 'earlier.jar'));
  return fixture;
}

async function expectVerified(fixture: ApplicationFixture, jar: string): Promise<void> {
  const output = await fixture.do(`jarsigner -verify -strict -keystore trusted.p12 -storepass:env PIN ${jar}`);
  // An archive without a signature also gives the exit code 0.
  expect(output).toMatch(/^jar verified\.$/m);
}

test('jarsigner signs with a key that has moved, under its alias and with its chain', async () => {
  const fixture = await signerOfEarlierJar(true);
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();

  await fixture.do(sign('new', 'later.jar'));
  await expectVerified(fixture, 'earlier.jar');
  await expectVerified(fixture, 'later.jar');
});

test('jarsigner signs with a successor, under the old alias and with a whole chain', async () => {
  const fixture = await signerOfEarlierJar(false);
  fixture.stateThatNoDataNeedsKeys();
  const recipe = new Recipe(fixture, 'Java');
  await recipe.followBlock(WAITING);
  await fixture.expectRefusal(sign('new', 'later.jar'), /Certificate chain not found for: release/);
  await fixture.expectOldTokenNeeded();

  fixture.certify('requests/release.csr', 'certificates/release.pem');
  expect(await recipe.followBlock()).toContain('Certificate chain length: 3');
  await fixture.removeOldToken();

  expect(await recipe.followBlock()).toMatch(/^jar verified\.$/m);
  await expectVerified(fixture, 'earlier.jar');
  await expectVerified(fixture, 'signed.jar');
  expect(await fixture.mapping()).toMatchObject([
    {
      same_key: 'no',
      public_key: expect.stringMatching(/requests\/release\.pub\.pem$/),
      certificate: expect.stringMatching(/certificates\/release\.pem$/),
    },
  ]);
});
