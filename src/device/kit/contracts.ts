/**
 * A contract lists the actions that a playbook needs from a device of any kind, so that N sources and M targets need
 * N + M adapters and no playbook for each pair. A playbook is checked against the contract, without a device. When its
 * roles are bound, each step takes the action of the real adapter.
 */

import { isCertificates } from '../../primitives/formats/certificates/certificates.ts';
import { isPublicKey } from '../../primitives/keys/public-key.ts';
import { isWrappedKey } from '../../primitives/keys/wrapped-key.ts';
import { type ObjectShape, object, optional, required, withDefault } from '../../primitives/schema/shape.ts';
import type { ActionSpec } from '../action-spec.ts';
import type { AdapterSpec, ContractName } from '../adapter.ts';
import { keepProtection } from '../properties/kept-protection.ts';
import { artifact, attributes, extractable, key, label, mechanism, optionalKey, permanent } from './arguments.ts';
import { CREATES_KEY, UNWRAP_KEY } from './create-object.ts';
import { EXPORT_PUBLIC_KEY } from './export-public-key.ts';
import { CHECK_REWRAP, FIND_KEY, REWRAP_KEY, SET_USAGE } from './kek-contract.ts';
import { allowLost } from './lost-restrictions.ts';
import { REQUIRE_ATTRIBUTE } from './require-attribute.ts';
import {
  GENERATE_SUCCESSOR,
  GENERATE_SUCCESSOR_PAIR,
  REQUEST_CERTIFICATE,
  STORE_CERTIFICATE,
  WRITE_PUBLIC_KEY,
} from './successor-contract.ts';

const SPKI_SHA256 = permanent('string', 'SHA-256 of the public key (SPKI), hex');
const wrapping = required({ kind: 'enum', values: ['wrapping'], description: 'The key only wraps or unwraps' });

export const DELETE_KEY = {
  name: 'delete-key',
  summary: 'Destroy a key on the device',
  effect: 'destroy',
  input: object({ key: key('The key to destroy') }),
  outputs: {},
  establishes: 'destroyed',
  pointOfNoReturn: true,
} as const;

export const GENERATE_KEY = {
  name: 'generate-key',
  summary: 'Generate a secret key on the device',
  effect: 'create',
  input: object({
    type: required({ kind: 'enum', values: ['aes', 'des3', 'generic-secret'], description: 'Key type' }),
    bits: required({ kind: 'integer', minimum: 8, maximum: 6400, description: 'Key length in bits' }),
    label,
    extractable,
  }),
  ...CREATES_KEY,
} as const;

export const IMPORT_PUBLIC_KEY = {
  name: 'import-public-key',
  summary: 'Create a wrapping key from a public key',
  effect: 'create',
  input: object({ 'public-key': artifact(isPublicKey, 'The public key (RSA)'), label, purpose: wrapping }),
  outputs: { key: permanent('key', 'The public key on this device'), spki_sha256: SPKI_SHA256 },
  undo: CREATES_KEY.undo,
} as const;

export const WRAP_KEY = {
  name: 'wrap-key',
  summary: 'Wrap a key under a wrapping key',
  effect: 'read',
  input: object({
    key: key('The key to wrap'),
    'wrapping-key': key('The key that encrypts it'),
    mechanism: required(mechanism),
  }),
  outputs: { data: { type: 'artifact', lifetime: 'run', description: 'The wrapped key' } },
  role: { kind: 'wrap', payload: 'key', wrappingKey: 'wrapping-key', wrapped: 'data' },
} as const;

export const WRAP_SECRET_KEY = {
  name: 'wrap-secret-key',
  summary:
    'Wrap a secret key with RSA-OAEP. A device that cannot do this lets it pass through this computer in plaintext',
  effect: 'read',
  input: object({
    ...WRAP_KEY.input.fields,
    'public-key': artifact(isPublicKey, 'The public key from which the wrapping key was created'),
  }),
  outputs: WRAP_KEY.outputs,
} as const;

export const EXPORT_CERTIFICATES = {
  name: 'export-certificates',
  summary: 'Read the certificates of a key',
  effect: 'read',
  input: object({ key: key('The key that the certificates belong to') }),
  outputs: {
    data: { type: 'artifact', lifetime: 'run', description: 'The certificates. The key may have none' },
    pem: { type: 'string', lifetime: 'run', description: 'The same certificates as PEM text' },
  },
} as const;

export const REPORT_CERTIFICATES = {
  name: 'report-certificates',
  summary: 'Name the objects that no private key takes along, because they do not move',
  effect: 'read',
  input: object({}),
  outputs: {},
} as const;

export const GENERATE_RSA_KEY_PAIR = {
  name: 'generate-rsa-key-pair',
  summary: 'Generate an RSA key pair on the device',
  effect: 'create',
  input: object({
    purpose: wrapping,
    label,
    'modulus-bits': withDefault(
      { kind: 'integer', minimum: 2048, maximum: 4096, description: 'Modulus in bits' },
      2048,
    ),
  }),
  outputs: {
    public_key: permanent('key', 'The public key'),
    private_key: permanent('key', 'The private key'),
    spki_sha256: SPKI_SHA256,
  },
  undo: [{ action: 'delete-key', argument: 'key', output: 'private_key' }],
} as const;

export const UNWRAP_INPUT = object({
  'wrapped-key': artifact(isWrappedKey, 'The wrapped key from wrap-key'),
  'unwrapping-key': key('The key that decrypts it'),
  like: key('The new key gets label, id, type and usage of this key'),
  mechanism: optional(mechanism),
  attributes,
  'allow-lost': allowLost,
});

export const IMPORT_PUBLIC_HALF = {
  name: 'import-public-half',
  summary: 'Create the public key of a pair, on devices that store it as an object of its own',
  effect: 'create',
  input: object({ 'public-key': artifact(isPublicKey, 'The public key'), like: key('The private key of the pair') }),
  outputs: {},
} as const;

export const IMPORT_CERTIFICATES = {
  name: 'import-certificates',
  summary: 'Create the certificates of a key. If the device stores none, the plan blocks keys that have some',
  effect: 'create',
  input: object({
    certificates: artifact(isCertificates, 'The certificates from export-certificates'),
    like: key('The key that they belong to'),
  }),
  outputs: {},
} as const;

export const REQUIRE_SUCCESSOR = {
  name: 'require-successor',
  summary: 'Check that the device has a copy or a successor of a key',
  effect: 'read',
  input: object({ like: key('The old key, which is on another device') }),
  outputs: { key: { type: 'key', lifetime: 'run', description: 'The copy or successor' } },
  role: { kind: 'check' },
  claimsCopy: true,
  followsNewName: true,
} as const;

/** Adds arguments that not every device of the contract has. */
const withOptions = (spec: ActionSpec, fields: ObjectShape['fields']): ActionSpec => ({
  ...spec,
  input: object({ ...spec.input.fields, ...fields }),
});

/**
 * These arguments only help the devices that have them, so the others go without. A device may lack any other argument
 * only while the playbook leaves it empty, false or at the default of the contract.
 */
export const HINTS: Readonly<Record<string, readonly string[]>> = {
  'import-public-key': ['like'],
  'wrap-key': ['strict'],
  'unwrap-key': ['domains', 'keep-protection'],
  'wrap-secret-key': ['public-key'],
  'require-successor': ['certificates'],
};

const contract = (name: ContractName, summary: string, specs: readonly ActionSpec[]): AdapterSpec => ({
  name,
  summary,
  drivers: {},
  actions: Object.fromEntries(specs.map((spec) => [spec.name, spec])),
});

const DOMAINS = optional({ kind: 'string', description: 'Only a YubiHSM: the domains of the new key' });

const SUCCESSOR_OPTIONS = {
  domains: DOMAINS,
  'allow-undeletable': optional({ kind: 'boolean', description: 'Only PKCS#11: replace keys that nobody can delete' }),
  administrators: optional({ kind: 'string', description: 'Only AWS KMS: ARNs that may administer the key' }),
  users: optional({ kind: 'string', description: 'Only AWS KMS: ARNs that may use the key' }),
  tags: optional({ kind: 'string', description: 'Only AWS KMS: tags, such as team=payments, stage=test' }),
  'multi-region': withDefault({ kind: 'string', description: 'Only AWS KMS: yes creates a multi-Region key' }, 'any'),
};

const POINT_ALIAS = {
  name: 'point-alias',
  summary: 'Only AWS KMS: point an alias to the key. Other devices leave this step out',
  effect: 'create',
  input: object({
    alias: required({ kind: 'string', description: 'The alias' }),
    'earlier-alias': optional({ kind: 'string', description: 'Another alias that the key may have in its place' }),
    key: key('The key that the alias will point to'),
    'successor-of': optional({
      kind: 'opaque',
      type: 'key',
      description: 'The old key, so that the plan knows whether the alias can move',
    }),
    replace: optional({ kind: 'boolean', description: 'Whether the alias may be taken from another key' }),
  }),
  outputs: {},
  unique: ['alias'],
} as const;

export const INHERIT_SETTINGS = {
  name: 'inherit-settings',
  summary:
    'Only AWS KMS: give a successor the aliases and the rotation of its old key. Other devices leave this step out',
  effect: 'create',
  input: object({
    key: key('The successor'),
    like: key('The old key'),
    replace: optional({ kind: 'boolean', description: 'Whether an alias may be taken from another key' }),
    'allow-lost': allowLost,
  }),
  outputs: {},
} as const;

/** A device may lack these actions of its contract. Their steps then take the other action, or are left out. */
export const OPTIONAL_ACTIONS: ReadonlyMap<string, string | null> = new Map([
  [POINT_ALIAS.name, null],
  [INHERIT_SETTINGS.name, null],
  [WRITE_PUBLIC_KEY.name, null],
  [WRAP_SECRET_KEY.name, WRAP_KEY.name],
]);

export const CONTRACTS: Readonly<Record<ContractName, AdapterSpec>> = {
  'key-source': contract('key-source', 'Any device that wraps its keys under an RSA public key', [
    REQUIRE_ATTRIBUTE,
    GENERATE_KEY,
    withOptions(IMPORT_PUBLIC_KEY, { like: optionalKey('A hint: the key that it will wrap') }),
    withOptions(WRAP_KEY, {
      strict: optional({ kind: 'boolean', description: 'A hint. true: a device that pads private keys blocks them' }),
    }),
    { ...WRAP_SECRET_KEY, role: WRAP_KEY.role },
    EXPORT_PUBLIC_KEY,
    EXPORT_CERTIFICATES,
    REPORT_CERTIFICATES,
    DELETE_KEY,
  ]),
  'key-target': contract('key-target', 'Any device that unwraps keys under an RSA key pair of its own', [
    GENERATE_RSA_KEY_PAIR,
    EXPORT_PUBLIC_KEY,
    withOptions(
      { ...UNWRAP_KEY, effect: 'create', input: UNWRAP_INPUT },
      {
        keep: optional({ kind: 'string', description: 'Only PKCS#11: attributes that keep the value of the source' }),
        'keep-protection': keepProtection,
        domains: DOMAINS,
        'allow-undeletable': optional({
          kind: 'boolean',
          description: 'Only PKCS#11: copy keys that nobody can delete',
        }),
      },
    ),
    IMPORT_PUBLIC_HALF,
    IMPORT_CERTIFICATES,
    DELETE_KEY,
  ]),
  'key-store': contract('key-store', 'Any device that lists its keys', [EXPORT_CERTIFICATES]),
  'key-generator': contract('key-generator', 'Any device that generates the successors of non-exportable keys', [
    withOptions(GENERATE_SUCCESSOR, {
      ...SUCCESSOR_OPTIONS,
      'hmac-hash': withDefault({ kind: 'string', description: 'Only AWS KMS: the hash of a new HMAC key' }, 'none'),
    }),
    withOptions(GENERATE_SUCCESSOR_PAIR, {
      ...SUCCESSOR_OPTIONS,
      'usage-if-unclear': withDefault(
        { kind: 'string', description: 'Only AWS KMS: the usage of the new key if the old one has several uses' },
        'none',
      ),
    }),
    POINT_ALIAS,
    INHERIT_SETTINGS,
    REQUEST_CERTIFICATE,
    WRITE_PUBLIC_KEY,
    STORE_CERTIFICATE,
  ]),
  'kek-holder': contract(
    'kek-holder',
    'Any device whose keys encrypt data keys (DEKs). The device must have find-key and check-rewrap, and may lack the other actions',
    [FIND_KEY, CHECK_REWRAP, SET_USAGE, GENERATE_RSA_KEY_PAIR, EXPORT_PUBLIC_KEY, REWRAP_KEY, DELETE_KEY],
  ),
  'key-holder': contract('key-holder', 'Any device whose keys can take the place of retired keys', [
    // A folder with receipts stands for a device at another place, so it has no key to return.
    withOptions(
      { ...REQUIRE_SUCCESSOR, outputs: {} },
      {
        certificates: optional({
          kind: 'opaque',
          type: 'artifact',
          accepts: isCertificates,
          description:
            'A hint: the certificates of the old key. A device that stores certificates must then have one too',
        }),
      },
    ),
  ]),
};

export const isContract = (name: string | undefined): name is ContractName => Object.hasOwn(CONTRACTS, name ?? '');
