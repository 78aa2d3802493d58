import { describe, expect, it } from 'vitest';
import { CKA, CKF_MECHANISM, CKM, CKO, CKR } from '../../../src/adapters/pkcs11/module/constants.ts';
import { type Attribute, CryptokiError } from '../../../src/adapters/pkcs11/module/cryptoki.ts';
import { makePlan } from '../../../src/plan/make-plan.ts';
import { mechanismSentences, type Plan } from '../../../src/records/plans/model.ts';
import type { DirectCryptoki } from '../../../src/simulators/pkcs11/direct-cryptoki.ts';
import { changed, inputsOf, journalOf, resume } from '../../support/engine/engine-harness.ts';
import { slowRefusalOf } from '../../support/pkcs11/cryptoki-templates.ts';
import { type OddDevice, openOdd } from '../../support/pkcs11/odd-devices.ts';
import {
  devicesOf,
  type Ends,
  type Label,
  newEstate,
  planBetween,
  runBetween,
  shippedPlaybook,
  tokenObjects,
} from '../../support/pkcs11/odd-moves.ts';
import { listKeys, makeKey, makeRoute, refOf, wrapCall } from '../../support/pkcs11/pkcs11-devices.ts';

const TO_HSM = shippedPlaybook('to-hsm');
const NO_KEY_WRAP: OddDevice = { lacks: ['RSA_AES_KEY_WRAP', 'AES_KEY_WRAP', 'AES_KEY_WRAP_PAD', 'AES_KEY_WRAP_KWP'] };
const NO_OAEP: OddDevice = { lacks: ['RSA_PKCS_OAEP', 'RSA_AES_KEY_WRAP'] };

type Stub = (real: DirectCryptoki) => Partial<DirectCryptoki>;

const endsWith = async (labels: readonly Label[], source: OddDevice, target: OddDevice, stub?: Stub): Promise<Ends> => [
  await openOdd('source', source, { estate: await newEstate(labels) }),
  await openOdd('target', target, { stub }),
];

/** Maps each label to the mechanism of its key, or to the reason why it does not move. */
const decisions = ({ items }: Plan) =>
  Object.fromEntries(
    items.map(({ label, reason, source }) => [label, reason ?? (source.kind === 'key' && source.mechanism)]),
  );

describe('the trials of a plan', () => {
  it('block a refused kind with the device, the call and its code, and let the other kinds move', async () => {
    const ends = await endsWith(['aes', 'ec'], {}, { policies: ['no unwrapped EC key'] });
    const plan = await planBetween(ends, TO_HSM);
    expect(decisions(plan)).toEqual({
      aes: 'rsa-oaep-sha256',
      ec: expect.stringContaining('target does not unwrap ec P-256 keys with rsa-aes-kwp-sha256'),
    });
    const refusal = { kind: 'ec P-256', result: 'refused', device: 'target', call: 'C_UnwrapKey' };
    expect(plan.head.trials).toContainEqual(
      expect.objectContaining({ ...refusal, code: 'CKR_ATTRIBUTE_VALUE_INVALID' }),
    );
    expect(JSON.stringify([plan.head.document, plan.items])).not.toContain('CKR_');
    expect((await runBetween(ends, TO_HSM, plan)).result.state).toBe('done');
    expect(tokenObjects(ends[1])).toEqual(tokenObjects(ends[0]).filter((object) => object.startsWith('aes/')));
  });

  it('name the wrapping key of the run when they say that a refused key does not fit RSA-OAEP either', async () => {
    const ends = await endsWith(['rsa'], {}, {}, (real) => ({
      C_UnwrapKey(...args) {
        if (args[4].some(({ type, value }) => type === CKA.CLASS && value[0] === CKO.PRIVATE_KEY))
          throw new CryptokiError('C_UnwrapKey', CKR.TEMPLATE_INCONSISTENT);
        return real.C_UnwrapKey(...args);
      },
    }));
    const reason = decisions(await planBetween(ends, TO_HSM, { wrapping_bits: 2048 })).rsa;
    expect(reason).toContain('target does not unwrap rsa-2048 keys with rsa-aes-kwp-sha256');
    expect(reason).toContain('rsa-oaep-sha256 takes at most 190 under the RSA key of 2048 bits that the run creates');
    expect(reason).not.toContain('takes any length');
  });

  it('try only the mechanism that a playbook names', async () => {
    const playbook = shippedPlaybook('to-hsm', (text) => changed(text, /mechanism: auto/g, 'mechanism: rsa-oaep-sha1'));
    const plan = await planBetween(await endsWith(['aes'], {}, { policies: [] }), playbook);
    expect(plan.head.trials).toEqual([{ kind: 'aes-256', mechanism: 'rsa-oaep-sha1', result: 'works' }]);
  });

  it('repeat a call that fails for a passing reason', async () => {
    let failures = 0;
    const ends = await endsWith(['aes'], {}, {}, (real) => ({
      C_UnwrapKey(...args) {
        if (failures-- > 0) throw new CryptokiError('C_UnwrapKey', CKR.DEVICE_ERROR);
        return real.C_UnwrapKey(...args);
      },
    }));
    failures = 2;
    expect((await planBetween(ends, TO_HSM)).head.trials).toEqual([
      { kind: 'aes-256', mechanism: 'rsa-oaep-sha256', result: 'works' },
    ]);
    expect(failures).toBeLessThan(0);
  });

  it('refuse a mechanism under which other material arrives', async () => {
    const ends = await endsWith(['aes'], {}, { lacks: ['RSA_AES_KEY_WRAP'] }, (real) => ({
      C_UnwrapKey: async (session, _mechanism, _key, _wrapped, template) =>
        real.C_CreateObject(session, [...template, { type: CKA.VALUE, value: new Uint8Array(32) }]),
    }));
    expect(decisions(await planBetween(ends, TO_HSM)).aes).toContain('target gets other material for aes-256 keys');
  });

  it('say that a kind was not tried, and why', async () => {
    const plan = await planBetween(await endsWith(['aes'], {}, { policies: ['no session objects'] }), TO_HSM);
    expect(plan.head.summary.move).toBe(1);
    expect(mechanismSentences(plan.head).at(-1)).toMatch(
      /^The plan has not tested the transfer of aes-256 keys: target has no session objects/,
    );
  });

  it('offer an untried weak mechanism only if the target lists it for unwrapping', async () => {
    const target: OddDevice = { ...NO_OAEP, policies: ['no session objects'] };
    const listed = await planBetween(await endsWith(['aes'], {}, target), TO_HSM);
    expect(decisions(listed).aes).toContain('rsa-pkcs1 may work');
    const onlyForData: Stub = (real) => ({
      C_GetMechanismInfo(...args) {
        const info = real.C_GetMechanismInfo(...args);
        return { ...info, flags: info.flags & ~CKF_MECHANISM.UNWRAP };
      },
    });
    const unlisted = await planBetween(await endsWith(['aes'], {}, target, onlyForData), TO_HSM);
    expect(decisions(unlisted).aes).toContain('no other mechanism works');
  });

  it('try the target with a test key if the source cannot generate the kind', async () => {
    const source: OddDevice = { lacks: ['GENERIC_SECRET_KEY_GEN'] };
    const untried = await planBetween(await endsWith(['hmac'], source, {}), TO_HSM);
    expect(untried.head.trials).toMatchObject([{ result: 'not-tried', reason: 'source cannot generate such a key' }]);
    const refused = await planBetween(
      await endsWith(['hmac'], source, { policies: ['no unwrapped generic secret'] }),
      TO_HSM,
    );
    expect(decisions(refused).hmac).toContain('target does not unwrap generic-secret-256 keys');
  });

  it('find a mechanism that a target which wraps nothing cannot show by itself', async () => {
    const ends = await endsWith(['aes', 'rsa'], {}, { policies: ['no wrapping'] });
    const plan = await planBetween(ends, TO_HSM);
    expect(decisions(plan)).toEqual({ aes: 'rsa-oaep-sha256', rsa: 'rsa-aes-kwp-sha256' });
    await runBetween(ends, TO_HSM, plan);
    expect(tokenObjects(ends[1])).toEqual(tokenObjects(ends[0]));
  });

  it('block a kind that the target cannot compare, and name the way on', async () => {
    const plan = await planBetween(await endsWith(['hmac'], {}, { lacks: ['SHA256_HMAC'] }), TO_HSM);
    expect(decisions(plan).hmac).toMatch(/^target cannot use generic-secret-256 keys.*verify: weak/);
  });

  it.each<[Label, string, OddDevice, OddDevice]>([
    ['hmac', 'generic-secret-256', { lacks: ['SHA256_HMAC'] }, {}],
    ['ec', 'ec P-256', {}, { lacks: ['ECDSA', 'ECDSA_SHA256'] }],
  ])('say that the %s key has only arrived if nothing can compare it', async (label, kind, source, target) => {
    const playbook = shippedPlaybook('to-hsm', (text) => changed(text, '\npolicy:', '\nverify: weak\npolicy:'));
    const { head } = await planBetween(await endsWith(['aes', label], source, target), playbook);
    expect(head.trials?.filter(({ isUncompared }) => isUncompared)).toMatchObject([{ kind, result: 'works' }]);
    expect(mechanismSentences(head).slice(1)).toEqual([
      'Tried with throw-away keys: aes-256.',
      `Not compared for ${kind}: a throw-away key has arrived, but the devices have no way to compare it.`,
    ]);
  });

  it('are not needed to say that the target has no EC keys', async () => {
    const ends = await endsWith(['ec'], {}, { lacks: ['EC_KEY_PAIR_GEN', 'ECDSA_SHA256', 'ECDH1_DERIVE'] });
    const plan = await planBetween(ends, TO_HSM);
    expect([decisions(plan).ec, plan.head.trials]).toEqual(['target has no mechanism for EC keys', undefined]);
  });

  it('are made once for each kind, however many keys and plans there are', async () => {
    let unwraps = 0;
    const ends = await endsWith(['aes'], {}, {}, (real) => ({
      C_UnwrapKey(...args) {
        unwraps += 1;
        return real.C_UnwrapKey(...args);
      },
    }));
    const { device } = ends[0].bound;
    for (const label of ['a', 'b', 'c']) await makeKey(device, { label });
    const devices = new Map(ends.map(({ bound }) => [bound.role, bound]));
    const options = { playbook: TO_HSM, inputs: await inputsOf(TO_HSM), devices, approvers: {}, fingerprint: true };
    const trials = new Map();
    unwraps = 0;
    for (const version of ['first', 'second'])
      expect((await makePlan({ ...options, trials, version })).head).toMatchObject({
        summary: { move: 4 },
        trials: [{ result: 'works' }],
      });
    expect(unwraps).toBe(1);
  });

  it.each(['C_GenerateKeyPair', 'C_UnwrapKey'])(
    'leave the first fault of %s in a simulator to the run',
    async (call) => {
      const faults = { faults: [{ call, kind: 'gone', nth: 1 }] } as const;
      const ends = [
        await openOdd('source', {}, { estate: await newEstate(['aes', 'hmac']) }),
        await openOdd('target', {}, { faults }),
      ] as const;
      const plan = await planBetween(ends, TO_HSM);
      expect(plan.head.summary.move).toBe(2);
      expect((await runBetween(ends, TO_HSM, plan)).result).toMatchObject({
        state: 'paused',
        error: { code: 'device-lost' },
      });
    },
  );

  it('do not change which later calls a seeded fault of a simulator chooses', async () => {
    const faults = { seed: 2, faults: [{ call: 'C_UnwrapKey', kind: 'busy', probability: 0.3 }] } as const;
    const source = await openOdd('source', {}, { estate: await newEstate(['aes']) });
    const [tried, fresh] = [await openOdd('target', {}, { faults }), await openOdd('target', {}, { faults })];
    expect((await planBetween([source, tried], TO_HSM)).head.trials).toMatchObject([{ result: 'works' }]);
    const busyCalls = async ({ module }: Ends[number]): Promise<boolean[]> => {
      const session = module.C_OpenSession(0n);
      const unwrap = () => module.C_UnwrapKey(session, { type: CKM.AES_KEY_WRAP }, 0n, new Uint8Array(24), []);
      const codes = await Promise.all(Array.from({ length: 12 }, () => slowRefusalOf(unwrap())));
      return codes.map((code) => code === CKR.FUNCTION_FAILED);
    };
    const expected = await busyCalls(fresh);
    expect(expected).toContain(true);
    expect(await busyCalls(tried)).toEqual(expected);
  });

  it('create no token object at any call, and destroy their session objects', async () => {
    const calls: string[] = [];
    let ends: Ends | undefined;
    const watch: Stub = (real) =>
      Object.fromEntries(
        (['C_CreateObject', 'C_GenerateKey', 'C_GenerateKeyPair', 'C_UnwrapKey', 'C_SetAttributeValue'] as const).map(
          (name) => [
            name,
            async (...args: unknown[]) => {
              const result = await Reflect.apply(real[name], real, args);
              // A kill after this call would leave what the state files have now.
              if (ends !== undefined) expect(ends.map(tokenObjects), name).toEqual(before);
              calls.push(name);
              return result;
            },
          ],
        ),
      );
    const opened = [
      await openOdd('source', NO_KEY_WRAP, { estate: await newEstate(), stub: watch }),
      await openOdd('target', {}, { stub: watch }),
    ] as const;
    const objects = () =>
      Promise.all(opened.map(async ({ module }) => module.findObjects(await module.C_OpenSession(0n), [])));
    const [before, handles] = [opened.map(tokenObjects), await objects()];
    ends = opened;
    await planBetween(opened, TO_HSM);
    expect(calls).toEqual(expect.arrayContaining(['C_GenerateKeyPair', 'C_UnwrapKey']));
    expect((await objects()).map(({ length }) => length)).toEqual(handles.map(({ length }) => length));
  });
});

describe('a device that cannot be probed and refuses its first way', () => {
  const NO_KWP: OddDevice = { refuses: ['AES_KEY_WRAP_KWP'] };
  const BLIND: OddDevice = { ...NO_KWP, lacks: ['AES_KEY_GEN', 'RSA_AES_KEY_WRAP'] };

  it.each<[string, OddDevice, OddDevice, string]>([
    ['target', {}, BLIND, 'rsa-aes-kwp-sha256'],
    ['source', { ...NO_KWP, ...NO_OAEP, policies: ['no key that wraps and decrypts'] }, {}, 'rsa-pkcs1-aes-kwp'],
  ])('takes the next way as a %s, also in a process that has made no trial', async (_, source, target, mechanism) => {
    const planned = await endsWith(['ec'], source, target);
    const plan = await planBetween(planned, TO_HSM, { allow_weak: 'rsa-pkcs1' });
    expect(decisions(plan)).toEqual({ ec: mechanism });
    const ends = [
      await openOdd('source', source, { estate: planned[0].stateDir }),
      await openOdd('target', target),
    ] as const;
    expect((await runBetween(ends, TO_HSM, plan)).result.state).toBe('done');
    expect(tokenObjects(ends[1])).toEqual(tokenObjects(ends[0]));
  });

  it('gets no second call after a failure that may have created the key', async () => {
    const tails = new Set<number>();
    const ends = await endsWith(['ec'], {}, BLIND, (real) => ({
      C_UnwrapKey(...args) {
        const { type } = args[1];
        if (type === CKM.AES_KEY_WRAP_KWP || type === CKM.AES_KEY_WRAP_PAD) tails.add(type);
        if (type === CKM.AES_KEY_WRAP_KWP) throw new CryptokiError('C_UnwrapKey', CKR.GENERAL_ERROR);
        return real.C_UnwrapKey(...args);
      },
    }));
    const playbook = shippedPlaybook('to-hsm', (text) => changed(text, /: auto/g, ': rsa-aes-kwp-sha256'));
    expect((await planBetween(ends, playbook)).head.trials).toMatchObject([{ code: 'CKR_GENERAL_ERROR' }]);
    expect([...tails]).toEqual([CKM.AES_KEY_WRAP_KWP]);
  });
});

describe('a weak mechanism', () => {
  it.each([
    ['rsa', NO_KEY_WRAP, 'aes-cbc-pad', 'rsa-aes-cbc-pad-sha256', 'but target cannot unwrap with it'],
    ['short', NO_OAEP, 'rsa-pkcs1', 'rsa-pkcs1', 'is RSA-OAEP, but target cannot unwrap with it'],
    ['ec', NO_OAEP, 'rsa-pkcs1', 'rsa-pkcs1-aes-kwp', 'but target cannot unwrap with it'],
  ] as const)('moves the key %s only with consent', async (label, target, consent, mechanism, gap) => {
    const ends = await endsWith([label], {}, target);
    const other = consent === 'rsa-pkcs1' ? 'aes-cbc-pad' : 'rsa-pkcs1';
    const reason = decisions(await planBetween(ends, TO_HSM, { allow_weak: other }))[label];
    expect(reason).toContain(`${gap}; ${mechanism} works, but`);
    expect(reason).toMatch(new RegExp(`set the input allow_weak=${consent}$`));
    const plan = await planBetween(ends, TO_HSM, { allow_weak: consent });
    expect(plan.head.mechanisms).toEqual({ [mechanism]: 1 });
    expect(plan.items[0]?.notes).toContainEqual(
      expect.stringContaining(`moves under ${mechanism}, as allow_weak allows`),
    );
    expect((await runBetween(ends, TO_HSM, plan)).result.state).toBe('done');
    expect(tokenObjects(ends[1])).toEqual(tokenObjects(ends[0]));
  });

  it('needs consent also if the public key is on the target already', async () => {
    const ends = await endsWith(['rsa'], {}, NO_KEY_WRAP);
    const [{ device: source }, { device: target }] = [ends[0].bound, ends[1].bound];
    const [record] = await listKeys(source, { classes: ['private'] });
    const key = record && { ...refOf(record), record };
    const { pem } = (await source.perform({ action: 'export-public-key', args: { key } })).outputs;
    await target.perform({ action: 'import-public-half', args: { 'public-key': pem, like: key } });
    expect(decisions(await planBetween(ends, TO_HSM)).rsa).toMatch(/allow_weak=aes-cbc-pad$/);
  });

  it('is not taken if a better one works', async () => {
    const plan = await planBetween(await endsWith(['aes', 'rsa'], {}, {}), TO_HSM, {
      allow_weak: 'aes-cbc-pad,rsa-pkcs1',
    });
    expect(decisions(plan)).toEqual({ aes: 'rsa-oaep-sha256', rsa: 'rsa-aes-kwp-sha256' });
  });

  it.each([
    ['keeps its pair', /\nfinally:[\s\S]*\npolicy:/, '\npolicy:'],
    ['compares weakly', '\npolicy:', '\nverify: weak\npolicy:'],
    ['does not compare', / {2}- do: verify.same-key\n.*\n/, ''],
    [
      'writes the wrapped key to a file',
      '  - id: copy\n',
      `  - do: file.write\n    with: { path: "\${{ key.file_name }}", data: "\${{ steps.wrapped.data }}" }\n  - id: copy\n`,
    ],
  ])('is refused for a playbook that %s', async (_, from, to) => {
    const playbook = shippedPlaybook('to-hsm', (text) => changed(text, from, to));
    const plan = await planBetween(await endsWith(['aes'], {}, NO_OAEP), playbook, { allow_weak: 'rsa-pkcs1' });
    expect(decisions(plan).aes).toMatch(/use to-hsm with the input allow_weak=rsa-pkcs1$/);
  });

  it('can be named neither by a playbook nor by a call', async () => {
    expect(() =>
      shippedPlaybook('to-hsm', (text) => changed(text, /mechanism: auto/g, 'mechanism: rsa-pkcs1')),
    ).toThrow(/rsa-pkcs1/);
    const [{ bound: source }, { bound: target }] = await endsWith(['aes'], {}, {});
    const [key] = (await listKeys(source.device)).map(refOf);
    const call = key && wrapCall(key, await makeRoute(source.device, target.device), 'rsa-pkcs1');
    await expect(call && source.device.perform(call)).rejects.toMatchObject({ code: 'capability-missing' });
  });
});

describe('a canary that fails', () => {
  const labelsOn = (ends: Ends): string[] => [
    ...new Set(tokenObjects(ends[1]).map((object) => object.split('/')[0] ?? '')),
  ];

  it.each([
    ['RSA', 'rsa', ['aes', 'ec']],
    ['AES', 'aes', ['ec', 'rsa']],
  ] as const)('stops only the %s keys in a run that leaves out blocked keys', async (type, label, others) => {
    const ends = await endsWith(['aes', 'rsa', 'ec'], {}, { policies: [`no unwrapped ${type} key on the token`] });
    const plan = await planBetween(ends, TO_HSM);
    expect(plan.head.summary.move).toBe(3);
    const { fixture, result } = await runBetween(ends, TO_HSM, plan);
    expect(result).toMatchObject({ counts: { migrated: 2, failed: 1 }, exitCode: 1, leftovers: [] });
    expect(labelsOn(ends)).toEqual(others);
    const index = plan.items.findIndex((item) => item.label === label);
    const entries = (await journalOf(fixture, result.run)).entries.filter(
      ({ entry }) => 'item' in entry && entry.item === index,
    );
    expect(entries).toMatchObject([{ entry: { kind: 'item', state: 'failed', error: { code: 'canary-failed' } } }]);
  });

  it('still stops only its kind after a resume, and is not sent again', async () => {
    const policies = ['no unwrapped RSA key on the token'] as const;
    const isKey = (template: readonly Attribute[], label: string): boolean =>
      template.some(({ type, value }) => type === CKA.LABEL && Buffer.from(value).toString() === label);
    const [source, lost] = await endsWith(['aes', 'rsa', 'ec'], {}, { policies }, (real) => ({
      C_CreateObject(session, template) {
        if (isKey(template, 'ec')) throw new CryptokiError('C_CreateObject', CKR.DEVICE_REMOVED);
        return real.C_CreateObject(session, template);
      },
    }));
    const { fixture, result } = await runBetween([source, lost], TO_HSM, await planBetween([source, lost], TO_HSM));
    expect(result).toMatchObject({ state: 'paused', error: { code: 'device-lost' } });
    // This target would take RSA keys, so only the journal can keep them back.
    const ends = [source, await openOdd('target', {}, { estate: lost.stateDir })] as const;
    const resumed = await resume(fixture, result.run, { opened: devicesOf(ends) });
    expect(resumed).toMatchObject({ state: 'done', counts: { migrated: 2, failed: 1 }, exitCode: 1, leftovers: [] });
    expect(labelsOn(ends)).toEqual(['aes', 'ec']);
  });

  it.each([
    ['without --skip-blocked', ['aes', 'rsa'], false],
    ['if no other canary passes', ['rsa'], true],
  ] as const)('stops all keys %s', async (_, labels, skipsBlocked) => {
    const ends = await endsWith(labels, {}, { policies: ['no unwrapped RSA key on the token'] });
    const { result } = await runBetween(ends, TO_HSM, await planBetween(ends, TO_HSM), skipsBlocked);
    expect(result).toMatchObject({ state: 'failed', error: { code: 'canary-failed' } });
    expect(labelsOn(ends)).toEqual([]);
  });
});
