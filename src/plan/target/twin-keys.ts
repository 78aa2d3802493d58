/**
 * Finds the key that a key service already has for the same material from another device, such as the second HSM of a
 * failover pair, or from a key that was renamed after the state directory had lost its import. Names prove nothing
 * here. The source computes its fingerprint again with the salt of each earlier run.
 */
import type { KeyOrigin } from '../../device/abilities.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import { oldKeyHas, refOn, saltBytes } from '../../device/proof/material.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, labelText } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { isPreparedKey } from '../../records/ledger/prepared-keys.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

export type Twin = KeyOrigin & { readonly isPrepared?: boolean };

export interface TwinSearch {
  readonly source: BoundDevice;
  readonly target: BoundDevice;
  readonly kind: 'copy' | 'successor';
}

/** The keys whose fingerprints have one salt and one method, so that one call compares a key with all of them. */
interface Group extends Pick<KeyOrigin, 'salt' | 'fingerprint'> {
  readonly byValue: ReadonlyMap<string, readonly Twin[]>;
  readonly kcvs: ReadonlySet<string | null>;
}

const GROUPS = new WeakMap<PreviewContext, Promise<readonly Group[]>>();

/** The ledger also knows prepared keys, and keys that have lost their tags or never had this one. */
function* recordedTwins({ source, target, kind }: TwinSearch, ledger: Ledger | undefined): Iterable<Twin> {
  for (const entry of ledger?.whereabouts.keys() ?? []) {
    if (entry.locator.serial === source.description.serial) continue;
    const arrival = entry.arrivals.find(({ locator }) => locator.serial === target.description.serial);
    if (!arrival?.source || arrival.state === 'deleted' || (arrival.kind === 'successor') !== (kind === 'successor'))
      continue;
    const { id, label } = arrival.locator;
    // A run that only finds a copy records it under the id of the old key.
    if (id === entry.locator.id) continue;
    const material = { fingerprint: arrival.source, salt: arrival.by.salt, kcv: entry.kcv };
    yield { id, label, ...material, isPrepared: isPreparedKey(entry, id) };
  }
}

/** Each name of a material gets a key of its own, so the keys that runs have tied to this device are no twins. */
function tiedIds({ source, target }: TwinSearch, ledger: Ledger | undefined): ReadonlySet<string> {
  const ids = new Set<string>();
  for (const { locator, arrivals } of ledger?.whereabouts.keys() ?? [])
    for (const arrival of locator.serial === source.description.serial ? arrivals : [])
      if (arrival.locator.serial === target.description.serial) ids.add(arrival.locator.id);
  return ids;
}

async function groupsOf(search: TwinSearch, { gate }: PreviewContext): Promise<readonly Group[]> {
  const { source, target, kind } = search;
  const tagged = (await target.device.origins?.(kind, source.description.serial)) ?? [];
  const candidates = [...tagged, ...recordedTwins(search, gate?.ledger)];
  const tied = tiedIds(search, candidates.length === 0 ? undefined : gate?.ledger);
  const twins: readonly Twin[] = candidates.filter(({ id }) => !tied.has(id));
  const groups = groupBy(twins, ({ salt, fingerprint }) => `${salt} ${fingerprint.method}`);
  return [...groups.values()].flatMap((group) =>
    group.slice(0, 1).map(({ salt, fingerprint }) => ({
      salt,
      fingerprint,
      byValue: groupBy(group, (twin) => twin.fingerprint.value),
      kcvs: new Set(group.map(({ kcv }) => kcv)),
    })),
  );
}

async function twinsIn(group: Group, source: BoundDevice, { locator, kcv }: KeyRecord): Promise<readonly Twin[]> {
  const { salt, fingerprint, kcvs } = group;
  // All devices compute the same check value for an AES key, which spares most calls.
  if (locator.type === 'aes' && kcv !== null && !kcvs.has(kcv) && !kcvs.has(null)) return [];
  const { method } = fingerprint;
  if ((method === 'public-key') !== (locator.class === 'private')) return [];
  if (!source.description.capabilities.fingerprints.includes(method)) return [];
  const key = refOn(source, { ...locator, fingerprint: null });
  const own = await source.device
    .fingerprint({ key, salt: saltBytes(salt), methods: [method] })
    .catch((error: unknown) => {
      // The steps report a key that is gone, ambiguous or unusable.
      if (error instanceof KeyferryError && error.scope === 'item') return null;
      throw error;
    });
  const twins = own === null ? [] : (group.byValue.get(own.value) ?? []);
  // A public key with the id of a private key need not belong to it.
  const isOwn = own && twins.length > 0 && (await oldKeyHas(source, locator, { fingerprint: own, salt })) !== false;
  return isOwn ? twins : [];
}

/** If several keys of the service have the material, the one with the label of this key counts. */
export async function findTwin(
  record: KeyRecord,
  search: TwinSearch,
  context: PreviewContext,
): Promise<Twin | undefined> {
  if (context.salt === null || record.locator.fingerprint === null) return undefined;
  const groups = GROUPS.get(context) ?? groupsOf(search, context);
  GROUPS.set(context, groups);
  const twins: Twin[] = [];
  for (const group of await groups) twins.push(...(await twinsIn(group, search.source, record)));
  const namesake = twins.find(({ label }) => label === record.locator.label);
  // The service finds the key of an unchanged name by itself.
  if (namesake !== undefined) return namesake.isOfSameDevice ? undefined : namesake;
  for (const twin of twins) if (!(await isOfSecondName(twin, record, search.source, context))) return twin;
  return undefined;
}

/** True if the source has the material under the label of the twin too. A key that cannot answer may have it. */
async function isOfSecondName(
  twin: Twin,
  { locator }: KeyRecord,
  source: BoundDevice,
  { gate }: PreviewContext,
): Promise<boolean> {
  const named = (await gate?.keysNamed(source.role, labelText(twin.label) ?? twin.label)) ?? [];
  for (const key of named.filter(({ label, type }) => label === twin.label && type === locator.type))
    if (key.class === locator.class && (await oldKeyHas(source, key, twin)) !== false) return true;
  return false;
}
