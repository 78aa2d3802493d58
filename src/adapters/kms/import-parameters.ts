/**
 * The import parameters of AWS KMS (GetParametersForImport): a public wrapping key and an import token that belongs to
 * it. Both are valid for one KMS key and for 24 hours, and each request returns new ones. The token is never printed or
 * written to the journal, because anyone who has it and the wrapped key could repeat the import.
 */
import { inspect } from 'node:util';

export interface ImportParametersFields {
  /** KeyId of the KMS key that the material is imported into. */
  readonly keyId: string;
  /** One of the names in WRAP_MECHANISMS. */
  readonly mechanism: string;
  readonly wrappingKeySpec: 'RSA_2048' | 'RSA_3072' | 'RSA_4096';
  /** SHA-256 of the wrapping key's SPKI, lower-case hex. */
  readonly spkiSha256: string;
  readonly token: Uint8Array;
  /** Milliseconds since the epoch. KMS refuses the token after this time. */
  readonly validUntilMs: number;
}

export class ImportParameters implements Omit<ImportParametersFields, 'token'> {
  readonly kind = 'import-parameters';
  readonly keyId: string;
  readonly mechanism: string;
  readonly wrappingKeySpec: ImportParametersFields['wrappingKeySpec'];
  readonly spkiSha256: string;
  readonly validUntilMs: number;
  readonly #token: Uint8Array;

  constructor(fields: ImportParametersFields) {
    this.keyId = fields.keyId;
    this.mechanism = fields.mechanism;
    this.wrappingKeySpec = fields.wrappingKeySpec;
    this.spkiSha256 = fields.spkiSha256;
    this.validUntilMs = fields.validUntilMs;
    this.#token = fields.token;
  }

  /** Returns the token. Call it only for the import itself. */
  token(): Uint8Array {
    return this.#token;
  }

  toString(): string {
    return '[import parameters]';
  }

  toJSON(): string {
    return '[import parameters]';
  }

  [inspect.custom](): string {
    return '[import parameters]';
  }
}

export const isImportParameters = (value: unknown): value is ImportParameters => value instanceof ImportParameters;
