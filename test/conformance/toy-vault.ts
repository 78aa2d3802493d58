/** A target-only adapter that the suite has never seen, written against the port alone, with faults to enable. */
import { privateDecrypt, randomBytes } from 'node:crypto';
import type { ActionCall, Adapter, DeviceDescription, KeyDevice, Outputs } from '../../src/device/adapter.ts';
import { ActingDevice } from '../../src/device/kit/acting-device.ts';
import { ABSENT, actionsOver, applied, block, done, markerOf, specsOf, tableOf } from '../../src/device/kit/action.ts';
import { artifact, key, label, mechanism } from '../../src/device/kit/arguments.ts';
import { UNWRAP_KEY } from '../../src/device/kit/create-object.ts';
import { exportPublicKeyBy } from '../../src/device/kit/export-public-key.ts';
import { groupRepeated } from '../../src/device/kit/repeated-keys.ts';
import type { ErrorCode } from '../../src/primitives/errors/codes.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { ClearKey, fingerprintClearKey } from '../../src/primitives/keys/clear-key.ts';
import { type Fingerprint, sameFingerprint } from '../../src/primitives/keys/fingerprint.ts';
import { carriesMark, type KeyRecord, type KeyRef, labelHex, labelText } from '../../src/primitives/keys/key-record.ts';
import { isWrappedKey } from '../../src/primitives/keys/wrapped-key.ts';
import { object, optional, required, withDefault } from '../../src/primitives/schema/shape.ts';
import { OUTSIDE } from '../support/pkcs11/pkcs11-private-keys.ts';

export type Fault =
  | 'blind preview'
  | 'blind expect'
  | 'never finds a lost reply'
  | 'changes the material'
  | 'throws plain errors'
  | 'leaves a helper key'
  | 'deletes nothing'
  | 'marks every key';

const SETTINGS = object({
  pin: required({ kind: 'opaque', type: 'secret' }),
  serial: withDefault({ kind: 'string' }, 'toy-1'),
});

export class Vault {
  readonly keys = new Map<string, { readonly record: KeyRecord; readonly material: Uint8Array | null }>();
  /** The labels of the keys whose material was used. */
  readonly used = new Set<string>();
  readonly fault: Fault | undefined;
  logins = 0;

  constructor(fault?: Fault) {
    this.fault = fault;
  }

  fail(code: ErrorCode, message: string): KeyferryError {
    return new KeyferryError(code, message, { outcome: 'not-applied' });
  }

  store(id: string, text: string, material: Uint8Array | null): KeyRef {
    const kind =
      material === null ? ({ class: 'private', type: 'rsa' } as const) : ({ class: 'secret', type: 'aes' } as const);
    const locator = { ...kind, serial: 'toy-1', id, label: labelHex(text), fingerprint: null };
    const facts = { handle: id, id, label: text, labelIsHex: false, bits: 0, kcv: null, attributes: {} };
    this.keys.set(id, { record: { ...kind, ...facts, locator, exportable: false, reason: 'a vault' }, material });
    return { kind: 'key', device: 'toy', locator };
  }

  refs(): KeyRef[] {
    return [...this.keys.values()].map(({ record }) => ({ kind: 'key', device: 'toy', locator: record.locator }));
  }

  find({ locator }: KeyRef): NonNullable<ReturnType<Vault['keys']['get']>> {
    const entry = locator.serial === 'toy-1' ? this.keys.get(locator.id) : undefined;
    if (entry === undefined) throw this.fail('key-not-found', 'There is no such key.');
    return entry;
  }

  fingerprint(ref: KeyRef, salt: Uint8Array): Fingerprint | null {
    const { material, record } = this.find(ref);
    this.used.add(record.label);
    return material && fingerprintClearKey(new ClearKey('aes', material), salt, 'encrypt-ecb');
  }

  copyOf({ locator }: KeyRef, salt: Uint8Array | null | undefined, among = this.refs()): KeyRef | null {
    return (salt && among.find((ref) => sameFingerprint(this.fingerprint(ref, salt), locator.fingerprint))) ?? null;
  }
}

const action = actionsOver<Vault>();
const newId = () => ({ kind: 'marker', id: randomBytes(16).toString('hex') }) as const;
const idOf = ({ expectation }: Pick<ActionCall, 'expectation'>): string => markerOf(expectation) ?? '';
const pairOf = (ref: KeyRef): Outputs => ({ private_key: ref, public_key: ref });
const SPKI = OUTSIDE.publicKey.export({ type: 'spki', format: 'der' });
const KEY = UNWRAP_KEY.outputs.key;

const ACTIONS = tableOf<Vault>([
  action({
    spec: {
      name: 'generate-rsa-key-pair',
      summary: 'Generate a wrapping pair',
      effect: 'create',
      input: object({ label, purpose: required({ kind: 'enum', values: ['wrapping'] }) }),
      outputs: { private_key: KEY, public_key: KEY },
      undo: [{ action: 'delete-key', argument: 'key', output: 'private_key' }],
    },
    expect: async () => ({ expectation: newId(), already: null }),
    perform: async (vault, call) => done(pairOf(vault.store(idOf(call), call.args.label, null))),
    async reconcile(vault, call) {
      const ref = vault.refs().find(({ locator }) => locator.id === idOf(call));
      return ref === undefined ? ABSENT : applied(done(pairOf(ref)));
    },
  }),
  exportPublicKeyBy(async () => ({ spki: SPKI })),
  action({
    spec: {
      ...UNWRAP_KEY,
      effect: 'create',
      input: object({
        'wrapped-key': artifact(isWrappedKey, 'The wrapped key'),
        'unwrapping-key': key('The private key'),
        like: key('The source key'),
        mechanism: optional(mechanism),
      }),
    },
    preview(vault, { like }, salt) {
      if (like?.locator.type !== 'aes') return [block('the vault takes only AES keys')];
      const isThere = vault.fault !== 'blind preview' && vault.copyOf(like, salt) !== null;
      return isThere ? [{ level: 'duplicate', reason: 'already there' }] : [];
    },
    async expect(vault, { args: { like }, salt }) {
      const namesakes = vault.refs().filter(({ locator }) => locator.label === like.locator.label);
      return {
        expectation: newId(),
        already: vault.fault === 'blind expect' ? null : vault.copyOf(like, salt, namesakes),
      };
    },
    async perform(vault, call) {
      let material: Buffer;
      try {
        material = privateDecrypt({ key: OUTSIDE.privateKey, oaepHash: 'sha256' }, call.args['wrapped-key'].bytes);
      } catch (error) {
        throw vault.fault === 'throws plain errors' ? error : vault.fail('device-refused', 'The key is damaged.');
      }
      if (vault.fault === 'changes the material') material.reverse();
      if (vault.fault === 'leaves a helper key') vault.store(newId().id, 'helper', null);
      return done({ key: vault.store(idOf(call), labelText(call.args.like.locator.label) ?? '', material) });
    },
    async reconcile(vault, call) {
      const ref = vault.refs().find(({ locator }) => locator.id === idOf(call));
      return ref === undefined || vault.fault === 'never finds a lost reply' ? ABSENT : applied(done({ key: ref }));
    },
  }),
  action({
    spec: {
      name: 'delete-key',
      summary: 'Delete a key',
      effect: 'destroy',
      input: object({ key: key('The key') }),
      outputs: {},
    },
    async perform(vault, { args }) {
      const { id } = vault.find(args.key).record;
      if (vault.fault !== 'deletes nothing') vault.keys.delete(id);
      return done({});
    },
    reconcile: async (vault, { args }) => (vault.keys.has(args.key.locator.id) ? ABSENT : applied(done({}))),
  }),
]);

const describeVault = (serial: string): DeviceDescription => ({
  ...{ name: 'toy', adapter: 'toy', driver: 'memory', trust: 'software', serial },
  ...{ label: 'toy', manufacturer: 'Nobody', model: 'Vault', firmware: '' },
  capabilities: {
    ...{ wrap: [], unwrap: ['rsa-oaep-sha256'], generate: ['rsa'], fingerprints: ['encrypt-ecb'] },
    ...{ uniqueIds: true, sessions: 1, capacity: null, settle: { reads: 1, intervalMs: 0 }, rates: {} },
  },
});

export const deviceOver = (vault: Vault, serial = 'toy-1'): KeyDevice =>
  Object.assign(new ActingDevice(vault, ACTIONS), {
    describe: async () => describeVault(serial),
    ping: async () => undefined,
    close: async () => undefined,
    async *inventory() {
      yield [...vault.keys.values()].map(({ record }) => record);
    },
    read: async (ref) => vault.find(ref).record,
    publicKey: async () => SPKI,
    repeatedKeys: (salt) => groupRepeated(vault.refs(), async (ref) => vault.fingerprint(ref, salt)),
    marked: async (...marks) =>
      vault.refs().filter(({ locator }) => vault.fault === 'marks every key' || carriesMark(locator, ...marks)),
    fingerprint: async (request) => vault.fingerprint(request.key, request.salt),
    challenge: async () => null,
    answer: async () => null,
  } satisfies Partial<KeyDevice>);

export const toyAdapter = (vault: Vault): Adapter => ({
  name: 'toy',
  summary: 'A vault in memory',
  actions: specsOf(ACTIONS),
  drivers: {
    memory: {
      settings: SETTINGS,
      async open({ values }, context) {
        vault.logins += 1;
        if ((await context.secret('pin')).reveal() !== '1234') throw vault.fail('login-refused', 'The PIN is wrong.');
        return deviceOver(vault, String(values.serial));
      },
    },
  },
});
