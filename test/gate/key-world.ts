/**
 * One old key and its counterpart on devices in memory, which only answer the gate's questions. A test changes this
 * description, and then asks a need about it with each kind of copy.
 */

import { vi } from 'vitest';
import type { BoundDevice, KeyDevice, OtherObject } from '../../src/device/adapter.ts';
import { type Conventions, RSA_PADDINGS } from '../../src/device/conventions.ts';
import type { ExaminedCopy } from '../../src/device/receipts.ts';
import type { Answer } from '../../src/gate/answers.ts';
import { readObjectAtRisk } from '../../src/gate/at-risk.ts';
import { GateContext } from '../../src/gate/context.ts';
import type { Unknown } from '../../src/gate/copy/description.ts';
import { Gate } from '../../src/gate/gate.ts';
import { NEEDS, type NeedName } from '../../src/gate/needs.ts';
import type { KeyQuestion } from '../../src/gate/questions.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { fingerprintOf } from '../../src/primitives/keys/fingerprint.ts';
import {
  type KeyRecord,
  type KeyRef,
  labelHex,
  USAGE_ATTRIBUTES,
  type Usage,
} from '../../src/primitives/keys/key-record.ts';
import type { Choices } from '../../src/records/ledger/current-migration.ts';
import { viewOf } from '../../src/records/ledger/entry.ts';
import { Ledger } from '../../src/records/ledger/ledger.ts';
import { EARLIER_RELEASE } from '../../src/records/order/moment.ts';
import { decided } from '../support/decisions.ts';

const SALT = '00112233445566778899aabbccddeeff';
const NOW = Date.parse('2027-01-01');

export interface Key extends Partial<Omit<KeyRecord, 'locator' | 'attributes'>> {
  label: string;
  id: string;
  material: string;
  uses: readonly Usage[];
}

export interface Device {
  adapter: string;
  conventions?: Conventions;
  keys: Key[];
  /** The digests of the certificates of the first key. */
  certificates: string[];
  paddings: readonly string[];
}

export interface World {
  readonly old: Device;
  readonly target: Device;
  readonly ledger: Ledger;
  /** Set if a migration names the old device. */
  choices?: Partial<Choices>;
  question: Partial<KeyQuestion>;
  /** Set if the description of the copy gives this answer for every fact. */
  readonly unknown?: Unknown;
}

export const KINDS = ['device', 'receipt', 'receipt of 0.6', 'receipt of 0.5', 'successor', 'plan'] as const;
export type Kind = (typeof KINDS)[number];

const KEYS = {
  aes: [{ class: 'secret', type: 'aes', bits: 256, uses: ['encrypt', 'decrypt', 'wrap'] }],
  hmac: [{ class: 'secret', type: 'generic-secret', bits: 512, uses: ['sign', 'verify'] }],
  signer: [
    { class: 'private', type: 'rsa', bits: 2048, uses: ['sign'] },
    { class: 'public', type: 'rsa', bits: 2048, uses: ['verify'] },
  ],
  rsa: [{ class: 'private', type: 'rsa', bits: 2048, uses: ['decrypt', 'unwrap'] }],
} as const;
export type KeyKind = keyof typeof KEYS;

/** Both devices are tokens, and the new one has a complete copy. */
export function worldWith(kind: KeyKind): World {
  const device = (): Device => ({
    adapter: 'pkcs11',
    keys: KEYS[kind].map((key) => ({ ...key, label: 'orders', id: '01', material: 'old' })),
    certificates: [],
    paddings: RSA_PADDINGS,
  });
  return { old: device(), target: device(), ledger: new Ledger(), question: {} };
}

const methodOf = (key: Key) => (key.class === 'secret' ? 'mac' : 'public-key');
const fingerprintFor = (key: Key, salt: Uint8Array) => fingerprintOf(methodOf(key), salt, Buffer.from(key.material));

function recordOf(serial: string, key: Key, salt?: Uint8Array): KeyRecord {
  const { label, id, uses, material: _, class: keyClass = 'secret', type = 'aes', ...more } = key;
  const fingerprint = salt === undefined ? null : fingerprintFor(key, salt);
  const attributes = Object.fromEntries(USAGE_ATTRIBUTES.map((use) => [use, uses.includes(use)]));
  const locator = { serial, class: keyClass, type, id, label: labelHex(label), fingerprint };
  const fixed = { locator, label, id, class: keyClass, type, attributes, labelIsHex: false, kcv: null, reason: null };
  return { bits: 0, exportable: true, ...more, ...fixed } as KeyRecord;
}

function bind(name: string, { adapter, conventions, keys, certificates, paddings }: Device, more = {}): BoundDevice {
  const find = ({ locator }: KeyRef): Key => {
    const named = keys.filter(
      (key) => key.class === locator.class && key.id === locator.id && labelHex(key.label) === locator.label,
    );
    const key = named.find((each) => fingerprintFor(each, SALT_BYTES).value === locator.fingerprint?.value) ?? named[0];
    if (key === undefined) throw new KeyferryError('key-not-found', `${name} has no such key.`);
    return key;
  };
  const certificate = (digest: string): OtherObject => {
    const { id = '', label = '' } = keys[0] ?? {};
    const bonds = [{ id, label: labelHex(label), kind: 'own' }] as const;
    return { kind: 'certificate', id, label: labelHex(label), name: `"${digest}"`, digest, owners: [id], bonds };
  };
  const device: Partial<KeyDevice> = {
    async *inventory({ classes, fingerprint }) {
      const listed = keys.filter((key) => classes?.includes(key.class ?? 'secret') ?? true);
      yield listed.map((key) => recordOf(name, key, fingerprint?.salt));
    },
    read: async (key) => recordOf(name, find(key)),
    fingerprint: async ({ key, salt }) => fingerprintFor(find(key), salt),
    publicKey: async (key) => Buffer.from(find(key).material),
    publicObjectsOf: async (key) =>
      keys
        .filter((each) => each.class === 'public' && each.material === find(key).material)
        .map((each) => recordOf(name, each)),
    otherObjects: async () => certificates.map(certificate),
    readSamples: async ({ algorithms }) =>
      algorithms.map((each) => ({ state: paddings.includes(each) ? 'opened' : 'refused' })),
    perform: async () => ({ outputs: { data: { kind: 'certificates', certificates: [] } }, violations: [] }),
    preview: async () => [[]],
    ...more,
  };
  const capabilities = { fingerprints: ['mac', 'public-key'], wrap: ['rsa-oaep-sha256'], unwrap: [] };
  const description = { name, adapter, serial: name, trust: 'hardware', salt: SALT, capabilities };
  const settings = { name, adapter, provides: ['key-source'], conventions, driver: 'memory', values: {} };
  return { role: name, settings, description, device } as unknown as BoundDevice;
}

const SALT_BYTES = Buffer.from(SALT, 'hex');

const optionsOf = (ledger: Ledger, ...all: readonly BoundDevice[]) => ({
  ledger,
  devices: new Map(all.map((each) => [each.role, each])),
  salt: SALT,
  now: () => NOW,
});

/** The fields that release 0.6.0 writes. */
const OF_0_6: readonly string[] = [
  ...['adapter', 'isSimulated', 'uses', 'restrictions', 'unusableState', 'isExportable', 'users', 'certificates'],
  ...['isCertified', 'refusesCertificates', 'paddings', 'hasForeignNamesake'],
];

/** The other site examines its device with the real code, and its receipt travels as JSON. */
async function folderWithReceipt({ old, target }: World, record: KeyRecord, kind: Kind): Promise<BoundDevice> {
  const copy = target.keys.find(({ material }) => material === old.keys[0]?.material);
  if (copy === undefined) return bind('stick', old, { folder: async () => ({}), answerAbout: async () => null });

  const gate = new Gate(optionsOf(new Ledger(), bind('stick', old), bind('new', target)));
  const key = { kind: 'key', device: 'new', locator: recordOf('new', copy, SALT_BYTES).locator } as const;
  const now = {
    ...(await gate.examine({ ...record.locator, serial: 'stick' }, key)),
    certificates: target.certificates,
  };
  const fields = Object.entries(now).filter(([name]) => kind === 'receipt' || OF_0_6.includes(name));
  const examined: ExaminedCopy = JSON.parse(JSON.stringify(Object.fromEntries(fields)));
  const answer = {
    isConfirmed: true,
    examined: kind === 'receipt of 0.5' ? undefined : examined,
    fingerprint: record.locator.fingerprint,
    at: NOW,
    askedAt: NOW,
  };
  return bind('stick', old, { folder: async () => ({}), answerAbout: async () => answer });
}

function recordSuccessor({ old, target, ledger }: World, record: KeyRecord): void {
  const [successor] = target.keys.filter(({ material }) => material === old.keys[0]?.material);
  for (const key of target.keys) if (key.material === old.keys[0]?.material) key.material = 'new';
  if (successor === undefined) return;
  const by = { run: 'replacing', salt: SALT, devices: [], differs: [], isWeak: false };
  const { locator } = recordOf('new', successor, SALT_BYTES);
  const source = record.locator.fingerprint;
  const moment = { at: NOW, position: EARLIER_RELEASE };
  const arrival = { by, ...moment, kind: 'successor', locator, source, isCompared: false, state: 'holds' } as const;
  ledger.keyObjects.sighted(viewOf(record), moment)?.arrive(arrival);
}

const NO_CHOICES: Partial<Choices> = {
  inputs: {},
  certificates: 'certificates',
  newNameOf: () => undefined,
  decisions: decided(),
  owners: [],
  ownerOf: () => undefined,
  preparedCellOf: () => undefined,
  namedSuccessorOf: () => undefined,
  whyUnlisted: () => null,
};

/** A receipt of release 0.5 counts only for steps 1 and 2, so it gets their question, and not that of `check`. */
export async function answerOf(need: NeedName, world: World, kind: Kind): Promise<Answer> {
  const { old, target, ledger, choices } = world;
  const record = recordOf('old', old.keys[0] as Key, SALT_BYTES);
  if (kind === 'successor') recordSuccessor(world, record);
  if (kind === 'plan') target.keys = [];
  const holder = kind.startsWith('receipt') ? await folderWithReceipt(world, record, kind) : bind('new', target);
  for (const method of choices === undefined ? [] : (['choicesOf', 'consentsOf'] as const))
    vi.spyOn(ledger, method).mockReturnValue([{ ...NO_CHOICES, ...choices } as Choices]);

  const question: KeyQuestion = {
    ...{ device: 'old', record, isClaimed: true, isSuccessorRequired: true, loss: 'device' },
    ...(kind === 'receipt of 0.5' && { loss: 'use', isRetired: true }),
    ...(kind === 'plan' && { loss: 'key', expected: { kind: 'copy', to: 'new' } }),
    ...world.question,
  };
  const context = new GateContext(optionsOf(ledger, bind('old', old), holder));
  const atRisk = await readObjectAtRisk(context, question);
  const { unknown } = world;
  if (unknown === undefined || atRisk.what !== 'key' || atRisk.copy === undefined)
    return await NEEDS[need].judge(atRisk);
  const copy = new Proxy(atRisk.copy, {
    get: (real, name) =>
      typeof Reflect.get(real, name) === 'function' ? async () => unknown : Reflect.get(real, name),
  });
  return await NEEDS[need].judge({ ...atRisk, copy });
}
