import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { createCelEnvironment } from '../../../src/playbook/cel-environment.ts';
import { compileCondition } from '../../../src/playbook/condition.ts';
import type { Expression, Playbook, Step } from '../../../src/playbook/model.ts';
import { fromJson, Problems } from '../../../src/playbook/source-tree.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import { planned } from '../../support/playbooks/plan-making.ts';
import {
  ACTIONS,
  anAction,
  anExpression,
  anOutput,
  aPlaybook,
  aStep,
  literal,
  mainSteps,
  ofKey,
  PLACE,
  theKey,
} from '../../support/playbooks/plan-playbook.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const keys = [{ label: 'a' }];

function aCondition(source: string): Expression {
  const symbols = { inputs: new Map(), steps: new Map() };
  const view = { inputs: false, key: true, item: false as const, counts: false };
  const tools = { symbols, world: createCelEnvironment(symbols), problems: new Problems(), view };
  const condition = compileCondition(fromJson(source, 'where'), tools);
  if (condition === undefined || condition === null) throw new Error(`no condition: ${source}`);
  return condition;
}

describe('the plan as a whole', () => {
  test.each([
    [
      'prepare',
      'target',
      'generate-rsa-key-pair',
      'prepare step pair (target.generate-rsa-key-pair): no RSA-3072 here',
    ],
    ['finally', 'target', 'delete-key', 'finally step cleanup (target.delete-key): no RSA-3072 here'],
  ])('is blocked by a finding in the preview of %s', async (_block, device, action, expected) => {
    const { plan, items } = await planned({
      source: { keys },
      [device]: { findings: { [action]: () => [{ level: 'block', reason: 'no RSA-3072 here' }] } },
    });
    expect(plan.head.blocks).toEqual([expected]);
    expect(items[0]?.action).toBe('move');
  });

  test('is not blocked by a note of prepare, which becomes a warning', async () => {
    const { plan } = await planned({
      target: { findings: { 'generate-rsa-key-pair': () => [{ level: 'note', reason: 'slow' }] } },
    });
    expect(plan.head.blocks).toEqual([]);
    expect(plan.head.warnings).toContain('prepare step pair (target.generate-rsa-key-pair): slow');
  });

  test('is blocked if the canary cannot be created', async () => {
    const canary = aStep('source', ACTIONS.generate, { id: 'canary', block: 'canary' });
    const { plan } = await planned({
      playbook: aPlaybook({ canary }),
      source: { keys, findings: { 'generate-key': () => [{ level: 'block', reason: 'no AES' }] } },
    });
    expect(plan.head.blocks).toEqual(['canary step canary (source.generate-key): no AES']);
    expect(plan.head.canary?.do).toBe('source.generate-key');
  });

  test('is blocked by a canary on the wrong device or without keys', async () => {
    const canary = aStep('target', ACTIONS.generate, { id: 'canary', block: 'canary' });
    expect((await planned({ playbook: aPlaybook({ canary }) })).plan.head.blocks.join()).toContain(
      'generate it on source',
    );
    expect(
      (await planned({ playbook: aPlaybook({ canary, over: null, each: [] }) })).plan.head.blocks.join(),
    ).toContain('remove the canary');
  });

  test('is blocked once if the source cannot wrap with the mechanism', async () => {
    const { plan, items } = await planned({ source: { keys, capabilities: { wrap: ['aes-kw'] } } });
    expect(plan.head.blocks).toEqual([
      'source cannot wrap with rsa-oaep-sha1 (it supports: aes-kw); choose a mechanism that both devices have',
    ]);
    expect(items[0]?.action).toBe('move');
  });

  test('is blocked if the target cannot unwrap with the mechanism', async () => {
    const { plan } = await planned({ target: { capabilities: { unwrap: [] } } });
    expect(plan.head.blocks.join()).toContain('target cannot unwrap with rsa-oaep-sha1 (it supports: none)');
  });

  test('is not blocked if the mechanism depends on the key: only that key is blocked', async () => {
    const mechanism = {
      kind: 'expression' as const,
      expression: ofKey((key) => (key.label === 'a' ? 'rsa-oaep-sha1' : 'aes-kwp')),
    };
    const each = mainSteps().map((step) =>
      step.id === 'wrapped' ? { ...step, with: { ...step.with, mechanism } } : step,
    );
    const { plan, items } = await planned({
      playbook: aPlaybook({ each }),
      source: { keys: [{ label: 'a' }, { label: 'b' }] },
    });
    expect(plan.head.blocks).toEqual([]);
    expect(items.map((item) => item.action)).toEqual(['move', 'block']);
    expect(items[1]?.reason).toContain('source cannot wrap with aes-kwp');
    expect(items[1]?.reason).toContain('target cannot unwrap with aes-kwp');
  });

  test('is not blocked if only some keys take an impossible route: only those keys are', async () => {
    const when = ofKey((key) => key.label !== 'a');
    const label = { kind: 'expression' as const, expression: ofKey((key) => key.label) };
    const extractable = aStep('source', ACTIONS.check, { with: { label }, otherwise: 'skip' });
    const each = [extractable, ...mainSteps().map((step) => ({ ...step, when }))];
    const { plan, items } = await planned({
      playbook: aPlaybook({ each }),
      source: {
        keys: [{ label: 'a' }, { label: 'b' }, { label: 'c' }],
        findings: {
          'require-attribute': (args) => (args.label === 'c' ? [{ level: 'skip', reason: 'not extractable' }] : []),
        },
      },
      target: { capabilities: { unwrap: [] } },
    });
    expect(plan.head.blocks).toEqual([]);
    expect(items.map((item) => item.action)).toEqual(['skip', 'block', 'skip']);
    expect(items[1]?.reason).toContain('target cannot unwrap with rsa-oaep-sha1 (it supports: none)');
  });

  test('is blocked by an impossible unwrapping step, even without a wrapping step', async () => {
    const each = [
      aStep('target', ACTIONS.unwrap, {
        with: { 'wrapped-key': literal('x'), like: theKey, mechanism: literal('aes-kw') },
      }),
    ];
    const { plan } = await planned({ playbook: aPlaybook({ each }) });
    expect(plan.head.blocks.join()).toContain('target cannot unwrap with aes-kw');
  });

  test.each([
    ['delete-key', []],
    ['set-attribute', [expect.stringContaining('no rollback would run target.set-attribute')]],
  ])('follows the field rollback only if a rollback would run %s', async (action, blocks) => {
    const undo = [{ action: 'delete-key', argument: 'key', output: 'key' }];
    const each = mainSteps().map((step) =>
      step.id === 'arrived'
        ? { ...step, spec: { ...step.spec, undo }, rollback: { target: 'target', action, spec: step.spec, with: {} } }
        : step,
    );
    expect((await planned({ playbook: aPlaybook({ each }) })).plan.head.blocks).toEqual(blocks);
  });

  test('is blocked if there are too few approvers with different keys', async () => {
    const each = mainSteps().map((step) => ({ ...step, approval: step.id === 'arrived' ? { quorum: 2 } : null }));
    const playbook = aPlaybook({ each });
    const two = await planned({ playbook, approvers: { a: '11', b: '22' } });
    expect(two.plan.head.blocks).toEqual([]);
    const one = await planned({ playbook, approvers: { a: '11', b: '11' } });
    expect(one.plan.head.blocks.join()).toContain('waits for 2 approvals, but the devices file has only 1 approver ');
    const skipped = each.map((step) =>
      step.approval === null ? step : { ...step, when: anExpression([], () => false) },
    );
    expect((await planned({ playbook: aPlaybook({ each: skipped }) })).plan.head.blocks).toEqual([]);
  });

  test('is blocked if an argument cannot be computed', async () => {
    const bad = anExpression([], () => {
      throw new KeyferryError('argument-invalid', 'no such number');
    });
    const prepare = [
      aStep('target', ACTIONS.generate, {
        id: 'g',
        block: 'prepare',
        with: { bits: { kind: 'expression', expression: bad } },
      }),
    ];
    expect((await planned({ playbook: aPlaybook({ prepare }) })).plan.head.blocks.join()).toContain('no such number');
  });

  test('is not created if a device fails in a preview', async () => {
    const findings = {
      'generate-rsa-key-pair': () => {
        throw new KeyferryError('device-unreachable', 'no answer');
      },
    };
    await expect(planned({ target: { findings } })).rejects.toMatchObject({ code: 'device-unreachable' });
  });

  test('does not preview a prepare step whose condition is false', async () => {
    const prepare = [
      aStep('target', ACTIONS.generate, { id: 'g', block: 'prepare', when: anExpression([], () => false) }),
    ];
    const { target } = await planned({ playbook: aPlaybook({ prepare }) });
    expect(target.previewed.map((call) => call.action)).toEqual(['delete-key']);
  });
});

describe('files that steps name', () => {
  const reads = (path: string) =>
    aPlaybook({
      prepare: [aStep('file', ACTIONS.read, { id: 'in', block: 'prepare', with: { path: literal(path) } })],
    });
  const writes = (path: string) =>
    aPlaybook({
      prepare: [
        aStep('file', ACTIONS.write, {
          id: 'out',
          block: 'prepare',
          with: { path: literal(path), data: anOutput('pair', 'public_key') },
        }),
      ],
    });

  test('must exist if a step reads them', async () => {
    const folder = folderOfTest();
    writeFileSync(join(folder, 'in.pem'), 'x');
    expect((await planned({ playbook: reads(join(folder, 'in.pem')) })).plan.head.blocks).toEqual([]);
    expect((await planned({ playbook: reads(join(folder, 'no.pem')) })).plan.head.blocks.join()).toContain(
      'cannot be read as a file',
    );
    expect((await planned({ playbook: reads(folder) })).plan.head.blocks.join()).toContain('cannot be read as a file');
  });

  test('must hold a public key if the playbook reads one', async () => {
    const path = join(folderOfTest(), 'key.pem');
    const read = aStep('file', ACTIONS.read, {
      block: 'prepare',
      with: { path: literal(path), as: literal('public-key') },
    });
    writeFileSync(path, 'x');
    const playbook = aPlaybook({ prepare: [read] });
    expect((await planned({ playbook })).plan.head.blocks.join()).toContain('key.pem is not a public key');
    const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(path, publicKey.export({ type: 'spki', format: 'pem' }));
    expect((await planned({ playbook })).plan.head.blocks).toEqual([]);
  });

  test('need an existing folder if a step writes them', async () => {
    const folder = folderOfTest();
    expect((await planned({ playbook: writes(join(folder, 'out')) })).plan.head.blocks).toEqual([]);
    expect((await planned({ playbook: writes(join(folder, 'no', 'out')) })).plan.head.blocks.join()).toContain(
      'keyferry cannot write to the folder',
    );
  });

  test('need not exist yet if the playbook writes them itself', async () => {
    const folder = folderOfTest();
    const path = literal(join(folder, 'made'));
    const playbook = aPlaybook({
      prepare: [
        aStep('file', { ...ACTIONS.write, leaves: 'path' }, { id: 'out', block: 'prepare', with: { path } }),
        aStep('file', ACTIONS.read, { id: 'in', block: 'prepare', with: { path } }),
      ],
    });
    expect((await planned({ playbook })).plan.head.blocks).toEqual([]);
  });
});

describe('the head of a plan', () => {
  test('warns of plaintext, steps that cannot be undone, and keys that leave hardware', async () => {
    const playbook = aPlaybook({
      exposesPlaintext: true,
      each: mainSteps().map((step) => ({ ...step, exposesPlaintext: step.id === 'wrapped' })),
      afterEach: [aStep('source', ACTIONS.delete, { id: 'gone', block: 'after-each', with: { key: theKey } })],
    });
    const { plan } = await planned({ playbook, source: { trust: 'hardware' }, target: { trust: 'software' } });
    expect(plan.head.exposesPlaintext).toBe(true);
    expect(plan.head.warnings).toContain(
      'step wrapped (source.wrap-key) exposes key bytes in plaintext to this computer',
    );
    expect(plan.head.warnings).toContain('step gone (source.delete-key) cannot be undone and runs for every key');
    expect(plan.head.warnings).toContain('the keys leave hardware: source is hardware and target is software');
    expect(plan.head.afterEach).toEqual([
      {
        id: 'gone',
        object: 'the source key itself',
        deletes: 'source',
        do: 'source.delete-key',
        summary: 'delete-key of the test',
        device: 'source',
        effect: 'destroy',
        establishes: null,
        pointOfNoReturn: true,
      },
    ]);
  });

  test('warns of plaintext only if a step exposes a selected key', async () => {
    const playbookFor = (label: string) =>
      aPlaybook({
        exposesPlaintext: true,
        each: mainSteps().map((step) => {
          if (step.id !== 'wrapped') return step;
          return { ...step, exposesPlaintext: true, when: ofKey((key) => key.label === label) };
        }),
      });
    const { plan } = await planned({ playbook: playbookFor('another'), source: { keys } });
    expect(plan.head.exposesPlaintext).toBe(false);
    expect(plan.head.warnings.join()).not.toContain('in plaintext');
    const [item] = plan.items;
    const shown = await planned({ playbook: playbookFor(item?.label ?? ''), source: { keys } });
    expect(shown.plan.head.exposesPlaintext).toBe(true);
    expect(shown.plan.head.warnings.join()).toContain('in plaintext');
  });

  test('leaves out steps before the keys if an input prevents them', async () => {
    const when = anExpression([{ kind: 'input', name: 'custodians' }], ({ inputs }) => inputs.custodians === true);
    const check = {
      ...aStep('source', ACTIONS.read, { id: 'people', block: 'prepare' }),
      exposesPlaintext: true,
      when,
    };
    const playbook = aPlaybook({ exposesPlaintext: true, prepare: [check] });
    const headFor = async (custodians: boolean) => (await planned({ playbook, inputs: { custodians } })).plan.head;
    expect(await headFor(false)).toMatchObject({ exposesPlaintext: false, prepare: [] });
    expect(await headFor(true)).toMatchObject({ exposesPlaintext: true, prepare: [{ id: 'people' }] });
  });

  test('warns if a device has fewer sessions than keys at once', async () => {
    const { plan } = await planned({ target: { capabilities: { sessions: 1 } } });
    expect(plan.head.warnings).toContain('concurrency is 4, but target has 1 session, so the other keys wait');
  });

  test('has no warnings if nothing needs attention', async () => {
    const { plan } = await planned({
      source: { keys, findings: { 'require-attribute': () => [{ level: 'skip', reason: 'no' }] } },
    });
    expect(plan.head.warnings).toEqual([]);
  });

  test('warns if the playbook selects no key', async () => {
    const over = { kind: 'keys' as const, from: 'source', where: ofKey(() => false), place: PLACE };
    const { plan } = await planned({ playbook: aPlaybook({ over }), source: { keys } });
    expect(plan.head.warnings).toEqual(['the playbook selects none of the keys on source (1)']);
  });

  test.each([
    ['p-', 'the playbook leaves out 3 of 4 keys on source; 1 key has a matching label, but its class is not secret'],
    [
      'x-',
      'the playbook selects none of the keys on source (4); 1 key has a matching label, but key.bits == 256 is false',
    ],
    ['none', 'the playbook selects none of the keys on source (4)'],
  ])('says how many keys are left out, and why (label %s)', async (prefix, expected) => {
    const where = `key.class == "secret" && (key.bits == 256 && key.label.startsWith("${prefix}"))`;
    const over = { kind: 'keys' as const, from: 'source', where: aCondition(where), place: PLACE };
    const source = {
      keys: [
        { label: 'p-1' },
        { label: 'p-2', class: 'private' as const },
        { label: 'q' },
        { label: 'x-1', bits: 128 },
      ],
    };
    const { plan } = await planned({ playbook: aPlaybook({ over }), source });
    expect(plan.head.warnings[0]).toBe(expected);
  });

  test('has no steps that serve keys if no key moves', async () => {
    const canary = aStep('source', ACTIONS.generate, { id: 'canary', block: 'canary' });
    const { plan } = await planned({ playbook: aPlaybook({ canary }), source: { keys: [] } });
    expect(plan.head).toMatchObject({ prepare: [], canary: null, finally: [] });
  });

  test('lists each step with its device', async () => {
    const { plan } = await planned({ source: { keys }, target: { name: 'lab' } });
    expect(plan.head.each.map((step) => [step.do, step.device])).toEqual([
      ['source.require-attribute', 'source'],
      ['source.wrap-key', 'source'],
      ['target.unwrap-key', 'lab'],
      ['verify.same-key', 'keyferry'],
    ]);
    expect(plan.head.finally[0]).toMatchObject({ id: 'cleanup', effect: 'destroy', pointOfNoReturn: true });
    expect(plan.head.devices.map((device) => [device.role, device.name])).toEqual([
      ['source', 'source'],
      ['target', 'lab'],
    ]);
  });
});

describe('an object that is destroyed for every key', () => {
  const forgetting = (key: Step['with'][string]) =>
    aPlaybook({
      each: [...mainSteps(), aStep('source', ACTIONS.import, { id: 'own', with: {} })],
      afterEach: [aStep('source', ACTIONS.delete, { id: 'gone', block: 'after-each', with: { key } })],
    });
  const warned = async (playbook: Playbook) =>
    (await planned({ playbook, source: { keys: [{ label: 'a' }] } })).plan.head.warnings.join();

  test('causes a warning if it is the source key, its copy or a shared key', async () => {
    expect(await warned(forgetting(theKey))).toContain('step gone (source.delete-key) cannot be undone');
    expect(await warned(forgetting(anOutput('arrived', 'key')))).toContain('cannot be undone');
    expect(await warned(forgetting(anOutput('wrapper', 'key')))).toContain('cannot be undone');
  });

  test('causes no warning if a step created it for this key only', async () => {
    expect(await warned(forgetting(anOutput('own', 'key')))).not.toContain('cannot be undone');
  });
});

describe('the estimate', () => {
  const many = Array.from({ length: 100 }, (_, at) => ({ label: `k${at}` }));

  test('follows the rate limit if there is one', async () => {
    const { plan } = await planned({
      source: { keys: many },
      target: { capabilities: { rates: { 'unwrap-key': 5, 'delete-key': 0.001 } } },
    });
    expect(plan.head.estimateSeconds).toBe(20);
    expect(plan.head.warnings.at(-1)).toBe(
      '100 keys: at least 20 s, limited by unwrap-key (target allows 5 calls per second)',
    );
  });

  test('is in tenths of a second if it is short', async () => {
    const { plan } = await planned({
      source: { keys: many },
      target: { capabilities: { rates: { 'unwrap-key': 250 } } },
    });
    expect(plan.head.warnings.at(-1)).toContain('100 keys: at least 0.4 s');
  });

  test('counts all calls to one quota, and leaves out steps that do not run', async () => {
    const quotas = { GetParametersForImport: 1 };
    const each = mainSteps().flatMap((step) =>
      step.action === 'unwrap-key'
        ? [
            { ...step, spec: { ...step.spec, deviceCalls: quotas } },
            aStep('target', anAction('control', 'change', { deviceCalls: { GetParametersForImport: 2 } }), {
              id: 'control',
            }),
            aStep('target', anAction('again', 'change', { deviceCalls: quotas }), {
              id: 'again',
              when: anExpression([{ kind: 'input', name: 'bits' }], () => false),
            }),
          ]
        : [step],
    );
    const { plan } = await planned({
      playbook: aPlaybook({ each }),
      source: { keys: many },
      target: { capabilities: { rates: { GetParametersForImport: 0.25, ImportKeyMaterial: 0 } } },
    });
    expect(plan.head.estimateSeconds).toBe(1200);
    expect(plan.head.warnings.at(-1)).toBe(
      '100 keys: at least 20 minutes, limited by GetParametersForImport (target allows one call in 4 s, and a key takes 3)',
    );
  });

  test('is a guess by device type if there is no rate limit', async () => {
    const seconds = async (trust: 'simulated' | 'software' | 'hardware') =>
      (await planned({ source: { keys: many }, target: { trust } })).plan.head;
    expect((await seconds('simulated')).estimateSeconds).toBe(0.1);
    expect((await seconds('software')).estimateSeconds).toBe(1);
    const hardware = await seconds('hardware');
    expect(hardware.estimateSeconds).toBe(1.3);
    expect(hardware.warnings.at(-1)).toContain('a guess of 20 keys per second in each of 4 sessions on target');
  });
});
