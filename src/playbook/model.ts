/** The data of a checked playbook. It is plain data except for the compiled expressions and the adapter for files. */
import type { ActionSpec } from '../device/action-spec.ts';
import type { FilesAdapter } from '../device/built-in/files-adapter.ts';
import type { SourcePlace } from '../primitives/errors/problems.ts';
import type { ValueType } from '../primitives/schema/shape.ts';

export interface Playbook {
  readonly name: string;
  readonly title: string;
  /** Maps roles to adapter names. */
  readonly devices: Readonly<Record<string, string>>;
  readonly inputs: Readonly<Record<string, InputSpec>>;
  readonly over: Over | null;
  readonly prepare: readonly Step[];
  readonly canary: Step | null;
  readonly each: readonly Step[];
  readonly afterEach: readonly Step[];
  readonly finally: readonly Step[];
  /** The ids of the steps that were taken out, because their actions are optional on the devices of the run. */
  readonly optionalSteps?: readonly string[];
  readonly policy: Policy;
  /** `weak`: keys without a fingerprint method may move too. The report shows them. */
  readonly verify: 'strong' | 'weak';
  readonly exposesPlaintext: boolean;
  /** The parsed document as JSON values. The plan's digest covers it. */
  readonly document: Json;
  /** Absent for the copy of a playbook in a plan. */
  readonly file?: PlaybookFile;
  /** The adapter for files. It may be absent if the playbook has neither `items` nor an action on files. */
  readonly files?: FilesAdapter | undefined;
}

export interface PlaybookFile {
  /** Absolute path. */
  readonly path: string;
  /** True if the file comes with keyferry. */
  readonly isShipped: boolean;
  /** Files in the operator's folder that have the name of this shipped playbook, and other content. */
  readonly unused: readonly string[];
}

export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };

/** The keys or files for which the steps of `each` are repeated. */
export type Over =
  | {
      readonly kind: 'keys';
      readonly from: string;
      readonly where: Expression | null;
      readonly isObjects?: true;
      readonly place: SourcePlace;
    }
  | {
      readonly kind: 'files';
      readonly adapter: FilesAdapter;
      /** A path. For files of a pattern, its last part may have wildcards. */
      readonly files: Template;
      /** True if `files` names a manifest that lists the files. */
      readonly isManifest: boolean;
      readonly place: SourcePlace;
    };

export interface InputSpec {
  readonly type: 'string' | 'integer' | 'number' | 'boolean' | 'secret' | 'path';
  readonly enum?: readonly (string | number)[];
  /** The smallest number, or the smallest number of characters. */
  readonly minimum?: number;
  readonly default?: string | number | boolean;
  readonly description?: string;
}

export type Block = 'prepare' | 'canary' | 'each' | 'after-each' | 'finally';

export interface Step {
  /** The id from the playbook, or the block and the number of the step, such as `each_1`. Unique in the playbook. */
  readonly id: string;
  /** The author's words for the step. Absent: plans show the summary of the action. */
  readonly name?: string;
  readonly block: Block;
  /** The role of a device, or one of the built-in namespaces `verify` and `file`. */
  readonly target: string;
  readonly action: string;
  readonly spec: ActionSpec;
  readonly with: Readonly<Record<string, Template>>;
  readonly when: Expression | null;
  /** For check steps: what happens to an item that fails the check. Default: `fail`. */
  readonly otherwise: 'skip' | 'fail';
  readonly retry: Retry;
  /** Null: the engine's default. */
  readonly timeoutMs: number | null;
  readonly approval: Approval | null;
  readonly rollback: RollbackCall | null;
  readonly exposesPlaintext: boolean;
  readonly place: SourcePlace;
}

export interface Approval {
  readonly quorum: number;
  /** The time in which a request can be signed. Default: one day. */
  readonly validForMs?: number;
  /** A sentence that every approver signs. Its expressions use only inputs. */
  readonly statement?: readonly (string | Expression)[];
}

export interface RollbackCall {
  readonly target: string;
  readonly action: string;
  readonly spec: ActionSpec;
  readonly with: Readonly<Record<string, Template>>;
}

export interface Retry {
  /** Number of attempts including the first. Null: keyferry decides, depending on the device. */
  readonly attempts: number | null;
  readonly backoff: 'exponential' | 'fixed';
  /** Delay before the second attempt. */
  readonly delayMs: number;
}

export interface Policy {
  readonly concurrency: number;
  /**
   * The sizes of the first batches of keys, as a number or as a share of all items. The last size is used for all
   * further batches.
   */
  readonly ramp: readonly ({ readonly count: number } | { readonly share: number })[];
  readonly stopWhen: Expression | null;
}

/**
 * An argument as written in the playbook: a literal, one expression, which keeps its type, text that contains
 * expressions, or a map or list of these.
 */
export type Template =
  | { readonly kind: 'literal'; readonly value: Json }
  | { readonly kind: 'expression'; readonly expression: Expression }
  | { readonly kind: 'text'; readonly parts: readonly (string | Expression)[] }
  | { readonly kind: 'map'; readonly entries: Readonly<Record<string, Template>> }
  | { readonly kind: 'list'; readonly items: readonly Template[] };

export type Reference =
  | { readonly kind: 'input'; readonly name: string }
  | { readonly kind: 'step'; readonly step: string; readonly output: string }
  | { readonly kind: 'key' }
  | { readonly kind: 'item' }
  | { readonly kind: 'count' };

export interface Expression {
  readonly source: string;
  readonly type: ValueType;
  /** Everything that the expression refers to. */
  readonly references: readonly Reference[];
  readonly place: SourcePlace;
  /** Throws only KeyferryError `argument-invalid`, with the place of the expression. */
  evaluate(scope: Scope): unknown;
  /**
   * Returns the parts that the outermost `&&` joins, for example to say which of them is false. Empty if there is no
   * such `&&`.
   */
  operands?(): readonly Expression[];
}

/** The values that expressions can use. */
export interface Scope {
  readonly inputs: Readonly<Record<string, unknown>>;
  /** Maps step ids to their outputs by name. */
  readonly steps: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
  readonly key?: KeyScope;
  readonly item?: ItemScope;
  /** Only for `stop-when`. */
  readonly counts?: { readonly failed: number; readonly total: number; readonly finished: number };
}

/** A file. If it comes from a manifest, the other fields are the columns of its row. */
export interface ItemScope {
  readonly path: string;
  readonly name: string;
  readonly size: number;
  readonly [column: string]: string | number;
}

export interface KeyScope {
  /** The value of `${{ key }}`, a KeyRef. */
  readonly ref: unknown;
  /** The value of `mechanism: auto`. */
  readonly mechanism?: string | undefined;
  /** Returns one of the fields that KEY_FIELDS in symbols.ts lists. */
  field(name: string): string | number | boolean | undefined;
}
