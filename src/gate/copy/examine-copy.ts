/**
 * Reads and tries all that the needs ask of a copy, at the receiving site of a handover. The receipt carries the result
 * to the site of the old key, where the same needs judge it as they judge a copy on an open device.
 */
import { hash } from 'node:crypto';
import { type BoundDevice, isKind, notYet } from '../../device/adapter.ts';
import { conventionsOf, RSA_PADDINGS } from '../../device/conventions.ts';
import { onCode, refOn, saltBytes } from '../../device/proof/material.ts';
import type { ExaminedCopy } from '../../device/receipts.ts';
import { certificatesOfKey, hasPublicKey, withIssuers } from '../../device/returned-certificates.ts';
import { kmsUsageOf } from '../../device/services/kms-usage.ts';
import { fingerprintOf } from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type KeyRef, type Locator, usesIn } from '../../primitives/keys/key-record.ts';
import type { GateContext } from '../context.ts';
import { Samples } from '../files/samples.ts';
import { publicLabelsOn } from '../names/label-lists.ts';
import { foreignIdWithLabel, hasForeignNamesake } from '../names/shared-names.ts';
import { isRsaCipher } from '../needs/unlisted-data.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';
import { publicObjectsOn } from '../substitutes/public-keys.ts';
import { valueIn } from './description.ts';
import { nameOn } from './on-device.ts';
import { restrictionsOn, StateOnDevice } from './state-on-device.ts';
import { PUBLIC_USES } from './weakness.ts';

/** `packed` is the key in the folder. */
export async function examineCopy(context: GateContext, packed: Locator, copy: KeyRef): Promise<ExaminedCopy> {
  const on = context.indexOf(copy.device);
  const holder = on.bound;
  const record = await holder.device.read(copy, { kcv: false });
  const conventions = conventionsOf(holder.settings);
  const { rsaPaddings: _, ...recorded } = conventions;
  const state = new StateOnDevice(holder, copy, record);
  const users = valueIn(await state.users());
  const names = { old: packed, name: copy.locator, hasArrived: false };
  // Somebody may have renamed the copy since it was unpacked.
  const asPacked = { ...names, name: { ...copy.locator, label: packed.label } };
  return {
    adapter: holder.description.adapter,
    isSimulated: holder.description.trust === 'simulated',
    uses: usesIn(valueIn(await state.uses())?.attributes ?? {}),
    restrictions: restrictionsOn(conventions, record),
    unusableState: record.unusableState,
    isExportable: record.exportable,
    users: (await users?.list()) ?? [],
    ...(await certificatesBeside(holder, copy)),
    paddings: await openedPaddings(context, holder, record),
    hasForeignNamesake: (await mayShareName(context, copy)) && (await hasForeignNamesake(names, context)),
    conventions: recorded,
    name: nameOn(conventions, record.locator),
    foreignId: (await foreignIdWithLabel(names, context)) ?? (await foreignIdWithLabel(asPacked, context)) ?? null,
    ...(conventions.isToken && record.class === 'private'
      ? await publicFacts(context, packed, copy)
      : { publicUses: null }),
    ...(conventions.hasFixedPurpose && { hash: record.hmacHash ?? 'unknown', usage: kmsUsageOf(record) ?? 'unknown' }),
  };
}

type PublicFacts = Pick<ExaminedCopy, 'publicUses' | 'foreignPublicId'>;

/** The run may just have stored the public key, so the list of the gate comes second. */
async function publicFacts(context: GateContext, packed: Locator, copy: KeyRef): Promise<PublicFacts> {
  const on = context.indexOf(copy.device);
  const { device } = on.bound;
  const objects = (await device.publicObjectsOf?.(copy)) ?? [];
  if (objects.length > 0)
    return {
      publicUses: PUBLIC_USES.filter((use) => objects.some(({ attributes }) => attributes[use])),
      foreignPublicId: await foreignPublicId(on, context.indexes.get(packed.serial), objects),
    };
  const { salt } = context.options;
  const { value } = fingerprintOf('public-key', saltBytes(salt), await device.publicKey(copy));
  const listed = await publicObjectsOn(on, salt);
  return { publicUses: listed.usesOf(value), foreignPublicId: listed.labels.rivalOf(value)?.id };
}

/** Returns the id of a public key that has the label of one of `own`, and belongs to no pair of the folder. */
async function foreignPublicId(
  on: DeviceIndex,
  folder: DeviceIndex | undefined,
  own: readonly KeyRecord[],
): Promise<string | undefined> {
  const labels = await publicLabelsOn(on);
  for (const { locator } of own.filter(({ label }) => label !== '')) {
    const ids = labels.idsOf(locator);
    // Thousands of pairs can share one label.
    const foreign = await on.once(`foreign public keys ${locator.label}`, async () => {
      const found: string[] = [];
      const isAlone = ids.size === (ids.has(locator.id) ? 1 : 0);
      for (const id of isAlone ? [] : ids.keys()) if (!(await folder?.named([`id ${id}`]))?.length) found.push(id);
      return found;
    });
    const other = foreign.find((id) => own.every((each) => each.id !== id));
    if (other !== undefined) return other;
  }
  return undefined;
}

type CertificateFacts = Pick<ExaminedCopy, 'certificates' | 'isCertified' | 'refusesCertificates'>;

/** The run may just have stored the certificates, so the list of the gate would lack them. */
async function certificatesBeside(holder: BoundDevice, copy: KeyRef): Promise<CertificateFacts> {
  const none = { certificates: [], isCertified: false, refusesCertificates: false };
  if (copy.locator.class !== 'private') return none;

  // A device that stores no certificates may also refuse to search for them. Nothing counts as present then.
  const stored = await certificatesOfKey(holder, copy).catch(onCode('device-refused', null));
  if (stored === null || stored.certificates.length === 0)
    return { ...none, refusesCertificates: await refusesCertificates(holder) };

  const spki = await holder.device.publicKey(copy);
  return {
    certificates: withIssuers(stored).map(({ der }) => hash('sha256', der)),
    isCertified: stored.certificates.some((certificate) => hasPublicKey(certificate, spki)),
    refusesCertificates: false,
  };
}

async function refusesCertificates({ device, settings }: BoundDevice): Promise<boolean> {
  if (!isKind(settings, 'key-generator')) return false;
  const [findings = []] = await device.preview('store-certificate', [{ path: notYet('string') }], null);
  return findings.some(({ cause }) => cause === 'lost-certificates');
}

async function openedPaddings(context: GateContext, holder: BoundDevice, record: KeyRecord): Promise<string[]> {
  const key = { holder, record, uses: usesIn(record.attributes) };
  const opened: string[] = [];
  for (const padding of isRsaCipher(record.type, key.uses) ? RSA_PADDINGS : [])
    if ((await Samples.of(context.options).open(key, padding)).state === 'opened') opened.push(padding);
  return opened;
}

/** Saves the fingerprints of a whole device. The gate lists a device only once, perhaps before the copy was there. */
async function mayShareName(context: GateContext, { device: role, locator }: KeyRef): Promise<boolean> {
  const index = context.indexOf(role);
  const type = locator.id === '' && locator.label === '' ? undefined : await index.typeNamed(locator);
  if (type === undefined) return false;
  if (type !== locator.type) return true;

  const byName = refOn(index.bound, { ...locator, fingerprint: null, uniqueId: undefined });
  return (await index.bound.device.read(byName, { kcv: false }).catch(onCode('key-ambiguous', null))) === null;
}
