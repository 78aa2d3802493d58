/**
 * An action of any device: its declaration (`spec`), and the functions that carry it out over a connection, such as a
 * logged-in PKCS#11 token.
 */
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { ArgsOf, LastingArgsOf, ObjectShape } from '../../primitives/schema/shape.ts';
import type { ActionSpec } from '../action-spec.ts';
import type {
  ActionCall,
  ActionResult,
  Expectation,
  Finding,
  Forecast,
  Reconciliation,
  SourceFingerprint,
} from '../adapter.ts';
import type { Difference } from '../properties/differences.ts';

export type Arguments = Readonly<Record<string, unknown>>;

/** The fingerprint of the key that will arrive, or null if it is not known. */
export type Source = SourceFingerprint | null;

/**
 * ActingDevice checks the arguments against `spec.input` before it calls one of these functions. TypeScript derives the
 * types of the arguments from `spec.input`, so an action never checks an argument again.
 */
export interface Action<Connection, Input extends ObjectShape = ObjectShape> {
  readonly spec: ActionSpec<Input>;
  perform(connection: Connection, call: ActionCall<ArgsOf<Input>>): Promise<ActionResult>;
  /**
   * Says what would happen to one call. Arguments that only the run will know are missing. `isLater` distinguishes them
   * from arguments that the playbook does not set.
   */
  preview?(
    connection: Connection,
    args: Partial<ArgsOf<Input>>,
    salt: Uint8Array | null,
  ): Promise<readonly Finding[]> | readonly Finding[];
  /** Replaces `preview` in actions that must see all calls of a plan together. */
  previewAll?(
    connection: Connection,
    calls: readonly Partial<ArgsOf<Input>>[],
    salt: Uint8Array | null,
  ): Promise<readonly (readonly Finding[])[]>;
  /** For actions that create copies: the attributes that will differ. The arguments are those of `preview`. */
  differences?(connection: Connection, args: Partial<ArgsOf<Input>>): Promise<readonly Difference[]>;
  /** Required for actions with the effect `create`. */
  expect?(connection: Connection, call: ActionCall<ArgsOf<Input>>, source: Source): Promise<Forecast>;
  /**
   * Required for every action whose effect is not `read`. After a crash, artifacts and secrets may be missing from the
   * arguments.
   */
  reconcile?(connection: Connection, call: ActionCall<LastingArgsOf<Input>>, source: Source): Promise<Reconciliation>;
}

/**
 * Returns the function with which an adapter declares its actions. It derives the types of the arguments from
 * `spec.input`.
 */
export const actionsOver =
  <Connection>() =>
  <Input extends ObjectShape>(action: Action<Connection, Input>): Action<Connection, Input> =>
    action;

export type ActionTable<Connection> = ReadonlyMap<string, Action<Connection>>;

export const tableOf = <Connection>(actions: readonly Action<Connection>[]): ActionTable<Connection> =>
  new Map(actions.map((action) => [action.spec.name, action]));

export const specsOf = (actions: ActionTable<never>): Readonly<Record<string, ActionSpec>> =>
  Object.fromEntries([...actions].map(([name, { spec }]) => [name, spec]));

/** The same action under another name, for playbooks that use the vendor's names. */
export const withName = <Connection, Input extends ObjectShape>(
  action: Action<Connection, Input>,
  name: string,
  summary: string,
): Action<Connection, Input> => ({ ...action, spec: { ...action.spec, name, summary } });

export const done = (outputs: ActionResult['outputs'], violations: ActionResult['violations'] = []): ActionResult => ({
  outputs,
  violations,
});

export const markerOf = (expectation: Expectation | undefined): string | undefined =>
  expectation?.kind === 'marker' ? expectation.id : undefined;

export const block = (reason: string): Finding => ({ level: 'block', reason });
export const note = (reason: string): Finding => ({ level: 'note', reason });
export const routineNote = (reason: string): Finding => ({ level: 'note', reason, isRoutine: true });
/** Returns a finding of level `block` for each reason that is not null. */
export const blocks = (...reasons: readonly (string | null)[]): readonly Finding[] =>
  reasons.flatMap((reason) => (reason === null ? [] : [block(reason)]));

/** In a preview, these errors concern one call only, so they block that call and not the plan. */
const BLOCKING: readonly ErrorCode[] = ['argument-invalid', 'file-unreadable', 'file-unsafe'];

export type BlockCause = Pick<Finding, 'cause' | 'values' | 'isRefusedKind'>;

/** A migration offers a successor for a key that is blocked in this way. */
export const REFUSED_KIND = { isRefusedKind: true } as const;
export const blockKind = (reason: string): Finding => ({ ...block(reason), ...REFUSED_KIND });

/** An invalid argument, for code that serves both a preview and a call. The preview passes the cause on. */
export class RefusedArgument extends KeyferryError {
  readonly #blockCause: BlockCause | undefined;

  constructor(message: string, blockCause?: BlockCause) {
    super('argument-invalid', message);
    this.#blockCause = blockCause;
  }

  /** Returns undefined for any other error. */
  static causeOf(error: KeyferryError): BlockCause | undefined {
    return #blockCause in error ? error.#blockCause : undefined;
  }
}

/** Runs a part of a preview. If an error concerns only this call, returns it as a finding that blocks the call. */
export async function blocksOnError<T>(work: () => Promise<T> | T): Promise<T | readonly Finding[]> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof KeyferryError && BLOCKING.includes(error.code))
      return [{ ...block(error.message), ...RefusedArgument.causeOf(error) }];
    throw error;
  }
}

export const ABSENT = { state: 'absent' } as const;
export const ambiguous = (reason: string) => ({ state: 'ambiguous', reason }) as const;
/** For `reconcile`: the call whose answer was lost had its effect. */
export const applied = (result: ActionResult): Reconciliation => ({ state: 'done', ...result });
