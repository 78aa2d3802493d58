/** The preview of a successor tries its generation with a session object. */
import { describe, expect, it } from 'vitest';
import { CKA, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { type Attribute, CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import {
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  labelHex,
} from '../../../../src/primitives/keys/key-record.ts';
import { openStubbed, type StubOptions } from '../../../support/pkcs11/pkcs11-devices.ts';

const has = (template: readonly Attribute[], attribute: number): boolean =>
  template.some(({ type, value }) => type === attribute && value[0] === 1);

describe.each([
  ['generate-successor', { class: 'secret', type: 'aes' }, {}],
  ['generate-successor-pair', { class: 'private', type: 'ec' }, { curve: 'P-256' }],
] as const)('the preview of %s', (action, kind, more) => {
  function oldKey(id: string, attributes: KeyAttributes): KeyRef {
    const locator = { serial: 'OLD', ...kind, id, label: labelHex(`key-${id}`), fingerprint: null };
    const record = { locator, ...kind, ...more, bits: 256, id, attributes } as unknown as KeyRecord;
    return { kind: 'key', device: 'source', locator, record };
  }

  /** Previews two keys that sign, and one that derives too. `answer` returns the error for a template, if any. */
  async function preview(answer: (template: readonly Attribute[]) => number | false, open: StubOptions['open'] = {}) {
    const templates: (readonly Attribute[])[] = [];
    let isOpen = false;
    const check = (template: readonly Attribute[]): void => {
      if (!isOpen) return;
      templates.push(template);
      const value = answer(template);
      if (value !== false) throw new CryptokiError('C_GenerateKey', value);
    };
    const { device, module } = await openStubbed({
      open,
      stub: (real) => ({
        C_GenerateKey: async (session, mechanism, template) => {
          check(template);
          return await real.C_GenerateKey(session, mechanism, template);
        },
        C_GenerateKeyPair: async (session, mechanism, publicPart, privatePart) => {
          check(privatePart);
          return await real.C_GenerateKeyPair(session, mechanism, publicPart, privatePart);
        },
      }),
    });
    isOpen = true;
    const keys = [
      oldKey('01', { sign: true }),
      oldKey('02', { sign: true }),
      oldKey('03', { sign: true, derive: true }),
    ];
    const calls = keys.map((like) => ({ like }));
    const findings = await device.preview(action, calls, null);
    expect(module.findObjects(module.C_OpenSession(0n), [])).toEqual([]);
    expect(templates.filter((template) => has(template, CKA.TOKEN))).toEqual([]);
    return {
      trials: templates.filter((template) => has(template, CKA.SIGN)).length,
      blocks: findings.map((each) => each.find(({ level }) => level === 'block')?.reason),
      untried: findings.map((each) => each.some(({ reason }) => reason.includes('was not tried'))),
    };
  }

  const NO_BLOCKS = [undefined, undefined, undefined];
  const REFUSED = expect.stringMatching(/^stubbed refuses to generate (?!.*CKR)/);

  it('generates each kind once, and leaves nothing behind', async () => {
    expect(await preview(() => false)).toEqual({ trials: 2, blocks: NO_BLOCKS, untried: [false, false, false] });
  });

  it('blocks all keys if the device lists the mechanism and lacks the function', async () => {
    expect((await preview(() => CKR.FUNCTION_NOT_SUPPORTED)).blocks).toEqual([REFUSED, REFUSED, REFUSED]);
  });

  it('blocks only the kind whose template the device refuses', async () => {
    const { blocks } = await preview((template) => has(template, CKA.DERIVE) && CKR.TEMPLATE_INCONSISTENT);
    expect(blocks).toEqual([undefined, undefined, REFUSED]);
  });

  it('repeats a call that fails for a passing reason', async () => {
    const failures = [CKR.FUNCTION_FAILED, CKR.DEVICE_ERROR];
    const result = await preview((template) => has(template, CKA.SIGN) && (failures.pop() ?? false));
    expect(result).toEqual({ trials: 4, blocks: NO_BLOCKS, untried: [false, false, false] });
  });

  it('takes a lost device for no answer', async () => {
    await expect(preview((template) => has(template, CKA.SIGN) && CKR.DEVICE_REMOVED)).rejects.toMatchObject({
      code: 'device-lost',
    });
  });

  it('says that a kind was not tried if the device allows no session objects, or has probe: false', async () => {
    const untried = { blocks: NO_BLOCKS, untried: [true, true, true] };
    expect(await preview(() => CKR.TEMPLATE_INCONSISTENT)).toMatchObject(untried);
    expect(await preview(() => false, { capabilities: { probe: false } })).toEqual({ ...untried, trials: 0 });
  });
});
