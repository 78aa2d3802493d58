/** docs/reference/limits.md from the constants that enforce each limit. */
import { MAX_MANIFEST_BYTES } from '../../src/adapters/files/manifest.ts';
import { SAME_FILE_ROWS } from '../../src/adapters/files/source-files.ts';
import { MORE_KEY_PASSWORDS } from '../../src/adapters/keystore/adapter.ts';
import { MAX_ROUNDS_IN_FILE } from '../../src/adapters/keystore/openssh.ts';
import { MAX_ITERATIONS, MAX_ITERATIONS_IN_FILE } from '../../src/adapters/keystore/password-schemes.ts';
import { MAX_BYTES as MAX_KEYSTORE_BYTES } from '../../src/adapters/keystore/read-keystore.ts';
import { MAX_BITS } from '../../src/adapters/keystore/rsa-numbers.ts';
import { MAX_GCM_BYTES } from '../../src/adapters/pkcs11/operations/data-ciphers.ts';
import { DEFAULT_TIMEOUT_MS } from '../../src/device/adapter.ts';
import { DEFAULT_SESSIONS } from '../../src/operations/devices/device-pool.ts';
import { MAX_KEYS } from '../../src/plan/runbook/write-runbook.ts';
import { MAX_CELL_CHARACTERS, MAX_BYTES as MAX_LIST_BYTES } from '../../src/plan/selection/read-key-list.ts';
import { MAX_PATTERN, MAX_SUBJECT } from '../../src/playbook/cel-rules.ts';
import { MAX_LENGTH } from '../../src/playbook/expression.ts';
import { MAX_DEPTH, MAX_TOKENS } from '../../src/playbook/yaml.ts';
import { HEAD_BYTES, MAX_KEY_BYTES } from '../../src/primitives/formats/encrypted-data/data-key-file.ts';
import { MAX_CONTENT_BYTES } from '../../src/primitives/keys/other-object.ts';
import { MAX_BYTES as MAX_TEXT_BYTES } from '../../src/primitives/storage/text.ts';
import { LIMITS as WORKBOOK_LIMITS } from '../../src/primitives/storage/workbook/archive.ts';
import { MAX_BACKOFF_MS, QUOTA_ATTEMPTS, TRANSIENT_ATTEMPTS } from '../../src/workflows/calls/retry.ts';
import { QUARANTINE_MS } from '../../src/workflows/calls/timeout.ts';
import type { GeneratedFile } from './error-docs.ts';
import { sentence } from './shape-table.ts';

const count = (value: number): string => value.toLocaleString('en');
const size = (bytes: number): string => (bytes >= 2 ** 20 ? `${bytes / 2 ** 20} MiB` : `${bytes / 2 ** 10} KiB`);
const minutes = (ms: number): string => `${ms / 60_000} min`;

const table = (rows: readonly (readonly [what: string, limit: string])[]): string =>
  ['| what | limit |', '|---|---|', ...rows.map(([what, limit]) => `| ${what} | ${limit} |`)].join('\n');

const JOB = table([
  ['A playbook or a devices file', size(MAX_TEXT_BYTES)],
  ['Tokens in any YAML file, about two for each value', count(MAX_TOKENS)],
  ['Levels of nesting in a YAML file', count(MAX_DEPTH)],
  ['Characters in an expression', count(MAX_LENGTH)],
  ['Characters in the pattern of `matches()`', count(MAX_PATTERN)],
  ['Characters in the text of `matches()`', count(MAX_SUBJECT)],
  ['A list of keys', size(MAX_LIST_BYTES)],
  ['Characters in a cell of that list', count(MAX_CELL_CHARACTERS)],
  ['A manifest', size(MAX_MANIFEST_BYTES)],
  ['Rows of a manifest that name the same file', count(SAME_FILE_ROWS)],
  ['Keys in a runbook', count(MAX_KEYS)],
]);

const WORKBOOKS = table(Object.entries(WORKBOOK_LIMITS).map(([what, limit]) => [sentence(what), count(limit)]));

const KEY_FILES = table([
  ['A key file', size(MAX_KEYSTORE_BYTES)],
  ['Iterations of one derivation from a password, such as PBKDF2', count(MAX_ITERATIONS)],
  ['Iterations in the whole file', count(MAX_ITERATIONS_IN_FILE)],
  ['Rounds of bcrypt in the whole file', count(MAX_ROUNDS_IN_FILE)],
  ['Different passwords of its keys', count(1 + MORE_KEY_PASSWORDS.length)],
  ['Bits of an RSA key in an OpenSSH file, or in a JWK without `p`, `q`, `dp`, `dq` or `qi`', count(MAX_BITS)],
]);

const DATA = table([
  ['A data object on a device', size(MAX_CONTENT_BYTES)],
  ['A wrapped data key', size(MAX_KEY_BYTES)],
  ['The beginning of a CMS message, in which all recipients must be', size(HEAD_BYTES)],
  ['A file under CBC', 'none'],
  ['A file under AES-GCM', `${size(MAX_GCM_BYTES)}, and [less on CloudHSM](../devices/cloudhsm.md#limits)`],
]);

const DEVICES = table([
  ['The time for a call, unless its step has a `timeout`', minutes(DEFAULT_TIMEOUT_MS)],
  ['The further wait for a call that has timed out, before keyferry looks at the device', minutes(QUARANTINE_MS)],
  ['Attempts while a device is busy, unless the step has `retry.attempts`', count(TRANSIENT_ATTEMPTS)],
  ['The same on a service with request quotas, such as AWS KMS', count(QUOTA_ATTEMPTS)],
  ['The pause between two attempts', minutes(MAX_BACKOFF_MS)],
  [
    'The default for the sessions on a device, and for the keys that a command such as `check` examines at once',
    count(DEFAULT_SESSIONS),
  ],
]);

export const generateLimitDocs = (): GeneratedFile => ({
  path: 'docs/reference/limits.md',
  text: `# Limits

<!-- Generated from the constants that scripts/docs/limit-docs.ts names by: npm run generate -->

This page lists the largest sizes that keyferry accepts, and how long it waits. The number of keys has no limit, but more keys need
[more memory](speed.md#how-much-memory-does-it-need).

## Files that describe the job
${JOB}

## Excel workbooks
If a workbook exceeds a limit, copy your list into a new workbook, or save it as CSV. Merged cells and empty cells within a row count too.

${WORKBOOKS}

## Key files
${KEY_FILES}

## Data
${DATA}

## Calls to a device
${DEVICES}

Each connection also has [a timeout of its own](settings.md). \`policy.concurrency\` in a playbook, or \`--concurrency\`, sets the number of keys at the same time,
and can raise the number of sessions. keyferry works on fewer keys if a token allows fewer sessions, or if you limit them with the setting \`sessions\`.

Replacing many key pairs can be slow, because keyferry searches the device once for each new pair, to check that its id is unique.
`,
});
