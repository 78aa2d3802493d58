/** Reads `migration.yaml`, which says what should become of the keys of one device. */

import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { whyNoStatement } from '../primitives/keys/statement.ts';
import { WITHOUT_SWITCH_OFF } from '../primitives/keys/working-key.ts';
import { type ArgsOf, object, optional, path, required } from '../primitives/schema/shape.ts';
import { decodeText, readSource } from '../primitives/storage/text.ts';
import { checkShape } from './check-shape.ts';
import {
  entryOf,
  expandPath,
  fieldOf,
  type MapEntry,
  Problems,
  type SourceNode,
  summarise,
  textOf,
} from './source-tree.ts';
import { STAGES } from './stages.ts';
import { KEBAB_PATTERN } from './symbols.ts';
import { parseYaml } from './yaml.ts';

export const MIGRATION = object({
  keyferry: required({ kind: 'enum', values: [1], description: 'the version of the file format' }),
  migration: required({
    kind: 'string',
    pattern: KEBAB_PATTERN,
    description: 'the name of the migration. keyferry uses it to recognise the runs that belong to this migration',
  }),
  from: required({ kind: 'string', description: 'the name of the old device in the devices file' }),
  to: required({ kind: 'string', description: 'the name of the new device in the devices file' }),
  escrow: optional({
    kind: 'string',
    description: 'the name of a second HSM that keeps an exportable copy of each moved key',
  }),
  keys: optional(
    path('a list of the keys and other objects to migrate, with their new names and waves. Default: all objects'),
  ),
  sheet: optional({
    kind: 'string',
    description:
      'the sheet to read if the list of keys is a workbook. Default: the only visible sheet that contains a list',
  }),
  data: optional(path('a list (manifest) of the files that are encrypted under non-exportable keys')),
  deks: optional(
    path('a list (manifest) of the data encryption keys (DEKs) that are encrypted under keys of the old device'),
  ),
  leave: optional(
    path('a list of the objects that you leave on the old device, with the person and the reason for each decision'),
  ),
  requests: optional(
    path('the folder for the certificate signing requests (CSRs) of new key pairs. Default: requests'),
  ),
  certificates: optional(
    path(
      'the folder into which you put the certificates of new key pairs, in PEM or DER format. Default: certificates',
    ),
  ),
  trust: optional({
    kind: 'list',
    of: object({
      keys: required({ kind: 'list', of: { kind: 'string' }, description: 'the labels or ids of the old keys' }),
      statement: required({ kind: 'string', description: 'why nobody needs their signatures, and who says so' }),
    }),
    description: 'statements that nobody needs signatures of these replaced keys any more',
  }),
  [WITHOUT_SWITCH_OFF]: optional({
    kind: 'boolean',
    description:
      'true lets retire destroy old keys that cannot be switched off: those of a YubiHSM or of a device with switch-off: false, and PKCS#11 keys that are not modifiable',
  }),
  inputs: optional({
    kind: 'map',
    of: { kind: 'union', of: [{ kind: 'string' }, { kind: 'number' }, { kind: 'boolean' }] },
    description: 'inputs for the playbooks. Each playbook gets the inputs that it declares',
  }),
  approval: optional({
    ...object({
      quorum: required({
        kind: 'integer',
        minimum: 1,
        maximum: 100,
        description: 'the number of approvers who must sign',
      }),
    }),
    description: 'makes each run that changes a device wait for signatures, unless the run belongs to a signed plan',
  }),
  playbooks: optional({
    ...object(
      Object.fromEntries(
        Object.keys(STAGES).map((stage) => [stage, optional(path('your own playbook for this stage'))]),
      ),
    ),
    description: 'your own playbooks, which replace the playbooks that come with keyferry',
  }),
});

/** Paths are absolute. */
export type Migration = ArgsOf<typeof MIGRATION> & Readonly<Record<'file' | 'requests' | 'certificates', string>>;

/** Throws `file-unreadable`, or `playbook-invalid` with all problems. */
export function readMigration(file: string): Migration {
  if (!existsSync(file))
    throw new KeyferryError('file-unreadable', `There is no ${file}.`, {
      hint: 'Go to the folder of the migration, name the file with --migration FILE, or write one with: keyferry init',
    });
  const problems = new Problems();
  const text = decodeText(readSource(file), file, problems);
  const root = withoutEmptySections(text === undefined ? undefined : parseYaml(text, { file }, problems));
  const inFolder = (name: string): string => expandPath(name, dirname(resolve(file)));
  const values =
    root && (checkShape(root, MIGRATION, { problems, path: inFolder }) as ArgsOf<typeof MIGRATION> | undefined);
  if (root !== undefined && values?.from !== undefined && values.from === values.to)
    problems.add(root.place, 'from and to name the same device');
  if (root !== undefined && values?.escrow !== undefined && [values.from, values.to].includes(values.escrow))
    problems.add(root.place, 'escrow must name another device than from and to');
  if (root !== undefined && values?.sheet !== undefined && values.keys === undefined)
    problems.add(root.place, 'sheet needs a workbook under keys');
  if (root !== undefined && values?.deks !== undefined && values.deks === values.data)
    problems.add(root.place, 'data and deks name the same manifest; list whole files and data keys separately');
  checkTrust(root, problems);
  if (values !== undefined && problems.count === 0)
    return { requests: inFolder('requests'), certificates: inFolder('certificates'), ...values, file };
  const diagnostics = problems.list();
  throw new KeyferryError('playbook-invalid', summarise(`The migration ${file}`, diagnostics), { diagnostics });
}

/** A section is empty while all its lines are commented out. */
function withoutEmptySections(root: SourceNode | undefined): SourceNode | undefined {
  if (root?.kind !== 'map') return root;
  const isEmpty = ({ key, value }: MapEntry): boolean =>
    (key === 'inputs' || key === 'trust') && value.kind === 'scalar' && value.value === null;
  return { ...root, entries: root.entries.filter((entry) => !isEmpty(entry)) };
}

/** Returns the field `trust` for these keys. keyferry refuses its placeholders. */
export const trustField = (names: readonly string[] = ['LABEL']): string =>
  `trust: [{ keys: [${names.map((name) => JSON.stringify(name)).join(', ')}], statement: "REASON, says NAME" }]`;

const NO_TRUST_INPUT = 'trust is no input of a migration, because a statement about trust must name its keys';

/** Throws `input-invalid` if a command of a migration has got one statement about trust for all keys. */
export function refuseTrustInput(inputs: Readonly<Record<string, string>>, file: string): void {
  if (inputs.trust === undefined) return;
  throw new KeyferryError('input-invalid', `${NO_TRUST_INPUT}; nothing was done.`, {
    hint: `Write this into ${file}: ${trustField()}`,
  });
}

function checkTrust(root: SourceNode | undefined, problems: Problems): void {
  const input = entryOf(fieldOf(root, 'inputs'), 'trust');
  if (input !== undefined) problems.add(input.keyPlace, NO_TRUST_INPUT, `write this outside inputs: ${trustField()}`);
  const list = fieldOf(root, 'trust');
  for (const entry of list?.kind === 'list' ? list.items : []) {
    const text = textOf(fieldOf(entry, 'statement'));
    const why = text === undefined ? null : whyNoStatement(text, 'trust');
    if (why === null) continue;
    problems.add(entry.place, `this is no statement, because ${why}`, 'write what is true, and who says so');
  }
}

/** Returns the inputs as they would be written on a command line. */
export const inputsOf = ({ inputs = {} }: Migration): Readonly<Record<string, string>> =>
  Object.fromEntries(Object.entries(inputs).map(([name, value]) => [name, String(value)]));
