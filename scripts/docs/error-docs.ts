/** docs/reference/errors.md from the table of error codes: every code, grouped by the exit code it ends with. */
import { ERROR_CODES, type ErrorCodeSpec, type ErrorScope } from '../../src/primitives/errors/codes.ts';
import { EXIT_CODE_PRECEDENCE, EXIT_CODES } from './exit-codes.ts';
import { cell } from './shape-table.ts';

export interface GeneratedFile {
  /** Relative to the repository. */
  readonly path: string;
  readonly text: string;
}

const SCOPES: Readonly<Record<ErrorScope, string>> = {
  transient: 'the call',
  item: 'the key',
  run: 'the run',
};

const INTRODUCTION = `# Error codes

<!-- Generated from src/primitives/errors/codes.ts by: npm run generate -->

This page says what each error of keyferry means, and what to do about it. An error message ends with its code in brackets, such as \`[token-not-found]\`. Look
that code up below, or type \`keyferry help token-not-found\`.

A later version may reword a message, but it never changes a code. So a script should test the code. With \`--json\`, keyferry writes an error as one JSON object
to stderr:

\`\`\`json
{"error":{"code":"token-not-found","message":"…","device":"classic","outcome":"not-applied","hint":"…"}}
\`\`\`

The field \`outcome\` says whether the failed call has changed the device:

| outcome | meaning |
|---|---|
| \`not-applied\` | The device has not changed. |
| \`applied\` | The device has changed. |
| \`unknown\` | The device may have changed. |

Some errors have more fields. \`operation\` names the call that has failed, and \`native\` has the error code of the device itself. \`diagnostics\` lists the places
of the mistakes in a file.

In the tables below, the column **concerns** says how much of the work an error stops:

| concerns | effect of the error |
|---|---|
| the call | Only one call has failed, and keyferry repeats it by itself. |
| the key | One key fails, and keyferry continues with the other keys. |
| the run | keyferry starts no further work in this run or command. |

If some keys of a run have failed, the command exits with code 1. It exits with code 5 instead if a copy did not match its original key.
`;

export function generateErrorDocs(): GeneratedFile {
  const sections = [...EXIT_CODES]
    .map(([exitCode, meaning]) => section(exitCode, meaning))
    .filter((text) => text !== '');
  return { path: 'docs/reference/errors.md', text: `${INTRODUCTION}\n${exitCodeTable()}\n${sections.join('\n')}` };
}

function exitCodeTable(): string {
  const rows = [...EXIT_CODES].map(([exitCode, meaning]) => `| ${exitCode} | ${meaning} |`);
  return `## Exit codes

| code | meaning |
|---|---|
${rows.join('\n')}

If several exit codes apply, keyferry uses the one that comes first in this order: ${EXIT_CODE_PRECEDENCE.join(', ')}.
`;
}

/** A signal ends the process with 130 (src/process.ts), whatever the table says about `interrupted`. */
const exitCodeOf = (code: string, spec: ErrorCodeSpec): number => (code === 'interrupted' ? 130 : spec.exitCode);

function section(exitCode: number, meaning: string): string {
  const codes = Object.entries<ErrorCodeSpec>(ERROR_CODES).filter(
    ([code, spec]) => exitCodeOf(code, spec) === exitCode,
  );
  if (codes.length === 0) return '';
  const rows = codes.map(
    ([code, spec]) => `| \`${code}\` | ${cell(spec.meaning)} | ${SCOPES[spec.scope]} | ${cell(spec.hint)} |`,
  );
  return `## Exit code ${exitCode}

${meaning}

| code | meaning | concerns | what to do |
|---|---|---|---|
${rows.join('\n')}
`;
}
