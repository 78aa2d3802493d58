/**
 * Opens a parcel and implements the methods of a device with keys for it. Nothing in a parcel can use a key, so all
 * answers come from its files.
 */

import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto';
import { join } from 'node:path';
import type { CarriesKeys, FolderFacts } from '../../device/abilities.ts';
import type {
  ActionCall,
  ActionResult,
  DeviceDescription,
  DeviceSettings,
  Finding,
  FingerprintRequest,
  Forecast,
  InventoryQuery,
  KeyDevice,
  OpenContext,
  OtherObject,
  Reconciliation,
} from '../../device/adapter.ts';
import { bondsOf, ownedThrough, ownersAmong } from '../../device/certificate-owners.ts';
import { ActingDevice } from '../../device/kit/acting-device.ts';
import type { Arguments, Source } from '../../device/kit/action.ts';
import { listedObject } from '../../device/kit/listed-object.ts';
import { groupRepeated } from '../../device/kit/repeated-keys.ts';
import type { SiteAnswer } from '../../device/receipts.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { certificateFields } from '../../primitives/formats/certificates/certificate-fields.ts';
import { ADDRESS_FILE, simulatorIn } from '../../primitives/keys/address-fingerprint.ts';
import { FINGERPRINT_METHODS, type Fingerprint } from '../../primitives/keys/fingerprint.ts';
import {
  carriesMark,
  isKeyRef,
  isObjectClass,
  type KeyRecord,
  type KeyRef,
  type Locator,
} from '../../primitives/keys/key-record.ts';
import { spkiFromPem } from '../../primitives/keys/public-key.ts';
import { EVIDENCE_CURVES, keyProblem } from '../../primitives/keys/signing-key.ts';
import { pemFrom, readNamedFile, textFrom } from '../../primitives/storage/read-file.ts';
import { requireTrustworthy } from '../../primitives/storage/trusted-file.ts';
import { PARCEL_ACTIONS } from './actions/actions.ts';
import { PACKING_MECHANISMS } from './p11wrap-form.ts';
import { Parcel } from './parcel.ts';
import { answerAbout } from './site-answer.ts';

const SESSIONS = 16;
const INVENTORY_BATCH = 1000;

export async function openParcel(
  { name, adapter, driver, values }: DeviceSettings,
  context: OpenContext,
): Promise<KeyDevice> {
  const signedBy = Array.isArray(values['signed-by']) ? values['signed-by'].map(String) : [];
  const parcel = new Parcel({
    name,
    folder: String(values.path),
    signers: signedBy.map((path) => usable(path, createPublicKey(pemFrom(readNamedFile(path))))),
    signingKey: await signingKey(values, context),
    home: context.home,
  });
  await parcel.recall(async () => (await context.packedKeys?.(parcel.serial, parcel.salts.fingerprint)) ?? []);
  return new ParcelDevice(parcel, {
    name,
    adapter,
    driver,
    trust: 'software',
    simulatedOpener: simulatorIn(textFrom(readNamedFile(join(parcel.folder, ADDRESS_FILE)))),
    serial: parcel.serial,
    label: parcel.folder,
    manufacturer: '',
    model: '',
    firmware: '',
    capabilities: {
      wrap: [],
      unwrap: PACKING_MECHANISMS,
      generate: [],
      fingerprints: FINGERPRINT_METHODS,
      uniqueIds: false,
      sessions: SESSIONS,
      capacity: null,
      settle: { reads: 1, intervalMs: 0 },
      rates: {},
    },
    salt: parcel.salts.fingerprint,
    keepsVersions: true,
  });
}

async function signingKey(values: DeviceSettings['values'], context: OpenContext): Promise<KeyObject | null> {
  const path = values['signing-key'];
  if (typeof path !== 'string') return null;
  requireTrustworthy(path, { isSecret: true });
  const secret = values.passphrase === undefined ? undefined : await context.secret('passphrase');
  try {
    const pem = pemFrom(readNamedFile(path));
    return usable(path, createPrivateKey({ key: pem, passphrase: secret?.reveal() }));
  } catch (cause) {
    if (cause instanceof KeyferryError) throw cause;
    // The message of OpenSSL could contain a part of the file.
    throw new KeyferryError('file-unreadable', `The private key in ${path} cannot be read.`, {
      hint: 'It must be PEM. If it has a passphrase, name the passphrase in the devices file.',
    });
  }
}

function usable(path: string, key: KeyObject): KeyObject {
  const problem = keyProblem(key, EVIDENCE_CURVES);
  if (problem === null) return key;
  throw new KeyferryError('file-unreadable', `The key in ${path} cannot sign: ${problem}.`);
}

class ParcelDevice extends ActingDevice<Parcel> implements KeyDevice, CarriesKeys {
  readonly #parcel: Parcel;
  readonly #description: DeviceDescription;

  constructor(parcel: Parcel, description: DeviceDescription) {
    super(parcel, PARCEL_ACTIONS);
    this.#parcel = parcel;
    this.#description = description;
  }

  override async preview(
    name: string,
    calls: readonly Arguments[],
    salt: Uint8Array | null,
  ): Promise<readonly (readonly Finding[])[]> {
    await this.#loadFor(calls[0] ?? {});
    return await super.preview(name, calls, salt);
  }

  override async expect(call: ActionCall, source: Source): Promise<Forecast> {
    await this.#loadFor(call.args);
    return await super.expect(call, source);
  }

  override async perform(call: ActionCall): Promise<ActionResult> {
    await this.#loadFor(call.args);
    return await super.perform(call);
  }

  override async reconcile(call: ActionCall, source: Source): Promise<Reconciliation> {
    await this.#loadFor(call.args);
    return await super.reconcile(call, source);
  }

  /** Only actions on keys need the index. */
  async #loadFor(args: Arguments): Promise<void> {
    if (Object.values(args).some(isKeyRef)) await this.#parcel.load();
  }

  async describe(): Promise<DeviceDescription> {
    return this.#description;
  }

  async ping(): Promise<void> {
    this.#parcel.requireSame();
  }

  async *inventory({ classes, fingerprint, objects }: InventoryQuery): AsyncIterable<readonly KeyRecord[]> {
    const isKnown = fingerprint !== undefined && this.#parcel.isOwnSalt(fingerprint.salt);
    const files = objects === true ? this.#parcel.objects.current(true) : await this.#parcel.readAgain();
    for (let start = 0; start < files.length; start += INVENTORY_BATCH)
      yield files
        .slice(start, start + INVENTORY_BATCH)
        .filter(({ record }) => classes?.includes(record.class) ?? true)
        .map(({ record }) => (isKnown ? record : { ...record, locator: { ...record.locator, fingerprint: null } }));
  }

  /** The value of a data object is encrypted, so nothing compares it. Its file stands for it in decisions. */
  async otherObjects(): Promise<readonly OtherObject[]> {
    const parcel = this.#parcel;
    const objects = parcel.objects.current(true).map((packed): OtherObject => {
      const { class: kind, id, label } = packed.record.locator;
      const content = packed.problem === null ? parcel.objects.contentOf(packed).content : null;
      const bytes = content?.kind === 'object-content' ? content.bytes : null;
      const object = listedObject({ kind: isObjectClass(kind) ? kind : 'other', id, label, owners: [] }, bytes, null);
      return bytes === null ? { ...object, parts: [packed.sha256] } : object;
    });
    await parcel.load();
    for (const packed of parcel.index.current()) {
      const { locator } = packed.record;
      if (locator.class !== 'private' || packed.problem !== null) continue;
      const { certificates, issuers, publicKey } = parcel.contentOf(packed);
      const key = { id: locator.id, label: locator.label, spki: publicKey && spkiFromPem(publicKey.pem) };
      const ownersOf = ownersAmong([key]);
      // Everything in the file of a key moves with that key, whatever its id is.
      const kinds = certificates.map(({ der }) => ownersOf({ ...key, spki: certificateFields(der).publicKey }).kind);
      for (const [at, { der, label, id = key.id }] of [...certificates, ...issuers].entries()) {
        const kind = kinds[at] ?? (kinds.includes('own') ? 'own' : 'stray');
        const bonds = bondsOf({ keys: [key], kind }, at >= certificates.length);
        objects.push(listedObject({ kind: 'certificate', id, label, ...ownedThrough(bonds) }, der, null));
      }
    }
    return objects;
  }

  async read(key: KeyRef): Promise<KeyRecord> {
    await this.#parcel.load();
    return this.#parcel.intact(key).record;
  }

  async publicKey(key: KeyRef): Promise<Uint8Array> {
    await this.#parcel.load();
    const { publicKey } = this.#parcel.open(key);
    if (publicKey === null) throw this.#parcel.fail('capability-missing', 'the key has no public key.');
    return spkiFromPem(publicKey.pem);
  }

  async repeatedKeys(salt: Uint8Array): Promise<readonly (readonly Locator[])[]> {
    const isKnown = this.#parcel.isOwnSalt(salt);
    // Revisions, and files without a fingerprint, are versions of a key, which a folder keeps on purpose.
    const records = (await this.#parcel.readAgain()).flatMap(({ record }) =>
      record.locator.uniqueId === undefined && record.locator.fingerprint !== null ? record : [],
    );
    return await groupRepeated(records, async ({ locator }) => (isKnown ? locator.fingerprint : null));
  }

  async marked(...marks: readonly string[]): Promise<readonly KeyRef[]> {
    return (await this.#parcel.readAgain())
      .filter(({ record }) => carriesMark(record.locator, ...marks))
      .map(({ record }) => ({ kind: 'key', device: this.#parcel.name, locator: record.locator }));
  }

  async fingerprint({ key, salt, methods }: FingerprintRequest): Promise<Fingerprint | null> {
    await this.#parcel.load();
    const fingerprint = this.#parcel.fingerprintIn(this.#parcel.intact(key));
    return fingerprint !== null && methods.includes(fingerprint.method) && this.#parcel.isOwnSalt(salt)
      ? fingerprint
      : null;
  }

  async challenge(): Promise<null> {
    return null;
  }

  async answer(): Promise<null> {
    return null;
  }

  async answerAbout(key: KeyRef): Promise<SiteAnswer | null> {
    await this.#parcel.load();
    const answer = await answerAbout(this.#parcel, key);
    return typeof answer === 'string' ? null : answer;
  }

  async folder(): Promise<FolderFacts> {
    return { spki: this.#parcel.spki, isBackup: this.#parcel.isBackup };
  }

  async close(): Promise<void> {}
}
