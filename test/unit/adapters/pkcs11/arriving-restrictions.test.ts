/**
 * Tests that a copy or a successor gets the restrictions of its key, and what happens if a device does not give them.
 */
import { describe, expect, it } from 'vitest';
import { CKA, CKM, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRecord, KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import type { Restrictions } from '../../../../src/primitives/keys/restrictions.ts';
import {
  makeKey,
  makeRoute,
  openStubbed,
  type StubOptions,
  temporaryHome,
  unwrapCall,
  wrapCall,
} from '../../../support/pkcs11/pkcs11-devices.ts';

const ALL: Restrictions = {
  'allowed-mechanisms': `0x${CKM.AES_ECB.toString(16)}, 0x${CKM.AES_CBC.toString(16)}`,
  modifiable: 'false',
  copyable: 'false',
  'start-date': '2026-01-01',
  'end-date': '2027-12-31',
};
const MECHANISMS = { 'allowed-mechanisms': ALL['allowed-mechanisms'] };

/** A key of another device that has these restrictions. */
async function restricted(device: KeyDevice, restrictions: Restrictions): Promise<KeyRef> {
  const key = await makeKey(device, { label: 'like', id: '01' });
  const record: KeyRecord = { ...(await device.read(key)), restrictions };
  return { ...key, locator: { ...key.locator, serial: 'OLD' }, record };
}

interface Attempt extends StubOptions {
  readonly restrictions?: Restrictions;
  readonly more?: Readonly<Record<string, unknown>>;
  readonly mark?: { readonly text: string; readonly isTemporary: boolean };
}

async function arrive({ restrictions = ALL, more = {}, mark, ...options }: Attempt) {
  const { device } = await openStubbed(options);
  const route = await makeRoute(device, device);
  const like = await restricted(device, restrictions);
  const own = { ...like, locator: { ...like.locator, serial: (await device.describe()).serial } };
  const { outputs } = await device.perform(wrapCall(own, route));
  const call = unwrapCall(outputs.data, like, route, { id: '02', ...more });
  const preview = async () => (await device.preview(call.action, [call.args], null))[0] ?? [];
  const before = await preview();
  const perform = () => device.perform({ ...call, ...(mark === undefined ? {} : { mark }) });
  return { device, before, perform, preview };
}

const blocks = (findings: readonly { readonly level: string; readonly reason: string }[]): string =>
  findings
    .filter(({ level }) => level === 'block')
    .map(({ reason }) => reason)
    .join('; ');

describe('a key that arrives with restrictions', () => {
  it('has all of them', async () => {
    const { device, before, perform } = await arrive({});
    expect(blocks(before)).toBe('');
    const { outputs, violations } = await perform();
    expect(violations).toEqual([]);
    expect((await device.read(outputs.key as KeyRef)).restrictions).toEqual(ALL);
  });

  it('has none if the run deletes it again', async () => {
    const { device, perform } = await arrive({ mark: { text: 'abcdef012345', isTemporary: true } });
    const { outputs } = await perform();
    expect((await device.read(outputs.key as KeyRef)).restrictions).toBeUndefined();
  });

  it('is blocked in the first plan if the device does not know a restriction, until the operator allows it', async () => {
    const personality = { unknownAttributes: [CKA.ALLOWED_MECHANISMS] };
    const { before, perform } = await arrive({ personality });
    expect(blocks(before)).toContain('the restriction allowed-mechanisms;');
    await expect(perform()).rejects.toMatchObject({ code: 'key-not-permitted', outcome: 'not-applied' });

    const allowed = await arrive({ personality, more: { 'allow-lost': 'allowed-mechanisms' } });
    expect(blocks(allowed.before)).toBe('');
    expect(allowed.before).toMatchObject([
      { level: 'note', differences: [{ attribute: 'allowed-mechanisms', effect: 'can-do-more' }] },
    ]);
    const { outputs, violations } = await allowed.perform();
    expect(violations).toEqual([]);
    const { 'allowed-mechanisms': _lost, ...others } = ALL;
    expect((await allowed.device.read(outputs.key as KeyRef)).restrictions).toEqual(others);
  });

  it('is reported if the device drops a restriction, and the next plan on this state directory blocks it', async () => {
    const home = temporaryHome();
    const isDate = ({ type }: { readonly type: number }) => type === CKA.END_DATE;
    const options: Attempt = {
      restrictions: { 'end-date': '2027-12-31' },
      open: { home },
      stub: (real) => ({
        C_UnwrapKey: (session, mechanism, key, wrapped, template) =>
          real.C_UnwrapKey(
            session,
            mechanism,
            key,
            wrapped,
            template.filter((attribute) => !isDate(attribute)),
          ),
        C_SetAttributeValue: () => undefined,
      }),
    };
    const first = await arrive(options);
    expect(blocks(first.before)).toBe('');
    const { violations } = await first.perform();
    expect(violations).toEqual([
      { code: 'attribute-mismatch', message: expect.stringContaining('lacks the restriction end-date (2027-12-31)') },
    ]);
    expect(blocks((await arrive(options)).before)).toContain('the restriction end-date;');
  });

  it('needs consent for a value that cannot be read, and later keys still get that restriction', async () => {
    const open = { home: temporaryHome() };
    const restrictions = { 'end-date': 'not shown' };
    expect(blocks((await arrive({ restrictions, open })).before)).toMatch(
      /^end-date cannot be read.*allow_lost=end-date/,
    );
    const allowed = await arrive({ restrictions, open, more: { 'allow-lost': 'end-date' } });
    expect((await allowed.perform()).violations).toEqual([]);
    expect(blocks((await arrive({ restrictions: { 'end-date': '2027-12-31' }, open })).before)).toBe('');
  });

  it('gets a restriction afterwards if the device refuses it in the template', async () => {
    const { device, perform } = await arrive({
      restrictions: { 'end-date': '2027-12-31' },
      stub: (real) => ({
        C_UnwrapKey: (session, mechanism, key, wrapped, template) =>
          real.C_UnwrapKey(
            session,
            mechanism,
            key,
            wrapped,
            template.map((each) => (each.type === CKA.END_DATE ? { ...each, type: CKA.MODULUS } : each)),
          ),
      }),
    });
    const { outputs, violations } = await perform();
    expect(violations).toEqual([]);
    expect((await device.read(outputs.key as KeyRef)).restrictions).toEqual({ 'end-date': '2027-12-31' });
  });

  it('can be deleted, unless the operator allows a copy that nobody can delete', async () => {
    const restrictions: Restrictions = { destroyable: 'false' };
    const { before, perform } = await arrive({ restrictions });
    expect(blocks(before)).toContain('for a copy that can be deleted, set allow-lost (-i allow_lost=destroyable)');
    await expect(perform()).rejects.toMatchObject({ code: 'key-not-permitted', outcome: 'not-applied' });

    const deletable = await arrive({ restrictions, more: { 'allow-lost': 'destroyable' } });
    expect(deletable.before).toContainEqual({
      level: 'note',
      reason: 'arrives without the restriction destroyable, as allow-lost permits',
      differences: [expect.objectContaining({ attribute: 'destroyable', from: 'set', to: 'none' })],
    });
    const copy = (await deletable.perform()).outputs.key as KeyRef;
    await deletable.device.perform({ action: 'delete-key', args: { key: copy } });

    const kept = await arrive({ restrictions, more: { 'allow-undeletable': true } });
    expect(blocks(kept.before)).toBe('');
    const { outputs } = await kept.perform();
    await expect(kept.device.perform({ action: 'delete-key', args: { key: outputs.key } })).rejects.toMatchObject({
      native: { value: CKR.ACTION_PROHIBITED },
    });
  });

  it('takes no unknown name in allow-lost', async () => {
    const { perform } = await arrive({ more: { 'allow-lost': 'end-dates' } });
    await expect(perform()).rejects.toMatchObject({
      code: 'argument-invalid',
      outcome: 'not-applied',
      message: expect.stringContaining('is not valid (Restrictions and abilities that the new key may lack'),
    });
  });
});

describe('a successor', () => {
  it('has the restrictions of the old key', async () => {
    const { device } = await openStubbed();
    const { device: old } = await openStubbed();
    const like = await restricted(old, ALL);
    const { outputs, violations } = await device.perform({ action: 'generate-successor', args: { like } });
    expect(violations).toEqual([]);
    expect((await device.read(outputs.key as KeyRef)).restrictions).toEqual(ALL);
  });

  it('of another type needs a permission to lose the allowed mechanisms', async () => {
    const { device } = await openStubbed();
    const { device: old } = await openStubbed();
    const key = await makeKey(old, { type: 'des3', bits: 192, label: 'like', id: '01' });
    const record = { ...(await old.read(key)), restrictions: MECHANISMS };
    const args = { like: { ...key, locator: { ...key.locator, serial: 'OLD' }, record }, type: 'aes-256' };
    const preview = async (more: object) =>
      blocks((await device.preview('generate-successor', [{ ...args, ...more }], null))[0] ?? []);
    expect(await preview({})).toContain('the restriction allowed-mechanisms;');
    expect(await preview({ 'allow-lost': 'allowed-mechanisms' })).toBe('');
  });

  it('is refused for a key of another type, with the name of the type', async () => {
    const { device } = await openStubbed();
    const like = await restricted((await openStubbed()).device, {});
    const locator = { ...like.locator, type: 'other' } as const;
    const args = { like: { ...like, locator, record: { ...like.record, algorithm: 'hmac-sha256' } } };
    const [findings = []] = await device.preview('generate-successor', [args], null);
    expect(blocks(findings)).toContain('has the type hmac-sha256, of which keyferry generates no keys');
  });

  it('pair has the restrictions of the old private key', async () => {
    const { device } = await openStubbed();
    const locator = {
      serial: 'OLD',
      class: 'private',
      type: 'ec',
      id: '0a',
      label: '746c73',
      fingerprint: null,
    } as const;
    const restrictions: Restrictions = { 'always-authenticate': 'true', 'end-date': '2027-12-31' };
    const record = {
      locator,
      class: 'private',
      type: 'ec',
      bits: 256,
      curve: 'P-256',
      attributes: { sign: true },
      restrictions,
    };
    const like = { kind: 'key', device: 'old', locator, record };
    const { outputs, violations } = await device.perform({ action: 'generate-successor-pair', args: { like } });
    expect(violations).toEqual([]);
    expect((await device.read(outputs.private_key as KeyRef)).restrictions).toEqual(restrictions);
    expect((await device.read(outputs.public_key as KeyRef)).restrictions).toBeUndefined();
  });
});
