/** Reads `migration.yaml`, which says what should become of the keys of one device. */

import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { WITHOUT_SWITCH_OFF } from '../device/properties/working-key.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { type ArgsOf, object, optional, path, required } from '../primitives/schema/shape.ts';
import { decodeText, readSource } from '../primitives/storage/text.ts';
import {
  DECISION_FIELDS,
  DECISION_KINDS,
  type DecisionField,
  JUSTIFICATION,
  KIND_NAMES,
  mistakesIn,
} from './answers/decision-kinds.ts';
import { whyNoStatement } from './answers/statement.ts';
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

const TEXT = { kind: 'string' } as const;
const FLAG = { kind: 'union', of: [{ kind: 'boolean' }, TEXT] } as const;

const TEXT_FIELDS = Object.fromEntries(
  [...KIND_NAMES.map((kind) => [kind, DECISION_KINDS[kind].description]), ...Object.entries(JUSTIFICATION)].map(
    ([field, description]) => [field, optional({ ...(field === 'extractable' ? FLAG : TEXT), description })],
  ),
) as Readonly<Record<DecisionField, ReturnType<typeof optional<{ kind: 'string' }>>>>;

const DECISION = object({
  keys: optional({
    kind: 'list',
    of: { kind: 'string' },
    description: 'selects keys by their labels, ids or PKCS#11 URIs',
  }),
  wave: optional({
    kind: 'union',
    of: [{ kind: 'string' }, { kind: 'integer' }],
    description: 'selects the keys of this wave of the list of keys',
  }),
  owner: optional({ kind: 'string', description: 'selects the keys of this owner in the list of keys' }),
  ...TEXT_FIELDS,
});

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
  decisions: optional({
    kind: 'list',
    of: DECISION,
    description:
      'answers about particular keys. Each entry fills columns of the list of keys for the keys that it selects',
  }),
  trust: optional({
    kind: 'list',
    of: object({
      keys: required({ kind: 'list', of: { kind: 'string' }, description: 'the labels or ids of the old keys' }),
      statement: required({ kind: 'string', description: 'confirmed if nobody needs their signatures any more' }),
    }),
    description: 'statements that nobody needs signatures of these replaced keys any more',
  }),
  [WITHOUT_SWITCH_OFF]: optional({
    kind: 'boolean',
    description:
      'false keeps retire away from old keys that cannot be disabled, even with the statement unused; true lets a public key that is not modifiable go on encrypting without that statement',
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
export type Migration = ArgsOf<typeof MIGRATION> &
  Readonly<Record<'file' | 'requests' | 'certificates', string>> & {
    /** The line on which each entry of these two lists begins. */
    readonly entryLines: Readonly<Record<'decisions' | 'trust', readonly number[]>>;
  };

export const missingMigration = (file: string): KeyferryError =>
  new KeyferryError('file-unreadable', `There is no ${file}.`, {
    hint: 'Go to the folder of the migration, name the file with --migration FILE, or write one with: keyferry init',
  });

/** Throws `file-unreadable`, or `playbook-invalid` with all problems. */
export function readMigration(file: string): Migration {
  if (!existsSync(file)) throw missingMigration(file);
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
  for (const entry of entriesOf(root, 'decisions')) checkDecision(entry, values?.keys !== undefined, problems);
  const linesOf = (name: string): readonly number[] => entriesOf(root, name).map(({ place }) => place.line);
  const entryLines = { decisions: linesOf('decisions'), trust: linesOf('trust') };
  if (values !== undefined && problems.count === 0)
    return {
      requests: inFolder('requests'),
      certificates: inFolder('certificates'),
      ...withTexts(values),
      file,
      entryLines,
    };
  const diagnostics = problems.list();
  throw new KeyferryError('playbook-invalid', summarise(`The migration ${file}`, diagnostics), { diagnostics });
}

/** An entry has the values of a row in a list of keys, which are texts. */
function withTexts(values: ArgsOf<typeof MIGRATION>): ArgsOf<typeof MIGRATION> {
  const decisions = values.decisions?.map((entry) =>
    entry.extractable === undefined ? entry : { ...entry, extractable: String(entry.extractable) },
  );
  return decisions === undefined ? values : { ...values, decisions };
}

/** A section is empty while all its lines are commented out. */
function withoutEmptySections(root: SourceNode | undefined): SourceNode | undefined {
  if (root?.kind !== 'map') return root;
  const isEmpty = ({ key, value }: MapEntry): boolean =>
    ['inputs', 'decisions', 'trust'].includes(key) && value.kind === 'scalar' && value.value === null;
  return { ...root, entries: root.entries.filter((entry) => !isEmpty(entry)) };
}

const TRUST_EXAMPLE = 'decisions: [{ keys: [LABEL], trust-statement: confirmed }]';

const NO_TRUST_INPUT = 'trust is no input of a migration, because a statement about trust must name its keys';

/** Throws `input-invalid` if a command of a migration has got one statement about trust for all keys. */
export function refuseTrustInput(inputs: Readonly<Record<string, string>>, file: string): void {
  if (inputs.trust === undefined) return;
  throw new KeyferryError('input-invalid', `${NO_TRUST_INPUT}; nothing was done.`, {
    hint: `Write this into ${file}: ${TRUST_EXAMPLE}`,
  });
}

function checkTrust(root: SourceNode | undefined, problems: Problems): void {
  const input = entryOf(fieldOf(root, 'inputs'), 'trust');
  if (input !== undefined) problems.add(input.keyPlace, NO_TRUST_INPUT, `write this outside inputs: ${TRUST_EXAMPLE}`);
  for (const entry of entriesOf(root, 'trust')) {
    const text = textOf(fieldOf(entry, 'statement'));
    const why = text === undefined ? null : whyNoStatement(text, 'trust');
    if (why === null) continue;
    problems.add(
      entry.place,
      `this is no statement, because ${why}`,
      'write "confirmed" when nobody needs the signatures',
    );
  }
}

function entriesOf(root: SourceNode | undefined, name: string): readonly SourceNode[] {
  const list = fieldOf(root, name);
  return list?.kind === 'list' ? list.items : [];
}

/** `extractable` may be a flag of YAML. */
const cellOf = (node: SourceNode | undefined): string | undefined =>
  node?.kind === 'scalar' && typeof node.value === 'boolean' ? String(node.value) : textOf(node);

/** An entry may lack its answers, because a pasted block has them commented out. */
function checkDecision(entry: SourceNode, hasList: boolean, problems: Problems): void {
  if (entry.kind !== 'map') return;
  const [keys, group] = [fieldOf(entry, 'keys'), fieldOf(entry, 'wave') ?? fieldOf(entry, 'owner')];
  if (group === undefined && (keys === undefined || (keys.kind === 'list' && keys.items.length === 0)))
    problems.add(entry.place, 'the entry selects no key', 'give it keys, a wave or an owner');
  else if (keys !== undefined && group !== undefined)
    problems.add(group.place, 'the entry selects by keys already', 'write an entry of its own for a wave or an owner');
  else if (group !== undefined && !hasList)
    problems.add(group.place, 'waves and owners need a list of keys', 'name that list under keys, or select by keys');
  else if (textOf(group)?.trim() === '') problems.add(entry.place, 'the name of the wave or owner is empty');
  const fields = Object.fromEntries(DECISION_FIELDS.map((field) => [field, cellOf(fieldOf(entry, field))]));
  for (const { field, problem, hint } of mistakesIn(fields))
    problems.add((fieldOf(entry, field) ?? entry).place, problem, hint);
}

/** Returns the inputs as they would be written on a command line. */
export const inputsOf = ({ inputs = {} }: Migration): Readonly<Record<string, string>> =>
  Object.fromEntries(Object.entries(inputs).map(([name, value]) => [name, String(value)]));
