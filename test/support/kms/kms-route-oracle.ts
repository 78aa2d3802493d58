/**
 * Checks the result of a migration into KMS without the engine or the adapters' device code. It sends its own requests
 * to the simulated service, and reads the state files of both sides.
 */
import { createHash, createPrivateKey, createPublicKey } from 'node:crypto';
import { join } from 'node:path';
import { expect } from 'vitest';
import { KeyStore } from '../../../src/simulators/kms/key-store.ts';
import { DEFAULT_ACCOUNT } from '../../../src/simulators/kms/kms-service.ts';
import type { RunResult } from '../../../src/workflows/engine.ts';
import { keysOn, type SeenKey } from '../engine/engine-fixture.ts';
import { journalOf } from '../engine/engine-harness.ts';
import type { KmsFixture } from './kms-route-fixture.ts';
import { type Answer, aKmsService } from './kms-service-client.ts';

export interface SeenKmsKey {
  readonly id: string;
  readonly state: string;
  readonly spec: string;
  readonly label: string;
  readonly aliases: readonly string[];
  /** Of the public key, or of the bytes: what a source key must have too. */
  readonly print: string;
}

const digest = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

/** Material in a state file: raw, or PKCS#8 whose form may differ while the key is the same. */
function printOf(isPrivate: boolean, material: Buffer): string {
  if (!isPrivate) return digest(material);
  const key = createPrivateKey({ key: material, format: 'der', type: 'pkcs8' });
  return digest(createPublicKey(key).export({ type: 'spki', format: 'der' }));
}

/** What can be moved: private and secret keys. */
export const printOfSource = (key: SeenKey): string =>
  printOf(key.class === 'private', Buffer.from(key.material, 'hex'));

/** Every customer managed key of the account, as its operations show it; the material from the state file. */
export async function keysInKms(stateDir: string, clock = Date.now, region = 'eu-west-1'): Promise<SeenKmsKey[]> {
  const kms = await aKmsService({ stateDir, clock, region });
  const store = new KeyStore(stateDir, { account: DEFAULT_ACCOUNT, region });
  try {
    const aliases = new Map<string, string[]>();
    for (const { AliasName, TargetKeyId } of await everyPage(kms.call, 'ListAliases', 'Aliases'))
      aliases.set(TargetKeyId, [...(aliases.get(TargetKeyId) ?? []), AliasName]);
    const listed = await everyPage(kms.call, 'ListKeys', 'Keys');
    const keys: SeenKmsKey[] = [];
    for (const { KeyId: id } of listed) {
      const { KeyMetadata: metadata } = await kms.call('DescribeKey', { KeyId: id });
      if (metadata.KeyManager === 'AWS') continue;
      const { Tags: tags } = await kms.call('ListResourceTags', { KeyId: id });
      const kept = store.key(id)?.materials.find(({ state }) => state === 'CURRENT')?.bytes;
      keys.push({
        id,
        state: metadata.KeyState,
        spec: metadata.KeySpec,
        label: tags.find((tag: Answer) => tag.TagKey === 'keyferry:label')?.TagValue ?? '',
        aliases: aliases.get(id) ?? [],
        print: kept == null ? 'none' : printOf(/^(RSA|ECC)_/.test(metadata.KeySpec), Buffer.from(kept, 'base64')),
      });
    }
    return keys;
  } finally {
    store.close();
    await kms.service.close();
  }
}

async function everyPage(
  call: (operation: string, input: unknown) => Promise<Answer>,
  operation: string,
  member: string,
): Promise<Answer[]> {
  const all: Answer[] = [];
  for (let marker: string | undefined; ; ) {
    const page = await call(operation, marker === undefined ? {} : { Marker: marker });
    all.push(...page[member]);
    if (page.Truncated !== true) return all;
    marker = page.NextMarker;
  }
}

const isMovable = (key: SeenKey): boolean => key.class !== 'public' && key.extractable;
const described = (key: Pick<SeenKmsKey, 'state' | 'label' | 'aliases' | 'print'>): string =>
  `${key.label}/${key.state}/${key.aliases.join()}/${key.print}`;
const onSource = (key: SeenKey): string => `${key.class}/${key.label}/${key.id}/${key.material}`;

/**
 * One enabled KMS key for each key of the source, under its alias; nothing else in KMS, and the source as it was.
 * `deleted`: KMS keys without an alias that are scheduled for deletion. With `any`, their number does not matter.
 */
export async function expectInKms(
  fixture: KmsFixture,
  before: readonly SeenKey[],
  deleted: number | 'any' = 0,
): Promise<void> {
  const wanted = before.filter(isMovable).map((key) =>
    described({
      label: key.label,
      state: 'Enabled',
      aliases: [`alias/keyferry/${key.label}`],
      print: printOfSource(key),
    }),
  );
  const all = await keysInKms(fixture.state('account'));
  const found = all.filter(({ state, aliases }) => state !== 'PendingDeletion' || aliases.length > 0);
  expect(found.map(described).sort()).toEqual(wanted.sort());
  if (deleted !== 'any') expect(all).toHaveLength(found.length + deleted);
  expect(keysOn(fixture, fixture.source).map(onSource).sort()).toEqual(before.map(onSource).sort());
}

/** The same, and the run says so: every key moved and proven, nothing left over. */
export async function expectKmsMigrated(
  fixture: KmsFixture,
  before: readonly SeenKey[],
  result: RunResult,
): Promise<void> {
  const total = before.filter(isMovable).length;
  expect(result).toMatchObject({
    state: 'done',
    exitCode: 0,
    error: null,
    leftovers: [],
    counts: { total, migrated: total, pending: 0, failed: 0, needsAttention: 0 },
  });
  await expectInKms(fixture, before);
  const { open, entries } = await journalOf(fixture, result.run);
  expect(open).toBe(0);
  const proofs = entries.flatMap(({ entry }) => (entry.kind === 'item' ? [entry.verification] : []));
  expect(proofs).toHaveLength(total);
  expect(proofs.filter((proof) => proof?.strength !== 'strong' || proof.result !== 'same')).toEqual([]);
}

const DAY_MS = 86_400_000;

/**
 * The metadata of every key in the account of a folder, without keyferry. `change` is an operation that is first
 * carried out on each key. `ahead` is the number of days between now and the service's clock.
 */
export async function accountKeys(
  { dir }: { readonly dir: string },
  change: string | null = null,
  ahead = 0,
  region = 'eu-west-1',
): Promise<readonly Answer[]> {
  const clock = () => Date.now() + ahead * DAY_MS;
  const kms = await aKmsService({ stateDir: join(dir, 'state/account'), clock, region });
  try {
    const all: Answer[] = [];
    for (const { KeyId } of (await kms.call('ListKeys', {})).Keys) {
      const { KeyMetadata: metadata } = await kms.call('DescribeKey', { KeyId });
      if (metadata.KeyManager === 'AWS') continue;
      if (change !== null) await kms.call(change, { KeyId });
      all.push((await kms.call('DescribeKey', { KeyId })).KeyMetadata);
    }
    return all;
  } finally {
    await kms.service.close();
  }
}
