/**
 * ods-hsmutil generates a KSK and a ZSK on a token, and the signer of OpenDNSSEC signs a zone from file to file.
 * OpenDNSSEC has no verifier, so ldns validates the zone. The test chooses the keys in place of the enforcer.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { installed } from '../support/runner/installed.ts';
import { ApplicationFixture, PIN, type Token, WAITING } from './fixture.ts';
import { startServer } from './server.ts';
import { expectBogus, expectValid, writeZone, ZONE } from './zone.ts';

/** The ids of the keys on their token. */
interface ZoneKeys {
  readonly ksk: string;
  readonly zsk: string;
}

/** The control socket of the signer has a fixed place. So it gets its own /run, and cannot disturb a real signer. */
const WITH_OWN_RUN = [
  ...['unshare', '--map-root-user', '--mount', 'sh', '-ec'],
  ...['mount -t tmpfs tmpfs /run; mkdir /run/opendnssec; exec "$@"', 'sh'],
];

const tag = (name: string, ...content: readonly string[]): string =>
  `<${name}>${content.join('')}</${name.split(' ')[0]}>`;

function configureToken(fixture: ApplicationFixture, token: Token, isExportable = false): void {
  const file = (name: string, path: string): string => tag(name, join(fixture.dir, path));
  const login = [tag('Module', SOFTHSM_MODULE), tag('TokenLabel', token), tag('PIN', PIN)];
  fixture.writeLines(
    'conf.xml',
    tag(
      'Configuration',
      tag('RepositoryList', tag('Repository name="hsm"', ...login, isExportable ? tag('AllowExtraction') : '')),
      tag('Common', file('PolicyFile', 'kasp.xml'), file('ZoneListFile', 'zones.xml')),
      tag('Enforcer', tag('Datastore', file('SQLite', 'kasp.db')), file('WorkingDirectory', '.')),
      tag('Signer', file('WorkingDirectory', 'signer')),
    ),
  );
}

async function generateKeys(fixture: ApplicationFixture): Promise<ZoneKeys> {
  const generate = async (): Promise<string> => {
    const output = await fixture.do('ods-hsmutil -c conf.xml generate hsm ecdsa 256');
    expect(output).toMatch(/successful: [\da-f]{32}/);
    return /successful: (\w+)/.exec(output)?.[1] ?? '';
  };
  return { ksk: await generate(), zsk: await generate() };
}

function configureZone(fixture: ApplicationFixture, { ksk, zsk }: ZoneKeys, signed: string): void {
  const adapter = (name: string, path: string): string =>
    tag(name, tag('Adapter type="File"', join(fixture.dir, path)));
  const zone = [
    tag('Policy', 'default'),
    tag('SignerConfiguration', join(fixture.dir, 'zone.xml')),
    tag('Adapters', adapter('Input', `${ZONE}.zone`), adapter('Output', signed)),
  ];
  fixture.writeLines('zones.xml', tag('ZoneList', tag(`Zone name="${ZONE}"`, ...zone)));
  const key = (flags: string, id: string, role: string): string =>
    tag('Key', tag('Flags', flags), tag('Algorithm', '13'), tag('Locator', id), tag(role), tag('Publish'));
  const validity = tag('Validity', tag('Default', 'P7D'), tag('Denial', 'P7D'));
  const times = [tag('Resign', 'PT1H'), tag('Refresh', 'P1D'), validity, tag('Jitter', 'PT1M')];
  const signing = [
    tag('Signatures', ...times, tag('InceptionOffset', 'PT10M')),
    tag('Denial', tag('NSEC')),
    tag('Keys', tag('TTL', 'PT1H'), key('257', ksk, 'KSK'), key('256', zsk, 'ZSK')),
    tag('SOA', tag('TTL', 'PT1H'), tag('Minimum', 'PT10M'), tag('Serial', 'counter')),
  ];
  fixture.writeLines('zone.xml', tag('SignerConfiguration', tag(`Zone name="${ZONE}"`, ...signing)));
}

/** The signer starts without its state, so that it cannot reuse earlier signatures. */
async function signZone(fixture: ApplicationFixture, keys: ZoneKeys, signed: string): Promise<void> {
  rmSync(join(fixture.dir, 'signer'), { recursive: true, force: true });
  await fixture.do('mkdir signer');
  configureZone(fixture, keys, signed);
  const command = [installed('opendnssec-signer'), '--no-daemon', '--config', join(fixture.dir, 'conf.xml')];
  const stop = await startServer(fixture, [...WITH_OWN_RUN, ...command], signed);
  await stop();
}

/** Gives the parent the DS of the KSK in a signed zone. */
async function publishDs(fixture: ApplicationFixture, signed: string): Promise<void> {
  fixture.writeLines('ksk.key', /^.*\sDNSKEY\s+257 .*$/m.exec(fixture.read(signed))?.[0] ?? '');
  await fixture.do('ldns-key2ds -n -2 ksk.key >> parent.ds');
}

async function publishedZone(isExportable: boolean): Promise<{ fixture: ApplicationFixture; keys: ZoneKeys }> {
  const fixture = new ApplicationFixture('opendnssec-signer', 'libhsm-bin', 'ldnsutils');
  writeZone(fixture);
  configureToken(fixture, 'old', isExportable);
  const keys = await generateKeys(fixture);
  await signZone(fixture, keys, 'earlier.zone');
  await publishDs(fixture, 'earlier.zone');
  configureToken(fixture, 'new');
  return { fixture, keys };
}

test('OpenDNSSEC signs with keys that have moved, and the parent keeps its DS', async () => {
  const { fixture, keys } = await publishedZone(true);
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();

  await signZone(fixture, keys, 'later.zone');
  await expectValid(fixture, 'earlier.zone', 'later.zone');
});

test('the old keys of OpenDNSSEC stay until the parent has the DS of the KSK that it has generated', async () => {
  const { fixture, keys: old } = await publishedZone(false);
  const rolled = await generateKeys(fixture);
  fixture.writeLines('keys.csv', 'id,adopt-successor', `${old.ksk},${rolled.ksk}`, `${old.zsk},${rolled.zsk}`);
  fixture.appendLines('migration.yaml', 'keys: keys.csv');
  fixture.stateThatNoDataNeedsKeys('without_csr: true');
  await fixture.type('keyferry migrate', WAITING);
  await signZone(fixture, rolled, 'too-early.zone');
  await expectBogus(fixture, 'too-early.zone');
  await fixture.expectOldTokenNeeded();

  await publishDs(fixture, 'too-early.zone');
  const statement = 'the parent zone has the new DS, says Security office';
  fixture.appendLines('migration.yaml', `trust: [{ keys: ["${old.ksk}", "${old.zsk}"], statement: "${statement}" }]`);
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();

  await signZone(fixture, rolled, 'later.zone');
  await expectValid(fixture, 'earlier.zone', 'later.zone');
  expect((await fixture.mapping()).map((key) => key.new_id).sort()).toEqual([rolled.ksk, rolled.zsk].sort());
});
