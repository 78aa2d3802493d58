/** docs/errors.md from the table of error codes: every code, grouped by the exit code it ends with. */
import { ERROR_CODES, type ErrorCodeSpec, type ErrorScope } from '../../src/errors/codes.ts';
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

<!-- Generated from src/errors/codes.ts by: npm run generate -->

This page says what each error of keyferry means and what to do about it. Codes do not change between versions, so scripts should use
the code and not the message. With \`--json\`, an error is one JSON object on stderr:

\`\`\`json
{"error":{"code":"token-not-found","message":"…","device":"classic","outcome":"not-applied","hint":"…"}}
\`\`\`

\`outcome\` says whether the device may have changed: \`not-applied\` (it has not), \`applied\` (it has), \`unknown\` (it may have).
Some errors also have \`operation\`, \`native\` (the error code of the device) and \`diagnostics\` (places in a file).

The column **concerns** says how much an error affects. *The call*: keyferry repeats the call by itself. *The key*: this key fails, and the
others continue. *The run*: nothing more is started. If some keys failed, a run ends with exit code 1, or with 5 if a comparison failed.
`;

export function generateErrorDocs(): GeneratedFile {
  const sections = [...EXIT_CODES]
    .map(([exitCode, meaning]) => section(exitCode, meaning))
    .filter((text) => text !== '');
  return { path: 'docs/errors.md', text: `${INTRODUCTION}\n${exitCodeTable()}\n${sections.join('\n')}` };
}

function exitCodeTable(): string {
  const rows = [...EXIT_CODES].map(([exitCode, meaning]) => `| ${exitCode} | ${meaning} |`);
  return `## Exit codes

| code | meaning |
|---|---|
${rows.join('\n')}

If several exit codes apply, the first one in this list is used: ${EXIT_CODE_PRECEDENCE.join(', ')}.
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
  return `## Exit code ${exitCode}: ${meaning}

| code | meaning | concerns | what to do |
|---|---|---|---|
${rows.join('\n')}
`;
}
