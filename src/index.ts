/**
 * keyferry as a library. docs/automate/library.md is its manual.
 *
 * @packageDocumentation
 */

export { describeMigration, type MigrationDescription } from './library/describe-migration.ts';
export { openSession } from './library/open-session.ts';
export type * from './library/session.ts';
export type * from './operations/report/documents.ts';
export type { MigrationEdit } from './playbook/migration-edit.ts';
export type { ErrorCode, ErrorScope } from './primitives/errors/codes.ts';
export type { Diagnostic } from './primitives/errors/diagnostic.ts';
export type { CallOutcome, ErrorDetails, ErrorRecord, NativeCode } from './primitives/errors/keyferry-error.ts';
export { KeyferryError } from './primitives/errors/keyferry-error.ts';
