/** ssh-keygen certifies the keys of users with a CA key on a token, and verifies what these users sign. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { ApplicationFixture, WAITING } from './fixture.ts';

/** `authority` is the file with the public key by which ssh-keygen finds the CA key. */
async function certifyAndSign(fixture: ApplicationFixture, user: string, authority: string): Promise<void> {
  fixture.write(`${user}.txt`, `a message from ${user}`);
  await fixture.do(
    `ssh-keygen -q -t ed25519 -N "" -f ${user}`,
    `ssh-keygen -D ${SOFTHSM_MODULE} -s ${authority} -I ${user} -n ${user} ${user}.pub`,
    `ssh-keygen -Y sign -n file -f ${user}-cert.pub ${user}.txt`,
  );
}

const verify = (user: string): string =>
  `ssh-keygen -Y verify -v -n file -f allowed-signers -I ${user} -s ${user}.txt.sig < ${user}.txt`;

function trust(fixture: ApplicationFixture, authority: string): void {
  fixture.appendLines('allowed-signers', `* cert-authority ${fixture.read(authority).trim()}`);
}

async function authorityOfOperations(isExportable: boolean): Promise<ApplicationFixture> {
  const fixture = new ApplicationFixture('openssh-client', 'opensc');
  fixture.write('tell-pin', '#!/bin/sh\necho "$PIN"\n', 0o700);
  Object.assign(fixture.env, { SSH_ASKPASS: join(fixture.dir, 'tell-pin'), SSH_ASKPASS_REQUIRE: 'force' });
  await fixture.generateSigningKey('user-ca', '01', isExportable);
  await fixture.do(`ssh-keygen -D ${SOFTHSM_MODULE} > old-ca.pub`, 'touch allowed-signers');
  trust(fixture, 'old-ca.pub');
  await certifyAndSign(fixture, 'admin1', 'old-ca.pub');
  return fixture;
}

async function expectVerified(fixture: ApplicationFixture, ...users: readonly string[]): Promise<void> {
  for (const user of users) expect(await fixture.do(verify(user))).toContain(`Good "file" signature for ${user}`);
}

test('ssh-keygen certifies users with a CA key that has moved', async () => {
  const fixture = await authorityOfOperations(true);
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();

  await certifyAndSign(fixture, 'ben', 'old-ca.pub');
  await expectVerified(fixture, 'admin1', 'ben');
});

test('the old CA key stays until the verifiers have the public key of its successor', async () => {
  const fixture = await authorityOfOperations(false);
  fixture.stateThatNoDataNeedsKeys('without_csr: true');
  await fixture.type('keyferry migrate', WAITING);
  const [key] = await fixture.mapping();
  await fixture.do(`ssh-keygen -i -m PKCS8 -f "${key?.public_key}" > new-ca.pub`);
  await certifyAndSign(fixture, 'ben', 'new-ca.pub');
  await fixture.expectRefusal(verify('ben'), /Could not verify signature/);
  await fixture.expectOldTokenNeeded();

  trust(fixture, 'new-ca.pub');
  const statement = 'all servers trust the new CA key, says Security office';
  fixture.appendLines('migration.yaml', `trust: [{ keys: [user-ca], statement: "${statement}" }]`);
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();

  await certifyAndSign(fixture, 'cleo', 'new-ca.pub');
  await expectVerified(fixture, 'admin1', 'ben', 'cleo');
});
