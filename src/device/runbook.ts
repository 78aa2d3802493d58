/**
 * The port between runbooks and adapters. An adapter knows the vendor's tools: how a session with a tool begins and
 * ends, and which lines a person types to carry out an action. It writes plain text from a plan. No device is open, and
 * no secret is available. The adapter does not decide on the order or the layout of a runbook.
 */
import type { KeyAttributes, KeyClass, KeyType } from '../primitives/keys/key-record.ts';

/** A key in a runbook. It may not exist yet, so it may have no check value. */
export interface RunbookKey {
  readonly kind: 'runbook-key';
  /** Unique in the runbook, for example `"payments-1" (3fa9…)`. */
  readonly name: string;
  /** Role in the playbook. */
  readonly device: string;
  readonly class: KeyClass;
  readonly type: KeyType;
  /** 0 if it is not known. */
  readonly bits: number;
  /** null if the label is not text, so that nobody can type it. */
  readonly label: string | null;
  /** Hex. Empty if the key has no id, or if the id is not known. */
  readonly id: string;
  /** Six hex digits, or null if it is not known before the ceremony. */
  readonly kcv: string | null;
  /** null if they are not known. */
  readonly attributes: KeyAttributes | null;
}

export const isRunbookKey = (value: unknown): value is RunbookKey =>
  typeof value === 'object' && value !== null && (value as { kind?: unknown }).kind === 'runbook-key';

/** A file that one step writes and another reads. */
export interface RunbookFile {
  readonly kind: 'runbook-file';
  readonly path: string;
  /** `bare`: only the bytes, for any device. Any other name is a format that only the writing adapter can read. */
  readonly format: string;
  /** The wrapping mechanism of a wrapped key, or null for other files. */
  readonly mechanism: string | null;
}

export const isRunbookFile = (value: unknown): value is RunbookFile =>
  typeof value === 'object' && value !== null && (value as { kind?: unknown }).kind === 'runbook-file';

/**
 * A value that is known only during the ceremony. It stands in a command as `<name>`. `lookup` is a command of the same
 * tool that shows the value, or null if people have to fill it in.
 */
export interface RunbookBlank {
  readonly name: string;
  readonly lookup: string | null;
  /** Answers to what the tool asks after the lookup. */
  readonly answers?: readonly string[];
  /** True if each key needs a value of its own. The runbook then numbers the blanks that have this name. */
  readonly isPerKey?: true;
}

export type RunbookLine =
  /** An instruction in words: what the person must know, compare or do. */
  | {
      readonly kind: 'words';
      readonly text: string;
      /**
       * True for work on the computer that has the files, not at a device. The runbook puts such lines into a part of
       * their own.
       */
      readonly isOnHost?: true;
    }
  | {
      readonly kind: 'command';
      readonly tool: string;
      readonly text: string;
      readonly blanks: readonly RunbookBlank[];
      /** Answers to what the tool asks after the command, one per line. */
      readonly answers: readonly string[];
      /** The result that the person must see, or null if it is enough that the command succeeds. */
      readonly expect: string | null;
    };

export interface RunbookCall {
  readonly action: string;
  /** Role in the playbook. */
  readonly device: string;
  /**
   * The arguments by name. Keys are RunbookKeys, and artifacts are RunbookFiles. A value that is not known yet is
   * NotYet.
   */
  readonly args: Readonly<Record<string, unknown>>;
  /**
   * Unique in the runbook, with the characters `[A-Za-z0-9_-]`. Used in file names, and as the id of objects for which
   * the playbook sets none.
   */
  readonly stem: string;
  /** Like `stem`, but for people to read. */
  readonly title: string;
  /**
   * The steps that read the outputs of this call: the adapter of their device, and the names of the arguments that the
   * playbook gives them.
   */
  readonly readBy: readonly { readonly adapter: string; readonly given: readonly string[] }[];
}

export interface RunbookStep {
  readonly lines: readonly RunbookLine[];
  /** Outputs by name: a RunbookKey, a RunbookFile or a plain value. Outputs that are not known are missing. */
  readonly outputs: Readonly<Record<string, unknown>>;
}

export interface RunbookTool {
  /**
   * Name of the tool in `keyferry console`. Needed only if two kinds of session use the same tool. Absent: the key in
   * `tools`.
   */
  readonly name?: string;
  readonly opening: readonly RunbookLine[];
  readonly closing: readonly RunbookLine[];
}

export interface RunbookWriter {
  /** Tools by the name that lines use. Tools that are described only in words are not listed. */
  readonly tools: Readonly<Record<string, RunbookTool>>;
  write(call: RunbookCall): RunbookStep;
  /** Returns lines that show a person the check value of a key. `stem` is the same as in RunbookCall. */
  check(key: RunbookKey, stem: string): readonly RunbookLine[];
  /** Writers that use another tool of the vendor, by its name. They are used only if somebody asks for the tool. */
  readonly onRequest?: Readonly<Record<string, RunbookWriter>>;
}

export const words = (text: string): Extract<RunbookLine, { kind: 'words' }> => ({ kind: 'words', text });
