import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { readOldState } from '../../../src/simulators/old-state.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

const record = (payload: Uint8Array | string): Buffer =>
  Buffer.concat([Buffer.from('1rfk'), uint32(payload.length), uint32(crc32(payload)), Buffer.from(payload)]);

function mark(position: number): Buffer {
  const text = Buffer.alloc(16, 'kftear!!');
  text.writeDoubleLE(position, 8);
  return Buffer.concat([text, uint32(crc32(text))]);
}

/** The records of a log with this content. */
async function recordsOf(name: string, ...parts: readonly Uint8Array[]): Promise<Readonly<Record<string, unknown>>> {
  const path = join(folderOfTest(), name);
  await writeFile(path, Buffer.concat(parts));
  return Object.fromEntries(readOldState(path));
}

const key = (id: string) => record(JSON.stringify([{ kind: 'key', key: { id } }]));
const keysIn = async (...parts: readonly Uint8Array[]) => Object.keys(await recordsOf('kms-1-x.log', ...parts));

describe('the log of an old simulated device', () => {
  const torn = key('torn').subarray(0, 30);
  const first = key('a');

  test.each([
    ['an incomplete record and its mark', [first, torn, mark(first.length), key('b')], ['key/a', 'key/b']],
    ['a second mark', [first, torn, mark(first.length), mark(first.length), key('b')], ['key/a', 'key/b']],
    ['an incomplete record at the end', [first, torn], ['key/a']],
    ['zeros at the end, after a power failure', [first, Buffer.alloc(100)], ['key/a']],
  ])('is read without %s', async (_case, parts, ids) => {
    expect(await keysIn(...parts)).toEqual(ids);
  });

  const altered = Buffer.from(key('altered'));
  altered[20] = 0;
  const tooLong = Buffer.from(key('too-long'));
  tooLong.writeUInt32LE(10_000, 4);
  test.each([
    ['a record was altered', [first, altered]],
    ['a wrong length would hide later keys', [first, tooLong, key('b')]],
    ['it contains something else', [first, Buffer.from('no record of a simulated device')]],
  ])('is refused if %s', async (_case, parts) => {
    await expect(keysIn(...parts)).rejects.toThrow(`the record at byte ${first.length} is damaged`);
  });
});

describe('the newest state of', () => {
  const json = (...changes: readonly unknown[]): Buffer => record(JSON.stringify(changes));

  test('an AWS KMS has no deleted keys, aliases and grants', async () => {
    const [alias, grant] = [{ name: 'alias/a', keyId: 'k' }, { id: 'g' }];
    const created = json({ kind: 'service', secret: 's' }, { kind: 'alias', alias }, { kind: 'grant', grant });
    expect(await recordsOf('kms-1-x.log', created, key('k'))).toEqual({
      secret: 's',
      'alias/a': JSON.stringify({ kind: 'alias', alias }),
      'grant/g': JSON.stringify({ kind: 'grant', grant }),
      'key/k': JSON.stringify({ kind: 'key', key: { id: 'k' } }),
    });
    const deleted = json(
      { kind: 'no-key', id: 'k' },
      { kind: 'no-alias', name: 'alias/a' },
      { kind: 'no-grant', id: 'g' },
    );
    expect(await recordsOf('kms-1-x.log', created, key('k'), deleted)).toEqual({ secret: 's' });
  });

  test('a PKCS#11 token has its failed logins and no deleted objects', async () => {
    const pin = { salt: 's', hash: 'h', failures: 0 };
    const object = (kind: number, uid: number): Buffer => {
      const payload = Buffer.alloc(9, kind);
      payload.writeDoubleLE(uid, 1);
      return payload;
    };
    const token = Buffer.concat([Buffer.of(1), Buffer.from(JSON.stringify({ format: 1, user: pin, officer: pin }))]);
    const logins = [
      [4, 0, 0],
      [4, 1, 0],
      [4, 1, 1],
      [4, 0, 0],
    ].map((login) => record(Buffer.from(login)));
    const objects = [object(2, 7), object(2, 8), object(3, 7)].map(record);
    expect(await recordsOf('SIM1.log', record(token), ...logins, ...objects)).toEqual({
      8: object(0, 8).fill(0, 0, 1),
      user: JSON.stringify({ ...pin, failures: 2 }),
      officer: JSON.stringify(pin),
    });
  });

  test('a YubiHSM has its sequence numbers, and what its full log did not record', async () => {
    const changes = [
      { kind: 'identity', identity: { serial: 1 } },
      { kind: 'put', object: { type: 3, id: 1, sequence: 0 } },
      { kind: 'unlogged', event: 'boot' },
      { kind: 'reset' },
      { kind: 'put', object: { type: 3, id: 2, sequence: 5 } },
      { kind: 'remove', type: 3, id: 2 },
      { kind: 'sequence', key: '4/9', sequence: 6 },
      { kind: 'log', entry: { number: 65 } },
      { kind: 'log', entry: { number: 129 } },
      { kind: 'unlogged', event: 'boot' },
      { kind: 'log-read', number: 129 },
      { kind: 'unlogged', event: 'boot' },
      { kind: 'unlogged', event: 'authentication' },
    ];
    const records = Object.values(await recordsOf('yubihsm.log', ...changes.map((change) => json(change))));
    expect(records.map((text) => JSON.parse(String(text)))).toEqual([
      { kind: 'identity', identity: { serial: 1 } },
      { kind: 'remove', object: { type: 3, id: 2, sequence: 5 } },
      { kind: 'remove', object: { type: 4, id: 9, sequence: 6 } },
      { kind: 'log', entry: { number: 129 } },
      { kind: 'log-read', number: 129 },
      { kind: 'unlogged', boots: 1, authentications: 1 },
    ]);
  });

  test('a cluster has the keys for its attestations', async () => {
    const folder = folderOfTest();
    await writeFile(join(folder, 'cluster.json'), '{"id":"cluster-1","maskingKey":"ab"}');
    await writeFile(join(folder, 'attestation.json'), '{"root":"PEM"}');
    const records = readOldState(join(folder, 'cluster.json'));
    expect(Object.fromEntries(records)).toEqual({
      cluster: '{"maskingKey":"ab","id":"cluster-1"}',
      identity: '{"root":"PEM"}',
    });
  });
});
