/**
 * Tests what the KMS adapter promises beyond the conformance suite. Node.js plays the source of the keys.
 */
import {
  createHmac,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
} from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { DeviceDescription, KeyDevice, Trust } from '../../src/device/adapter.ts';
import { fingerprintOf, PROBE_MESSAGE } from '../../src/primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../src/primitives/keys/key-record.ts';
import { caught } from '../support/kms/kms-device-errors.ts';
import { createdKey, importInto, type SourceOptions, sourceKey } from '../support/kms/kms-device-fixtures.ts';
import { listKeys, SALT } from '../support/pkcs11/pkcs11-devices.ts';

interface Kind {
  readonly source: SourceOptions;
  readonly material: () => Uint8Array;
}

const pkcs8 = (key: KeyObject): Uint8Array => key.export({ type: 'pkcs8', format: 'der' });
const privateKey = (source: SourceOptions, material: () => KeyObject): Kind => ({
  source: { class: 'private', attributes: { sign: true }, kcv: null, ...source },
  material: () => pkcs8(material()),
});
const KINDS: Readonly<Record<string, Kind>> = {
  aes: { source: {}, material: () => randomBytes(32) },
  hmac: { source: { type: 'generic-secret', attributes: { sign: true } }, material: () => randomBytes(32) },
  rsa: privateKey({ type: 'rsa', bits: 2048 }, () => generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey),
  ec: privateKey(
    { type: 'ec', bits: 384, curve: 'P-384' },
    () => generateKeyPairSync('ec', { namedCurve: 'secp384r1' }).privateKey,
  ),
  ed25519: privateKey(
    { type: 'other', bits: 256, curve: 'Ed25519', algorithm: 'ed25519' },
    () => generateKeyPairSync('ed25519').privateKey,
  ),
};

const publicHalf = (material: Uint8Array): Uint8Array =>
  createPublicKey(createPrivateKey({ key: Buffer.from(material), format: 'der', type: 'pkcs8' })).export({
    type: 'spki',
    format: 'der',
  });

export function kmsDetails(name: string, factory: () => Promise<KeyDevice>, trust: Trust): void {
  describe(name, () => {
    let device: KeyDevice;
    let description: DeviceDescription;
    beforeAll(async () => {
      device = await factory();
      description = await device.describe();
    });
    afterAll(async () => {
      await device?.close();
    });

    const like = (label: string, { source }: Kind = { source: {}, material: () => new Uint8Array(0) }): KeyRef =>
      sourceKey({ label, id: Buffer.from(label).toString('hex'), ...source });
    const call = (label: string) => ({ action: 'create-key', args: { like: like(label) } });

    it('describes itself, and gives no keys away', () => {
      expect(description.trust).toBe(trust);
      expect(description.serial).not.toBe('');
      expect(description.capabilities).toMatchObject({ wrap: [], generate: [] });
      expect(description.capabilities.unwrap).toContain('rsa-oaep-sha256');
    });

    it.each(Object.entries(KINDS))('receives an %s key and can be compared with its source', async (kind, row) => {
      const source = like(kind, row);
      const material = row.material();
      const key = await createdKey(device, { like: source });
      const isPrivate = source.locator.class === 'private';
      const { violations } = await importInto(device, key, material, {
        mechanism: isPrivate ? 'rsa-aes-kwp-sha256' : 'rsa-oaep-sha256',
      });
      expect(violations).toEqual([]);
      const { type, class: keyClass, bits, curve } = source.record ?? {};
      const record = await device.read(key);
      expect(record).toMatchObject({ label: kind, type, class: keyClass, bits, exportable: false });
      expect(record.curve).toBe(curve);
      expect((await listKeys(device)).map(({ label }) => label)).toContain(kind);

      const method = isPrivate ? 'public-key' : 'mac';
      const proof = isPrivate ? publicHalf(material) : createHmac('sha256', material).update(PROBE_MESSAGE).digest();
      const fingerprint = await device.fingerprint({ key, salt: SALT, methods: description.capabilities.fingerprints });
      expect(fingerprint).toEqual(kind === 'aes' ? null : fingerprintOf(method, SALT, proof));
      if (isPrivate) expect(Buffer.from(await device.publicKey(key)).equals(publicHalf(material))).toBe(true);
      else expect(await caught(device.publicKey(key))).toMatchObject({ code: 'capability-missing' });
    });

    it('keeps its material when another one arrives', async () => {
      const key = await createdKey(device, { like: like('kept') });
      const material = randomBytes(32);
      await importInto(device, key, material);
      expect(await caught(importInto(device, key, randomBytes(32)))).toMatchObject({ outcome: 'not-applied' });
      expect((await importInto(device, key, material)).violations).toEqual([]);
    });

    it('reconciles a create call that took effect, and one that did not', async () => {
      const { expectation } = await device.expect(call('settled'), null);
      expect(expectation.kind).toBe('marker');
      const intent = { ...call('settled'), expectation };
      expect((await device.reconcile(intent, null)).state).toBe('absent');
      const { outputs } = await device.perform(intent);
      expect(await device.reconcile(intent, null)).toEqual({ state: 'done', outputs, violations: [] });
      expect((await device.expect(call('settled'), null)).already).toEqual(outputs.key);
    });

    it('refuses a key of another device, and one that does not exist', async () => {
      const key = await createdKey(device, { like: like('foreign') });
      const strange = (change: Partial<KeyRef['locator']>) => ({ ...key, locator: { ...key.locator, ...change } });
      for (const other of [strange({ serial: 'another' }), strange({ id: '00000000-0000-4000-8000-000000000001' })])
        expect(await caught(device.read(other))).toMatchObject({ code: 'key-not-found', outcome: 'not-applied' });
    });

    it('answers no challenge, because only it can decrypt what its keys have encrypted', async () => {
      const key = await createdKey(device, { like: like('challenged') });
      expect(await device.challenge({ key, kind: 'encrypt', data: new Uint8Array(32) })).toBeNull();
    });
  });
}
