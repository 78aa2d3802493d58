/** A successor keeps a use that its type cannot perform only if the device accepts that use. */
import { describe, expect, it } from 'vitest';
import { CKA, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { type Attribute, CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { type KeyRecord, labelHex, usesIn } from '../../../../src/primitives/keys/key-record.ts';
import { listKeys, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

describe.each([
  ['generate-successor', { class: 'secret', type: 'generic-secret' }, { bits: 256 }, 'decrypt', [CKA.DECRYPT]],
  ['generate-successor-pair', { class: 'private', type: 'ec' }, { curve: 'P-256' }, 'unwrap', [CKA.WRAP, CKA.UNWRAP]],
  ['generate-successor-pair', { class: 'private', type: 'rsa' }, { bits: 2048 }, 'derive', [CKA.DERIVE]],
] as const)('%s for %j', (action, kind, size, idle, attributes) => {
  async function usesOfSuccessor(refused: readonly number[]): Promise<readonly string[]> {
    const checked = (template: readonly Attribute[]): readonly Attribute[] => {
      if (!template.some(({ type, value }) => refused.includes(type) && value[0] === 1)) return template;
      throw new CryptokiError('C_GenerateKey', CKR.TEMPLATE_INCONSISTENT);
    };
    const { device } = await openStubbed({
      stub: (real) => ({
        C_GenerateKey: async (session, mechanism, template) =>
          await real.C_GenerateKey(session, mechanism, checked(template)),
        C_GenerateKeyPair: async (session, mechanism, ofPublic, ofPrivate) =>
          await real.C_GenerateKeyPair(session, mechanism, checked(ofPublic), checked(ofPrivate)),
      }),
    });
    const locator = { serial: 'OLD', ...kind, id: '01', label: labelHex('signer'), fingerprint: null };
    const record = { locator, ...kind, ...size, attributes: { sign: true, [idle]: true } } as unknown as KeyRecord;
    const args = { like: { kind: 'key', device: 'source', locator, record } };

    const [findings = []] = await device.preview(action, [args], null);
    expect(findings.filter(({ level }) => level === 'block')).toEqual([]);
    expect(findings.some(({ reason }) => reason.includes(`lacks ${idle}`))).toBe(refused.length > 0);
    expect((await device.perform({ action, args })).violations).toEqual([]);
    return (await listKeys(device, { classes: [kind.class] })).flatMap((key) => usesIn(key.attributes));
  }

  it('keeps the use on a device that takes it', async () => {
    expect(await usesOfSuccessor([])).toContain(idle);
  });

  it('drops the use on a device that refuses it', async () => {
    expect(await usesOfSuccessor(attributes)).toEqual(['sign']);
  });
});
