/**
 * Makes a simulated KMS look like a real one. The account has another number, so that no plan of a rehearsal fits the
 * real account. Tags in which keyferry has noted the source of a key name the simulated source, so that plans find the
 * copies of earlier runs.
 */
import { createHash } from 'node:crypto';
import { KEY_SPECS, type KeyUsage, SPEC_BY_CURVE, specModel } from '../../adapters/kms/key-model.ts';
import { ATTEMPT_TAG, SOURCE_TAG, sourceDigest, type Tags } from '../../adapters/kms/key-tags.ts';
import { DEFAULT_QUOTAS } from '../../adapters/kms/settings.ts';
import type { KmsKeySurroundings, TwinBuilder, TwinCopy, TwinKey, TwinOriginal } from '../../device/twin.ts';
import { type KeyRecord as DeviceKey, labelText } from '../../primitives/keys/key-record.ts';
import { seededRandom } from '../planned-faults.ts';
import type { AccountRegion } from './arn.ts';
import type { KmsFault } from './faults.ts';
import { materialId, newMaterial } from './key-material.ts';
import { defaultPolicy } from './key-policy.ts';
import type { KeyRecord } from './key-record.ts';
import type { KeySpec } from './key-specs.ts';
import { type Entry, KeyStore } from './key-store.ts';

/** `serial`: `aws:ACCOUNT:REGION`, as the adapter writes it. */
function placeOf(serial: string): AccountRegion {
  const [, account = '', region = ''] = serial.split(':');
  return { account, region };
}

/** The adapter writes `unknown` if a service does not tell its account. */
const ACCOUNT_NUMBER = /^\d{12}$/;

/** Each real account gets a number of its own, so that a playbook can use several accounts. */
function accountsFor(account: string): Readonly<Record<string, string>> {
  if (!ACCOUNT_NUMBER.test(account)) return {};
  const digest = createHash('sha256').update(`keyferry-rehearsal/${account}`).digest();
  const number = digest.readBigUInt64BE() % 1_000_000_000_000n;
  return { account: String(number).padStart(12, '0'), 'policy-account': account };
}

export const KMS_TWIN: TwinBuilder = {
  lacking: '',
  settings: ({ description: { serial, capabilities }, callMs, faults }) => ({
    region: placeOf(serial).region,
    ...accountsFor(placeOf(serial).account),
    sessions: capabilities.sessions,
    quotas: Object.fromEntries(Object.keys(DEFAULT_QUOTAS).map((name) => [name, capabilities.rates[name] ?? 0])),
    faults: [
      ...(faults === null ? [] : plannedFaults(faults)),
      ...(callMs === 0 ? [] : [{ operation: '*', kind: 'delay', ms: callMs }]),
    ],
  }),
  async store({ state, serial }, keys) {
    const place = placeOf(serial);
    const store = new KeyStore(state, place);
    try {
      store.change(() => ({
        entries: keys.flatMap((key) => {
          const record = keyLike(key, place, store.secret);
          return record === null ? [] : [{ kind: 'key', key: record }];
        }),
        result: null,
      }));
    } finally {
      store.close();
    }
  },
  async furnish({ state, serial, surroundings: { kmsKeys = [] } }, copies) {
    if (kmsKeys.length === 0) return [];
    const isCopy = kmsKeys.some(({ tags }) => tags[SOURCE_TAG] !== undefined);
    const sources = new Map((isCopy ? await copies() : []).map((copy) => [digestOf(copy.record), copy]));
    const store = new KeyStore(state, placeOf(serial));
    try {
      store.change(() => ({
        entries: kmsKeys.flatMap((original) => {
          const key = store.key(original.id);
          return key === undefined ? [] : furnished(key, original, { secret: store.secret, sources, serial });
        }),
        result: null,
      }));
    } finally {
      store.close();
    }
    return [];
  },
};

const digestOf = (record: DeviceKey): string =>
  sourceDigest({ kind: 'key', device: '', locator: record.locator, record });

interface Furnishing {
  readonly secret: Buffer;
  readonly serial: string;
  /** The keys of the other devices, by the digest that keyferry puts into SOURCE_TAG. */
  readonly sources: ReadonlyMap<string, TwinCopy>;
}

function furnished(key: KeyRecord, original: KmsKeySurroundings, { secret, sources, serial }: Furnishing): Entry[] {
  const { id, description, state, deletionMs, isMultiRegion } = original;
  const source = sources.get(original.tags[SOURCE_TAG] ?? '');
  const bytes = source === undefined ? null : Buffer.from(source.material);
  const nowMs = Date.now();
  const materials = key.materials.map((material) =>
    bytes === null ? material : { ...material, id: materialId(secret, id, bytes), bytes: bytes.toString('base64') },
  );
  const dueMs = deletionMs ?? nowMs + LONGEST_WINDOW_DAYS * DAY_MS;
  return [
    {
      kind: 'key',
      key: {
        ...key,
        description,
        isMultiRegion,
        isEnabled: state === 'enabled',
        deletion:
          state !== 'pending-deletion'
            ? null
            : { atMs: dueMs, windowDays: Math.max(SHORTEST_WINDOW_DAYS, Math.ceil((dueMs - nowMs) / DAY_MS)) },
        policy: original.policy === null ? key.policy : forOwnAccount(original.policy, placeOf(serial)),
        tags: Object.entries(source === undefined ? original.tags : tagsFor(original.tags, digestOf(source.twin))),
        materials: state === 'without-material' ? [] : materials,
      },
    },
    ...original.aliases.map(
      (name): Entry => ({ kind: 'alias', alias: { name, keyId: id, createdMs: nowMs, updatedMs: nowMs } }),
    ),
  ];
}

/** The statement for the real account is what gives IAM its access, so the twin needs it for its own account. */
const forOwnAccount = (policy: string, { account }: AccountRegion): string =>
  policy.replaceAll(/(?<=:iam::)\d{12}(?=:root")/g, (real) => (accountsFor(real).account === account ? account : real));

const DAY_MS = 86_400_000;
/** ScheduleKeyDeletion accepts 7 to 30 days. */
const SHORTEST_WINDOW_DAYS = 7;
const LONGEST_WINDOW_DAYS = 30;

/** The mark of an attempt ends with the digest of the source key. */
const tagsFor = (tags: Tags, digest: string): Tags => ({
  ...tags,
  [SOURCE_TAG]: digest,
  ...(tags[ATTEMPT_TAG] === undefined
    ? {}
    : { [ATTEMPT_TAG]: tags[ATTEMPT_TAG].replace(/\.[0-9a-f]{32}$/, `.${digest}`) }),
});

function plannedFaults({ seed, keys }: NonNullable<TwinOriginal['faults']>): readonly KmsFault[] {
  const random = seededRandom(seed);
  const fault = (operation: string, kind: KmsFault['kind']): KmsFault => ({
    operation,
    kind,
    nth: 1 + Math.floor((random() * keys) / 2),
  });
  return [
    fault('CreateKey', 'lose-reply'),
    fault('ImportKeyMaterial', 'lose-reply'),
    fault('ImportKeyMaterial', 'drop-before'),
    fault('GetParametersForImport', 'throttle'),
    fault('CreateAlias', 'internal-error'),
  ];
}

/** Null for keys that the simulated service does not have, such as ML-DSA keys. */
function keyLike({ record, material }: TwinKey, place: AccountRegion, secret: Buffer): KeyRecord | null {
  const spec = specOf(record, place);
  if (spec === undefined) return null;
  const bytes = Buffer.from(material);
  const isExternal = record.attributes.local !== true;
  const imported = { expirationModel: 'KEY_MATERIAL_DOES_NOT_EXPIRE' } as const;
  return {
    id: record.id,
    spec,
    usage: usageOf(record),
    origin: isExternal ? 'EXTERNAL' : 'AWS_KMS',
    isMultiRegion: false,
    createdMs: Date.now(),
    description: labelText(record.locator.label) ?? '',
    isEnabled: true,
    deletion: null,
    policy: defaultPolicy(place),
    tags: [],
    materials: [{ ...newMaterial(materialId(secret, record.id, bytes), bytes), ...(isExternal ? imported : {}) }],
    token: { newest: null },
    rotation: null,
    onDemandRotations: 0,
  };
}

function specOf({ type, bits, curve }: TwinKey['record'], { region }: AccountRegion): KeySpec | undefined {
  if (curve !== undefined) return SPEC_BY_CURVE[curve];
  return KEY_SPECS.find((spec) => {
    const model = specModel(spec, region);
    return model.type === type && model.bits === bits;
  });
}

function usageOf({ class: keyClass, attributes }: TwinKey['record']): KeyUsage {
  if (attributes.derive === true) return 'KEY_AGREEMENT';
  if (attributes.sign !== true) return 'ENCRYPT_DECRYPT';
  return keyClass === 'secret' ? 'GENERATE_VERIFY_MAC' : 'SIGN_VERIFY';
}
