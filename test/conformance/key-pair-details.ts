/**
 * Tests what the built-in HSM adapters promise for key pairs beyond the conformance suite: their exact mechanisms and
 * errors, and CSRs.
 */
import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { DeviceDescription, KeyDevice } from '../../src/device/adapter.ts';
import { CURVES, type KeyRef } from '../../src/primitives/keys/key-record.ts';
import { listKeys, makeKey, makeRoute, SALT, unwrapCall, wrapCall } from '../support/pkcs11/pkcs11-devices.ts';
import {
  importWrapper,
  makeSigningPair,
  OUTSIDE,
  openHybrid,
  publicHalfOf,
  wrapWith,
} from '../support/pkcs11/pkcs11-private-keys.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

const HYBRIDS = [
  ['rsa-aes-kwp-sha1', 'sha1'],
  ['rsa-aes-kwp-sha256', 'sha256'],
] as const;

/** For devices whose keys can ask for certificates. `kinds`: `rsa` and the curves with which the device signs. */
export function requestDetails(name: string, factory: () => Promise<KeyDevice>, kinds: readonly string[]): void {
  describe(`${name}: CSRs`, () => {
    it.each(kinds)('are signed by a %s key inside the device, and accepted by openssl', async (kind) => {
      const dir = temporaryFolder();
      const device = await factory();
      try {
        const { privateKey: key } = await makeSigningPair(device, kind, { label: 'asks', extractable: false });
        const args = { key, path: join(dir, 'asks.csr'), subject: 'CN={label}' };
        await device.perform({ action: 'request-certificate', args });
        const verified = spawnSync('openssl', ['req', '-verify', '-noout', '-subject', '-in', args.path]);
        expect([verified.status, String(verified.stdout)]).toEqual([0, 'subject=CN = asks\n']);
      } finally {
        await device.close();
        rmSync(dir, { recursive: true });
      }
    });
  });
}

export function keyPairDetails(name: string, factory: () => Promise<KeyDevice>, hybrids: readonly string[]): void {
  describe(`${name}: key pairs`, () => {
    let device: KeyDevice;
    let description: DeviceDescription;
    let wrapper: KeyRef;
    beforeAll(async () => {
      device = await factory();
      description = await device.describe();
      wrapper = await importWrapper(device, OUTSIDE);
    });
    afterAll(async () => {
      await device?.close();
    });

    const kinds = ['rsa', ...CURVES];

    it('lists its RSA-AES key wrap mechanisms and the types of key pairs that it creates', () => {
      const known = HYBRIDS.map(([mechanism]) => mechanism);
      expect(known.filter((mechanism) => description.capabilities.wrap.includes(mechanism))).toEqual(hybrids);
      expect(description.capabilities.generate).toEqual(expect.arrayContaining(['rsa', 'ec', 'generic-secret']));
    });

    it.each(kinds)('wraps a %s private key with the RSA-AES key wrap, or gives the reason why not', async (kind) => {
      const { privateKey } = await makeSigningPair(device, kind, { label: 'leaves' });
      const record = await device.read(privateKey);
      const spki = Buffer.from(await device.publicKey(privateKey));
      const before = (await listKeys(device)).length;
      for (const [mechanism, hash] of HYBRIDS) {
        const call = { action: 'wrap-key', args: { key: privateKey, 'wrapping-key': wrapper, mechanism } };
        const [findings] = await device.preview('wrap-key', [call.args], null);
        if (!hybrids.includes(mechanism)) {
          await expect(device.perform(call)).rejects.toMatchObject({ code: 'capability-missing' });
          expect(findings?.[0]).toMatchObject({ level: 'block', reason: expect.stringContaining(mechanism) });
        } else if (record.exportable) {
          expect(findings?.filter(({ level }) => level !== 'note')).toEqual([]);
          const wrapped = await wrapWith(device, privateKey, wrapper, mechanism);
          expect(publicHalfOf(openHybrid(wrapped.bytes, OUTSIDE.privateKey, hash)).equals(spki)).toBe(true);
        } else {
          await expect(device.perform(call)).rejects.toMatchObject({ code: 'key-not-extractable' });
          expect(findings).toEqual([{ level: 'block', reason: record.reason }]);
        }
      }
      expect(await listKeys(device)).toHaveLength(before);
    });

    it('refuses a private key that is not extractable, by any mechanism', async () => {
      const { privateKey } = await makeSigningPair(device, 'P-256', { label: 'stays', extractable: false });
      for (const mechanism of description.capabilities.wrap.filter((known) => known.startsWith('rsa-'))) {
        await expect(wrapWith(device, privateKey, wrapper, mechanism)).rejects.toMatchObject({
          code: 'key-not-extractable',
          outcome: 'not-applied',
        });
      }
    });

    it('unwraps keys from its RSA-AES key wrap mechanisms, if it supports this', async () => {
      const route = await makeRoute(device, device);
      for (const [mechanism] of HYBRIDS) {
        const isOffered = description.capabilities.unwrap.includes(mechanism);
        const { privateKey } = await makeSigningPair(device, 'rsa', { label: `like-${mechanism}` });
        const like = (await device.read(privateKey)).exportable
          ? privateKey
          : await makeKey(device, { label: mechanism });
        if (!hybrids.includes(mechanism)) continue;
        const wrapped = (await device.perform(wrapCall(like, route, mechanism))).outputs.data;
        const call = unwrapCall(wrapped, like, route, { label: 'arrived', id: `ff${mechanism.length}` });
        if (!isOffered) {
          await expect(device.perform(call)).rejects.toMatchObject({ code: 'capability-missing' });
          continue;
        }
        const { outputs, violations } = await device.perform(call);
        expect(violations).toEqual([]);
        const request = { salt: SALT, methods: ['encrypt-ecb', 'public-key'] as const };
        const arrived = await device.fingerprint({ key: outputs.key as KeyRef, ...request });
        expect(arrived).not.toBeNull();
        expect(arrived).toEqual(await device.fingerprint({ key: like, ...request }));
        const damaged = { ...(wrapped as { bytes: Uint8Array }) };
        damaged.bytes = damaged.bytes.map((byte, at) => (at === damaged.bytes.length - 1 ? byte ^ 1 : byte));
        const before = (await listKeys(device)).length;
        // SoftHSM fails without a reason. Then the engine asks the device what the call did.
        await expect(device.perform(unwrapCall(damaged, like, route, { id: 'fe' }))).rejects.toMatchObject({
          code: description.trust === 'simulated' ? 'device-refused' : 'outcome-unknown',
        });
        expect(await listKeys(device)).toHaveLength(before);
      }
    });
  });
}
