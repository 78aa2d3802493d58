/**
 * The format of playbook files as shapes. They are used to check playbooks and to generate the JSON Schema for editors.
 * Rules that a shape cannot express, such as names, the types of arguments and the order of steps, are checked by the
 * code that reads the value.
 */
import { ROW_COLUMNS } from '../device/built-in/built-ins.ts';
import { ANYTHING, type ObjectShape, optional, required, type Shape, withDefault } from '../primitives/schema/shape.ts';
import { IDENTIFIER_PATTERN, KEBAB_PATTERN } from './symbols.ts';

const ACTION_PATTERN = '^[a-z][a-z0-9_-]*\\.[a-z][a-z0-9-]*$';

/** A CEL expression without `${{ }}`. condition.ts compiles it. */
export const CONDITION: Shape = { kind: 'string', description: 'a CEL expression that is true or false' };
/** arguments.ts checks it against the input shape of the action. */
export const ARGUMENT: Shape = { ...ANYTHING, description: 'a literal, or text that contains ${{ }}' };
const ARGUMENTS: Shape = { kind: 'map', of: ARGUMENT, description: 'the arguments of the action' };
/** A path that may contain `${{ inputs.… }}`. */
export const FILE_PATTERN: Shape = {
  kind: 'string',
  description: 'a path; the file name may contain * and ?',
};
export const MANIFEST_PATH: Shape = {
  kind: 'string',
  description: `a list of the files, as CSV with a heading or as JSON lines. Its columns are ${ROW_COLUMNS.join(', ')}`,
};
/** declared-inputs.ts checks that the value has the type of the input. */
const INPUT_VALUE: Shape = { kind: 'union', of: [{ kind: 'string' }, { kind: 'number' }, { kind: 'boolean' }] };

const name: Shape = {
  kind: 'string',
  pattern: KEBAB_PATTERN,
  description: 'words in lower case, joined by hyphens',
};
/** actions.ts checks it, and can then suggest the right name. */
export const ACTION: Shape = {
  kind: 'string',
  pattern: ACTION_PATTERN,
  description: 'the device and its action, for example cluster.unwrap-key',
};

const retry: ObjectShape = {
  kind: 'object',
  description:
    'repeats a call that failed for a temporary reason; if its outcome is unknown, keyferry first asks the device what happened',
  fields: {
    attempts: optional({
      kind: 'integer',
      minimum: 1,
      maximum: 100,
      description: 'the number of attempts in total; by default 6, or 12 for a service with request quotas',
    }),
    backoff: withDefault({ kind: 'enum', values: ['exponential', 'fixed'] }, 'exponential'),
    delay: withDefault({ kind: 'duration', description: 'the delay before the second attempt' }, '1s'),
  },
};

const rollback: ObjectShape = {
  kind: 'object',
  description: 'names the action with which keyferry undoes this step; a plan refuses any other',
  fields: { do: required(ACTION), with: optional(ARGUMENTS) },
};

export const STEP: ObjectShape = {
  kind: 'object',
  fields: {
    id: optional({ kind: 'string', description: 'the name that later steps use for the outputs of this step' }),
    name: optional({
      kind: 'string',
      pattern: '^[^\\x00-\\x1f]{1,120}$',
      description: 'one short line that says in plans what the step is for',
    }),
    do: required(ACTION),
    with: optional(ARGUMENTS),
    when: optional(CONDITION),
    otherwise: optional({
      kind: 'enum',
      values: ['skip', 'fail'],
      description: 'if the action is a check, this says whether an item that fails the check is skipped or fails',
    }),
    retry: optional(retry),
    timeout: optional({ kind: 'duration', description: 'the longest time that one call may take' }),
    approval: optional({
      kind: 'object',
      description: 'the run waits here until enough approvers have signed',
      fields: {
        quorum: required({
          kind: 'integer',
          minimum: 1,
          maximum: 100,
          description: 'the number of approvers who must sign',
        }),
        'valid-for': optional({
          kind: 'duration',
          description: 'the time in which a request can be signed; 24h by default',
        }),
        statement: optional({
          kind: 'string',
          description: 'a sentence that every approver signs; it can contain inputs',
        }),
      },
    }),
    rollback: optional(rollback),
    exposes: optional({
      kind: 'enum',
      values: ['plaintext'],
      description: 'required if this step exposes key bytes in plaintext to this computer',
    }),
  },
};

/** The canary needs no id, because no step refers to it by an id. The steps in `each` use it as `key`. */
export const CANARY: ObjectShape = {
  kind: 'object',
  description: 'generates a throw-away key, which goes through all steps before the first real key',
  fields: { do: required(ACTION), with: optional(ARGUMENTS), timeout: optional({ kind: 'duration' }) },
};

const input: ObjectShape = {
  kind: 'object',
  fields: {
    type: required({ kind: 'enum', values: ['string', 'integer', 'number', 'boolean', 'secret', 'path'] }),
    enum: optional({ kind: 'list', of: INPUT_VALUE, description: 'the allowed values' }),
    minimum: optional({
      kind: 'number',
      description: 'the smallest number; for text, the smallest number of characters',
    }),
    default: optional(INPUT_VALUE),
    description: optional({ kind: 'string' }),
  },
};

const policy: ObjectShape = {
  kind: 'object',
  fields: {
    concurrency: withDefault(
      {
        kind: 'integer',
        minimum: 1,
        maximum: 4096,
        description: 'the number of items that are processed at the same time',
      },
      16,
    ),
    ramp: optional({
      kind: 'list',
      of: {
        kind: 'union',
        of: [
          { kind: 'integer', minimum: 1 },
          { kind: 'string', pattern: '^(100|[1-9][0-9]?)%$' },
        ],
      },
      description:
        'the sizes of the first batches, as numbers or as percentages of all items; each batch starts when the one before is finished',
    }),
    'stop-when': optional(CONDITION),
    complete: optional({
      kind: 'boolean',
      description: 'true: if the run leaves out a key, the command names that key at the end, and exits with code 1',
    }),
    'not-empty': optional({
      kind: 'boolean',
      description:
        'true: keyferry refuses a plan that selects no key or file. A plan whose keys are all on the target already is accepted',
    }),
  },
};

export const GROUP: ObjectShape = {
  kind: 'object',
  description: 'steps that share a condition',
  fields: { when: required(CONDITION), steps: required({ kind: 'list', of: STEP }) },
};

/** steps.ts checks it as a GROUP if it has `steps`, and as a STEP otherwise. */
export const STEP_OR_GROUP: Shape = { kind: 'union', of: [STEP, GROUP] };

const steps: Shape = { kind: 'list', of: STEP_OR_GROUP };

export const PLAYBOOK: ObjectShape = {
  kind: 'object',
  fields: {
    keyferry: required({ kind: 'enum', values: [1], description: 'version of the playbook format' }),
    playbook: required(name),
    title: optional({ kind: 'string', description: 'a heading for plans and reports' }),
    devices: required({
      kind: 'map',
      keyPattern: KEBAB_PATTERN,
      of: { kind: 'string' },
      description:
        'the devices that the playbook needs, each with its adapter, or with the contract key-source, key-target, key-holder, key-store, key-generator or kek-holder',
    }),
    inputs: optional({
      kind: 'map',
      of: input,
      description: `the values that the user can set with -i. Their names match ${IDENTIFIER_PATTERN}`,
    }),
    keys: optional({
      kind: 'object',
      description: 'selects the keys. The steps under "each" run once for every selected key',
      fields: {
        from: required({ kind: 'string', description: 'the role of the device that has the keys' }),
        where: optional(CONDITION),
        objects: optional({
          kind: 'boolean',
          description:
            'true: the playbook selects no keys, but the certificates, public keys and data objects that do not move together with a key',
        }),
      },
    }),
    items: optional({
      kind: 'object',
      description: 'selects files by a pattern or a manifest. The steps under "each" run once for every selected file',
      fields: { files: optional(FILE_PATTERN), manifest: optional(MANIFEST_PATH) },
    }),
    prepare: optional({ ...steps, description: 'steps that run once, before everything else' }),
    canary: optional(CANARY),
    each: optional({ ...steps, description: 'steps that run for each item; if one item fails, the others continue' }),
    'after-each': optional({
      ...steps,
      description: 'steps that run for each item that was started, even if it failed',
    }),
    finally: optional({ ...steps, description: 'steps that run when the run ends, also after failures or a cancel' }),
    policy: optional(policy),
    verify: withDefault(
      {
        kind: 'enum',
        values: ['strong', 'weak'],
        description: 'weak: keys may move even if keyferry cannot prove that the copy is the same key',
      },
      'strong',
    ),
  },
};
