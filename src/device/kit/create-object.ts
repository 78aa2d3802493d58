/**
 * The steps of an action that creates an object:
 *
 * 1. `expect` says how the new object will be recognised: by an id that is free, or by counting the objects with its
 *    name. The journal stores this before the call.
 * 2. `perform` sends the command once, reads the new object back and compares it with what was asked.
 * 3. `reconcile` runs if the answer was lost. It looks for the expected object on the device and never repeats the
 *    command. An object that is there is read back and compared in the same way.
 *
 * Differences are returned as violations. The engine then lets the key fail and deletes the object with the calls in
 * `undo`. An action file only says which object it creates (`target`), with which command (`create`), and how the
 * object is read back (`compare`). How objects are found is the same for all actions of a device, so each adapter
 * declares one ObjectFinder.
 */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { ArgsOf, LastingArgsOf, ObjectShape } from '../../primitives/schema/shape.ts';
import type { ActionSpec } from '../action-spec.ts';
import type { ActionCall, ActionResult, Forecast, Reconciliation } from '../adapter.ts';
import { type Action, applied, type Source } from './action.ts';

/** The result of `search`: the created object, or the reason why there is none. */
export type SearchResult<Created> =
  { readonly state: 'created'; readonly object: Created } | Exclude<Reconciliation, { readonly state: 'done' }>;

/**
 * Target: the object that a call will create, as the action describes it. Its id is undefined if keyferry chooses it.
 * Answer: what the command returns.
 * Created: the new object on the device.
 */
export interface ObjectFinder<Connection, Target extends { readonly id: unknown }, Answer, Created> {
  forecast(connection: Connection, target: Target, source: Source): Promise<Forecast>;
  /**
   * Returns the target with an id. If the target has no id, takes the id from the journal, or else an id that is free.
   */
  identify(
    connection: Connection,
    target: Target,
    call: Pick<ActionCall, 'expectation'>,
  ): Promise<Identified<Target>> | Identified<Target>;
  /** Returns the object that the command has just created. */
  created(
    connection: Connection,
    target: Identified<Target>,
    answer: Answer,
    call: Pick<ActionCall, 'timeoutMs'>,
  ): Promise<Created> | Created;
  search(
    connection: Connection,
    call: Pick<ActionCall, 'expectation' | 'wasAnswered' | 'timeoutMs'>,
    target: Target,
    source: Source,
  ): Promise<SearchResult<Created>>;
  /**
   * Translates errors of `work`. `checking` means that the object was created and is being read back. An error then has
   * the outcome `unknown`.
   */
  guard<T>(connection: Connection, effect: 'reading' | 'checking', what: string, work: () => Promise<T>): Promise<T>;
}

export type Identified<Target extends { readonly id: unknown }> = Target & {
  readonly id: Exclude<Target['id'], undefined>;
};

/** The functions that each action provides. All other steps are the same for every action. */
export interface Creation<
  Connection,
  Input extends ObjectShape,
  Target extends { readonly id: unknown },
  Answer,
  Created,
> extends Pick<Action<Connection, Input>, 'preview' | 'previewAll' | 'differences'> {
  readonly spec: Omit<ActionSpec<Input>, 'effect'>;
  target(connection: Connection, args: LastingArgsOf<Input>): Promise<Target> | Target;
  /** Only for keys that keyferry holds in plaintext: the fingerprint that the new key must have. */
  source?(connection: Connection, call: ActionCall<LastingArgsOf<Input>>): Source;
  /** Rejects, before anything else happens, if the device would refuse the command. */
  check?(connection: Connection, args: LastingArgsOf<Input>): Promise<void>;
  create(connection: Connection, call: ActionCall<ArgsOf<Input>>, target: Identified<Target>): Promise<Answer>;
  /** Reads the new object and returns the outputs of the action, with all differences from the request. */
  compare(
    connection: Connection,
    call: ActionCall<LastingArgsOf<Input>>,
    object: Created,
    source: Source,
  ): Promise<ActionResult> | ActionResult;
}

/** For actions whose only output is the key that they create. */
export const CREATES_KEY = {
  outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The new key' } },
  undo: [{ action: 'delete-key', argument: 'key', output: 'key' }],
} as const;

/**
 * Every device declares unwrap-key and import-key in the same way, so that a playbook can use them on any device. Only
 * `input` differs.
 */
export const UNWRAP_KEY = {
  name: 'unwrap-key',
  summary: 'Create a key from a wrapped key, inside the device',
  ...CREATES_KEY,
  establishes: 'copy',
  role: { kind: 'unwrap', wrapped: 'wrapped-key', unwrappingKey: 'unwrapping-key', like: 'like', key: 'key' },
} as const;

export const IMPORT_KEY = {
  name: 'import-key',
  summary: 'Create a key from a symmetric key in plaintext',
  exposes: 'plaintext',
  outputs: {
    ...CREATES_KEY.outputs,
    kcv: { type: 'string', lifetime: 'permanent', description: 'Key check value, six hex digits' },
    method: {
      type: 'string',
      lifetime: 'permanent',
      description: 'The method that compared the new key with its bytes',
    },
  },
  undo: CREATES_KEY.undo,
  establishes: 'copy',
  role: { kind: 'import', like: 'like', key: 'key', method: 'method' },
} as const;

/** Rethrows an error that has occurred after the device reported success, so that the engine never repeats the call. */
function afterSuccess(error: unknown): never {
  if (!(error instanceof KeyferryError)) throw error;
  throw new KeyferryError(error.code, error.message, {
    ...error.toRecord(),
    outcome: 'unknown',
    isAfterSuccess: true,
    cause: error,
  });
}

/** Returns the function with which an adapter declares the actions that create objects. */
export const creationsBy =
  <Connection, Target extends { readonly id: unknown }, Answer, Created>(
    finder: ObjectFinder<Connection, Target, Answer, Created>,
  ) =>
  <Input extends ObjectShape>(
    creation: Creation<Connection, Input, Target, Answer, Created>,
  ): Required<Pick<Action<Connection, Input>, 'expect' | 'reconcile'>> & Action<Connection, Input> => ({
    spec: { ...creation.spec, effect: 'create' },
    preview: creation.preview,
    previewAll: creation.previewAll,
    differences: creation.differences,
    expect: (connection, call, source) =>
      finder.guard(connection, 'reading', 'look for the object to be created', async () =>
        finder.forecast(
          connection,
          await creation.target(connection, call.args),
          creation.source?.(connection, call) ?? source,
        ),
      ),
    async perform(connection, call) {
      await creation.check?.(connection, call.args);
      const target = await finder.identify(connection, await creation.target(connection, call.args), call);
      const answer = await creation.create(connection, call, target);
      return await finder
        .guard(connection, 'checking', 'read the new object back', async () =>
          creation.compare(
            connection,
            call,
            await finder.created(connection, target, answer, call),
            creation.source?.(connection, call) ?? null,
          ),
        )
        .catch(afterSuccess);
    },
    reconcile: (connection, call, engineSource) =>
      finder.guard(connection, 'reading', 'look for the new object', async () => {
        const source = creation.source?.(connection, call) ?? engineSource;
        const result = await finder.search(connection, call, await creation.target(connection, call.args), source);
        return result.state === 'created'
          ? applied(await creation.compare(connection, call, result.object, source))
          : result;
      }),
  });
