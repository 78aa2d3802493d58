/** Tests the list of old and new key names for the people who change the applications. */
import { expect, it } from 'vitest';
import {
  type Mapping,
  mappingCsv,
  mappingEnv,
  mappingJson,
  mappingsOf,
} from '../../../../src/operations/report/mapping.ts';
import type { RunRecord } from '../../../../src/operations/status/run-record.ts';
import type { StoredItem } from '../../../../src/records/journal/journal.ts';

const locator = {
  serial: 'OLD',
  class: 'secret',
  type: 'aes',
  id: '01',
  label: '70617920656e7472792f31',
  fingerprint: null,
};

function stored(index: number, label: string, state: string, target: unknown): StoredItem {
  const record = { label, class: 'secret', type: 'aes', locator };
  const reason = state === 'skipped' ? 'already-there: on the target' : null;
  return { item: { index, label, source: { kind: 'key', record } }, state, reason, target } as unknown as StoredItem;
}

const arrived = { device: 'target', locator: { ...locator, serial: 'NEW', id: '02' } };
const record = {
  run: 'a-run',
  plan: {
    each: [],
    devices: [
      { role: 'source', name: 'old-hsm', serial: 'OLD', adapter: 'yubihsm' },
      { role: 'target', name: 'new-hsm', serial: 'NEW', adapter: 'yubihsm' },
    ],
  },
  async *items() {
    yield stored(0, 'pay entry/1', 'migrated', arrived);
    yield stored(1, 'pay.entry.1', 'skipped', arrived);
    yield stored(2, 'stayed', 'skipped', null);
    yield stored(3, 'lost', 'failed', arrived);
    yield stored(4, 'stuck', 'replaced', arrived);
  },
  textsOf: (item: number) => [{ alias: 'alias/pay', arn: 'arn:1' }, {}, {}, {}, { request: 'pay.csr' }][item] ?? {},
} as unknown as RunRecord;

async function linesOf(lines: AsyncIterable<string>): Promise<string[]> {
  const all: string[] = [];
  for await (const line of lines) all.push(line.trimEnd());
  return all;
}

it('lists the keys that are on the target, and no others', async () => {
  expect((await linesOf(mappingCsv(mappingsOf(record)))).slice(1)).toEqual([
    'pay entry/1,secret,aes,old-hsm,01,new-hsm,02,pay entry/1,arn:1,alias/pay,aes,moved,,,object 0x01,object 0x02,unproven,,,,,',
    'pay.entry.1,secret,aes,old-hsm,01,new-hsm,02,pay entry/1,,,aes,already there,,,object 0x01,object 0x02,unproven,,,,,',
    'stuck,secret,aes,old-hsm,01,new-hsm,02,pay entry/1,,,aes,replaced,pay.csr,,object 0x01,object 0x02,no,,,,,',
  ]);
  const [json = ''] = await linesOf(mappingJson(mappingsOf(record)));
  expect(JSON.parse(json)).toMatchObject({
    run: 'a-run',
    keys: [{ alias: 'alias/pay' }, { new_id: '02' }, { outcome: 'replaced' }],
  });
});

it.each([
  [0, 1],
  [10_000, 1],
  [10_001, 2],
])('writes %i keys as one JSON document of %i lines', async (length, lineCount) => {
  const keys = Array.from({ length }, (_, at) => ({ label: `${at}` }) as Mapping);
  const lines = await linesOf(mappingJson({ runs: [], keys }));
  expect(lines).toHaveLength(lineCount);
  expect(JSON.parse(lines.join('\n'))).toEqual({ runs: [], keys });
});

it('writes each variable once, with a name that a shell accepts', async () => {
  expect((await linesOf(mappingEnv(mappingsOf(record)))).slice(1)).toEqual([
    'KEY_PAY_ENTRY_1=alias/pay',
    'KEY_PAY_ENTRY_1_2=02',
    'KEY_STUCK=02',
  ]);
});

it.each([
  [['db', 'db', 'db-2'], ['KEY_DB', 'KEY_DB_3', 'KEY_DB_2'], ['KEY_DB_3']],
  [
    ['db-2', 'db', 'DB', 'db', 'db-4'],
    ['KEY_DB_2', 'KEY_DB', 'KEY_DB_5', 'KEY_DB_3', 'KEY_DB_4'],
    ['KEY_DB_5', 'KEY_DB_3'],
  ],
  [['密钥', 'ключ'], ['KEY__', 'KEY___2'], ['KEY___2']],
])(
  'gives each of the labels %j a variable of its own, and names those with a number',
  async (labels, names, numbered) => {
    const keys = labels.map((label) => ({ label, new_id: '01' }) as Mapping);
    const renamed: string[] = [];
    const lines = await linesOf(mappingEnv({ runs: [], keys }, (_, name) => renamed.push(name)));
    expect(lines.slice(1)).toEqual(names.map((name) => `${name}=01`));
    expect(renamed).toEqual(numbered);
  },
);
