/** A receipt clears nothing that the same copy would not clear on a connected device. */
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import type { NeedName } from '../../src/gate/needs.ts';
import type { QuestionKind } from '../../src/gate/questions.ts';
import { deleteFromHsm, generateRsaKek, inHsm } from '../sequences/device-keys.ts';
import { editFile, encryptFile, HEADING, LISTED, MANIFEST, OLD_KEY, screenOf } from '../support/files/listed-data.ts';
import { Authority, days, newPair, putCertificate, putPair } from '../support/migration/certified-keys.ts';
import { preparedOnce } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';
import { questionOf, withGate } from './open-gate.ts';
import { OPEN_NEEDS } from './open-needs.ts';
import { openedHandover, openHandover, stateOf, TwoSites } from './two-sites.ts';

const opened = preparedOnce(openedHandover);
const [AUTHORITY, WEB] = [new Authority('Real CA'), newPair()];
const CERTIFICATE = AUTHORITY.issue('web', WEB.publicKey);
const CAN_GO = /^exit 0: .*can go/;

async function withKeys(count = 1): Promise<TwoSites> {
  const sites = new TwoSites(await opened());
  await sites.london.fill('archive-', count);
  return sites;
}

async function handedOver(then?: (sites: TwoSites) => unknown, count = 1): Promise<TwoSites> {
  const sites = await withKeys(count);
  await sites.handOver();
  await then?.(sites);
  return sites;
}

async function withCertifiedKey(berlin = opened()): Promise<TwoSites> {
  const sites = new TwoSites(await berlin);
  await sites.london.labels('source');
  await putPair(sites.london, 'web', WEB, true);
  await putCertificate(sites.london, 'source', 'web', CERTIFICATE);
  return sites;
}

async function withRsaKey(berlin = opened()): Promise<TwoSites> {
  const sites = new TwoSites(await berlin);
  await sites.london.labels('source');
  await generateRsaKek(stateOf(sites.london, 'source'), 'kek', { id: '01', isExportable: true });
  await sites.handOver();
  return sites;
}

async function loseCopy(sites: TwoSites): Promise<void> {
  deleteFromHsm(stateOf(sites.berlin, 'target'), OLD_KEY);
  await sites.answer();
}

function listFileUnder({ london }: TwoSites, key: string): void {
  london.write(MANIFEST, HEADING + encryptFile(london, 'a.bin', key));
  london.describe(LISTED);
}

/** needs-table.test.ts has the other needs. These three need the real folder or real files. */
const SITUATIONS: readonly (readonly [NeedName, RegExp, () => Promise<TwoSites>])[] = [
  ['key', /the other site could not confirm its copy/, () => handedOver(loseCopy)],
  ['files', /a\.bin still needs it/, () => handedOver((sites) => listFileUnder(sites, OLD_KEY))],
  ['untried-files', /a\.bin may need it/, () => handedOver((sites) => listFileUnder(sites, 'archive-0002'), 2)],
];

/** The other questions are about a copy that the same run creates, or that it takes back. */
const WITH_RECEIPT: readonly QuestionKind[] = ['check', 'retire', 'switch-off', 'destroy', 'bare-switch-off'];

test.each(SITUATIONS)('the need %s blocks the same questions behind a receipt', async (need, says, prepare) => {
  const { blocks, unused } = OPEN_NEEDS.find((each) => each.need === need) ?? expect.fail(need);
  const { london } = await prepare();
  await withGate(london, async (gate, all) => {
    const keys = all.toSorted((one, other) => one.label.localeCompare(other.label));
    for (const kind of WITH_RECEIPT.filter((each) => blocks.includes(each))) {
      const question = questionOf(kind, { gate, keys, file: '', arrival: 'copy', laterLosses: [], unused });
      const verdict = await gate.judge(Object.assign(question, { isSuccessorRequired: true }));
      expect(verdict, kind).toMatchObject({ isBlocked: true, reason: expect.stringMatching(says) });
    }
  });
});

test('the newest answer counts, also against an older copy of the folder', async () => {
  const sites = await handedOver();
  const older = join(sites.berlin.dir, 'older');
  cpSync(sites.stick, older, { recursive: true });
  expect(await sites.check()).toMatch(CAN_GO);
  await loseCopy(sites);
  expect(await sites.check()).toMatch(/^exit 5.*CANNOT CONFIRM/);
  cpSync(older, sites.stick, { recursive: true });
  expect(await sites.check()).toMatch(/^exit 5.*CANNOT CONFIRM/);

  await sites.handOver();
  expect(await sites.check()).toMatch(CAN_GO);
  await sites.ask();
  expect(await sites.check()).toMatch(/^exit 5.*has no answer for it yet/);
  await sites.answer();
  expect(await sites.check()).toMatch(CAN_GO);
});

test('an older copy of the folder does not hide that the copy has lost a use', async () => {
  const sites = await handedOver();
  const older = join(sites.berlin.dir, 'older');
  cpSync(sites.stick, older, { recursive: true });
  await sites.answer();
  sites.rewriteReceipts((text) => text.replace('"decrypt"', '"encrypt"'));
  expect(await sites.check()).toMatch(/^exit 5.*decrypt/);
  cpSync(older, sites.stick, { recursive: true });
  expect(await sites.check()).toMatch(/^exit 5.*its receipt is older/);
});

test('a "no" in a second handover holds against the receipt of the first', async () => {
  const sites = await handedOver();
  const first = join(sites.berlin.dir, 'first');
  await sites.berlin.json(0, 'run', 'handover-4-close', '-i', 'name=h', '--yes');
  renameSync(sites.stick, first);
  await openHandover(sites.berlin);
  await sites.handOver();
  await sites.ask();
  await loseCopy(sites);
  expect(await sites.check()).toMatch(/^exit 5.*CANNOT CONFIRM/);
  rmSync(sites.stick, { recursive: true });
  renameSync(first, sites.stick);
  expect(await sites.check()).toMatch(/^exit 5.*CANNOT CONFIRM/);
});

test('the receipt of a destroyed key still speaks for the certificate of its issuer', async () => {
  const sites = await withCertifiedKey();
  const { london } = sites;
  await putCertificate(london, 'source', 'ca', AUTHORITY.root());
  await sites.handOver();
  for (const step of ['retire-keys-1-stop-encrypting', 'retire-keys-2-stop-decrypting'])
    await london.json(0, 'run', step, '-i', 'prefix=', '--yes');
  await atDay(31, async () => {
    await sites.ask();
    await sites.answer();
    await london.json(
      4,
      'run',
      'retire-keys-3-destroy',
      '-i',
      'prefix=',
      '-i',
      'elsewhere=none, says Operations',
      '--yes',
    );
    await london.sign();
    await london.json(0, 'resume');
    expect(await sites.check()).toMatch(/^exit 0.*a receipt shows the same content/);
  });
  expect(await atDay(70, () => sites.check())).toMatch(/^exit 5.*nobody was asked/);
});

test('a renewed certificate must arrive, and packing it makes no old receipt recent', async () => {
  const sites = await withCertifiedKey();
  await sites.handOver();
  await putCertificate(sites.london, 'source', 'web', AUTHORITY.issue('web', WEB.publicKey, days(0, 500)));
  expect(await sites.check()).toMatch(/^exit 5.*the other site lacks its certificate/);
  await atDay(31, async () => {
    await sites.pack();
    expect(await sites.check()).toMatch(/^exit 5.*nobody was asked/);
    await sites.handOver();
    expect(await sites.check()).toMatch(CAN_GO);
  });
});

test('a file counts for a certificate only if the other site cannot store it', async () => {
  const sites = await withCertifiedKey();
  await sites.handOver('-i', 'without_certificates=true');
  mkdirSync(join(sites.london.dir, 'certificates'));
  sites.london.write('certificates/web.pem', `${CERTIFICATE}`);
  expect(await sites.check()).toMatch(/^exit 5.*lacks its certificate/);
  editFile(sites.berlin, 'devices.yaml', 'simulated/target', 'simulated/target, capabilities: { certificates: false }');
  await sites.answer();
  expect(await sites.check()).toMatch(CAN_GO);
});

test('a public key that the other site has lost keeps the pair, until the handover brings it again', async () => {
  const sites = await withCertifiedKey();
  await sites.handOver();
  await inHsm(stateOf(sites.berlin, 'target'), async ({ module, session }) => {
    const [handle = 0n] = await module.findObjects(session, template({ CLASS: CKO.PUBLIC_KEY, LABEL: 'web' }));
    await module.C_DestroyObject(session, handle);
  });
  await sites.answer();
  expect(await sites.check()).toMatch(/^exit 5.*its public key is missing at the other site; run handover-2-pack/);
  await sites.handOver();
  expect(await sites.check()).toMatch(CAN_GO);

  sites.rewriteReceipts((text) => text.replace(/,"conventions":.*/, '}'));
  expect(await sites.check()).toMatch(/^exit 5.*nothing shows the public key of a copy/);
});

test('step 1 restricts the public key of a confirmed pair too', async () => {
  const { london } = await withRsaKey();
  const encrypting = () => london.labels('source', 'key.encrypt || key.wrap');
  expect(await encrypting()).toEqual(['kek']);
  await london.json(0, 'run', 'retire-keys-1-stop-encrypting', '-i', 'prefix=', '--yes');
  expect(await encrypting()).toEqual([]);
});

test.each(
  everyNth(2, [
    ['an AES key', handedOver, 'the retirement has disabled encrypt'],
    ['an RSA pair', withRsaKey, 'changed since'],
  ]),
)('after step 1, a backup writes no weaker file for %s, and a handover warns', async (_kind, prepare, warning) => {
  const { london, berlin } = await prepare();
  await london.json(0, 'run', 'retire-keys-1-stop-encrypting', '-i', 'prefix=', '--yes');
  const input = `fingerprint=${readFileSync(join(berlin.dir, 'fingerprint.txt'), 'utf8')}`;
  const options = ['--device', 'parcel=target', '-i', input];
  const plan = (playbook: string) => screenOf(london, 'plan', playbook, '--items', ...options);
  expect(await plan('handover-2-pack')).toContain(warning);
  expect(await plan('hsm-backup')).toMatch(/^exit 0.*from before its retirement/);

  const files = readdirSync(berlin.dir, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.wrap'));
  for (const name of files) rmSync(join(berlin.dir, name));
  const screen = await screenOf(london, 'run', 'hsm-backup', '--yes', ...options);
  expect(screen).toMatch(/^exit 1.*restored from a new file could not .*keyferry rollback/);
});

test('the receipt of a simulator clears no real key', async () => {
  const { london } = await handedOver();
  await withGate(london, async (gate, keys, devices) => {
    Object.assign(devices.get('source')?.description ?? {}, { trust: 'hardware' });
    const question = questionOf('switch-off', { gate, keys, file: '', arrival: 'copy', laterLosses: [] });
    expect(await gate.judge(question)).toMatchObject({ isBlocked: true, finding: 'simulated' });
  });
});

const asEarlierRelease = (receipt: string): string => receipt.replace(/ \{".*/, '');

test('a receipt of an earlier release allows steps 1 and 2, and is renewed after the handover was closed', async () => {
  const sites = await handedOver();
  const { london, berlin } = sites;
  await berlin.json(0, 'run', 'handover-4-close', '-i', 'name=h', '--yes');
  sites.rewriteReceipts(asEarlierRelease);
  const way = /upgrade keyferry at the other site, then run handover-6-ask/;
  expect(await sites.check()).toMatch(way);
  for (const step of ['retire-keys-1-stop-encrypting', 'retire-keys-2-stop-decrypting'])
    expect(await london.json(0, 'run', step, '-i', 'prefix=', '--yes')).toHaveProperty('summary.migrated', 1);

  const plan = () =>
    screenOf(london, 'plan', 'retire-keys-3-destroy', '-i', 'prefix=', '-i', 'elsewhere=none, says Operations');
  await atDay(31, async () => {
    expect(await plan()).toMatch(way);
    await sites.ask();
    await sites.answer();
    expect(await plan()).toMatch(/1 of 1 keys? will be destroyed/);
  });
});

test('an earlier release says no by leaving a key out of its answer', async () => {
  const sites = await handedOver(undefined, 2);
  await sites.ask();
  await sites.answer();
  sites.rewriteReceipts((text) => asEarlierRelease(text.includes(OLD_KEY) ? text.replace(/answers: .*\n/, '') : text));
  const plan = await screenOf(sites.london, 'plan', 'retire-keys-1-stop-encrypting', '-i', 'prefix=');
  expect(plan).toMatch(/1 the other site has answered the newest question only for other keys/);
});

test('a receipt keeps the form that release 0.5.0 reads, and does not count without a field', async () => {
  const sites = await handedOver();
  sites.rewriteReceipts((text) => {
    expect(text).toMatch(/^keyferry-receipt-v1\nfile: \S+\nsha256: [0-9a-f]{64}\ndevice: .*\nat: \S+\n$/);
    return text.replace('"isSimulated":true,', '');
  });
  expect(await sites.check()).toMatch(/^exit 5.*no receipt/);
});
