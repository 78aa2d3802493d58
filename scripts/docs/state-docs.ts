/** docs/reference/state-directory.md from the catalogue of the state directory. */
import {
  type Sharing,
  STATE_KINDS,
  type StateRecord,
  stateRecord,
} from '../../src/primitives/storage/state-records.ts';
import type { GeneratedFile } from './error-docs.ts';

const SHARING: Readonly<Record<Sharing, string>> = {
  journal: 'The database holds it.',
  merged: 'All computers get it.',
  'per-computer': 'All computers get the newest one of each computer.',
  local: 'It stays on its computer.',
};

const INTRODUCTION = `# The state directory

<!-- Generated from src/primitives/storage/state-records.ts by: npm run generate -->

This page lists every record in the state directory, which is the folder \`.keyferry\` unless you name another with \`--home\`. A \`*\` in a path stands for a name
that keyferry chooses. The column **with a database** applies to [computers that share a journal](../automate/several-machines.md).

[Keep the whole folder](../start/how-it-works.md#the-state-directory) until the old device is out of service. If it is lost, read
[what to do without it](../help/recovery.md#the-state-directory-is-lost-or-damaged).

| path | content | format | with a database | if the folder is copied | if the record is lost |
|---|---|---|---|---|---|`;

function rowOf({ path, holds, format, version, shared, ifCopied, ifLost }: StateRecord): string {
  const form = version === undefined ? format : `${format}, version ${version}`;
  return `| ${[`\`${path}\``, holds, form, SHARING[shared], ifCopied, ifLost].join(' | ')} |`;
}

export const generateStateDocs = (): GeneratedFile => ({
  path: 'docs/reference/state-directory.md',
  text: `${[INTRODUCTION, ...STATE_KINDS.map(stateRecord).map(rowOf)].join('\n')}\n`,
});
