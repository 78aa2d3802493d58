/**
 * Finds the keys of a device that may be the copy of a key, by name or by material. Each list is read once, when it is
 * first needed. It only suggests keys: the gate reads each of them again before it relies on one.
 */

import { hash } from 'node:crypto';
import { type BoundDevice, isKind, notYet, type OtherObject } from '../../device/adapter.ts';
import { ObjectsOfKeys } from '../../device/certificate-owners.ts';
import { hasCode, type Material, onCode, refOn, saltBytes } from '../../device/proof/material.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { compactLocator, sharedText } from '../../primitives/keys/compact-record.ts';
import type { FingerprintMethod } from '../../primitives/keys/fingerprint.ts';
import type { Versioned } from '../../primitives/keys/key-name.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import { addTo, groupBy } from '../../primitives/lists-by-key.ts';
import { Names } from '../../records/identity/names.ts';

type Keys = ReadonlyMap<string, readonly Locator[]>;

/** If more keys than this share a label, the label alone does not identify a key. */
const MAX_SHARING = 4;

const labelName = ({ class: keyClass, label }: Locator): string => `${keyClass}/${label}`;
const fullName = (key: Locator): string => `${labelName(key)}/${key.id}`;

interface Certificates {
  readonly byOwner: ObjectsOfKeys<OtherObject>;
  readonly digests: ReadonlySet<string | null>;
  readonly byPublicKey: ReadonlyMap<string | undefined, readonly OtherObject[]>;
}

/** Two names with one number look like namesakes, which only causes a closer comparison. */
const numberOfName = (key: Locator): number => hash('sha256', fullName(key), 'buffer').readUIntBE(0, 6);

export class DeviceIndex {
  readonly bound: BoundDevice;
  readonly #history: Names;
  readonly #lists = new Map<string, Promise<unknown>>();

  /** With `history`, `named` also finds a key by a former name. */
  constructor(bound: BoundDevice, history = new Names()) {
    this.#history = history;
    this.bound = bound;
  }

  /**
   * Returns the keys with the class, label and id of `key`. If there are none, returns the keys that match without the
   * id.
   */
  async namesakes(key: Locator): Promise<readonly Locator[]> {
    const { byName, byLabel } = await this.#names();
    const labelled = key.label === '' ? [] : (byLabel.get(labelName(key)) ?? []);
    const named = key.label === '' && key.id === '' ? undefined : byName.get(fullName(key));
    return named ?? (labelled.length > MAX_SHARING ? [] : labelled);
  }

  /**
   * Returns the keys with the same name. Trimming the old versions of a key changes the label of a version but not its
   * id, so a trimmed key is also searched by its id.
   */
  async likelyCopies(key: { readonly locator: Locator } & Versioned): Promise<readonly Locator[]> {
    const namesakes = await this.namesakes(key.locator);
    if (key.versions === undefined || key.versions.oldest === 1) return namesakes;
    return [...namesakes, ...(await this.named([`id ${key.locator.id}`]))];
  }

  /** Returns the keys with one of these forms of `formsOfName`, in their names or in free former ones. */
  async named(forms: readonly string[]): Promise<readonly Locator[]> {
    const byForm = await this.once('forms', async (): Promise<Keys> => {
      const found = new Map<string, Locator[]>();
      for (const keys of (await this.#names()).byName.values())
        for (const key of keys) for (const form of this.#history.formsOf(key)) addTo(found, form, key);
      return found;
    });
    return [...new Set(forms.flatMap((form) => byForm.get(form) ?? []))];
  }

  /** Returns all keys that have the class of `key`, and its label or its id. */
  async withPart(part: 'label' | 'id', key: Locator): Promise<readonly Locator[]> {
    const { byName, byLabel } = await this.#names();
    if (part === 'label') return byLabel.get(labelName(key)) ?? [];
    const idName = ({ class: keyClass, id }: Locator): string => `${keyClass}/${id}`;
    const byId = await this.once('ids', async () => groupBy([...byName.values()].flat(), idName));
    return byId.get(idName(key)) ?? [];
  }

  /** Returns the keys with this material, under any name. */
  async withMaterial({ fingerprint, salt }: Material): Promise<readonly Locator[]> {
    const keys = await this.once(`${fingerprint.method}/${salt}`, async (): Promise<Keys> => {
      const found = new Map<string, Locator[]>();
      const query = { salt: saltBytes(salt), methods: [fingerprint.method] };
      for await (const batch of this.bound.device.inventory({
        classes: ['secret', 'private'],
        kcv: false,
        namesOnly: true,
        fingerprint: query,
      }))
        for (const { locator } of batch)
          if (locator.fingerprint !== null) addTo(found, locator.fingerprint.value, compactLocator(locator));
      return found;
    });
    return keys.get(fingerprint.value) ?? [];
  }

  /** Returns the type of the key with the class, label and id of `key`. It needs far less memory than `namesakes`. */
  async typeNamed(key: Locator): Promise<string | undefined> {
    const types = await this.once('types', async () => {
      const found = new Map<number, string>();
      for await (const batch of this.bound.device.inventory({
        classes: ['secret', 'private'],
        kcv: false,
        namesOnly: true,
      }))
        for (const { locator } of batch) {
          const number = numberOfName(locator);
          found.set(number, found.has(number) ? 'several' : sharedText(locator.type));
        }
      return found;
    });
    return types.get(numberOfName(key));
  }

  /** Returns a value for each key with the class, label and id of `key`. It is null for a key without a fingerprint. */
  async fingerprintsNamed(
    key: Locator,
    { salt, methods }: { readonly salt: string; readonly methods: readonly FingerprintMethod[] },
  ): Promise<readonly (string | null)[]> {
    const byName = await this.once(`by name ${methods}/${salt}`, async () => {
      const found = new Map<string, (string | null)[]>();
      const fingerprint = { salt: saltBytes(salt), methods };
      for await (const batch of this.bound.device.inventory({
        classes: ['secret', 'private'],
        kcv: false,
        namesOnly: true,
        fingerprint,
      }))
        for (const { locator } of batch) addTo(found, fullName(locator), locator.fingerprint?.value ?? null);
      return found;
    });
    return byName.get(fullName(key)) ?? [];
  }

  /** Returns the certificates that move together with the private key: its own, and those of their issuers. */
  async certificatesOf(key: Locator): Promise<readonly OtherObject[]> {
    return key.class === 'private' ? (await this.#certificates()).byOwner.takenBy(key) : [];
  }

  /** False if the key has no certificate, or only one with its id and another public key. */
  async isCertified(key: Locator): Promise<boolean> {
    return key.class === 'private' && (await this.#certificates()).byOwner.chainsOf(key).length > 0;
  }

  async hasCertificate({ digest }: OtherObject): Promise<boolean> {
    return digest !== null && (await this.#storedCertificates()).digests.has(digest);
  }

  /** Returns the labels under which applications find this certificate here. */
  async labelsOf({ digest, publicKey }: OtherObject): Promise<readonly string[]> {
    const stored = (await this.#storedCertificates()).byPublicKey.get(publicKey) ?? [];
    return stored.filter((each) => each.digest === digest).map(({ label, pkcs11Label }) => pkcs11Label ?? label);
  }

  /** Returns the certificates that have the public key of this private key. */
  async certificatesWithKeyOf(key: Locator): Promise<readonly OtherObject[]> {
    const { byPublicKey } = await this.#storedCertificates();
    if (byPublicKey.size === 0) return [];
    return byPublicKey.get(spkiSha256(await this.bound.device.publicKey(refOn(this.bound, key)))) ?? [];
  }

  /**
   * Returns the roles of the certificates of this private key. A device that has one key under two ids lists a
   * certificate with only one of them, so the public key is asked for too. Some keys show it only by a signature.
   */
  async rolesOf(key: Locator, mayUseKey = true): Promise<readonly OtherObject['role'][]> {
    const { byOwner, byPublicKey } = await this.#certificates();
    const own = byOwner.ownOf(key);
    if (own.length > 0 || byPublicKey.size === 0 || !mayUseKey) return own.map(({ role }) => role);
    const ref = refOn(this.bound, { ...key, fingerprint: null });
    const spki = await this.bound.device.publicKey(ref).catch(onCode('capability-missing', null));
    const certifying = spki === null ? [] : (byPublicKey.get(spkiSha256(spki)) ?? []);
    // The device has already decided between the keys with one id.
    return certifying.filter(({ bonds = [] }) => !bonds.some(({ id }) => id === key.id)).map(({ role }) => role);
  }

  #names(): Promise<Readonly<Record<'byName' | 'byLabel', Keys>>> {
    return this.once('names', async () => {
      const keys: Locator[] = [];
      for await (const batch of this.bound.device.inventory({
        classes: ['secret', 'private'],
        kcv: false,
        namesOnly: true,
      }))
        keys.push(...batch.map(({ locator }) => compactLocator(locator)));
      return { byName: groupBy(keys, fullName), byLabel: groupBy(keys, labelName) };
    });
  }

  /**
   * For the device of a copy or successor. If it stores no certificates, it may also refuse to search for them. Nothing
   * counts as present there then. An old device must answer the search, because it would be cleared without.
   */
  #storedCertificates(): Promise<Certificates> {
    return this.once('stored certificates', async () => {
      const { device, settings } = this.bound;
      try {
        return await this.#certificates();
      } catch (error) {
        if (!hasCode(error, 'device-refused') || !isKind(settings, 'key-generator')) throw error;
        const [findings = []] = await device.preview('store-certificate', [{ path: notYet('string') }], null);
        if (!findings.some(({ cause }) => cause === 'lost-certificates')) throw error;
        return { byOwner: new ObjectsOfKeys([]), digests: new Set(), byPublicKey: new Map() };
      }
    });
  }

  #certificates(): Promise<Certificates> {
    return this.once('certificates', async () => {
      // If a device cannot list its other objects, no certificate counts as present there. For the old device, the
      // check then says that it has seen only the keys.
      const listed = await this.bound.device.otherObjects?.(null);
      const failed = listed?.find(({ unlisted }) => unlisted === 'certificate');
      if (failed !== undefined) {
        const { name } = this.bound.settings;
        throw new KeyferryError('device-refused', `${name}: could not list ${failed.name}.`, { device: name });
      }
      const all = listed?.filter(({ kind }) => kind === 'certificate') ?? [];
      const byOwner = new ObjectsOfKeys(all);
      const digests = new Set(all.map(({ digest }) => digest));
      return { byOwner, digests, byPublicKey: groupBy(all, ({ publicKey }) => publicKey) };
    });
  }

  /** A list that could not be read is read again for the next key. */
  once<List>(name: string, read: () => Promise<List>): Promise<List> {
    let list = this.#lists.get(name) as Promise<List> | undefined;
    if (list === undefined) {
      list = read();
      this.#lists.set(name, list);
      list.catch(() => this.#lists.delete(name));
    }
    return list;
  }
}
