/** A class that a PKCS#11 device does not list is empty only if the device says that it has no such class. */
import { expect, test } from 'vitest';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';

const devices = (defect: string): string =>
  simulated('source', 'pkcs11', `, defects: [${defect}]`) + simulated('target', 'pkcs11');

const move = (fixture: MigrationFixture, ...more: readonly string[]) =>
  fixture.keyferry('run', 'to-hsm', '--yes', '-i', 'wrapping_bits=2048', ...more);

const check = (fixture: MigrationFixture, code: number, ...more: readonly string[]): Promise<CheckDocument> =>
  fixture.json(code, 'check', 'source', 'target', '--items', ...more);

const openRows = ({ items }: CheckDocument): readonly string[] =>
  items.filter(({ mayGo }) => !mayGo).map(({ kind, label, finding }) => `${kind} ${label}: ${finding}`);

test('a device without the class of data objects can go', async () => {
  const fixture = new MigrationFixture(devices('no-data-class'));
  await fixture.fill('data-', 1);
  expect((await move(fixture)).code).toBe(0);
  expect(await check(fixture, 0)).toMatchObject({ canGo: true, complete: true });
});

test('keys move although the search for data objects fails, and only a decision clears the device', async () => {
  const fixture = new MigrationFixture(devices('fails-data-search'));
  await fixture.fill('data-', 1);
  const { code, stdout } = await move(fixture);
  expect([code, stdout.replaceAll(/\s+/g, ' ')]).toEqual([
    0,
    expect.stringContaining('could not list the data objects'),
  ]);
  const result = await check(fixture, 5);
  expect([result.canGo, result.complete, openRows(result)]).toEqual([
    false,
    false,
    ['hidden unlisted data objects: unreadable'],
  ]);
  expect(JSON.stringify(result.items)).toContain('CKR_FUNCTION_FAILED');
  fixture.write(
    'leave.csv',
    'label,by,reason\nunlisted data objects,Security office,the tool of the vendor shows none\n',
  );
  expect(await check(fixture, 0, '--leave', 'leave.csv')).toMatchObject({ canGo: true, complete: false });
});

test('a private key is not cleared while its certificates cannot be listed', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('web-', 1, { type: 'ec-p256' });
  expect((await move(fixture, '-i', 'without_certificates=true')).code).toBe(0);
  fixture.write('devices.yaml', `devices:\n${devices('fails-certificate-search')}`);
  expect(openRows(await check(fixture, 5)).toSorted()).toEqual([
    expect.stringMatching(/^ec\b.* web-0001: unreadable$/i),
    'hidden unlisted certificates: unreadable',
    // The search for all classes has found the certificate.
    'other web-0001: only-here',
  ]);
});
