/** The only error class for operators. Any other error is a bug in keyferry and is printed with its stack. */
import { brand } from './brand.ts';
import { ERROR_CODES, type ErrorCode, type ErrorScope } from './codes.ts';
import type { Diagnostic } from './diagnostic.ts';

/** Says whether the call has changed the device. */
export type CallOutcome = 'not-applied' | 'applied' | 'unknown';

/**
 * The device's own error code, for example `CKR_PIN_INCORRECT` (0xa0), the name of an AWS exception, or a YubiHSM error
 * byte.
 */
export interface NativeCode {
  readonly name: string;
  readonly value?: number;
}

export interface ErrorDetails {
  readonly outcome?: CallOutcome;
  readonly device?: string;
  readonly operation?: string;
  readonly native?: NativeCode;
  readonly hint?: string;
  readonly scope?: ErrorScope;
  readonly diagnostics?: readonly Diagnostic[];
  /** The call had reported success before this error occurred, so it must never be repeated. */
  readonly isAfterSuccess?: true | undefined;
  readonly cause?: unknown;
}

/** An error as plain data, for the journal and for other processes. Never contains a secret. */
export interface ErrorRecord {
  readonly code: ErrorCode;
  readonly message: string;
  readonly outcome: CallOutcome;
  readonly scope: ErrorScope;
  readonly device?: string;
  readonly operation?: string;
  readonly native?: NativeCode;
  readonly hint: string;
  readonly isAfterSuccess?: true | undefined;
}

/** Programs decide by `code`. The texts are for people, and may change. */
export class KeyferryError extends Error {
  readonly code: ErrorCode;
  readonly outcome: CallOutcome;
  /**
   * False if `outcome` is only the default. An adapter's error then says nothing about a call that changes a device.
   */
  readonly isOutcomeStated: boolean;
  readonly scope: ErrorScope;
  readonly device: string | undefined;
  readonly operation: string | undefined;
  readonly native: NativeCode | undefined;
  readonly hint: string;
  readonly diagnostics: readonly Diagnostic[];
  readonly isAfterSuccess: true | undefined;

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.name = 'KeyferryError';
    this.code = code;
    this.outcome = details.outcome ?? 'not-applied';
    this.isOutcomeStated = details.outcome !== undefined;
    this.scope = details.scope ?? ERROR_CODES[code].scope;
    this.device = details.device;
    this.operation = details.operation;
    this.native = details.native;
    this.hint = details.hint ?? ERROR_CODES[code].hint;
    this.diagnostics = details.diagnostics ?? [];
    this.isAfterSuccess = details.isAfterSuccess;
  }

  get exitCode(): number {
    return ERROR_CODES[this.code].exitCode;
  }

  toRecord(): ErrorRecord {
    return {
      code: this.code,
      message: this.message,
      outcome: this.outcome,
      scope: this.scope,
      device: this.device,
      operation: this.operation,
      native: this.native,
      hint: this.hint,
      ...(this.isAfterSuccess && { isAfterSuccess: true }),
    };
  }

  static fromRecord(record: ErrorRecord): KeyferryError {
    return new KeyferryError(record.code, record.message, record);
  }
}
brand(KeyferryError, 'KeyferryError');

/** For an action with several calls: an earlier call has had its effect, whatever this error says. */
export const afterChange = (error: unknown): unknown =>
  error instanceof KeyferryError
    ? new KeyferryError(error.code, error.message, { ...error.toRecord(), outcome: 'unknown', cause: error })
    : error;
