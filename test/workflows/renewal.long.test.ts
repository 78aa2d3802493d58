/** Tests values that can be used only once: import parameters and the wrapping key that belongs to them. */
import { describe, expect, it } from 'vitest';
import type { ActionResult, Reconciliation } from '../../src/device/adapter.ts';
import type { Playbook, Step } from '../../src/playbook/model.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { type KeyRef, labelHex, labelText } from '../../src/primitives/keys/key-record.ts';
import type { EarlierCall } from '../../src/workflows/step/earlier-calls.ts';
import { ValueChain } from '../../src/workflows/step/expiring-values.ts';
import { done, fakeFixture, keysNamed, lostReply, type Script, type Told } from '../support/engine/engine-fakes.ts';
import { ACTIONS, anAction, anOutput, aPlaybook, aStep, takes, theKey } from '../support/playbooks/plan-playbook.ts';

const key = { type: 'key', lifetime: 'permanent', description: 'a key' } as const;
const once = { type: 'artifact', lifetime: 'once', description: 'good once' } as const;
const bytes = { type: 'artifact', lifetime: 'run', description: 'bytes' } as const;

const SPECS = {
  create: anAction('create-key', 'create', {
    input: takes('like'),
    outputs: { key },
    undo: [{ action: 'schedule-deletion', argument: 'doomed', output: 'key' }],
  }),
  parameters: anAction('get-import-parameters', 'read', {
    input: takes('key'),
    outputs: { public_key: once, parameters: once },
  }),
  wrapper: anAction('import-public-key', 'create', {
    input: takes('public-key', 'like'),
    outputs: { key },
    undo: [{ action: 'delete-key', argument: 'key', output: 'key' }],
  }),
  wrap: anAction('wrap-key', 'read', {
    input: takes('key', 'wrapping-key'),
    outputs: { data: bytes },
    role: { kind: 'wrap', payload: 'key', wrappingKey: 'wrapping-key', wrapped: 'data' },
  }),
  import: anAction('import-key-material', 'change', {
    input: takes('key', 'wrapped-key', 'parameters', 'like'),
    outputs: { key },
    establishes: 'copy',
    role: { kind: 'unwrap', wrapped: 'wrapped-key', unwrappingKey: 'parameters', like: 'like', key: 'key' },
  }),
  confirm: anAction('check-usable', 'read', {
    input: takes('key'),
    outputs: {
      method: { type: 'string', lifetime: 'run', description: 'how' },
      strength: { type: 'string', lifetime: 'run', description: 'how far' },
    },
    role: { kind: 'prove', method: 'method', strength: 'strength' },
  }),
} as const;

function importPlaybook(rest: Partial<Playbook> = {}): Playbook {
  const each: Step[] = [
    aStep('target', SPECS.create, { id: 'made', with: { like: theKey } }),
    aStep('target', SPECS.parameters, { id: 'parameters', with: { key: anOutput('made', 'key') } }),
    aStep('source', SPECS.wrapper, {
      id: 'wrapper',
      with: { 'public-key': anOutput('parameters', 'public_key', 'artifact'), like: theKey },
    }),
    aStep('source', SPECS.wrap, {
      id: 'wrapped',
      with: { key: theKey, 'wrapping-key': anOutput('wrapper', 'key') },
    }),
    aStep('target', SPECS.import, {
      id: 'imported',
      with: {
        key: anOutput('made', 'key'),
        'wrapped-key': anOutput('wrapped', 'data', 'artifact'),
        parameters: anOutput('parameters', 'parameters', 'artifact'),
        like: theKey,
      },
    }),
    aStep('target', SPECS.confirm, { id: 'usable', with: { key: anOutput('imported', 'key') } }),
  ];
  const afterEach = [
    aStep('source', ACTIONS.delete, {
      id: 'forget',
      block: 'after-each',
      with: { key: anOutput('wrapper', 'key') },
    }),
  ];
  return aPlaybook({ prepare: [], each, afterEach, finally: [], ...rest });
}

interface ImportBureau {
  readonly script: Script;
  /** Names of keys on the target → whether their material was imported. */
  readonly made: Map<string, 'pending' | 'imported'>;
  /** Imported public keys on the source → which parameters they came with. */
  readonly wrappers: Map<string, number>;
  /** Parameters handed out so far. */
  readonly handedOut: () => number;
  /** The names of the keys whose material was imported, one for each import. */
  readonly imports: string[];
  /** When the next parameters expire, in milliseconds since the epoch. */
  validUntilMs: number;
}

const textOf = (value: unknown): string => labelText((value as KeyRef).locator.label) ?? '';

function refTo(device: string, name: string, id: string): KeyRef {
  const locator = {
    serial: device,
    class: 'public',
    type: 'rsa',
    id,
    label: labelHex(name),
    fingerprint: null,
  } as const;
  return { kind: 'key', device, locator };
}

function importBureau(): ImportBureau {
  let count = 0;
  const bureau = {
    made: new Map<string, 'pending' | 'imported'>(),
    wrappers: new Map<string, number>(),
    imports: [] as string[],
    validUntilMs: Number.MAX_SAFE_INTEGER,
  };
  const onTarget = (name: string): KeyRef => refTo('target', name, '01');
  const found = (isThere: boolean, outputs: ActionResult['outputs']): Reconciliation =>
    isThere ? { state: 'done', outputs, violations: [] } : { state: 'absent' };
  const script: Script = {
    'target create-key': async ({ call }) => {
      const name = textOf(call.args.like);
      if (bureau.made.has(name)) throw new Error(`${name} was made twice`);
      bureau.made.set(name, 'pending');
      return done({ key: onTarget(name) });
    },
    'target reconcile create-key': async ({ call }) => {
      const name = textOf(call.args.like);
      return found(bureau.made.has(name), { key: onTarget(name) });
    },
    'target schedule-deletion': async ({ call }) => {
      bureau.made.delete(textOf(call.args.doomed));
      return done({});
    },
    'target reconcile schedule-deletion': async ({ call }) => found(!bureau.made.has(textOf(call.args.doomed)), {}),
    'target get-import-parameters': async () => {
      count += 1;
      const { validUntilMs } = bureau;
      return done({ public_key: { kind: 'bytes', count }, parameters: { kind: 'bytes', count, validUntilMs } });
    },
    'source import-public-key': async ({ call }) => {
      const name = textOf(call.args.like);
      if (bureau.wrappers.has(name)) throw new Error(`a second wrapping key for ${name}`);
      bureau.wrappers.set(name, countOf(call.args['public-key']));
      return done({ key: refTo('source', name, '02') });
    },
    'source reconcile import-public-key': async ({ call }) => {
      const name = textOf(call.args.like);
      const isThere = bureau.wrappers.has(name);
      if (!isThere || bureau.wrappers.get(name) === countOf(call.args['public-key']))
        return found(isThere, { key: refTo('source', name, '02') });
      const violations = [{ code: 'wrapping-key-swapped', message: 'another public key' }] as const;
      return { state: 'done', outputs: { key: refTo('source', name, '02') }, violations };
    },
    'source wrap-key': async ({ call }) => {
      const under = bureau.wrappers.get(textOf(call.args['wrapping-key']));
      return done({ data: { kind: 'wrapped-key', bytes: new Uint8Array(1), under } });
    },
    'source delete-key': async ({ call }) => {
      if (!bureau.wrappers.delete(textOf(call.args.key))) throw new KeyferryError('key-not-found', 'it is gone');
      return done({});
    },
    'source reconcile delete-key': async ({ call }) => found(!bureau.wrappers.has(textOf(call.args.key)), {}),
    'target import-key-material': async ({ call }) => {
      const { key: made, parameters, 'wrapped-key': wrapped } = call.args;
      const name = textOf(made);
      if ((wrapped as { under: number }).under !== countOf(parameters))
        throw new KeyferryError('device-refused', 'wrapped under another public key');
      if (bureau.made.get(name) !== 'pending') throw new Error(`${name} was imported twice`);
      bureau.made.set(name, 'imported');
      bureau.imports.push(name);
      return done({ key: onTarget(name) });
    },
    'target reconcile import-key-material': async ({ call }) => {
      const name = textOf(call.args.key);
      return found(bureau.made.get(name) === 'imported', { key: onTarget(name) });
    },
    'target check-usable': async () => done({ method: 'functional', strength: 'none' }),
  };
  return Object.assign(bureau, { script, handedOut: () => count });
}

const countOf = (value: unknown): number => (value as { count: number }).count;

/** Every call that changes something on a device or asks it for something. */
const IMPORT_CALLS = [
  'target create-key',
  'target get-import-parameters',
  'source import-public-key',
  'source wrap-key',
  'target import-key-material',
  'target check-usable',
  'source delete-key',
] as const;

/** The device is lost in this call. `isDone`: whether it carries the call out before. */
const breaking = (
  script: Script,
  call: string,
  isDone: boolean,
  when: (told: Told) => boolean = () => true,
): Script => ({
  ...script,
  [call]: async (told: Told) => {
    if (!when(told)) return script[call]?.(told);
    if (isDone) await script[call]?.(told);
    throw new KeyferryError('device-lost', 'the device is gone', { outcome: 'unknown' });
  },
});

const playbook = importPlaybook({ policy: { concurrency: 1, ramp: [{ share: 1 }], stopWhen: null } });
const chain = new ValueChain([...playbook.each, ...playbook.afterEach]);

describe('the chain of values that can be used only once', () => {
  it('starts with the import parameters, includes everything wrapped with them, and ends at the import', () => {
    expect(playbook.each.map(({ id }) => id).filter((id) => chain.has(id))).toEqual([
      'parameters',
      'wrapper',
      'wrapped',
    ]);
    expect([...chain.dependenciesOf('imported')].sort()).toEqual(['parameters', 'wrapped', 'wrapper']);
    expect(chain.restarts()).toMatchObject({ wrapper: 'parameters', wrapped: 'parameters', imported: 'parameters' });
    expect(Object.keys(chain.restarts())).not.toContain('usable');
  });

  const applied: EarlierCall = { state: 'applied', outputs: {}, violation: null };
  const open = { state: 'open', call: {}, expectation: null } as unknown as EarlierCall;
  it.each([
    ['no call', [], []],
    ['the creation of the key', [['made', applied]], []],
    ['the import of the wrapping key', [['wrapper', applied]], []],
    [
      'a finished import',
      [
        ['wrapper', applied],
        ['imported', applied],
      ],
      ['parameters', 'wrapped'],
    ],
    [
      'an import without an answer',
      [
        ['wrapper', applied],
        ['imported', open],
      ],
      ['parameters', 'wrapped'],
    ],
  ] as const)('skips the steps that no later step needs after %s', (_, known, unneeded) => {
    expect([...chain.unneededSteps(new Map(known as readonly [string, EarlierCall][]))]).toEqual(unneeded);
  });
});

describe('a run that imports', () => {
  it('creates one KMS key for each key, imports it once, and leaves no wrapping key', async () => {
    const bureau = importBureau();
    const fixture = fakeFixture({ script: bureau.script });
    const result = await fixture.run(importPlaybook());
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 3 }, leftovers: [] });
    expect([...bureau.made.values()]).toEqual(['imported', 'imported', 'imported']);
    expect(bureau.wrappers.size).toBe(0);
    expect(bureau.handedOut()).toBe(3);
  });

  it('records that a proof by use compares nothing', async () => {
    const fixture = fakeFixture({ keys: keysNamed(1), script: importBureau().script });
    const { run } = await fixture.run(playbook);
    const ends = (await fixture.entries(run)).flatMap(({ entry }) =>
      entry.kind === 'item' ? [entry.verification] : [],
    );
    expect(ends).toEqual([{ method: 'functional', strength: 'none', result: 'not-compared' }]);
  });

  describe.each(IMPORT_CALLS)('whose device is lost in %s', (call) => {
    it.each([true, false])(
      'fetches new parameters only if the old ones were not used (call carried out: %s)',
      async (isDone) => {
        const bureau = importBureau();
        const fixture = fakeFixture({ keys: keysNamed(2), script: breaking(bureau.script, call, isDone) });
        const paused = await fixture.run(playbook);
        expect(paused).toMatchObject({ state: 'paused', exitCode: 7 });
        const before = bureau.handedOut();
        fixture.script = bureau.script;
        const resumed = await fixture.resume(paused.run, playbook);
        expect(resumed).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 2 }, leftovers: [] });
        expect(bureau.imports.sort()).toEqual(['key-1', 'key-2']);
        expect(bureau.wrappers.size).toBe(0);
        const isUsed = (call === 'target import-key-material' && isDone) || /usable|delete-key/.test(call);
        expect(bureau.handedOut() - before).toBe(isUsed ? 1 : 2);
      },
    );

    it('ends the same if the device is lost again in any call of the resumed run', async () => {
      for (const second of IMPORT_CALLS) {
        const bureau = importBureau();
        const fixture = fakeFixture({ keys: keysNamed(1), script: breaking(bureau.script, call, true) });
        let { run, state } = await fixture.run(playbook);
        fixture.script = breaking(bureau.script, second, true, ({ nth }) => nth === 1);
        ({ run, state } = await fixture.resume(run, playbook));
        fixture.script = bureau.script;
        if (state !== 'done') ({ state } = await fixture.resume(run, playbook));
        expect([second, state, bureau.imports, bureau.wrappers.size]).toEqual([second, 'done', ['key-1'], 0]);
      }
    });
  });

  it('reconciles a lost reply in the same process without new parameters', async () => {
    for (const call of ['source import-public-key', 'target import-key-material'] as const) {
      const bureau = importBureau();
      const usual = bureau.script[call];
      const lose = (told: Told) => lostReply({ ...told, usual: async () => (await usual?.(told)) as never });
      const fixture = fakeFixture({ keys: keysNamed(1), script: { ...bureau.script, [call]: lose } });
      expect(await fixture.run(playbook)).toMatchObject({ state: 'done', counts: { migrated: 1 }, leftovers: [] });
      expect(bureau.handedOut()).toBe(1);
    }
  });

  it('undoes the creation of a key that fails, with the action that "undo" names', async () => {
    const bureau = importBureau();
    const refusing = async () => {
      throw new KeyferryError('device-refused', 'no');
    };
    const fixture = fakeFixture({
      keys: keysNamed(1),
      script: { ...bureau.script, 'target import-key-material': refusing },
    });
    expect(await fixture.run(importPlaybook())).toMatchObject({ counts: { failed: 1 }, leftovers: [] });
    expect(bureau.made.size).toBe(0);
    expect(bureau.wrappers.size).toBe(0);
  });

  it('reconciles an undo that was cut off, with the action that "undo" names', async () => {
    const bureau = importBureau();
    const script = {
      ...bureau.script,
      'target import-key-material': async () => {
        throw new KeyferryError('device-refused', 'no');
      },
    };
    const fixture = fakeFixture({ keys: keysNamed(1), script: breaking(script, 'target schedule-deletion', true) });
    const paused = await fixture.run(playbook);
    expect(paused.state).toBe('paused');
    fixture.script = bureau.script;
    expect(await fixture.resume(paused.run, playbook)).toMatchObject({ state: 'done', counts: { migrated: 1 } });
    expect([...bureau.made.values()]).toEqual(['imported']);
  });
});

describe('expired import parameters', () => {
  it('are replaced before they are used, together with their wrapping key', async () => {
    const bureau = importBureau();
    bureau.validUntilMs = Date.now() + 60_000;
    const usual = bureau.script['target get-import-parameters'];
    const fixture = fakeFixture({
      keys: keysNamed(1),
      script: {
        ...bureau.script,
        'target get-import-parameters': async (told) => {
          if (told.nth > 1) bureau.validUntilMs = Date.now() + 86_400_000;
          return await usual?.(told);
        },
      },
    });
    expect(await fixture.run(playbook)).toMatchObject({ state: 'done', counts: { migrated: 1 }, leftovers: [] });
    expect(bureau.handedOut()).toBe(2);
    expect(fixture.called('source perform import-public-key')).toHaveLength(2);
    expect(bureau.wrappers.size).toBe(0);
  });

  it('are replaced at most three times if the device refuses them', async () => {
    const bureau = importBureau();
    const refusing = async () => {
      throw new KeyferryError('import-parameters-expired', 'the token is past its time');
    };
    const fixture = fakeFixture({
      keys: keysNamed(1),
      script: { ...bureau.script, 'target import-key-material': refusing },
    });
    const result = await fixture.run(importPlaybook());
    expect(result).toMatchObject({ counts: { failed: 1 }, leftovers: [] });
    expect(bureau.handedOut()).toBe(4);
    expect(bureau.wrappers.size).toBe(0);
  });
});
