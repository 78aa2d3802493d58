import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { DeviceDescription, KeyDevice, Trust } from '../../src/device/adapter.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../src/primitives/keys/key-record.ts';
import {
  listKeys,
  makeKey,
  makeRoute,
  type Route,
  refOf,
  SALT,
  unwrapCall,
  wrapCall,
} from '../support/pkcs11/pkcs11-devices.ts';

export interface Expectations {
  readonly trust: Trust;
  /** Mechanisms that this device must offer, of those it is known to have. */
  readonly wrap: readonly string[];
  /** Mechanisms that it must not offer. */
  readonly notWrap: readonly string[];
}

/** Mechanisms for moving keys in both directions. Devices support different ones. */
const ROUTE_MECHANISMS = ['rsa-oaep-sha1', 'rsa-aes-kwp-sha256'];

async function refusal(work: Promise<unknown>): Promise<KeyferryError> {
  const error = await work.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (error instanceof KeyferryError) return error;
  throw new Error(`expected a KeyferryError, got ${String(error)}`);
}

export function hsmDetails(name: string, factory: () => Promise<KeyDevice>, expectations: Expectations): void {
  describe(name, () => {
    let device: KeyDevice;
    let description: DeviceDescription;
    let route: Route;
    beforeAll(async () => {
      device = await factory();
      description = await device.describe();
      route = await makeRoute(device, device);
    });
    afterAll(async () => {
      await device?.close();
    });

    /** The mechanisms with which this device both wraps and unwraps under the route's RSA key. */
    const mechanism = (): string => {
      const { wrap, unwrap } = description.capabilities;
      const found = ROUTE_MECHANISMS.find((name) => wrap.includes(name) && unwrap.includes(name));
      if (found === undefined) throw new Error('the device has no mechanism that the suite moves keys with');
      return found;
    };
    const wrapped = (like: KeyRef) => device.perform(wrapCall(like, route, mechanism()));
    const movedTo = async (like: KeyRef, more: Readonly<Record<string, unknown>> = {}) => {
      const { outputs } = await wrapped(like);
      return await device.perform(unwrapCall(outputs.data, like, route, more));
    };

    it('describes itself and its capabilities', () => {
      expect(description.trust).toBe(expectations.trust);
      expect(description.serial).not.toBe('');
      expect(description.capabilities.wrap).toEqual(expect.arrayContaining([...expectations.wrap]));
      for (const mechanism of expectations.notWrap) expect(description.capabilities.wrap).not.toContain(mechanism);
      expect(description.capabilities.fingerprints).toContain('encrypt-ecb');
    });

    it('deletes all objects that its own probes create', async () => {
      // Some devices also list objects that are not keys, for example authentication keys.
      const keys = (await listKeys(device)).filter(({ type }) => type !== 'other');
      expect(keys.map(({ label }) => label).filter((label) => label !== 'route')).toEqual([]);
    });

    it('creates wrapping keys that can only wrap or unwrap', async () => {
      const publicKey = await device.read(route.publicKey);
      const privateKey = await device.read(route.privateKey);
      expect(publicKey.attributes).toMatchObject({ wrap: true, encrypt: false, verify: false });
      expect(privateKey.attributes).toMatchObject({
        unwrap: true,
        decrypt: false,
        sign: false,
        sensitive: true,
        extractable: false,
        local: true,
      });
    });

    it('lists a new key with the requested properties', async () => {
      const ref = await makeKey(device, { label: 'listed', id: 'a1b2', bits: 256 });
      const record = (await listKeys(device, { classes: ['secret'] })).find(({ label }) => label === 'listed');
      expect(record).toMatchObject({
        id: 'a1b2',
        class: 'secret',
        type: 'aes',
        bits: 256,
        exportable: true,
        reason: null,
      });
      expect(record?.kcv).toMatch(/^[0-9a-f]{6}$/);
      expect(await device.read(ref)).toMatchObject({ kcv: record?.kcv, label: 'listed' });
    });

    it.each(['aes', 'des3'] as const)('moves a %s key with its name and usage, as not extractable', async (type) => {
      if (!description.capabilities.generate.includes(type)) return;
      const like = await makeKey(device, {
        type,
        bits: 192,
        label: `moved-${type}`,
        id: type === 'aes' ? '00c1' : '00c2',
      });
      const { outputs, violations } = await movedTo(like, { id: type === 'aes' ? '00d1' : '00d2' });
      const arrived = outputs.key as KeyRef;
      expect(violations).toEqual([]);
      const request = { salt: SALT, methods: ['encrypt-ecb'] as const };
      const [before, after] = [
        await device.fingerprint({ key: like, ...request }),
        await device.fingerprint({ key: arrived, ...request }),
      ];
      expect(after).not.toBeNull();
      expect(after).toEqual(before);
      const record = await device.read(arrived);
      const source = await device.read(like);
      expect(record.kcv).toBe(source.kcv);
      expect(record.attributes).toMatchObject({
        encrypt: true,
        decrypt: true,
        extractable: false,
        sensitive: true,
        local: false,
      });
      expect(record.attributes.sign).toBe(source.attributes.sign);
    });

    it('refuses to wrap a key that is not extractable, in the plan and in the run', async () => {
      const key = await makeKey(device, { label: 'stuck', extractable: false });
      const { reason } = await device.read(key);
      expect(reason).toMatch(/extractable|exportable/);
      const call = wrapCall(key, route, mechanism());
      const [findings] = await device.preview('wrap-key', [call.args], SALT);
      expect(findings).toEqual([{ level: 'block', reason }]);
      const error = await refusal(device.perform(call));
      expect(error).toMatchObject({ code: 'key-not-extractable', outcome: 'not-applied' });
      const [check] = await device.preview('require-attribute', [{ key, name: 'extractable', value: true }], SALT);
      expect(check).toEqual([{ level: 'skip', reason }]);
    });

    it('refuses a mechanism that it does not have', async () => {
      const key = await makeKey(device, { label: 'mechanism' });
      for (const mechanism of expectations.notWrap) {
        expect((await refusal(device.perform(wrapCall(key, route, mechanism)))).code).toBe('capability-missing');
        const [findings] = await device.preview('wrap-key', [wrapCall(key, route, mechanism).args], SALT);
        expect(findings?.[0]?.level).toBe('block');
      }
    });

    it('finds a copy of a key by its value, even under another name', async () => {
      const like = await makeKey(device, { label: 'original', id: '00f1' });
      await movedTo(like, { id: '00f2', label: 'copy' });
      const fingerprint = await device.fingerprint({ key: like, salt: SALT, methods: ['encrypt-ecb'] });
      const known = { ...like, locator: { ...like.locator, fingerprint } };
      const [findings] = await device.preview('unwrap-key', [{ like: known, label: 'elsewhere' }], SALT);
      expect(findings?.[0]?.level).toBe('duplicate');
      const [strange] = await device.preview('unwrap-key', [{ like: known, id: '0099' }], null);
      expect(strange?.filter(({ cause }) => cause !== 'lacks-domains')).toEqual([]);
    });

    it('reconciles a create call that took effect, and one that did not', async () => {
      const call = { action: 'generate-key', args: { type: 'aes', bits: 128, label: 'marked' } };
      const { expectation } = await device.expect(call, null);
      expect(expectation.kind).toBe('marker');
      expect(await device.reconcile({ ...call, expectation }, null)).toEqual({ state: 'absent' });
      const { outputs } = await device.perform({ ...call, expectation });
      expect(await device.reconcile({ ...call, expectation }, null)).toEqual({
        state: 'done',
        outputs,
        violations: [],
      });
    });

    it.each([
      ['chosen by the device', {}],
      ['given in the call', { id: '00d7' }],
    ])('finds a marked key whose id was %s, and reconciles its creation', async (_, ids) => {
      const mark = { text: '5eed0123abcd', isTemporary: true };
      const call = { action: 'generate-key', args: { type: 'aes', bits: 128, label: 'of a run', ...ids }, mark };
      expect(await device.marked(mark.text)).toEqual([]);
      const { expectation } = await device.expect(call, null);
      const { outputs, violations } = await device.perform({ ...call, expectation });
      expect(violations).toEqual([]);
      expect(await device.marked(mark.text)).toEqual([outputs.key]);
      expect(await device.marked('5eed0123abce')).toEqual([]);
      // A run from another state directory does not know the mark, only the label.
      expect(await device.marked('of a run')).toEqual([outputs.key]);
      expect(await device.marked('5eed0123abce', mark.text, 'of a run')).toEqual([outputs.key]);
      expect(await device.reconcile({ ...call, expectation }, null)).toMatchObject({ state: 'done', outputs });
      await device.perform({ action: 'delete-key', args: { key: outputs.key } });
      expect(await device.marked(mark.text)).toEqual([]);
    });

    it('counts the objects that already have the name of an arriving key', async () => {
      const made = await makeKey(device, { label: 'counted', id: '00b1' });
      const fingerprint = await device.fingerprint({ key: made, salt: SALT, methods: ['encrypt-ecb'] });
      if (fingerprint === null) throw new Error('no fingerprint');
      const like = { ...made, locator: { ...made.locator, fingerprint } };
      const source = { fingerprint, salt: SALT };
      const { outputs: wrap } = await wrapped(like);
      const call = unwrapCall(wrap.data, like, route, { id: '00b2' });
      const forecast = await device.expect(call, source);
      expect(forecast).toMatchObject({ expectation: { kind: 'count', named: 0, same: 0 }, already: null });
      const intent = { ...call, expectation: forecast.expectation };
      expect(await device.reconcile(intent, source)).toEqual({ state: 'absent' });
      const { outputs } = await device.perform(intent);
      expect(await device.reconcile(intent, source)).toMatchObject({ state: 'done', outputs });
      expect((await device.expect(call, source)).already).toEqual(outputs.key);
    });

    it('finds a key again by its locator, not by its handle', async () => {
      await makeKey(device, { label: 'found', id: '0077' });
      const { outputs } = await device.perform({ action: 'find-keys', args: { label: 'found' } });
      const [first] = outputs.keys as KeyRef[];
      expect(first?.locator).toMatchObject({ id: '0077', class: 'secret', type: 'aes', serial: description.serial });
      const record = (await listKeys(device)).find(({ id }) => id === '0077');
      if (record === undefined) throw new Error('not listed');
      expect((await device.read(refOf(record))).label).toBe('found');
    });
  });
}
