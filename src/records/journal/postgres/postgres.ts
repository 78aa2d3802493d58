/** The parts of the journal in PostgreSQL that the run store uses. */
export { completeCopy, fetchRuns } from './journal-copy.ts';
export { SharedRun } from './shared-run.ts';
