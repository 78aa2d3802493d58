/** Tests what the page of a migration and the mapping tell the owners of applications. */
import { expect, test } from 'vitest';
import { nameOf } from '../../../../src/adapters/vault/names.ts';
import { AllRuns } from '../../../../src/operations/report/all-runs.ts';
import { keyLocation } from '../../../../src/operations/report/key-location.ts';
import { mappingCsv, mappingJson } from '../../../../src/operations/report/mapping.ts';
import { ownerChanges, SHOWN_CHANGES } from '../../../../src/operations/report/owner-changes.ts';
import { overviewOf } from '../../../../src/operations/status/overview.ts';
import type { RunRecord } from '../../../../src/operations/status/run-record.ts';
import { labelHex } from '../../../../src/primitives/keys/key-record.ts';
import type { StoredEntry, StoredItem } from '../../../../src/records/journal/journal.ts';
import { collect } from '../../../support/journal/journal-fixtures.ts';
import {
  arrived,
  aStepLine,
  found,
  ledgerAfter,
  listedFile,
  recordedRun,
  SOURCE,
  stored,
  TARGET,
} from '../../../support/journal/ledger-runs.ts';
import { aRecord } from '../../../support/journal/report-journal.ts';

const PROVEN = { method: 'encrypt-ecb', strength: 'strong', result: 'same' } as const;
const PAIR = { class: 'private', type: 'ec' } as const;
const pair = (label: string) => aRecord(label, { ...PAIR, locator: { ...aRecord(label).locator, ...PAIR } });

const ownedBy = (owner: string, each: StoredItem) =>
  ({ ...each, item: { ...each.item, source: { ...each.item.source, columns: { owner } } } }) as StoredItem;
const moved = (label: string, owner = '') => ownedBy(owner, { ...arrived(aRecord(label)), verification: PROVEN });

const run = (...[n, fact, items, plan]: Parameters<typeof recordedRun>) =>
  ({ ...recordedRun(n, fact, items, plan), counts: {}, textsOf: () => ({}) }) as unknown as RunRecord;

const replacing = (...items: StoredItem[]): RunRecord => ({
  ...run(2, 'successor', items),
  textsOf: (index) => ({ publicKey: `requests/${items[index]?.item.label}.pub.pem` }),
});

function storing(path: string, id: string): RunRecord {
  const each = [{ ...aStepLine('certificate'), work: 'certify' as const }];
  const entry = { kind: 'outcome', result: 'applied', call: { item: 0 }, outputs: { imported: { id } } };
  return {
    ...run(3, null, [listedFile(path, '', 'migrated')], { each }),
    entries: () => [{ at: 3001, entry } as unknown as StoredEntry],
  };
}

async function reportOn(records: readonly RunRecord[], inLedger = records) {
  const [forPage, forMapping] = [new AllRuns(), new AllRuns(true)];
  for (const record of records) await Promise.all([forPage.add(record), forMapping.add(record)]);
  const overview = overviewOf({ ledger: await ledgerAfter(...inLedger), records: [], unreadable: [] });
  const markup = ownerChanges(forPage, overview)?.text ?? '';
  const rows = [...markup.matchAll(/<tr>(.*?)<\/tr>/g)].map(([, row = '']) => row.replace(/(<[^>]+>)+/g, ' ').trim());
  const { keys } = JSON.parse((await collect(mappingJson(forMapping.mappings))).join(''));
  return { markup, rows: rows.slice(1), keys, csv: (await collect(mappingCsv(forMapping.mappings))).join('\n') };
}

const uri = (token: 'source' | 'target', label: string, type: string, id = '%0A'): string =>
  `pkcs11:serial=${token === 'source' ? 'S1' : 'T1'};token=${token};id=${id};object=${label};type=${type}`;

test('each owner gets the old and the new URI and the files of a new pair, and keys without an owner come last', async () => {
  const { markup, rows, keys } = await reportOn([
    run(1, 'copy', [moved('spare'), moved('cache', 'Web'), ownedBy('Billing', arrived(aRecord('unchecked')))]),
    replacing(ownedBy('Web', arrived(pair('tls'), 'replaced'))),
    storing('certificates/tls.pem', '0a'),
  ]);
  const places = (label: string, type = 'secret-key') =>
    `Old ${uri('source', label, type)} New ${uri('target', label, type)}`;
  expect(rows).toEqual([
    'Owner Billing: 1 key',
    `unchecked not proven ${places('unchecked')}`,
    'Owner Web: 2 keys',
    `tls no, a new key ${places('tls', 'private')} Public key requests/tls.pub.pem Certificate certificates/tls.pem`,
    `cache yes ${places('cache')}`,
    'No owner: 1 key',
    `spare yes ${places('spare')}`,
  ]);
  expect(markup).toContain('Stored URIs may name the old token');
  expect(keys).toMatchObject([
    { label: 'spare', owner: '', same_key: 'yes', public_key: '', certificate: '' },
    { label: 'cache', owner: 'Web', same_key: 'yes' },
    { label: 'unchecked', same_key: 'unproven' },
    {
      owner: 'Web',
      old_location: uri('source', 'tls', 'private'),
      new_location: uri('target', 'tls', 'private'),
      same_key: 'no',
      public_key: 'requests/tls.pub.pem',
      certificate: 'certificates/tls.pem',
    },
  ]);
});

test('an adopted key takes the place of a generated successor, and does not get its files', async () => {
  const { item, ...rest } = found(pair('zone'));
  const adopted = { ...rest, item: { ...item, successorName: { id: 'ff', label: labelHex('rolled') } } };
  const { rows, keys } = await reportOn([
    replacing(arrived(pair('zone'), 'replaced')),
    storing('certificates/zone.pem', '0a'),
    run(4, 'successor', [adopted]),
  ]);
  const location = uri('target', 'rolled', 'private', '%FF');
  expect(rows[1]).toBe(`zone no, a new key Old ${uri('source', 'zone', 'private')} New ${location}`);
  expect(keys).toMatchObject([{ outcome: 'replaced', new_location: location, public_key: '', certificate: '' }]);
});

test('a certificate is named for none of two new pairs that share its id', async () => {
  const pairs = ['one', 'two'].map((label) => arrived(pair(label), 'replaced'));
  const { keys } = await reportOn([replacing(...pairs), storing('certificates/one.pem', '0a')]);
  expect(keys).toMatchObject([{ certificate: '' }, { certificate: '' }]);
});

test('the page leaves out keys that have not arrived, or whose copy the ledger knows to be lost', async () => {
  const copying = run(1, 'copy', [moved('kept'), moved('lost'), stored(aRecord('refused'), 'failed')]);
  const losing = run(2, 'copy', [{ ...moved('lost'), state: 'failed', wasMigrated: true }]);
  const { rows } = await reportOn([copying], [copying, losing]);
  expect(rows.map((row) => row.split(' Old ')[0])).toEqual(['No owner: 1 key', 'kept yes']);
});

test('an owner with many keys leaves room for the others, and the mapping has all keys', async () => {
  const many = Array.from({ length: 3 * SHOWN_CHANGES }, (_, at) => moved(`card-${at}`, 'Cards'));
  const { rows, keys } = await reportOn([run(1, 'copy', [...many, moved('tls', 'Web')])]);
  expect(rows.filter((row) => row.includes('pkcs11:'))).toHaveLength(SHOWN_CHANGES);
  expect(rows.filter((row) => !row.includes('pkcs11:'))).toEqual([
    'Owner Cards: 600 keys',
    '… and 401 more in the mapping.',
    'Owner Web: 1 key',
  ]);
  expect(keys).toHaveLength(601);
});

test('the page stays short if every key has another owner', async () => {
  const items = Array.from({ length: SHOWN_CHANGES + 7 }, (_, at) => moved(`key-${at}`, `team ${at}`));
  const { markup, rows } = await reportOn([run(1, 'copy', items)]);
  expect(rows).toHaveLength(2 * SHOWN_CHANGES);
  expect(markup).toContain('… and 7 more owners in the mapping.');
});

test('the name of an owner stays text on the page and in a spreadsheet', async () => {
  const { markup, csv } = await reportOn([run(1, 'copy', [moved('key', '=1+<b>2</b>')])]);
  expect(markup).toContain('Owner =1+&lt;b&gt;2&lt;/b&gt;: 1 key');
  expect(csv).toContain(",'=1+<b>2</b>,");
});

test.each([
  ['kms', 'aws:111122223333:eu-central-1', 'disk', 'arn:aws:kms:eu-central-1:111122223333:key/0a'],
  ['kms', 'aws:111122223333:cn-north-1', 'disk', 'arn:aws-cn:kms:cn-north-1:111122223333:key/0a'],
  ['kms', 'aws:unknown:eu-central-1', 'disk', '0a'],
  ['vault', 'vault:1:2', 'disk:v3', 'store/keys/disk'],
  ['vault', 'vault:1:2', '.pay/ä 1-', `store/keys/${nameOf('.pay/ä 1-')}`],
  ['keystore', 'ab', 'disk', 'disk in store'],
  ['plug-in', 'X', 'disk', 'disk on source'],
  ['plug-in', 'X', '', 'id 0a on source'],
])('a key on %s (%s) with the label "%s" is found as %s', (adapter, serial, label, location) => {
  const device = { ...SOURCE, adapter, serial, label: 'store' };
  expect(keyLocation(device, { ...aRecord(label).locator, serial })).toBe(location);
});

test('an escrow copy is no place for an application', async () => {
  const spare = { ...TARGET, name: 'spare', label: 'spare', serial: 'E1' };
  const escrow = run(2, 'copy', [arrived(aRecord('disk'), 'migrated', 'E1')], {
    devices: [SOURCE, spare],
    migration: 'job/escrow',
  });
  const { rows, keys } = await reportOn([run(1, 'copy', [moved('disk')]), escrow]);
  expect(rows).toEqual(['No owner: 1 key', expect.stringContaining('token=target')]);
  expect(keys).toMatchObject([{ new_device: 'target' }]);
});
