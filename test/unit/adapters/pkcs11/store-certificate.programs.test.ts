/**
 * Tests how certificates from files get to their keys: chains, several files at once, lost answers, and files that are
 * refused.
 */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { CKA, CKO } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { CertificateAuthority } from '../../../support/migration/certificate-authority.ts';
import { openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';
import { makeSigningPair } from '../../../support/pkcs11/pkcs11-private-keys.ts';
import { folderOfFile } from '../../../support/runner/test-folders.ts';

const dir = folderOfFile();
let authority: CertificateAuthority;
beforeAll(() => {
  authority = new CertificateAuthority(join(dir, 'authority'));
});

/** Labels of the certificates that the device has created. */
const created: string[] = [];
let device: KeyDevice;

async function open(): Promise<void> {
  const stubbed = await openStubbed({
    stub: (real) => ({
      C_CreateObject(session, template) {
        const valueIn = (type: number) => Buffer.from(template.find((each) => each.type === type)?.value ?? []);
        if (valueIn(CKA.CLASS)[0] === CKO.CERTIFICATE && valueIn(CKA.TOKEN)[0] === 1)
          created.push(valueIn(CKA.LABEL).toString());
        return real.C_CreateObject(session, template);
      },
    }),
  });
  device = stubbed.device;
  onTestFinished(() => device.close());
}
beforeEach(() => {
  created.length = 0;
});

const call = (path: string) => ({ action: 'store-certificate', args: { path } });
const preview = async (path: string) => (await device.preview('store-certificate', [{ path }], null))[0];

/** Creates a key pair, requests a certificate for it, and writes the certificate to a file. */
async function certified(label: string, days?: number): Promise<{ readonly path: string; readonly key: KeyRef }> {
  const { privateKey: key } = await makeSigningPair(device, 'P-256', { label });
  const request = join(mkdtempSync(join(dir, 'request-')), `${label}.csr`);
  await device.perform({ action: 'request-certificate', args: { key, path: request, subject: 'CN={label}' } });
  const path = `${request}.pem`;
  writeFileSync(path, authority.issue(request, days));
  return { path, key };
}

it('store-certificate stores an issuer once, even if several files contain it, and never the root', async () => {
  await open();
  const files = [await certified('one'), await certified('two'), await certified('three')];
  expect(await preview(files[0]?.path ?? '')).toMatchObject([
    {
      level: 'note',
      reason: expect.stringMatching(/^belongs to the private key "one".*, with 1 certificate of an issuer$/),
    },
  ]);
  await Promise.all(files.map(({ path }) => device.perform(call(path))));
  expect(created.sort()).toEqual(['CN=Issuer', 'one', 'three', 'two']);
  for (const { path, key } of files) {
    expect(await preview(path)).toMatchObject([{ level: 'duplicate' }]);
    const { outputs } = await device.perform({ action: 'export-certificates', args: { key } });
    expect(String(outputs.pem).match(/BEGIN/g)).toHaveLength(1);
  }
});

it('store-certificate recognises its certificate after a lost reply, but claims no older one', async () => {
  await open();
  const { path, key } = await certified('lost');
  const { expectation } = await device.expect(call(path), null);
  expect(await device.reconcile({ ...call(path), expectation }, null)).toEqual({ state: 'absent' });
  const { outputs } = await device.perform(call(path));
  expect(outputs.imported).toMatchObject({ id: key.locator.id });
  const text = readFileSync(path);
  rmSync(path);
  expect(await device.reconcile({ ...call(path), expectation }, null)).toMatchObject({ state: 'done', outputs });
  writeFileSync(path, text);
  const again = await device.expect(call(path), null);
  expect(await device.reconcile({ ...call(path), ...again }, null)).toMatchObject({ state: 'done', outputs: {} });
  expect(await device.perform(call(path))).toEqual({ outputs: {}, violations: [] });
  await device.perform({ action: 'delete-certificates', args: { imported: outputs.imported } });
  expect(await preview(path)).toMatchObject([{ level: 'note' }]);
});

it('store-certificate accepts DER and UTF-16, and refuses files without a valid certificate for one key', async () => {
  await open();
  const [one, two, old] = [await certified('one'), await certified('two'), await certified('old', -1)];
  const pem = readFileSync(one.path, 'utf8');
  const leaf = pem.split(/(?<=-----END CERTIFICATE-----\n)/)[1] ?? '';
  const file = (name: string, content: string | Buffer): string => {
    writeFileSync(join(dir, name), content);
    return join(dir, name);
  };
  const der = file('leaf.cer', Buffer.from(leaf.replaceAll(/-----.*-----/g, ''), 'base64'));
  expect(await preview(der)).toMatchObject([{ level: 'note' }]);
  expect(await preview(file('notepad.pem', Buffer.from(`\ufeff${leaf}`, 'utf16le')))).toMatchObject([
    { level: 'note' },
  ]);
  for (const [path, reason] of [
    [file('both.pem', pem + readFileSync(two.path, 'utf8')), /has certificates of 2 keys on stubbed/],
    [
      file('request.pem', readFileSync(one.path.replace(/\.pem$/, ''))),
      /is a certificate signing request \(CSR\); send it/,
    ],
    [file('root.pem', authority.root), /no private key on stubbed belongs to the certificate of CN=Root/],
    [old.path, /the certificate of CN=old expired on 20\d\d-/],
    [file('empty.pem', ''), /has no readable certificate/],
    [join(dir, 'none.pem'), /none.pem cannot be read: ENOENT/],
  ] as const) {
    expect(await preview(path)).toEqual([{ level: 'block', reason: expect.stringMatching(reason) }]);
    await expect(device.perform(call(path))).rejects.toMatchObject({ outcome: 'not-applied', scope: 'item' });
  }
  expect(created).toEqual([]);
});

it('store-certificate reads PKCS#7 files, as Windows gives them out', async () => {
  await open();
  const { path } = await certified('one');
  const pkcs7 = (form: string) => execFileSync('openssl', ['crl2pkcs7', '-nocrl', '-certfile', path, '-outform', form]);
  const pem = pkcs7('PEM').toString();
  const file = join(dir, 'chain.p7b');
  for (const content of [
    pem,
    pkcs7('DER'),
    pem.replaceAll('PKCS7', 'CERTIFICATE'),
    pem.replaceAll(/-----.*-----/g, ''),
  ]) {
    writeFileSync(file, content);
    expect(await preview(file)).toEqual(await preview(path));
  }
  await device.perform(call(file));
  expect(created).toEqual(['CN=Issuer', 'one']);
});

it('store-certificate stores the newest certificate of a key once', async () => {
  await open();
  const { path, key } = await certified('one', 1);
  const old = readFileSync(path, 'utf8');
  const renewed = authority.issue(path.replace(/\.pem$/, ''), 30);
  const [, leaf = ''] = renewed.split(/(?<=-----END CERTIFICATE-----\n)/);
  writeFileSync(path, old + renewed + leaf);
  await device.perform(call(path));
  expect(created).toEqual(['CN=Issuer', 'one']);
  const { outputs } = await device.perform({ action: 'export-certificates', args: { key } });
  expect(new X509Certificate(String(outputs.pem)).raw.equals(new X509Certificate(leaf).raw)).toBe(true);
});
