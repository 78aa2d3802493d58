/** Describes a copy or successor on an open device, by reading that device. */
import { relative } from 'node:path';
import { hasAliases } from '../../device/abilities.ts';
import { changesFormat, conventionsOf, type DeviceConventions } from '../../device/conventions.ts';
import { onCode, saltBytes } from '../../device/proof/material.ts';
import { kmsUsageOf } from '../../device/services/kms-usage.ts';
import { fingerprintOf } from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type KeyRef, type Locator, type Usage, usesIn } from '../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import { demandsOn } from '../certificates/successor-certificates.ts';
import type { GateContext } from '../context.ts';
import { Samples, type TriedKey } from '../files/samples.ts';
import { givenNames, type NewKey, rivalOfGivenName, usualAliases } from '../names/given-names.ts';
import { canShareName, foreignIdWithLabel, hasForeignNamesake } from '../names/shared-names.ts';
import type { OldKey } from '../old-key.ts';
import { wayToOtherHash, wayToOtherUsage } from '../substitutes/another-kms-key.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';
import {
  formerPublicObjectsOn,
  hasOwnPublicLabel,
  labelNumber,
  publicKeysByLabel,
  publicObjectsOn,
} from '../substitutes/public-keys.ts';
import {
  CANNOT_HAVE,
  type Certificates,
  type CopyDescription,
  type Fact,
  known,
  type Name,
  type NewCertificates,
  type Padding,
  type Purpose,
  type Rival,
  type SureFact,
} from './description.ts';
import { StateOnDevice } from './state-on-device.ts';

export interface KeyOnDevice {
  readonly kind: 'copy' | 'successor';
  readonly on: DeviceIndex;
  readonly key: KeyRef;
  readonly record: KeyRecord;
}

export class OnDevice extends StateOnDevice implements CopyDescription {
  readonly witness = 'device';
  readonly wayToComplete = 'move the key again';
  readonly wayToName = 'run keyferry migrate, which copies it under its own name';
  readonly afterChange = '';
  readonly #context: GateContext;
  readonly #old: OldKey;
  readonly #on: DeviceIndex;
  readonly #kind: KeyOnDevice['kind'];
  #spki: Uint8Array | undefined;

  constructor(context: GateContext, old: OldKey, { kind, on, key, record }: KeyOnDevice) {
    super(on.bound, key, record);
    this.#context = context;
    this.#old = old;
    this.#on = on;
    this.#kind = kind;
  }

  get deviceName(): string {
    return this.holder.settings.name;
  }

  get place(): string {
    return `on ${this.deviceName}`;
  }

  async isExportable(): Promise<SureFact<boolean>> {
    return known(this.record.exportable);
  }

  async expiry(): Promise<Fact<string>> {
    const { expiresAt } = this.record;
    return expiresAt === undefined ? CANNOT_HAVE : known(expiresAt);
  }

  /** Some keys show their public key only by a signature, which they cannot make once they are disabled. */
  async publicKey(): Promise<Fact<string>> {
    if (this.record.class === 'secret') return CANNOT_HAVE;
    const spki = await this.holder.device.publicKey(this.key).catch(onCode('capability-missing', null));
    return spki === null ? { state: 'unknown', wayOn: 'store its public key beside it' } : known(spkiSha256(spki));
  }

  async publicObject(): Promise<Fact<readonly Usage[] | null>> {
    if (!this.conventions.isToken || this.record.class !== 'private') return CANNOT_HAVE;
    const fingerprint = await this.#publicFingerprint();
    return known((await publicObjectsOn(this.#on, this.#context.options.salt)).usesOf(fingerprint));
  }

  async #publicFingerprint(): Promise<string> {
    const { salt } = this.#context.options;
    // A copy has the public key of the old key, which saves a call for each key.
    const ofCopy = this.#kind === 'copy' ? this.#old.record.locator.fingerprint : null;
    if (ofCopy !== null) return ofCopy.value;
    this.#spki ??= await this.holder.device.publicKey(this.key);
    return fingerprintOf('public-key', saltBytes(salt), this.#spki).value;
  }

  async certificates(): Promise<SureFact<Certificates>> {
    const [on, old, { locator }] = [this.#on, this.#old, this.record];
    const consent = this.conventions.certificates === undefined ? 'with the input without_certificates, ' : '';
    const migrations = this.#context.ledger.choicesOf(old.record.locator.serial);
    return known({
      folders: migrations.map(({ certificates: path, inputs }) => ({
        path,
        isLeftOut: inputs.without_certificates === 'true',
      })),
      areSought: this.conventions.isToken === true,
      hasOwn: async () => (await on.certificatesWithKeyOf(locator)).length > 0,
      has: (certificate) => on.hasCertificate(certificate),
      refusal: async (path) => {
        const folder = await this.#context.certificateFolder(path);
        if ((await folder.unstorableOf(old.bound, old.record.locator, on.bound, locator)) === null) return null;
        return { wayToFile: `${consent}migrate writes it into ${relative('.', path)}` };
      },
      wayToAdd: (isLeftOut) =>
        isLeftOut ? ', but can store certificates; remove the input without_certificates, and run migrate' : '',
    });
  }

  async newCertificates(): Promise<Fact<NewCertificates>> {
    if (this.#kind !== 'successor') return CANNOT_HAVE;
    const { locator } = this.key;
    const demands = await demandsOn(this.#context, this.#old, this.#on, locator);
    return known({ demands, stored: () => this.#on.certificatesWithKeyOf(locator) });
  }

  async padding(name: string, uses = usesIn(this.record.attributes)): Promise<SureFact<Padding>> {
    return known(
      await triedPadding(this.#context, this.#old, { holder: this.holder, record: this.record, uses }, name),
    );
  }

  async format(): Promise<Fact<string>> {
    const { ciphertextFormat } = this.conventions;
    return ciphertextFormat === undefined ? CANNOT_HAVE : known(ciphertextFormat);
  }

  async name(): Promise<SureFact<Name>> {
    return known(nameOn(this.conventions, this.record.locator));
  }

  async rival(): Promise<Fact<Rival | null>> {
    const { locator } = this.record;
    const given = await rivalOfGivenName(this.#context, this.#old, this.#newKey);
    if (given?.by === 'given-id') return known(given);
    if (!canShareName(this.holder, locator)) return given === null ? await this.#rivalByAlias() : known(given);
    const question = { old: this.#old.record.locator, name: locator, hasArrived: true };
    if (await hasForeignNamesake(question, this.#context)) return known({ by: 'label-and-id' });
    const id = await foreignIdWithLabel(question, this.#context);
    return known(id === undefined ? (given ?? (await this.#rivalOfPublicKey())) : { by: 'label', id });
  }

  get #newKey(): NewKey {
    return { kind: this.#kind, on: this.#on, locator: this.record.locator };
  }

  /** Some applications find the public key by its label, and then the private key with the same id. */
  async #rivalOfPublicKey(): Promise<Rival | null> {
    const { indexes, options } = this.#context;
    const { serial, fingerprint } = this.#old.record.locator;
    const from = indexes.get(serial);
    const isBetweenTokens = this.conventions.isToken && conventionsOf(this.#old.bound.settings).isToken;
    if (!isBetweenTokens || this.record.class !== 'private' || from === undefined || fingerprint === null) return null;
    const objects = await publicObjectsOn(this.#on, options.salt);
    if (!(await hasOwnPublicLabel(from, fingerprint.value, this.#context))) return null;
    const own = await this.#publicFingerprint();
    const rival = objects.labels.rivalOf(own);
    return rival === undefined ? await this.#rivalOfGivenPublicLabel(from, own) : { by: 'public-label', id: rival.id };
  }

  /** A public key gets the label of the old one, unless somebody has chosen a label for its pair. */
  async #rivalOfGivenPublicLabel(from: DeviceIndex, own: string): Promise<Rival | null> {
    const { ledger, options } = this.#context;
    const { locator } = this.#old.record;
    const [objects, former] = [
      await publicObjectsOn(this.#on, options.salt),
      await formerPublicObjectsOn(from, options.salt, ledger),
    ];
    const [chosen = locator.label] = givenNames(this.#context, this.#old, this.#newKey, 'label');
    const isChosen = ![locator, ...ledger.names.formerNames(locator)].some(({ label }) => label === chosen);
    const expected = isChosen ? labelNumber(chosen) : former.labelOf(locator.fingerprint?.value ?? '');
    if ([undefined, expected].includes(objects.labelOf(own))) return null;
    if (this.#kind === 'successor' && objects.labelOf(own) === labelNumber(chosen)) return null;

    const oldObjects = isChosen ? [] : ((await from.bound.device.publicObjectsOf?.(this.#old.ref)) ?? []);
    // One pair can have several names, and each private key then has the public key with its id.
    const half = oldObjects.find((each) => each.locator.id === locator.id) ?? oldObjects[0];
    const label = half?.locator.label ?? chosen;
    const other = (await publicKeysByLabel(this.#on, options.salt))
      .get(label)
      ?.find((key) => key.fingerprint?.value !== own);
    return label === '' || other === undefined ? null : { by: 'given-label', key: other, own: this.record.locator };
  }

  /**
   * The run that has set an alias knows it. Without that run, the key may have lost the usual one, even if it has
   * another one now. An alias that somebody has deleted finds no wrong key.
   */
  async #rivalByAlias(): Promise<Fact<Rival | null>> {
    const { device, description } = this.holder;
    const ownId = this.record.locator.id;
    const arrival = this.#old.entry?.arrivals.find(({ locator }) => locator.serial === description.serial);
    const recorded = arrival?.by.aliases?.get(arrival.locator.id);
    const isWithoutAliases = arrival !== undefined && arrival.by.run !== null && arrival.by.aliases === undefined;
    if (isWithoutAliases || !hasAliases(device)) return CANNOT_HAVE;
    const listed = await this.#on.once('aliases', () => device.listAliases());
    if (recorded === undefined) {
      for (const alias of await usualAliases(this.#context, this.#old, this.record)) {
        const id = listed.get(alias);
        if (id !== undefined && id !== ownId) return known({ by: 'usual-alias', alias, id, ownId });
      }
      return CANNOT_HAVE;
    }
    // The list may be older than the last change of the alias.
    const id = listed.get(recorded) === ownId ? ownId : await device.keyOfAlias(recorded, ownId);
    return known(id === null || id === ownId ? null : { by: 'alias', alias: recorded, id, ownId });
  }

  async hash(): Promise<Fact<Purpose>> {
    if (!this.conventions.hasFixedPurpose) return CANNOT_HAVE;
    const wayToAnother = (wanted: string): string => wayToOtherHash(this.#old, this.#kind, this.record.locator, wanted);
    return known({ value: this.record.hmacHash ?? 'unknown', wayToAnother });
  }

  async idInService(): Promise<Fact<string>> {
    return this.conventions.hasFixedPurpose ? known(this.record.locator.id) : CANNOT_HAVE;
  }

  async usage(): Promise<Fact<Purpose>> {
    if (!this.conventions.hasFixedPurpose) return CANNOT_HAVE;
    const wayToAnother = (): string => wayToOtherUsage(this.#old, this.#kind, this.record.locator);
    return known({ value: kmsUsageOf(this.record) ?? 'unknown', wayToAnother });
  }
}

export const nameOn = ({ isToken }: DeviceConventions, { label, id }: Locator): Name =>
  isToken ? { label, id } : { label };

/** The paddings of a key service say nothing about data in the format of another device. */
export const showsPaddings = (old: OldKey, { device, settings }: TriedKey['holder']): boolean =>
  device.paddingsOf !== undefined && !changesFormat(conventionsOf(old.bound.settings), conventionsOf(settings));

/** The word of a device counts only if it allows no trial. */
export async function triedPadding(context: GateContext, old: OldKey, key: TriedKey, name: string): Promise<Padding> {
  const samples = Samples.of(context.options);
  const result = await samples.open(key, name);
  if (result.state !== 'unknown' || !showsPaddings(old, key.holder)) return result;
  const shown = await samples.paddingsOf(key);
  if (!shown?.paddings.includes(name)) return result;
  return shown.isTried ? { state: 'opened' } : { state: 'opened', isReported: true };
}
