/**
 * An adapter for a service that is shaped like a cloud KMS. service.js is a stub in the place of the vendor's SDK.
 * Read examples/folder-vault first: this example adds the declarations for key services in docs/reference/adapter-interface.md.
 */
import { createHash } from 'node:crypto';
import {
  defineAdapter,
  defineDriver,
  KeyferryError,
  object,
  PROBE_BLOCKS,
  PROBE_MESSAGE,
  path,
  required,
  withDefault,
} from 'keyferry/adapter';
import { HttpError, isOffered, JOB_BITS, METHODS, NAME, Service } from './service.js';

/** @import { KeyState, KeyStore, ProbeMethod, StoredKey, StoreFacts } from 'keyferry/adapter' */
/** @import { ImportJob, Key, Spec } from './service.js' */
/** @typedef {StoredKey & { name: string, version: number, versions: number, isJob?: true }} CloudKey */

/** The label of a later version ends with its number. */
const VERSION = /:v\d+$/;

/** A label can be any text, so it is kept in a tag, and the name is derived from it. @param {string} label */
function nameFor(label) {
  if (NAME.test(label)) return label;
  const hash = createHash('sha256').update(label).digest('hex').slice(0, 16);
  return `${label.replace(/[^\w-]/g, '-').slice(0, 46)}-${hash}`;
}

/** @param {StoredKey} key @returns {Spec} */
function specOf({ type, bits, curve, attributes }) {
  if (type === 'aes' || type === 'generic-secret') return { type, bits, purpose: type === 'aes' ? 'cipher' : 'mac' };
  return { type, bits, curve, purpose: type === 'rsa' && attributes.sign !== true ? 'decrypt' : 'sign' };
}

/** The purpose of a key decides its uses. @param {Spec} spec */
const attributesOf = ({ purpose }) => ({
  encrypt: purpose === 'cipher',
  decrypt: purpose === 'cipher' || purpose === 'decrypt',
  sign: purpose === 'mac' || purpose === 'sign',
  verify: purpose === 'mac',
  ...{ wrap: false, unwrap: false, derive: false, extractable: false },
});

/** @param {number | undefined} time */
const isoOf = (time) => (time === undefined ? undefined : new Date(time).toISOString());

/** An import job is the wrapping key pair. @param {ImportJob} job @returns {CloudKey} */
const pairOf = ({ name, tags, bits, state, expireAt }) => ({
  ...{ class: 'private', type: 'rsa', bits, label: tags.label ?? name, id: tags.id ?? '' },
  attributes: { unwrap: true, extractable: false, local: true },
  declared: {
    state: state === 'ACTIVE' ? undefined : state === 'PENDING' ? 'pending' : 'ended',
    endsAt: isoOf(expireAt),
  },
  ...{ name, version: 1, versions: 1, isJob: true },
});

/** Each version with material is a key of its own. A key is listed in every state. @param {Key} key @returns {CloudKey[]} */
function versionsOf({ name, tags, spec, versions, deleteAt, isDeleted }) {
  const label = tags.label ?? name;
  const numbers = versions.flatMap((state, index) => (state === 'IMPORT_FAILED' ? [] : [index + 1]));
  /** @param {number} version @returns {KeyState | undefined} */
  const stateOf = (version) => {
    if (deleteAt !== undefined) return isDeleted ? 'ended' : 'deletion-scheduled';
    if (version === 0) return tags.label === undefined ? undefined : 'empty';
    return versions[version - 1] === 'PENDING' ? 'pending' : undefined;
  };
  return (numbers.length === 0 ? [0] : numbers).map((version, index) => ({
    class: spec.purpose === 'cipher' || spec.purpose === 'mac' ? 'secret' : 'private',
    .../** @type {Pick<StoredKey, 'type' | 'bits' | 'curve'>} */ ({
      type: spec.type,
      bits: spec.bits,
      curve: spec.curve,
    }),
    label: index === 0 ? label : `${label}:v${version}`,
    id: tags.id ?? '',
    attributes: attributesOf(spec),
    declared: {
      state: stateOf(version),
      endsAt: isoOf(deleteAt),
      ...(index === 0 ? { versions: { oldest: version, latest: numbers.at(-1) ?? version } } : { versionOf: label }),
    },
    // keyferry imports into an `empty` key, so a key of somebody else must never have that state.
    unusableState: version === 0 && stateOf(version) === undefined ? 'without versions' : undefined,
    ...{ name, version, versions: numbers.length },
  }));
}

/** The service has changed nothing after these answers. Any other failure has the outcome `unknown`. */
const REFUSALS = /** @type {Record<number, KeyferryError['code']>} */ ({
  400: 'device-refused',
  404: 'key-not-found',
  409: 'key-not-permitted',
  429: 'device-busy',
});

/** @param {unknown} error @returns {never} */
function translate(error) {
  if (!(error instanceof HttpError)) throw error;
  const code = REFUSALS[error.status];
  const native = { name: `HTTP ${error.status}` };
  throw new KeyferryError(
    code ?? 'device-unreachable',
    `${error.message}.`,
    code ? { native, outcome: 'not-applied' } : { native },
  );
}

/** @implements {KeyStore<CloudKey>} */
class CloudKms {
  /** @param {Service} service */
  constructor(service) {
    this.service = service;
  }

  /** @returns {Promise<StoreFacts>} */
  async describe() {
    return {
      serial: await this.service.ringId().catch(translate),
      trust: 'software',
      manufacturer: 'keyferry',
      model: 'stub of a cloud KMS',
      capabilities: {
        unwrap: METHODS,
        sessions: 8,
        fingerprints: ['encrypt-ecb', 'mac', 'public-key'],
        // An AES key that encrypts only in the format of its service cannot be compared, so a plan blocks it.
        fingerprintsByType: {
          aes: this.service.options.hasRawAes ? ['encrypt-ecb'] : [],
          'generic-secret': ['mac'],
          rsa: ['public-key'],
          ec: ['public-key'],
        },
        hasNoUsageFlags: true,
        wrappingBits: JOB_BITS,
        wrappingKeysExpire: true,
        schedulesDeletion: true,
        keepsNames: true,
      },
    };
  }

  /** @param {string} [label] @returns {Promise<CloudKey[]>} */
  async keys(label) {
    const { service } = this;
    // Only the answer 404 means that there is no such key.
    /** @param {unknown} error */
    const none = (error) => (error instanceof HttpError && error.status === 404 ? [] : translate(error));
    const keys = await (label === undefined
      ? service.listKeys().catch(translate)
      : service.getKey(nameFor(label.replace(VERSION, ''))).then((key) => [key], none));
    const jobs = await service.listImportJobs().catch(translate);
    return [...keys.flatMap(versionsOf), ...jobs.map(pairOf)];
  }

  async otherObjects() {
    return [];
  }

  /** @param {CloudKey} key @param {ProbeMethod} method */
  async probe({ name, version }, method) {
    if (method === 'mac') return await this.service.mac(name, version, PROBE_MESSAGE).catch(translate);
    if (method !== 'encrypt-ecb') return null;
    // For one block and an IV of zeros, CBC is the same as ECB.
    const blocks = [PROBE_BLOCKS.subarray(0, 16), PROBE_BLOCKS.subarray(16)];
    const calls = blocks.map((block) => this.service.rawEncrypt(name, version, new Uint8Array(16), block));
    return Buffer.concat(await Promise.all(calls).catch(translate));
  }

  /** @param {CloudKey} key */
  publicKey({ name, version, isJob }) {
    return (isJob ? this.service.importJobPublicKey(name) : this.service.publicKey(name, version)).catch(translate);
  }

  /** keyferry never passes a wrapping key that expires. @param {CloudKey} key */
  async delete({ name, versions }) {
    if (versions > 1)
      throw new KeyferryError('key-not-permitted', `The deletion of ${name} would take its other versions along.`, {
        outcome: 'not-applied',
      });
    await this.service.scheduleDeletion(name).catch(translate);
  }
}

const settings = object({
  folder: required(path('The folder of the stub')),
  'pending-ms': withDefault({ kind: 'integer', minimum: 0, description: 'How long a new key is pending' }, 20),
  'raw-aes': withDefault({ kind: 'boolean', description: 'False: AES keys encrypt only in their own format' }, true),
});

const stub = defineDriver(
  settings,
  async ({ folder, 'pending-ms': pendingMs, 'raw-aes': hasRawAes }) =>
    new CloudKms(new Service(folder, { pendingMs, hasRawAes })),
);

export const adapter = defineAdapter({
  api: 1,
  name: 'cloud-kms',
  summary: 'A stub that is shaped like a cloud KMS',
  drivers: { stub },
  target: {
    // The wrapping pairs of all runs have one label, and each has a new id.
    generatePair: ({ service }, { label, id, bits }) =>
      service.createImportJob({ name: `keyferry-${id}`, tags: { label, id }, bits }).catch(translate),
    create: ({ service }, key) =>
      service
        .createKey({ name: nameFor(key.label), tags: { label: key.label, id: key.id }, spec: specOf(key) })
        .catch(translate),
    unwrap: ({ service }, key, { mechanism, bytes }, pair, { signal }) =>
      service
        .importVersion({ name: nameFor(key.label), job: pair.name, method: mechanism, wrapped: bytes }, signal)
        .catch(translate),
    storedAs: (_store, key) => ({ ...key, attributes: attributesOf(specOf(key)) }),
    whyChanged: (_store, { name, versions }) => (versions > 1 ? `${name} has more than one version.` : null),
    refusal(_store, key) {
      if (!isOffered(specOf(key))) return 'the service has no such algorithm';
      if (key.attributes.extractable === true) return 'the service exports no keys';
      return VERSION.test(key.label) ? 'its label looks like that of a version' : null;
    },
  },
});
