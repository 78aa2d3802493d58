/** A certificate or a statement about trust lets an old key go only if it does the job of the old one. */
import type { X509Certificate } from 'node:crypto';
import { appendFileSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { deleteFromHsm } from '../sequences/device-keys.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { Authority, days, newPair, putCertificate, putPair, successorOf } from '../support/migration/certified-keys.ts';
import {
  MigrationFixture,
  preparedOnce,
  simulated,
  trusting,
  waits,
  work,
} from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const [REAL, NAMESAKE, PARTNER] = [new Authority('Real CA'), new Authority('Real CA'), new Authority('Partner, Inc.')];
const ROOT = REAL.root();
const WEB = newPair();
const OLD = REAL.issue('web', WEB.publicKey);

async function withWeb(certificates: readonly X509Certificate[], { target = 'pkcs11', isExportable = false } = {}) {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', target));
  await fixture.labels('source');
  await putPair(fixture, 'web', WEB, isExportable);
  for (const each of certificates) await putCertificate(fixture, 'source', each === ROOT ? 'root' : 'web', each);
  return fixture;
}

const requested = preparedOnce(async () => {
  const fixture = await withWeb([OLD, ROOT]);
  await fixture.migrate(4);
  return fixture;
});

async function reasonIn(fixture: MigrationFixture): Promise<string | undefined> {
  const { items } = await fixture.json<CheckDocument>(5, 'check', '--items');
  return items?.find(({ label }) => label === 'web')?.reason;
}

describe.each(everyNth(2, ['in a file', 'on the device']))('a certificate %s', (place) => {
  test.each(
    everyNth(
      2,
      [
        ['issuer:partner-inc', PARTNER, {}, 'has the issuer'],
        ['issuer-key', NAMESAKE, {}, 'is not signed with the key that signed the old one'],
        ['validity', REAL, days(200, 500), 'is not valid before'],
      ],
      Number(place === 'in a file'),
    ),
  )('waits for allow_changed: %s', async (name, authority, parts, reason) => {
    const fixture = await requested();
    const certificate = authority.issue('web', successorOf(fixture, 'web'), parts);
    if (place === 'in a file') fixture.write('certificates/web.pem', `${certificate}`);
    else await putCertificate(fixture, 'target', 'web', certificate);
    fixture.describe('inputs: { allow_changed: "issuer:Another CA" }');
    const waiting = await fixture.migrate(4);
    expect([work(waiting), await reasonIn(fixture)]).toEqual([{}, expect.stringContaining(reason)]);
    expect(JSON.stringify(waiting.edit)).toContain(name);
    fixture.describe(`inputs: { allow_changed: "${name}" }`);
    await fixture.migrate(0);
  });
});

test('a stored certificate that has expired keeps the key until a valid one arrives', async () => {
  const fixture = await requested();
  await putCertificate(fixture, 'target', 'web', REAL.issue('web', successorOf(fixture, 'web'), days(-9, -2)));
  expect(await reasonIn(fixture)).toMatch(/^the new certificate on target expired/);
  fixture.write('certificates/web.pem', `${REAL.issue('web', successorOf(fixture, 'web'))}`);
  await fixture.migrate(0);
});

test('an expired issuer keeps the key until its renewed certificate is in the file', async () => {
  const fixture = await withWeb([OLD]);
  await fixture.migrate(4);
  const chain = `${REAL.issue('web', successorOf(fixture, 'web'))}${REAL.root(days(-9, -2))}`;
  fixture.write('certificates/web.pem', chain);
  expect(await reasonIn(fixture)).toContain('"CN=Real CA", which expired');
  await fixture.json(3, 'plan', 'store-certificates', '-i', 'files=certificates/*');
  fixture.write('certificates/web.pem', `${chain}${ROOT}`);
  await fixture.migrate(0);
});

test.each(everyNth(3, ['pkcs11', 'yubihsm', 'vault', 'kms']))(
  'each valid certificate needs a new one on %s',
  async (target) => {
    const renewed = REAL.issue('web', WEB.publicKey, days(-90, 5));
    const expired = PARTNER.issue('former', WEB.publicKey, days(-90, -5));
    const fixture = await withWeb([OLD, renewed, expired, PARTNER.issue('web', WEB.publicKey, days(-9, 90))], {
      target,
    });
    expect((await fixture.migrate(4)).stages[0]?.notes.join()).toMatch(
      /needs a further certificate .* from "CN=Partner/,
    );
    fixture.write('certificates/a.pem', `${REAL.issue('web', successorOf(fixture, 'web'))}`);
    fixture.write('certificates/b.pem', `${PARTNER.issue('web', successorOf(fixture, 'web'))}`);
    const forgotten = MigrationFixture.copyOf(fixture.dir);
    await fixture.migrate(0);
    rmSync(join(forgotten.dir, 'certificates/b.pem'));
    await forgotten.migrate(4);
    expect(await reasonIn(forgotten)).toMatch(/^nothing on target replaces .* from "CN=Partner/);
  },
);

soakTest('a chain in PKCS#7 with indefinite lengths is stored, although its CA is on the device too', async () => {
  const fixture = await requested();
  await putPair(fixture, 'root', REAL.pair, true);
  await fixture.migrate(4);
  const chain = Buffer.concat([ROOT.raw, REAL.issue('web', successorOf(fixture, 'web')).raw]).toString('hex');
  const open = (tag: string, ...parts: readonly string[]): string => `${tag}80${parts.join('')}0000`;
  const signedData = open('30', '020101', '3100', open('30', '06092a864886f70d010701'), open('a0', chain), '3100');
  fixture.write(
    'certificates/web.p7b',
    Buffer.from(open('30', '06092a864886f70d010702', open('a0', signedData)), 'hex'),
  );
  await fixture.json(0, 'plan', 'store-certificates', '-i', 'files=certificates/*');
  expect(work(await fixture.migrate(0))).toEqual({ certificates: 1 });
});

soakTest('a key whose certificate has an empty subject is replaced', async () => {
  const names = { oid: '551d11', isCritical: true, value: Buffer.from('\x30\x0b\x82\x09a.example', 'latin1') };
  const parts = { subject: Uint8Array.of(0x30, 0), extensions: [names] };
  const fixture = await withWeb([REAL.issue('', WEB.publicKey, parts)]);
  await fixture.migrate(4);
  fixture.write('certificates/web.pem', `${REAL.issue('', successorOf(fixture, 'web'), parts)}`);
  await fixture.migrate(0);
});

describe('a statement about trust', () => {
  const INPUTS = 'inputs: { without_csr: true }';
  const stated = preparedOnce(async () => {
    const fixture = await withWeb([]);
    fixture.describe(`${INPUTS}\n${trusting('web')}`);
    await fixture.migrate(0);
    return fixture;
  });

  test.each(['successor', 'old key'])('ends with its %s, until it is reworded', async (lost) => {
    const fixture = await stated();
    deleteFromHsm(join(fixture.dir, 'simulated/target'), 'web');
    rmSync(join(fixture.dir, 'requests'), { recursive: true });
    if (lost === 'old key') {
      deleteFromHsm(join(fixture.dir, 'simulated/source'), 'web');
      await putPair(fixture, 'web', newPair());
    }
    expect(waits(await fixture.migrate(4))).toEqual(['trust']);
    expect(JSON.stringify(await fixture.json(0, 'overview'))).toContain('"what":"trust"');
    fixture.describe(`${INPUTS}\n${trusting(Buffer.from('web').toString('hex'))}`);
    expect(await reasonIn(fixture)).toMatch(/made for another key or successor|does not cover a key that has appeared/);
    fixture.describe(
      `${INPUTS}\ntrust: [{ keys: [web], statement: "they have the second successor, says Operations" }]`,
    );
    await fixture.migrate(0);
  });

  test('does not count with a damaged record', async () => {
    const fixture = await stated();
    const ledger = join(fixture.dir, '.keyferry/ledger');
    for (const name of readdirSync(ledger).filter((each) => each.startsWith('answers-')))
      appendFileSync(join(ledger, name), 'damage\n');
    expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*answers-\S+ is damaged/);
  });
});

describe('the certificates of a key that moves without them', () => {
  const WITHOUT = 'inputs: { without_certificates: true, elsewhere: "nothing, says Operations" }';

  test('are kept in a file, which counts only while it is whole', async () => {
    const fixture = await withWeb([OLD, ROOT], { target: 'yubihsm', isExportable: true });
    fixture.describe(WITHOUT);
    await fixture.migrate(0);
    const [file = ''] = readdirSync(join(fixture.dir, 'certificates')).map((name) => `certificates/${name}`);
    expect(readFileSync(join(fixture.dir, file), 'utf8')).toBe(`${OLD}${ROOT}`);
    expect(work(await fixture.migrate(0))).toEqual({});
    fixture.write(file, `${OLD}`);
    expect(await reasonIn(fixture)).toContain('lacks its certificate "root"');
    fixture.write(file, `${ROOT}`);
    expect(await reasonIn(fixture)).toContain('lacks its certificate "web"');
    rmSync(join(fixture.dir, file));
    await fixture.migrate(0);

    for (const step of [1, 2]) await fixture.retire(0, step);
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    await fixture.retire(0, 3, '--skip-wait');
    await fixture.json(0, 'check');
  });

  // CI has this protection in "are kept in a file, which counts only while it is whole".
  soakTest('are kept in a file if Vault refuses them', async () => {
    const fixture = await withWeb([ROOT], { target: 'vault' });
    await putPair(fixture, 'root', REAL.pair, true);
    fixture.describe(`${WITHOUT.replace('{', '{ without_csr: true,')}\n${trusting('web')}`);
    await fixture.migrate(0);
  });

  test('must still go to a device that can store them', async () => {
    const fixture = await withWeb([OLD], { isExportable: true });
    fixture.describe(WITHOUT);
    await fixture.migrate(4);
    expect(await reasonIn(fixture)).toContain('remove the input without_certificates');
    fixture.describe('');
    await fixture.migrate(0);
  });
});
