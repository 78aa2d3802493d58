/**
 * Each row of the YubiHSM's table goes to each kind of device. The property arrives, or the plan names its loss and the
 * old device stays, or it is harmless. No run fails a key that its plan has promised.
 */
import { createHash, randomBytes, type X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { YUBIHSM_PROPERTIES } from '../../src/adapters/yubihsm/objects/properties.ts';
import { ALGORITHM } from '../../src/adapters/yubihsm/wire/algorithms.ts';
import { ByteWriter, labelOf } from '../../src/adapters/yubihsm/wire/bytes.ts';
import {
  CAPABILITY_NAMES,
  type CapabilityName,
  capabilityMask,
  isCapabilityName,
} from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { type ObjectTypeName, writeObjectHeader } from '../../src/adapters/yubihsm/wire/objects.ts';
import type { OtherObject } from '../../src/device/adapter.ts';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { labelHex } from '../../src/primitives/keys/key-record.ts';
import { openDevice } from '../support/engine/adapters.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated, trusting } from '../support/migration/migration-fixture.ts';
import { openContext } from '../support/pkcs11/pkcs11-devices.ts';
import { everyNth } from '../support/runner/sizes.ts';
import {
  EXPORTABLE,
  metaContent,
  opaqueContents,
  putCertificates,
  putName,
  putSigner,
} from '../support/yubihsm/stored-objects.ts';
import { asAdministrator } from '../support/yubihsm/working-keys.ts';
import type { DeviceClient, Wanted } from '../support/yubihsm/yubihsm-device-client.ts';
import { aPrivateKey, primesOf } from '../support/yubihsm/yubihsm-device-keys.ts';

const TARGETS = ['yubihsm', 'pkcs11', 'kms', 'vault'] as const;
type Target = (typeof TARGETS)[number];
type Outcome = (fixture: MigrationFixture, target: Target) => Promise<void>;

interface Sample {
  /** Gives an object on the old device the property. May return a test of what has arrived. */
  put(client: DeviceClient): Promise<Outcome | undefined>;
  /** The words for `allow_lost` that the plan must ask for. It may ask for no others. */
  readonly loses?: Partial<Record<Target, readonly string[]>>;
  /** The targets for which no consent lets the old device go. */
  readonly stays?: readonly Target[];
}

const elsewhere = (...words: readonly string[]): Sample['loses'] => ({ pkcs11: words, kms: words, vault: words });
const onTarget = <Result>({ dir }: MigrationFixture, work: (client: DeviceClient) => Promise<Result>) =>
  asAdministrator({ dir, device: 'target' }, work);

const KINDS = {
  aes: ['symmetric-key', 'generate-symmetric-key', 'aes256'],
  'generic-secret': ['hmac-key', 'generate-hmac-key', 'hmac-sha256'],
  rsa: ['asymmetric-key', 'put-asymmetric-key', 'rsa2048'],
  ec: ['asymmetric-key', 'generate-asymmetric-key', 'ecp256'],
  other: ['asymmetric-key', 'generate-asymmetric-key', 'ed25519'],
  'aes-wrap': ['wrap-key', 'generate-wrap-key', 'aes256-ccm-wrap'],
} as const;

/** On another YubiHSM, the new key must have the same rights. */
async function sameRights(client: DeviceClient, type: ObjectTypeName, id: number): Promise<Outcome> {
  const { capabilities, delegatedCapabilities, domains } = await client.info(type, id);
  const rights = { capabilities, delegatedCapabilities, domains };
  return async (fixture, target) => {
    if (target === 'yubihsm') expect(await onTarget(fixture, (each) => each.info(type, id))).toMatchObject(rights);
  };
}

function aKey(kind: keyof typeof KINDS, can: readonly CapabilityName[], more: Partial<Wanted> = {}): Sample['put'] {
  const [type, command, algorithm] = KINDS[kind];
  return async (client) => {
    const delegation = kind === 'aes-wrap' && { delegates: CAPABILITY_NAMES };
    const material = kind === 'rsa' ? primesOf(aPrivateKey('rsa2048')) : undefined;
    const id = await client.create(command, { id: 1, label: 'key', algorithm, can, ...delegation, ...more }, material);
    return await sameRights(client, type, id);
  };
}

const CIPHER: readonly CapabilityName[] = ['encrypt-ecb', 'decrypt-ecb', EXPORTABLE];
const WRAPPING: readonly CapabilityName[] = ['export-wrapped', 'import-wrapped', 'wrap-data', 'unwrap-data'];
const moved = (kind: keyof typeof KINDS, ...can: readonly CapabilityName[]): Sample => ({
  put: aKey(kind, [...can, EXPORTABLE]),
});
const onePurpose = (name: CapabilityName): readonly Sample[] => [
  { ...moved('rsa', name), loses: elsewhere('purpose') },
  { put: aKey('ec', [name]), loses: elsewhere('purpose') },
  moved('ec', name, 'sign-ecdsa'),
];
/** Every RSA key in Vault also decrypts. */
const onlySigning = (name: CapabilityName): readonly Sample[] => [
  { ...moved('rsa', name), loses: { vault: ['purpose'] } },
];
const HMAC: Sample = { put: aKey('generic-secret', ['sign-hmac', 'verify-hmac']) };
const NO_WRAPPING = { kms: ['wrap', 'unwrap'], vault: ['wrap', 'unwrap'] };
const WRAP_KEY: Sample = { put: aKey('aes-wrap', WRAPPING), loses: NO_WRAPPING };
/** Every AES key in a service also encrypts. */
const ALSO_ENCRYPTS = { kms: ['purpose'], vault: ['purpose'] };
/** Every RSA key in Vault also signs. */
const OAEP_ONLY: readonly Sample[] = [
  { ...moved('rsa', 'decrypt-oaep'), loses: { vault: ['oaep-only', 'purpose'] } },
  { put: aKey('rsa', ['decrypt-oaep']), loses: { vault: ['oaep-only', 'purpose'] } },
];
const FEW_DELEGATED: Sample = {
  put: aKey('aes-wrap', WRAPPING, { delegates: ['sign-ecdsa', EXPORTABLE] }),
  loses: { ...NO_WRAPPING, pkcs11: ['delegation'] },
};

async function objectsOn({ dir }: MigrationFixture, adapter: Target): Promise<readonly OtherObject[]> {
  const values = { state: join(dir, 'simulated/target') };
  const device = await openDevice({ name: 'target', adapter, driver: 'simulated', values }, openContext(''));
  try {
    return (await device.otherObjects?.(null)) ?? [];
  } finally {
    await device.close();
  }
}

/** A service stores no certificates, so they are on the escrow device or in files. */
async function hasCertificates(
  fixture: MigrationFixture,
  target: Target,
  all: readonly X509Certificate[],
): Promise<void> {
  const folder = join(fixture.dir, 'certificates');
  const files = existsSync(folder) ? readdirSync(folder).map((name) => readFileSync(join(folder, name), 'utf8')) : [];
  const device = target === 'kms' ? 'spare' : 'target';
  const stored = target === 'pkcs11' || target === 'vault' ? await objectsOn(fixture, target) : [];
  const opaque =
    target === 'yubihsm' || target === 'kms' ? await asAdministrator({ dir: fixture.dir, device }, opaqueContents) : [];
  for (const each of all) {
    const isInside = (content: Buffer | string): boolean =>
      Buffer.from(content).includes(each.raw) || content.includes(each.toString());
    const digest = createHash('sha256').update(each.raw).digest('hex');
    expect([...files, ...opaque].some(isInside) || stored.some((one) => one.digest === digest), each.subject).toBe(
      true,
    );
  }
}

function aChain(contentOf: (own: X509Certificate, issuer: X509Certificate) => Uint8Array | string): Sample {
  return {
    async put(client) {
      const chain = await putSigner(client, 1);
      const content = Buffer.from(contentOf(...chain));
      await putCertificates(client, 1, content);
      return async (fixture, target) => {
        await hasCertificates(fixture, target, chain);
        if (target === 'yubihsm') expect(await onTarget(fixture, opaqueContents)).toEqual([content]);
      };
    },
  };
}

const LONG_LABEL = 'payments-production-code-signing-certificate';

function aNamedKey(can: readonly CapabilityName[]): Sample {
  const items = ['long-id', 'release', 'public-id', 'release-public'];
  return {
    async put(client) {
      await aKey('ec', can)(client);
      await putName(client, 'asymmetric-key', 1, ...items);
      return async (fixture, target) => {
        if (target === 'pkcs11') expect(await fixture.labels('target')).toEqual(['release']);
        if (target !== 'yubihsm') return;
        await onTarget(fixture, async (each) =>
          expect(await opaqueContents(each)).toEqual([metaContent(await each.info('asymmetric-key', 1), items)]),
        );
      };
    },
  };
}

const NAMED_CERTIFICATE: Sample = {
  async put(client) {
    await putCertificates(client, 2, (await putSigner(client, 1))[0].raw);
    await putName(client, 'asymmetric-key', 1, 'long-id', 'release');
    await putName(client, 'opaque', 2, 'long-id', LONG_LABEL);
    return async (fixture, target) => {
      const name = { id: labelHex('long-id'), label: labelHex(LONG_LABEL) };
      if (target === 'pkcs11') expect(await objectsOn(fixture, target)).toMatchObject([name]);
      if (target !== 'yubihsm') return;
      await onTarget(fixture, async (each) =>
        expect(await opaqueContents(each)).toContainEqual(
          metaContent(await each.info('opaque', 2), ['long-id', LONG_LABEL]),
        ),
      );
    };
  },
};

/** The rows that are missing here are capabilities without an effect on any key. */
const SAMPLES: Readonly<Record<string, readonly Sample[]>> = {
  'sign-pkcs': onlySigning('sign-pkcs'),
  'sign-pss': onlySigning('sign-pss'),
  'sign-ecdsa': [moved('ec', 'sign-ecdsa')],
  'sign-eddsa': [moved('other', 'sign-eddsa')],
  'sign-hmac': [HMAC],
  'verify-hmac': [HMAC],
  'sign-ssh-certificate': onePurpose('sign-ssh-certificate'),
  'sign-attestation-certificate': onePurpose('sign-attestation-certificate'),
  'encrypt-ecb': [moved('aes', 'encrypt-ecb', 'decrypt-cbc')],
  'decrypt-ecb': [moved('aes', 'encrypt-cbc', 'decrypt-ecb')],
  'encrypt-cbc': [moved('aes', 'encrypt-cbc', 'decrypt-cbc')],
  'decrypt-cbc': [{ ...moved('aes', 'decrypt-cbc'), loses: ALSO_ENCRYPTS }],
  'wrap-data': [{ put: aKey('aes-wrap', ['wrap-data', 'unwrap-data']) }],
  'unwrap-data': [{ put: aKey('aes-wrap', ['unwrap-data']), loses: ALSO_ENCRYPTS }],
  'decrypt-pkcs': [{ ...moved('rsa', 'decrypt-pkcs', 'decrypt-oaep'), loses: { vault: ['purpose'] } }],
  'decrypt-oaep': OAEP_ONLY,
  'derive-ecdh': [{ ...moved('ec', 'derive-ecdh'), loses: { vault: ['derive', 'purpose'] } }],
  'export-wrapped': [WRAP_KEY],
  'import-wrapped': [WRAP_KEY],
  'refusal of decrypt-pkcs': OAEP_ONLY,
  domain: [{ put: aKey('aes', CIPHER, { domains: 0b10001 }) }, { put: aKey('ec', ['sign-ecdsa'], { domains: 0b110 }) }],
  'capability with an effect': [moved('aes', ...CAPABILITY_NAMES), moved('other', ...CAPABILITY_NAMES)],
  'delegated capability': [WRAP_KEY],
  'refusal to delegate': [FEW_DELEGATED],
  'meta object of a key': [aNamedKey(['sign-ecdsa', EXPORTABLE]), aNamedKey(['sign-ecdsa'])],
  'meta object of a certificate': [NAMED_CERTIFICATE],
  'opaque certificates': [
    aChain((own, issuer) => `${own}${issuer}`),
    aChain((own, issuer) => Buffer.concat([issuer.raw, own.raw])),
  ],
  'other opaque content': [
    { ...aChain((own, issuer) => `${own}${issuer}The PIN is in the safe.`), stays: TARGETS },
    {
      put: (client) => client.create('put-opaque', { algorithm: 'opaque-data' }, randomBytes(32)).then(() => undefined),
      stays: TARGETS,
    },
  ],
};

/** Only newer firmware would know this capability, so it has no row. */
const WITHOUT_ROW: Sample = {
  async put(client) {
    const capabilities = capabilityMask(['sign-ecdsa', EXPORTABLE]) | (1n << 60n);
    const header = { id: 1, label: labelOf('key'), domains: 1, capabilities, algorithm: ALGORITHM.ecp256 };
    await client.call('generate-asymmetric-key', writeObjectHeader(new ByteWriter(), header).toBytes());
    return await sameRights(client, 'asymmetric-key', 1);
  },
  loses: elsewhere('unknown-properties'),
};

/** Each capability also goes on a key that its command does not take. */
function strayOn(name: string): readonly Sample[] {
  if (!isCapabilityName(name)) return [];
  return [
    YUBIHSM_PROPERTIES[name]?.on?.includes('aes') ? moved('ec', 'sign-ecdsa', name) : moved('aes', ...CIPHER, name),
  ];
}

const KMS = `, ${JSON.stringify({ 'wrapping-keys': 2, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE }).slice(1, -1)}`;
const OPTIONS = ['--yes', '--allow-plaintext', '--cut-over'];

function fixtureFor(target: Target): MigrationFixture {
  const devices = simulated('target', target, target === 'kms' ? KMS : '') + simulated('spare', 'yubihsm');
  return new MigrationFixture(simulated('source', 'yubihsm') + devices);
}

async function play({ put, loses = {}, stays = [] }: Sample, target: Target): Promise<void> {
  const fixture = fixtureFor(target);
  const outcome = await asAdministrator(fixture, put);
  const describe = (words: readonly string[]): void => {
    const inputs = {
      ...(target !== 'vault' && { wrapping_bits: 2048 }),
      elsewhere: 'nothing, says Operations',
      without_csr: true,
      allow_lost: words.join(),
    };
    const escrow = target === 'kms' ? 'escrow: spare' : '';
    fixture.describe(`${escrow}\n${trusting('key')}\ninputs: ${JSON.stringify(inputs)}`);
  };
  const migrate = async (...args: readonly string[]): Promise<MigrationDocument> => {
    const { stdout, stderr } = await fixture.keyferry('migrate', '--json', ...args);
    const result: MigrationDocument = JSON.parse(stdout || '{}');
    expect(result.state, stdout + stderr).toMatch(/^(planned|done|waiting|blocked)$/);
    return result;
  };

  describe([]);
  const words = loses[target] ?? [];
  const plan = await migrate('--dry-run', '--allow-plaintext');
  const offered = /allow-lost: \\"([\w,-]+)/.exec(JSON.stringify(plan))?.[1]?.split(',') ?? [];
  expect(offered).toEqual(words);
  if (words.length > 0) {
    await migrate(...OPTIONS);
    await fixture.json(5, 'check');
    describe(words);
  }
  const { check, waitingFor, stages } = await migrate(...OPTIONS);
  expect(check?.canGo ?? false, JSON.stringify([waitingFor, stages.map(({ blocked }) => blocked)])).toBe(
    !stays.includes(target),
  );
  if (check?.canGo) await outcome?.(fixture, target);
}

const samplesOf = (name: string): readonly Sample[] => [...(SAMPLES[name] ?? []), ...strayOn(name)];

test('each row has a sample, and only harmless capabilities have none of their own', () => {
  const general = Object.entries(YUBIHSM_PROPERTIES).filter(([name]) => SAMPLES[name] === undefined);
  expect(
    general.filter(([name, row]) => !isCapabilityName(name) || !('harmless' in row)).map(([name]) => name),
  ).toEqual([EXPORTABLE]);
});

const CASES = [...Object.keys(YUBIHSM_PROPERTIES), 'no row'].flatMap((name) =>
  (name === 'no row' ? [WITHOUT_ROW] : samplesOf(name)).flatMap((sample, at) =>
    TARGETS.map((target) => ({ name, number: at + 1, sample, target })),
  ),
);

test.each(everyNth(31, CASES))('$name, sample $number, to $target', ({ sample, target }) => play(sample, target));
