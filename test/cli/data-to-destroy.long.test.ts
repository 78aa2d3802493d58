/** A data object with the disposition `destroy` goes the way of a key that cannot be disabled. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { filmed, restore } from '../support/engine/crash-images.ts';
import { MigrationFixture, preparedOnce, simulated, waits } from '../support/migration/migration-fixture.ts';
import { onToken } from '../support/pkcs11/application-keys.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { asAdministrator } from '../support/yubihsm/working-keys.ts';

const DECIDED = 'decided-by: Security office, decision-reason: an old password';
const decisions = (disposition: string, more = ', unused: confirmed'): string => `decisions:
  - { keys: [password], disposition: ${disposition}, ${DECIDED}${more} }
  - { keys: [notes], disposition: leave, ${DECIDED} }`;

const dataObject = (LABEL: string, VALUE?: string) =>
  template({ CLASS: CKO.DATA, TOKEN: true, LABEL, ...(VALUE && { VALUE, PRIVATE: true }) });

const add = (fixture: MigrationFixture, label: string, value: string) =>
  onToken(fixture, 'source', ({ module, session }) => module.C_CreateObject(session, dataObject(label, value)));

const counts = (fixture: MigrationFixture) =>
  onToken(fixture, 'source', async ({ module, session }) => [
    (await module.findObjects(session, dataObject('password'))).length,
    (await module.findObjects(session, dataObject('notes'))).length,
  ]);

const signed = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await add(fixture, 'password', 'the first password');
  await add(fixture, 'notes', 'some notes');
  fixture.describe(decisions('destroy', ''));
  const { stdout, stderr } = await fixture.keyferry('migrate', '--yes');
  expect((stdout + stderr).replaceAll(/\s+/g, ' ')).toContain(
    '1 data object password no copy, and destroyed by retire',
  );
  await fixture.retire(4, 2);
  fixture.describe(decisions('destroy'));
  expect((await fixture.keyferry('retire', '--step', '2', '--yes')).stdout).toMatch(/record +1 data object +password/);
  expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
  await atDay(31, async () => {
    expect(waits(await fixture.retire(4, 3))).toEqual(['signatures']);
    await fixture.sign();
  });
  expect(await counts(fixture)).toEqual([1, 1]);
  return fixture;
});

test('step 3 deletes it after the statement, the waiting time and the signatures', async () => {
  const fixture = await signed();
  const folder = join(fixture.dir, readdirSync(fixture.dir).find((name) => name.startsWith('signing-')) ?? '');
  const [text = ''] = readdirSync(folder).filter((name) => name.endsWith('.txt'));
  expect(readFileSync(join(folder, text), 'utf8').replaceAll(/\s+/g, ' ')).toMatch(
    /For 1 data object \("password"\).* 1 data object \(password\) cannot be disabled/,
  );
  await atDay(31, () => fixture.retire(0, 3));
  expect(await counts(fixture)).toEqual([0, 1]);
  await atDay(31, () => fixture.json(0, 'check'));
});

test('it stays if the decision changes after the signatures', async () => {
  const fixture = await signed();
  fixture.describe(decisions('leave', ''));
  await atDay(31, () => fixture.keyferry('retire', '--step', '3', '--yes'));
  expect(await counts(fixture)).toEqual([1, 1]);
});

test('it stays if its content changes after the signatures', async () => {
  const fixture = await signed();
  await onToken(fixture, 'source', async ({ module, session }) => {
    for (const handle of await module.findObjects(session, dataObject('password')))
      module.C_DestroyObject(session, handle);
  });
  await add(fixture, 'password', 'the second password');
  await atDay(31, () => fixture.keyferry('retire', '--step', '3', '--yes'));
  expect(await counts(fixture)).toEqual([1, 1]);
});

test('the first plan says that an opaque object stays, and nobody is asked about its data', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));
  await fixture.json(0, 'devices');
  await asAdministrator({ dir: fixture.dir, device: 'source' }, (client) =>
    client.create('put-opaque', { label: 'notes', algorithm: 'opaque-data' }, Buffer.from('some notes')),
  );
  fixture.describe(`decisions: [{ keys: [notes], disposition: destroy, ${DECIDED} }]`);
  const { stdout, stderr } = await fixture.keyferry('migrate', '--yes');
  const screen = (stdout + stderr).replaceAll(/\s+/g, ' ');
  expect(screen).toContain('1 object notes no copy, but retire destroys only');
  expect(screen).not.toMatch(/destroyed by retire|elsewhere/);
});

// CI has kills of step 3 in recovery/crashes.
soakTest('a killed step 3 is finished by the same command, and deletes only that object', async () => {
  const fixture = await signed();
  await atDay(31, async () => {
    const images = await filmed(fixture, () => fixture.retire(0, 3));
    const seen = new Set<number | undefined>();
    for (const image of images) {
      restore(fixture, image);
      seen.add((await counts(fixture))[0]);
      await fixture.retire(0, 3);
      expect(await counts(fixture), `killed ${image.name}`).toEqual([0, 1]);
    }
    expect([...seen].sort()).toEqual([0, 1]);
  });
});
