/** Only the key changes: after the cut-over, a strict reader with the new manifest gets the plaintext of every file. */

import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { generateRsaKek, inHsm, readHsm } from '../sequences/device-keys.ts';
import {
  csvOf,
  decode,
  encode,
  IV_BYTES,
  type Row,
  rowsIn,
  seal,
  unseal,
} from '../support/files/application-formats.ts';
import { sha256 } from '../support/files/encrypted-files.ts';
import { readFile, STATED } from '../support/files/listed-data.ts';
import { addLosses } from '../support/migration/accepted-results.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { makeAes } from '../support/pkcs11/cryptoki-module.ts';
import { sized } from '../support/runner/sizes.ts';

const WRAPS = ['aes-kw', 'aes-kwp', 'aes-kw-pkcs5'];
const AES = [...WRAPS, 'aes-ecb', 'aes-cbc', 'aes-cbc-nopad', 'aes-gcm'];
const RSA = ['rsa-pkcs1', 'rsa-oaep-sha1', 'rsa-oaep-sha256', 'rsa-oaep-sha384', 'rsa-oaep-sha512'];
const ENCODINGS = ['raw', 'hex', 'base64', 'base64url'];
/** Maps each KEK to its algorithms. */
const KEKS = { 'payments-all': AES, 'payments-data': AES, 'payments-wrap': WRAPS, 'payments-rsa': RSA };
const WHOLE_FILES = [
  ['payments-all', 'aes-cbc'],
  ['payments-all', 'aes-gcm'],
  ['payments-0001', 'des3-cbc'],
] as const;
/** The length of an RSA-2048 key in PKCS#8, rounded to whole blocks. */
const PRIVATE_KEY_BYTES = 1216;

const bytes = (length: number) =>
  fc.uint8Array({ minLength: length, maxLength: length }).map((each) => Buffer.from(each));

function aFile(row: Row, lengths: fc.Arbitrary<number>, newAlgorithms: readonly string[] = []) {
  return fc.record({
    row: fc.constant(row),
    plain: lengths.chain(bytes),
    iv: bytes(IV_BYTES[row.algorithm ?? ''] ?? 0),
    aad: bytes(row.algorithm === 'aes-gcm' ? 5 : 0),
    isIvInFront: fc.boolean(),
    hasDigest: fc.boolean(),
    chosen: fc.oneof(fc.constant(''), fc.constantFrom('', ...newAlgorithms)),
  });
}

const DEKS = Object.entries(KEKS).flatMap(([key, algorithms]) =>
  algorithms.flatMap((algorithm) =>
    ENCODINGS.map((encoding) => {
      const long = encoding === 'raw' && algorithms !== RSA ? [key === 'payments-wrap' ? 512 : PRIVATE_KEY_BYTES] : [];
      return aFile({ key, algorithm, encoding }, fc.constantFrom(...(long.length > 0 ? long : [16, 32])), algorithms);
    }),
  ),
);
const ODD_DEKS = ['aes-kwp', 'aes-kw-pkcs5'].map((algorithm) =>
  aFile({ key: 'payments-data', algorithm }, fc.integer({ min: 17, max: 23 })),
);
const FILES = WHOLE_FILES.flatMap(([key, algorithm]) =>
  [40, 4000].map((max) => aFile({ key, algorithm }, fc.integer({ min: 1, max }))),
);

async function withOldKeys(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  const state = join(fixture.dir, 'simulated/source');
  await fixture.fill('payments-', 1, { type: 'des3', isExportable: false });
  await generateRsaKek(state, 'payments-rsa', { id: 'a0', isExportable: false });
  for (const kind of ['all', 'data', 'wrap']) {
    const uses = { ENCRYPT: kind !== 'wrap', DECRYPT: kind !== 'wrap', WRAP: kind !== 'data', UNWRAP: kind !== 'data' };
    await inHsm(state, (opened) =>
      makeAes(opened, { ...uses, LABEL: `payments-${kind}`, ID: kind, SENSITIVE: true, EXTRACTABLE: false }),
    );
  }
  fixture.describe(`data: files.csv\ndeks: deks.csv\n${STATED}`);
  return fixture;
}

function keysOn({ dir }: MigrationFixture, device: string): (label?: string) => Buffer {
  const { keys } = readHsm(join(dir, 'simulated', device));
  return (label) => {
    const { rsa, material = '' } = keys.find((key) => key.label === label) ?? {};
    return rsa?.export({ format: 'der', type: 'pkcs8' }) ?? Buffer.from(material, 'hex');
  };
}

test.each(Array.from({ length: sized(1, 10) }, (_, at) => at + 1))(
  'every algorithm and encoding survives the cut-over, with the seed %i',
  async (seed) => {
    const fixture = await withOldKeys();
    const oldKey = keysOn(fixture, 'source');
    const plaintexts = new Map<string, Buffer>();
    for (const [manifest, kinds] of [
      ['deks.csv', [...DEKS, ...ODD_DEKS]],
      ['files.csv', FILES],
    ] as const) {
      const files = fc.sample(fc.tuple(...kinds), { seed, numRuns: 1, unbiased: true }).flat();
      const rows = files.map(({ row, plain, iv, aad, isIvInFront, hasDigest, chosen }): Row => {
        const { key, algorithm = '', encoding = 'raw' } = row;
        const path = `${plaintexts.size}-${key}-${algorithm}-${chosen}`;
        const front = isIvInFront ? iv : Buffer.alloc(0);
        fixture.write(
          path,
          encode(Buffer.concat([front, seal({ algorithm, key: oldKey(key), iv, aad }, plain)]), encoding),
        );
        plaintexts.set(path, plain);
        const cells = {
          iv: `0x${iv.toString('hex')}`,
          aad: aad.toString('hex'),
          sha256: hasDigest ? sha256(plain) : '',
        };
        // The reader learns the layout from a column of its own, which the new manifest must keep.
        return { path, ...row, ...cells, 'new-algorithm': chosen, layout: front.length > 0 ? 'iv first' : '' };
      });
      fixture.write(manifest, csvOf(rows));
    }
    fixture.acceptResults();
    addLosses(join(fixture.dir, 'migration.yaml'), ['aad']);
    await fixture.migrate(0, '--allow-plaintext', '--cut-over');

    const newKey = keysOn(fixture, 'target');
    const rowsOf = (name: string): readonly Row[] => rowsIn(readFile(fixture, name));
    const read = [...rowsOf('deks.csv.new'), ...rowsOf('files.csv.new')].map((row) => {
      const { path = '', algorithm = '' } = row;
      const [iv, aad] = [Buffer.from(row.iv ?? '', 'hex'), Buffer.from(row.aad ?? '', 'hex')];
      const file = decode(readFile(fixture, path), row.encoding || 'raw');
      const front = row.layout === '' ? Buffer.alloc(0) : iv;
      expect(file.subarray(0, front.length), path).toEqual(front);
      return [path, unseal({ algorithm, key: newKey(row.key), iv, aad }, file.subarray(front.length))] as const;
    });
    expect(read).toEqual([...plaintexts]);
    expect(rowsOf('deks.csv.new').map(({ algorithm }) => algorithm)).toEqual(
      rowsOf('deks.csv').map((row) => row['new-algorithm'] || row.algorithm),
    );
    expect((await fixture.migrate(0, '--allow-plaintext', '--cut-over')).runs).toEqual([]);
  },
);
