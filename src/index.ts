/**
 * keyferry as a library. docs/7-automate/library.md is its manual.
 *
 * @packageDocumentation
 */
export type { ErrorCode, ErrorScope } from './errors/codes.ts';
export type { Diagnostic } from './errors/diagnostic.ts';
export type { CallOutcome, ErrorDetails, ErrorRecord, NativeCode } from './errors/keyferry-error.ts';
export { KeyferryError } from './errors/keyferry-error.ts';
export { describeMigration, type MigrationDescription } from './library/describe-migration.ts';
export { openSession } from './library/open-session.ts';
export type * from './library/session.ts';
export type { MigrationEdit } from './playbook/migration-edit.ts';
export type * from './report/documents.ts';
